//! The fields of users, groups, roles and their policies.

use super::*;

fields! {
    /// Exists while its entity does.
    HEAD: v1::Head = 1 {
        reads: Certain("A user or role cannot act. A group or policy only denies."), since: 1,
        kind: Head, content: Plain, purpose: Setting, conflict: Inbox(K::Existence),
        authority: Existence(FirstOrConfirmed), markers: &[Exists], missed: DoubtsCall(AsEntity),
        restates: Neither, imported: false, creation: Creates(Entity), deletion: Removed,
        undelete: Lost, preview: Decides, shown: Some(0), creator: None, limits: NoQuota,
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An entity's name.
    NAME: v1::Text = 2 {
        reads: Unanimous("Unknown in conditions. Each name is taken. Each ARN must be allowed."),
        since: 1, kind: Name, content: Plain, purpose: Setting, conflict: Inbox(K::Name),
        authority: Input(NoWrite), markers: &[Describes, Gains], missed: DoubtsCall(AsRename),
        restates: Neither, imported: false, creation: ComesWith(Entity), deletion: Kept,
        undelete: Definition(None), preview: Decides, shown: Some(1), creator: None,
        limits: NoQuota, access: Allows, names: Unique(text), implies: VacatedName, serves: IfEqual,
    }
    /// An entity's path.
    PATH: v1::Text = 3 {
        reads: Unanimous("Each ARN must be allowed."), since: 1, kind: Path, content: Plain,
        purpose: Setting, conflict: Inbox(K::Path), authority: Input(NoWrite),
        markers: &[Describes], missed: Unmarked, restates: Neither, imported: false,
        creation: ComesWith(Entity), deletion: Kept, undelete: Lost, preview: Decides,
        shown: Some(2), creator: None, limits: NoQuota, access: Allows, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// The description of a role or policy, or of an SCP by its id.
    DESCRIPTION: v1::Text = 4 {
        reads: First("Only shown."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::Description), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: ComesWith(Entity), deletion: Removed,
        undelete: Definition(None), preview: Copied, shown: Some(8), creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A role's longest session, in seconds.
    MAX_SESSION_DURATION: v1::Number = 5 {
        reads: Unanimous("The shortest."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::MaxSessionDuration), authority: Input(NoWrite), markers: &[],
        missed: Unmarked, restates: Neither, imported: true, creation: ComesWith(Entity),
        deletion: Removed, undelete: Definition(None), preview: Copied, shown: Some(7),
        creator: None, limits: NoQuota, access: Allows, names: NoName, implies: NoFact,
        serves: IfLonger,
    }
    /// A role's trust policy.
    TRUST_POLICY: v1::Document = 6 {
        reads: Unanimous("As a document. With a removal, it trusts no principal."), since: 1,
        kind: Value, content: Document(Trust), purpose: Setting, conflict: Inbox(K::TrustPolicy),
        authority: Input(FirstOrConfirmed), markers: &[Gains], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed,
        undelete: Definition(Some("trust policy")), preview: Decides, shown: Some(3), creator: None,
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfTrustsMore,
    }
    /// An entity's tag, by its folded key.
    TAG: v1::Tag = 7 {
        reads: Certain("Unknown in conditions."), since: 1, kind: Tag, content: Plain,
        purpose: Setting, conflict: Inbox(K::Tag), authority: Input(NoWrite), markers: &[Describes],
        missed: DoubtsSlot(AsNamed), restates: Both, imported: true, creation: Separate,
        deletion: Kept, undelete: Part("tag"), preview: Decides, shown: Some(9), creator: None,
        limits: Quotas(Slots, &[(None, Quota::TagsPerEntity, "tags")]), access: Either,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A policy of a user, group or role, by its folded name.
    INLINE_POLICY: v1::Document = 8 {
        reads: Unanimous("As a document."), since: 1, kind: Value, content: Document(Identity),
        purpose: Setting, conflict: Inbox(K::InlinePolicy), authority: Permission(FirstWithoutDeny),
        markers: &[Gains], missed: DoubtsCall(AsNamed), restates: Removals, imported: true,
        creation: Separate, deletion: Blocks, undelete: Part("inline policy"), preview: Decides,
        shown: None, creator: None,
        limits: Quotas(Characters, &[
            (Some(User), Quota::UserInlineSize, "characters of inline policies"),
            (Some(Group), Quota::GroupInlineSize, "characters of inline policies"),
            (Some(Role), Quota::RoleInlineSize, "characters of inline policies"),
        ]),
        access: ByStatements, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's group, by the group's id.
    MEMBERSHIP: v1::Tenure = 9 {
        reads: FirstEnd("With a removal, the group only denies. A grant ends a permanent one."),
        since: 1, kind: Tenure(Group), content: Plain, purpose: Setting,
        conflict: Inbox(K::Membership), authority: Permission(NoWrite), markers: &[Gains],
        missed: DoubtsSlot(AsLink), restates: Both, imported: true, creation: Separate,
        deletion: Blocks, undelete: Part("group"), preview: Decides, shown: None, creator: None,
        limits: NoQuota, access: ByTarget, names: NoName, implies: GrantEnd, serves: IfExtended,
    }
    /// A managed policy of a user, group or role, by the policy's id.
    ATTACHMENT: v1::Tenure = 10 {
        reads: FirstEnd("With a removal, the policy only denies. A grant ends a permanent one."),
        since: 1, kind: Tenure(Policy), content: Plain, purpose: Setting,
        conflict: Inbox(K::Attachment), authority: Permission(NoWrite), markers: &[Gains],
        missed: DoubtsCall(AsLink), restates: Both, imported: true, creation: Separate,
        deletion: Blocks, undelete: Part("policy"), preview: Decides, shown: None, creator: None,
        limits: NoQuota, access: ByTarget, names: NoName, implies: GrantEnd, serves: IfExtended,
    }
    /// A managed policy's document, by its version, such as `v1`.
    POLICY_VERSION: v1::Document = 11 {
        reads: Unanimous("As a document."), since: 1, kind: Version, content: Document(Identity),
        purpose: Setting, conflict: Inbox(K::PolicyVersion), authority: SharedPolicy(FirstValue),
        markers: &[SetsVersions, Gains], missed: DoubtsCall(AsVersion), restates: Neither,
        imported: true, creation: Separate, deletion: Kept, undelete: Part("version"),
        preview: Decides, shown: None, creator: None,
        limits: Quotas(Slots, &[(None, Quota::VersionsPerPolicy, "versions")]),
        access: ByStatements, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A managed policy's default version.
    DEFAULT_VERSION: v1::Text = 12 {
        reads: Unanimous("All possible versions, as one document."), since: 1, kind: Version,
        content: Plain, purpose: Setting, conflict: Inbox(K::DefaultVersion),
        authority: SharedPolicy(NoWrite), markers: &[SetsVersions, Gains], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Kept,
        undelete: Definition(None), preview: Decides, shown: Some(5), creator: None,
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The id of a user's or role's permissions boundary.
    BOUNDARY: v1::Text = 15 {
        reads: Restrictions("Each must allow, and any may deny. A removal does not count."),
        since: 1, kind: Value, content: Plain, purpose: Setting, conflict: Inbox(K::Boundary),
        authority: Permission(NoWrite), markers: &[Describes], missed: DoubtsSlot(AsNamed),
        restates: Values, imported: true, creation: Separate, deletion: Removed,
        undelete: Part("boundary"), preview: Decides, shown: Some(4), creator: None,
        limits: NoQuota, access: Limits, names: NoName, implies: ClearedPolicy, serves: IfEqual,
    }
    /// An instance profile's role, by the role's id.
    INSTANCE_PROFILE_ROLE: v1::Edge = 19 {
        reads: Certain("Shown, and blocks another role."), since: 1, kind: Link(Role),
        content: Plain, purpose: Setting, conflict: Inbox(K::InstanceProfileRole),
        authority: MarkersOnly, markers: &[SwapsRole], missed: DoubtsCall(AsLink),
        restates: Removals, imported: true, creation: Separate, deletion: Blocks,
        undelete: Part("role"), preview: Copied, shown: Some(6), creator: None,
        limits: Quotas(Slots, &[(None, Quota::RolesPerInstanceProfile, "roles")]), access: Allows,
        names: NoName, implies: ClearedEnds, serves: IfEqual,
    }
    /// The template from which a role was made.
    ROLE_SOURCE: v1::RoleSource = 101 {
        reads: First("Only shown."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// Disables a user. A directory's deactivation has the qualifier `directory`.
    USER_DISABLED: v1::Edge = 160 {
        reads: Present("Disabled."), since: 2, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::UserDisabled), authority: Standing(Removal), markers: &[],
        missed: Unmarked, restates: Values, imported: false, creation: Separate, deletion: Removed,
        undelete: Definition(None), preview: Decides, shown: None, creator: None, limits: NoQuota,
        access: Limits, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's or group's whole directory profile, in the data of 0.3.0 and earlier.
    DIRECTORY_PROFILE: v1::DirectoryProfile = 162 {
        reads: Possible("As fields 164 to 166."), since: 2, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::DirectoryProfile), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Verbatim(None), preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Either, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The directory's id of a user or group.
    EXTERNAL_ID: v1::DirectoryIdentifier = 164 {
        reads: Possible("Identifies no user."), since: 4, kind: DirectoryId, content: Plain,
        purpose: Setting, conflict: Inbox(K::ExternalId), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(Some("external id")), preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The directory's name of a user or group.
    DIRECTORY_NAME: v1::DirectoryIdentifier = 165 {
        reads: Possible("Identifies no user."), since: 4, kind: DirectoryId, content: Plain,
        purpose: Setting, conflict: Inbox(K::DirectoryName), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A directory attribute as JSON, by its name. An empty text hides that of field 162.
    DIRECTORY_ATTRIBUTE: v1::Text = 166 {
        reads: Possible("Only shown."), since: 4, kind: DirectoryAttribute, content: Plain,
        purpose: Setting, conflict: Inbox(K::DirectoryAttribute), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Verbatim(None), preview: Omitted, shown: None, creator: None,
        limits: NoQuota, access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The loaded document of an AWS managed policy.
    AWS_POLICY: v1::Document = 190 {
        reads: Unanimous("As a document. A removal stands for the built-in one."), since: 2,
        kind: Version, content: Document(Identity), purpose: Setting, conflict: Inbox(K::AwsPolicy),
        authority: SharedPolicy(NoWrite), markers: &[Gains], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Decides,
        shown: None, creator: None, limits: NoQuota, access: ByStatements, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// The organization's details of a loaded policy, by the policy's id.
    AWS_POLICY_DETAILS: v1::AwsPolicyDetails = 191 {
        reads: First("Only shown."), since: 2, kind: Value, content: Plain, purpose: Setting,
        conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
}
