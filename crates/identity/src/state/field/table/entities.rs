//! The fields of users, groups, roles and their policies.

use super::*;

fields! {
    /// Exists while its entity does.
    HEAD: v1::Head = 1 {
        reads: "A user or role cannot act. A group or policy only denies.", since: 1, kind: Head,
        content: Plain, purpose: Setting, conflict: Inbox(K::Existence),
        authority: Existence(FirstOrConfirmed), markers: &[Exists], missed: DoubtsCall,
        restates: Neither, imported: false, creation: Creates(Entity), deletion: Removed,
        undelete: Lost, preview: Decides, shown: Some(0), creator: None, limits: &[],
        access: Allows,
    }
    /// An entity's name.
    NAME: v1::Text = 2 {
        reads: "Unknown in conditions. Each name is taken, and each ARN must be allowed.", since: 1,
        kind: Name, content: Plain, purpose: Setting, conflict: Inbox(K::Name),
        authority: Input(NoWrite), markers: &[Describes, Gains], missed: DoubtsCall,
        restates: Neither, imported: false, creation: ComesWith(Entity), deletion: Kept,
        undelete: Definition(None), preview: Decides, shown: Some(1), creator: None, limits: &[],
        access: Allows,
    }
    /// An entity's path.
    PATH: v1::Text = 3 {
        reads: "Each ARN must be allowed.", since: 1, kind: Path, content: Plain, purpose: Setting,
        conflict: Inbox(K::Path), authority: Input(NoWrite), markers: &[Describes],
        missed: Unmarked, restates: Neither, imported: false, creation: ComesWith(Entity),
        deletion: Kept, undelete: Lost, preview: Decides, shown: Some(2), creator: None,
        limits: &[], access: Allows,
    }
    /// The description of a role or policy, or of an SCP by its id.
    DESCRIPTION: v1::Text = 4 {
        reads: "Only shown.", since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::Description), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: ComesWith(Entity), deletion: Removed,
        undelete: Definition(None), preview: Copied, shown: Some(8), creator: None, limits: &[],
        access: Neutral,
    }
    /// A role's longest session, in seconds.
    MAX_SESSION_DURATION: v1::Number = 5 {
        reads: "The shortest.", since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::MaxSessionDuration), authority: Input(NoWrite), markers: &[],
        missed: Unmarked, restates: Neither, imported: true, creation: ComesWith(Entity),
        deletion: Removed, undelete: Definition(None), preview: Copied, shown: Some(7),
        creator: None, limits: &[], access: Allows,
    }
    /// A role's trust policy.
    TRUST_POLICY: v1::Document = 6 {
        reads: "As a document. With a removal, it trusts no principal.", since: 1, kind: Value,
        content: Document(Trust), purpose: Setting, conflict: Inbox(K::TrustPolicy),
        authority: Input(FirstOrConfirmed), markers: &[Gains], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed,
        undelete: Definition(Some("trust policy")), preview: Decides, shown: Some(3), creator: None,
        limits: &[], access: Allows,
    }
    /// An entity's tag, by its folded key.
    TAG: v1::Tag = 7 {
        reads: "Unknown in conditions.", since: 1, kind: Tag, content: Plain, purpose: Setting,
        conflict: Inbox(K::Tag), authority: Input(NoWrite), markers: &[Describes],
        missed: DoubtsSlot, restates: Both, imported: true, creation: Separate, deletion: Kept,
        undelete: Part("tag"), preview: Decides, shown: Some(9), creator: None,
        limits: &[(None, Quota::TagsPerEntity, "tags")], access: Either,
    }
    /// A policy of a user, group or role, by its folded name.
    INLINE_POLICY: v1::Document = 8 {
        reads: "As a document.", since: 1, kind: Value, content: Document(Identity),
        purpose: Setting, conflict: Inbox(K::InlinePolicy), authority: Permission(FirstWithoutDeny),
        markers: &[Gains], missed: DoubtsCall, restates: Removals, imported: true,
        creation: Separate, deletion: Blocks, undelete: Part("inline policy"), preview: Decides,
        shown: None, creator: None,
        limits: &[(Some(User), Quota::UserInlineSize, "characters of inline policies"),
            (Some(Group), Quota::GroupInlineSize, "characters of inline policies"),
            (Some(Role), Quota::RoleInlineSize, "characters of inline policies")],
        access: ByStatements,
    }
    /// A user's group, by the group's id.
    MEMBERSHIP: v1::Tenure = 9 {
        reads: "With a removal, the group only denies. Otherwise the first end.", since: 1,
        kind: Tenure(Group), content: Plain, purpose: Setting, conflict: Inbox(K::Membership),
        authority: Permission(NoWrite), markers: &[Gains], missed: DoubtsSlot, restates: Both,
        imported: true, creation: Separate, deletion: Blocks, undelete: Part("group"),
        preview: Decides, shown: None, creator: None, limits: &[], access: ByTarget,
    }
    /// A managed policy of a user, group or role, by the policy's id.
    ATTACHMENT: v1::Tenure = 10 {
        reads: "With a removal, the policy only denies. Otherwise the first end.", since: 1,
        kind: Tenure(Policy), content: Plain, purpose: Setting, conflict: Inbox(K::Attachment),
        authority: Permission(NoWrite), markers: &[Gains], missed: DoubtsCall, restates: Both,
        imported: true, creation: Separate, deletion: Blocks, undelete: Part("policy"),
        preview: Decides, shown: None, creator: None, limits: &[], access: ByTarget,
    }
    /// A managed policy's document, by its version, such as `v1`.
    POLICY_VERSION: v1::Document = 11 {
        reads: "As a document.", since: 1, kind: Version, content: Document(Identity),
        purpose: Setting, conflict: Inbox(K::PolicyVersion), authority: SharedPolicy(FirstValue),
        markers: &[SetsVersions, Gains], missed: DoubtsCall, restates: Neither, imported: true,
        creation: Separate, deletion: Kept, undelete: Part("version"), preview: Decides,
        shown: None, creator: None, limits: &[(None, Quota::VersionsPerPolicy, "versions")],
        access: ByStatements,
    }
    /// A managed policy's default version.
    DEFAULT_VERSION: v1::Text = 12 {
        reads: "All possible versions, as one document.", since: 1, kind: Version, content: Plain,
        purpose: Setting, conflict: Inbox(K::DefaultVersion), authority: SharedPolicy(NoWrite),
        markers: &[SetsVersions, Gains], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Kept, undelete: Definition(None), preview: Decides,
        shown: Some(5), creator: None, limits: &[], access: Allows,
    }
    /// The id of a user's or role's permissions boundary.
    BOUNDARY: v1::Text = 15 {
        reads: "Each boundary must allow, and any may deny. A removal does not count.", since: 1,
        kind: Value, content: Plain, purpose: Setting, conflict: Inbox(K::Boundary),
        authority: Permission(NoWrite), markers: &[Describes], missed: DoubtsSlot, restates: Values,
        imported: true, creation: Separate, deletion: Removed, undelete: Part("boundary"),
        preview: Decides, shown: Some(4), creator: None, limits: &[], access: Limits,
    }
    /// An instance profile's role, by the role's id.
    INSTANCE_PROFILE_ROLE: v1::Edge = 19 {
        reads: "Shown, and blocks another role.", since: 1, kind: Link(Role), content: Plain,
        purpose: Setting, conflict: Inbox(K::InstanceProfileRole), authority: MarkersOnly,
        markers: &[SwapsRole], missed: DoubtsCall, restates: Removals, imported: true,
        creation: Separate, deletion: Blocks, undelete: Part("role"), preview: Copied,
        shown: Some(6), creator: None, limits: &[(None, Quota::RolesPerInstanceProfile, "roles")],
        access: Allows,
    }
    /// The template from which a role was made.
    ROLE_SOURCE: v1::RoleSource = 101 {
        reads: "Only shown.", since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Copied, shown: None, creator: None, limits: &[],
        access: Neutral,
    }
    /// Disables a user. A directory's deactivation has the qualifier `directory`.
    USER_DISABLED: v1::Edge = 160 {
        reads: "Disabled.", since: 2, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::UserDisabled), authority: Standing(Removal), markers: &[],
        missed: Unmarked, restates: Values, imported: false, creation: Separate, deletion: Removed,
        undelete: Definition(None), preview: Decides, shown: None, creator: None, limits: &[],
        access: Limits,
    }
    /// A user's or group's whole directory profile, in the data of 0.3.0 and earlier.
    DIRECTORY_PROFILE: v1::DirectoryProfile = 162 {
        reads: "As fields 164 to 166.", since: 2, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::DirectoryProfile), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Copied, shown: None, creator: None, limits: &[],
        access: Either,
    }
    /// The directory's id of a user or group.
    EXTERNAL_ID: v1::DirectoryIdentifier = 164 {
        reads: "Identifies no user.", since: 4, kind: DirectoryId, content: Plain, purpose: Setting,
        conflict: Inbox(K::ExternalId), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(Some("external id")), preview: Copied, shown: None, creator: None,
        limits: &[], access: Allows,
    }
    /// The directory's name of a user or group.
    DIRECTORY_NAME: v1::DirectoryIdentifier = 165 {
        reads: "Identifies no user.", since: 4, kind: DirectoryId, content: Plain, purpose: Setting,
        conflict: Inbox(K::DirectoryName), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Copied, shown: None, creator: None, limits: &[],
        access: Allows,
    }
    /// A directory attribute as JSON, by its name. An empty text hides that of field 162.
    DIRECTORY_ATTRIBUTE: v1::Text = 166 {
        reads: "Only shown.", since: 4, kind: DirectoryAttribute, content: Plain, purpose: Setting,
        conflict: Inbox(K::DirectoryAttribute), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Verbatim(None), preview: Omitted, shown: None, creator: None, limits: &[],
        access: Neutral,
    }
    /// The loaded document of an AWS managed policy.
    AWS_POLICY: v1::Document = 190 {
        reads: "As a document. A removal stands for the built-in one.", since: 2, kind: Version,
        content: Document(Identity), purpose: Setting, conflict: Inbox(K::AwsPolicy),
        authority: SharedPolicy(NoWrite), markers: &[Gains], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Decides,
        shown: None, creator: None, limits: &[], access: ByStatements,
    }
    /// The organization's details of a loaded policy, by the policy's id.
    AWS_POLICY_DETAILS: v1::AwsPolicyDetails = 191 {
        reads: "Only shown.", since: 2, kind: Value, content: Plain, purpose: Setting,
        conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: &[], access: Neutral,
    }
}
