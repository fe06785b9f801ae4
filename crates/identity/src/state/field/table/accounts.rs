//! The fields of accounts, organizations and delegation requests. A root user holds its account's.

use super::*;

fields! {
    /// An account's password policy.
    PASSWORD_POLICY: v1::PasswordPolicy = 18 {
        reads: Unanimous("The strictest of all. A removal stands for the default."), since: 1,
        kind: Value, content: Plain, purpose: Setting, conflict: Inbox(K::PasswordPolicy),
        authority: Rivalled, markers: &[SetsPasswordPolicy], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: Either, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// Turns on a feature of root access in the management account, by its name.
    ROOT_FEATURE: v1::Edge = 80 {
        reads: Certain("Off."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::RootFeature), authority: MarkersOnly, markers: &[SetsRootAccess],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's version of STS tokens.
    TOKEN_VERSION: v1::Text = 81 {
        reads: Certain("Version 1."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::TokenVersion), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The organization's service control policy (SCP), by its id.
    GUARD_RAIL: v1::Document = 82 {
        reads: Unanimous("As a document."), since: 1, kind: Scp, content: Document(Identity),
        purpose: Setting, conflict: Inbox(K::GuardRail), authority: SharedPolicy(FirstOrRemoval),
        markers: &[Makes, SetsScp], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Bounds, shown: None,
        creator: None, limits: NoQuota, access: ByStatements, names: Unique(document_name),
        implies: NoFact, serves: IfEqual,
    }
    /// An SCP's attachment to the organization or an account, by the SCP's id.
    GUARD_RAIL_EDGE: v1::Edge = 83 {
        reads: Decided("The SCP only denies."), since: 1, kind: ScpEdge, content: Plain,
        purpose: Setting, conflict: Inbox(K::GuardRailEdge), authority: SharedPolicy(NoWrite),
        markers: &[AttachesScp], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Bounds, shown: None,
        creator: None,
        limits: Quotas(WithFullAccess, &[(None, Quota::GuardRailsPerTarget, "guard rails")]),
        access: ByTarget, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// Detaches `FullAWSAccess` from the organization or an account.
    FULL_ACCESS_DETACHED: v1::Edge = 84 {
        reads: Present("Detached."), since: 1, kind: FullAccess, content: Plain, purpose: Setting,
        conflict: Inbox(K::FullAccess), authority: SharedPolicy(Removal),
        markers: &[DetachesFullAccess], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Bounds, shown: None,
        creator: None, limits: NoQuota, access: Limits, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// A delegation request, in the account that asks.
    DELEGATION_REQUEST: v1::DelegationRequest = 85 {
        reads: Certain("It cannot be accepted."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::DelegationRequest), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A delegation request's policy, in the account that asks.
    DELEGATED_POLICY: v1::Document = 86 {
        reads: Certain("It cannot be accepted."), since: 1, kind: Value,
        content: Document(Session), purpose: Setting, conflict: Inbox(K::DelegatedPolicy),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: ByStatements, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// A delegation request's owner. Fields 87 to 91 are in the account that is asked.
    DELEGATION_OWNER: v1::DelegationOwner = 87 {
        reads: Certain("It has no owner, and delegates nothing."), since: 1, kind: Value,
        content: Plain, purpose: Setting, conflict: Inbox(K::DelegationOwner),
        authority: Standing(NoWrite), markers: &[], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: Allows, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// A delegation request's notes.
    DELEGATION_NOTES: v1::Text = 88 {
        reads: First("Only shown."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::DelegationNotes), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The decision on a delegation request.
    DELEGATION_DECISION: v1::DelegationDecision = 89 {
        reads: Unanimous("Rejected if any sibling rejects it. Otherwise undecided."), since: 1,
        kind: Value, content: Plain, purpose: Setting, conflict: Inbox(K::DelegationDecision),
        authority: Standing(NoWrite), markers: &[], missed: DoubtsCall(AsApproval),
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Either,
        names: Principal(approver), implies: NoFact, serves: IfEqual,
    }
    /// A delegation request's token.
    DELEGATION_TOKEN: v1::DelegationToken = 90 {
        reads: Unanimous("The first that was sent, if one must have been."), since: 1, kind: Value,
        content: Plain, purpose: Setting, conflict: Merges(UNNAMED), authority: Standing(AnyValue),
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A delegation request's last change, in milliseconds since 1970.
    DELEGATION_CHANGED: v1::Number = 91 {
        reads: Greatest("The latest."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's outbound federation.
    OUTBOUND_FEDERATION: v1::OutboundFederation = 95 {
        reads: Certain("Disabled, unless all siblings enable the same issuer."), since: 1,
        kind: Value, content: Plain, purpose: Setting, conflict: Inbox(K::OutboundFederation),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Allows, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An account's key for outbound tokens, by its id.
    TOKEN_KEY: v1::TokenKey = 96 {
        reads: Certain("Signs nothing, and is not shown."), since: 1, kind: Value,
        content: Secret(&secrets::TOKEN_KEY), purpose: Setting, conflict: Inbox(K::TokenKey),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Allows, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An account's property, by its name.
    ACCOUNT_PROPERTY: v1::Text = 100 {
        reads: Decided("Its default. MFA is required."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::AccountProperty), authority: MarkersOnly,
        markers: &[RequiresMfa], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Either, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An SCP's tag, by the SCP's id and the folded key.
    GUARD_RAIL_TAG: v1::Tag = 126 {
        reads: Certain("Unknown in conditions."), since: 1, kind: ScpTag, content: Plain,
        purpose: Setting, conflict: Inbox(K::GuardRailTag), authority: Rivalled,
        markers: &[TagsScp], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None,
        limits: Quotas(ByScp, &[(None, Quota::TagsPerEntity, "tags of one guard rail")]),
        access: Either, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's service, by its prefix: JSON in the shape of AWS's service reference.
    SERVICE_DESCRIPTION: v1::Text = 230 {
        reads: Union("The union of all siblings."), since: 3, kind: Value, content: Plain,
        purpose: Setting, conflict: Merges("description of a service"), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's accepted finding, by its id.
    ACCEPTED_FINDING: v1::FindingAcceptance = 231 {
        reads: Unanimous("The first end. With a removal, the finding is open."), since: 4,
        kind: Value, content: Plain, purpose: Setting, conflict: Merges("accepted finding"),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Neutral, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An account's access request, by its id.
    ACCESS_REQUEST: v1::StoredAccessRequest = 232 {
        reads: Unanimous("It cannot be approved."), since: 4, kind: Value, content: Plain,
        purpose: Request, conflict: Merges("access request"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
}
