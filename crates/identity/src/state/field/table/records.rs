//! The fields that record uses, sign-ins, revocations and a transaction's own dependencies.

use super::*;

fields! {
    /// A fact that the transaction declares, by the fact's text.
    RELIED_ON: v1::Edge = 20 {
        reads: Present("Never has a value."), since: 1, kind: Value, content: Plain, purpose: Trace,
        conflict: Tombstone, authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Omitted, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The last use of an access key, or of a user's API key by its id.
    KEY_USE: v1::KeyUse = 53 {
        reads: Latest("The latest."), since: 1, kind: Value, content: Plain, purpose: Usage,
        conflict: Merges("last use"), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's deletion of a service-linked role, by the deletion's id.
    ROLE_DELETION: v1::RoleDeletion = 70 {
        reads: Union("Each counts as requested."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Merges(UNNAMED), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A principal's uses of a service, by its namespace.
    SERVICE_ACCESS: v1::ServiceUses = 71 {
        reads: Union("The latest of each action."), since: 1, kind: Value, content: Plain,
        purpose: Usage, conflict: Merges("last use of a service"), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's use of a service, by its namespace.
    ACCOUNT_ACCESS: v1::ActionUse = 72 {
        reads: Latest("The latest."), since: 1, kind: Value, content: Plain, purpose: Usage,
        conflict: Merges("last use of a service"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A principal's console sign-out, by session or person.
    SIGN_OUT: v1::Number = 140 {
        reads: Greatest("The greatest."), since: 2, kind: Value, content: Plain,
        purpose: Revocation, conflict: Merges("sign-out"), authority: MarkersOnly,
        markers: &[SignsOut], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Kept, undelete: Lost, preview: Omitted, shown: None,
        creator: None, limits: NoQuota, access: Limits, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// A user's or root user's failed sign-ins, by node.
    SIGN_IN_FAILURES: v1::SignInFailures = 141 {
        reads: Union("Those of all siblings."), since: 2, kind: Value, content: Plain,
        purpose: Trace, conflict: Merges("failed sign-ins"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A principal's or provider's used sign-in proof, by its hash.
    USED_PROOF: v1::Number = 142 {
        reads: Present("Used."), since: 2, kind: Value, content: Plain, purpose: Guard,
        conflict: Merges("used sign-in proof"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Kept,
        undelete: Lost, preview: Omitted, shown: None, creator: None, limits: NoQuota,
        access: Limits, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's or root user's last sign-in, and its recent ones by node.
    LAST_SIGN_IN: v1::Number = 143, view RECENT_SIGN_INS: v1::RecentSignIns as Union {
        reads: Greatest("The latest, and the recent ones of all siblings."), since: 2, kind: Value,
        content: Plain, purpose: Activity, conflict: Merges("last sign-in"), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's end of a user's sessions, by the user's id, in milliseconds since 1970.
    SESSIONS_ENDED: v1::Number = 161 {
        reads: Marks("Each sibling ends its sessions."), since: 2, kind: UserMark, content: Plain,
        purpose: Revocation, conflict: Merges("end of a user's sessions"), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Limits, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// Shows that the transaction replaced all of a group's members.
    MEMBERS_REPLACED: v1::Edge = 163 {
        reads: Present("Never has a value."), since: 3, kind: Value, content: Plain,
        purpose: Setting, conflict: Tombstone, authority: MarkersOnly, markers: &[ReplacesMembers],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An account's record of a credential's issue, by time and dot. It never has a value.
    ISSUED: v1::Edge = 210 {
        reads: Present("If it is doubted, the node decides the issue again."), since: 3,
        kind: Value, content: Plain, purpose: Trace, conflict: Tombstone, authority: MarkersOnly,
        markers: &[Issues], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Neutral, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An account's end of a role's sessions, by role id and subject, in milliseconds since 1970.
    SESSIONS_REVOKED: v1::Number = 211 {
        reads: Marks("Each sibling ends its sessions."), since: 3, kind: RoleMark,
        content: Plain, purpose: Revocation, conflict: Merges("end of a role's sessions"),
        authority: MarkersOnly, markers: &[RevokesSessions], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: Limits, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// The summary of a principal's pruned marks, by scope.
    PRUNED: v1::Pruned = 212 {
        reads: Union("Each sibling ends its sessions."), since: 4, kind: PrunedMarks,
        content: Plain, purpose: Guard, conflict: Merges("summary of expired revocations"),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: Separate, deletion: Kept, undelete: Lost, preview: Copied, shown: None,
        creator: None, limits: NoQuota, access: Limits, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// An account's release of a name or id, by hash and user id, in milliseconds since 1970.
    NAME_RELEASED: v1::Number = 213 {
        reads: Greatest("The latest."), since: 4, kind: NameMark, content: Plain, purpose: Guard,
        conflict: Merges("release of a name"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Limits, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A writer's start, by its dot. It belongs to no entity.
    WRITER_START: v1::Number = 214 {
        reads: First("Has only one value."), since: 4, kind: Value, content: Plain,
        purpose: NodeStart, conflict: Inbox(K::Unknown), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An entry of the bin, under an id of its own, by the deleted entity.
    BIN_ENTRY: v1::BinEntry = 215 {
        reads: First("Has only one value."), since: 4, kind: Value, content: Plain, purpose: Trace,
        conflict: Archived, authority: MarkersOnly, markers: &[FillsBin], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
}
