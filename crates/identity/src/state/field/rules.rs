//! The columns of the table of fields, and the questions that other modules ask of a row.
//!
//! **Invariants.** No column has a default. `authority`, `markers`, `purpose`, `restates`,
//! `imported`, `kind`, `deletion`, `missed`, `names`, `implies` and `serves` decide on doubt, so a
//! changed answer needs a feature level.

use model::{UniqueId, UniqueIdKind};
use policy::DocumentKind;

use super::secrets::SecretField;
use crate::{ConflictKind, Quota};

/// One row of the table.
pub(crate) struct Rules {
    pub(crate) name: &'static str,
    pub(crate) tag: u16,
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the manual's page"))]
    pub(crate) about: &'static str,
    /// The name of the field's [narrow reading](super::readings), and its effect in words.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the manual's page"))]
    pub(crate) reads: (&'static str, &'static str),
    /// The feature level that introduced the field.
    pub(crate) since: u32,
    pub(crate) kind: Kind,
    pub(crate) content: Content,
    pub(crate) purpose: Purpose,
    pub(crate) conflict: Conflict,
    pub(crate) authority: Authority,
    /// The markers that a write changes, besides those of `authority`, `kind` and `deletion`.
    pub(crate) markers: &'static [MarkerRule],
    pub(crate) missed: Missed,
    pub(crate) restates: Restates,
    /// True if an import removes the slots that it does not list, and so races with additions.
    pub(crate) imported: bool,
    pub(crate) creation: Creation,
    pub(crate) deletion: Deletion,
    pub(crate) undelete: Undelete,
    pub(crate) preview: Preview,
    /// Its rank among the conflicts that a reply such as `GetUser`'s names. Tags come last, because
    /// they alone can fill that list.
    pub(crate) shown: Option<u8>,
    /// For a lasting credential, the word in the list of those that a user created.
    pub(crate) creator: Option<&'static str>,
    pub(crate) limits: Limited,
    pub(crate) access: Access,
    pub(crate) names: Names,
    pub(crate) implies: Implies,
    pub(crate) serves: Serves,
}

/// The quotas that concurrent calls can exceed together.
#[derive(Clone, Copy)]
pub(crate) enum Limited {
    NoQuota,
    Quotas(Counts, &'static [Limit]),
}

/// The type of owner if it matters, the quota, and the counted things in words.
pub(crate) type Limit = (Option<UniqueIdKind>, Quota, &'static str);

/// The things that count against one quota.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Counts {
    /// The owner's slots of the field.
    Slots,
    /// The same, and the built-in SCP unless it is detached.
    WithFullAccess,
    /// The owner's credentials for one service.
    ByService,
    /// The slots whose qualifier begins with one SCP's id.
    ByScp,
    /// The characters of the owner's documents.
    Characters,
    /// The access keys that name the owner.
    OwnedKeys,
    /// The MFA devices that name the owner.
    OwnedDevices,
}

/// The name in a value that the merge follows, with the function that decodes it.
#[derive(Clone, Copy)]
pub(crate) enum Names {
    NoName,
    /// The id of the principal that has this access key or device, or gave this approval.
    Principal(fn(&[u8]) -> Option<String>),
    /// A name that only one entity or SCP may have.
    Unique(fn(&[u8]) -> Option<String>),
}

/// The earlier call that made a write possible. `call/preconditions.rs` declares it as a fact.
#[derive(Clone, Copy)]
pub(crate) enum Implies {
    NoFact,
    /// The previous holder gave up the name.
    VacatedName,
    /// The write frees the policy that the slot named, for a later deletion.
    ClearedPolicy,
    /// The owner gains an MFA device.
    NewDevice,
    /// A removal frees both ends of the link.
    ClearedEnds,
    /// A removal ends a grant, and a later addition follows that removal.
    GrantEnd,
}

/// The new values under which a call that relied on the old one stays valid.
#[derive(Clone, Copy)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Serves {
    IfEqual,
    IfLonger,
    IfTrustsMore,
    /// The grant has the same start, and ends no earlier.
    IfExtended,
}

/// The effect of a value on access, compared with an empty slot. A decision about a conflict uses
/// it to tell a revocation from a grant.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Allows,
    /// The status `Active` allows.
    AllowsIfActive,
    Limits,
    /// Its `Allow` and `Deny` statements decide.
    ByStatements,
    /// The statements of the group, policy or SCP in the qualifier decide.
    ByTarget,
    /// It can do both, as a tag that a condition reads.
    Either,
    Neutral,
}

/// The place of a field in the structure of IAM.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Head,
    Name,
    Path,
    Tag,
    /// The qualifier is the id of an entity of this type.
    Link(UniqueIdKind),
    /// A link that can end. Its message is `v1::Tenure`.
    Tenure(UniqueIdKind),
    /// It holds or selects a managed policy's document.
    Version,
    /// The value names the user that has this access key or device.
    Owner,
    Scp,
    ScpEdge,
    ScpTag,
    FullAccess,
    /// The time before which the credentials of the qualifier's user, role or name are invalid.
    UserMark,
    RoleMark,
    NameMark,
    PrunedMarks,
    DirectoryId,
    DirectoryAttribute,
    /// It concerns only its own entity.
    Value,
}

/// The part of a value that a node processes by itself.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    Plain,
    /// A policy, which the index parses.
    Document(DocumentKind),
    /// An encrypted secret. With another answer, it is unreadable after a key rotation.
    Secret(&'static SecretField),
}

/// Decides on change events, cached decisions and brief issues.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Setting,
    /// It ends sessions. A removal only prunes an expired one.
    Revocation,
    /// It grants nothing. A removal only prunes a closed one.
    Request,
    /// A record that can refuse a later call, such as a used MFA code.
    Guard,
    /// A record that refuses no call, but invalidates its entity's cached decisions.
    Activity,
    /// A record that a call leaves, and that no decision reads.
    Trace,
    /// A record of use, which nodes write by themselves.
    Usage,
    /// A node's record about itself.
    NodeStart,
}

/// The treatment of concurrent values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// An administrator chooses one.
    Inbox(ConflictKind),
    /// All count, so there is nothing to choose. The text names the field in a write's review.
    Merges(&'static str),
    /// It never has a value. A review omits it.
    Tombstone,
    /// It copies the values that its transaction removes. A review omits it.
    Archived,
}

/// The part that a field plays in its entity's right to make a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Authority {
    /// The entity has no right without it.
    Existence(Safe),
    /// A principal's or group's policy, or its link to one. A recheck evaluates it.
    Permission(Safe),
    /// A part of a managed policy or an SCP. A recheck evaluates it.
    SharedPolicy(Safe),
    /// A recheck reads it as an ARN, a condition key or a pinned value.
    Input(Safe),
    /// No node evaluates it again, so a change doubts the entity's concurrent calls.
    Standing(Safe),
    /// As `MarkersOnly`, but concurrent writers of different values are rivals.
    Rivalled,
    /// Calls depend only on the row's `markers`. Without any, a write doubts no call.
    MarkersOnly,
}

/// The writes that cannot take a right away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Safe {
    NoWrite,
    AnyValue,
    /// A value in an empty slot. For example, a version applies only once it is the default.
    FirstValue,
    /// Also the same value again, where its first write is doubted.
    FirstOrConfirmed,
    /// Also a removal. An SCP is created and deleted while it is not attached.
    FirstOrRemoval,
    FirstWithoutDeny,
    /// The status `Active`.
    Activation,
    /// SAML metadata that keeps each key of the document before it.
    FurtherKeys,
    Removal,
}

/// A rule in `merge/doubt/change.rs` that derives changed markers from a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerRule {
    Exists,
    /// Policies can tell the entity from others by it.
    Describes,
    /// It may give a principal more access.
    Gains,
    /// Its first value creates a thing that later calls replace as a whole.
    Makes,
    SetsVersions,
    SetsApiKey(Safe),
    SetsPassword,
    SetsPasswordPolicy,
    SetsRootAccess,
    SetsScp,
    AttachesScp,
    DetachesFullAccess,
    TagsScp,
    SwapsRole,
    ReplacesMembers,
    Issues,
    RevokesSessions,
    SignsOut,
    RequiresMfa,
    FillsBin,
}

/// The effect of a concurrent removal that did not find the item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Missed {
    /// No call removes it by name, or that call can always write the slot's tombstone.
    Unmarked,
    DoubtsCall(Addressed),
    /// The rest of the call does not depend on this slot.
    DoubtsSlot(Addressed),
}

/// The way in which the call that removes an item names it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Addressed {
    /// By its entity's name and its qualifier.
    AsNamed,
    AsEntity,
    /// A rename moves the entity away from the removals that use its new name.
    AsRename,
    /// By the names or ids of both ends.
    AsLink,
    AsVersion,
    /// By its user and its id. The id of an API key is enough.
    AsCredential,
    AsAccessKey,
    /// By its user and its serial number.
    AsDevice,
    /// By the id of its delegation request.
    AsApproval,
}

/// The writes that a caller can send in full, so that they are no copies of equal stored ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restates {
    Neither,
    Removals,
    Values,
    Both,
}

/// The part that a field plays when an administrator confirms a doubted creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creation {
    Creates(Whole),
    ComesWith(Whole),
    /// It needs a permission of its own, and stays in conflict.
    Separate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whole {
    Entity,
    AccessKey,
    /// A credential in a slot of its user.
    UserCredential,
}

/// The fate of a field when a call deletes its entity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    /// IAM refuses the deletion until another action has removed it. The deleting command checks
    /// that, in the order of AWS's errors.
    Blocks,
    Removed,
    /// Garbage collection removes it. Either a conflict on the entity needs its name and its
    /// denials, or there can be more slots than one transaction can remove.
    Kept,
}

/// The bin's record of a field. A text is its noun in a preview, which omits the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Undelete {
    /// The answer for every credential.
    Lost,
    /// The bin records each removal.
    Part(&'static str),
    /// The bin records it when its entity is deleted. The name stands for the entity itself.
    Definition(Option<&'static str>),
    /// The same, and it comes back byte for byte, because an import does not have it.
    Verbatim(Option<&'static str>),
}

/// The part that a field plays in a preview of access.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preview {
    /// The preview compares the access of the principals that its entity concerns.
    Decides,
    /// The preview compares the limits of the member accounts.
    Bounds,
    Copied,
    /// It can have many slots, and decides on no access.
    Omitted,
}

impl Rules {
    pub(crate) fn is_in_arn(&self) -> bool {
        matches!(self.kind, Kind::Name | Kind::Path)
    }

    /// Returns true if a call needs it to find the entity by its ARN.
    pub(crate) fn identifies(&self) -> bool {
        self.kind == Kind::Head || self.is_in_arn()
    }

    /// Returns true if a write can make an entity take or free a name.
    pub(crate) fn claims_name(&self) -> bool {
        matches!(self.kind, Kind::Head | Kind::Name)
    }

    /// Returns true if a write can free a name or id by which tokens identify a user.
    pub(crate) fn releases_name(&self) -> bool {
        self.claims_name() || self.kind == Kind::DirectoryId
    }

    /// Returns true if the value has a name that must be unique.
    pub(crate) fn holds_name(&self) -> bool {
        matches!(self.names, Names::Unique(_))
    }

    pub(crate) fn unique_name(&self, value: &[u8]) -> Option<String> {
        if let Names::Unique(decode) = self.names { decode(value) } else { None }
    }

    /// Returns the principal that has an access key or a device, or that gave an approval.
    pub(crate) fn principal(&self, value: &[u8]) -> Option<UniqueId> {
        if let Names::Principal(decode) = self.names { decode(value)?.parse().ok() } else { None }
    }

    /// Returns the way in which a removal names the item, if the merge follows missed removals.
    pub(crate) fn addressed(&self) -> Option<Addressed> {
        if let Missed::DoubtsCall(it) | Missed::DoubtsSlot(it) = self.missed {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn quotas(&self) -> &'static [Limit] {
        if let Limited::Quotas(_, all) = self.limits { all } else { &[] }
    }

    pub(crate) fn counts(&self) -> Counts {
        if let Limited::Quotas(counts, _) = self.limits { counts } else { Counts::Slots }
    }

    /// Returns the type of entity that the qualifier links to.
    pub(crate) fn target(&self) -> Option<UniqueIdKind> {
        if let Kind::Link(to) | Kind::Tenure(to) = self.kind { Some(to) } else { None }
    }

    pub(crate) fn is_link(&self) -> bool {
        self.target().is_some()
    }

    pub(crate) fn can_end(&self) -> bool {
        matches!(self.kind, Kind::Tenure(_))
    }

    /// Returns true if a call can remove it from a service-linked role.
    pub(crate) fn leaves_linked_role(&self) -> bool {
        matches!(self.kind, Kind::Head | Kind::Tag)
    }

    pub(crate) fn names_owner(&self) -> bool {
        self.kind == Kind::Owner
    }

    /// Returns true if the qualifier begins with an SCP's id.
    pub(crate) fn names_scp(&self) -> bool {
        matches!(self.kind, Kind::Scp | Kind::ScpEdge | Kind::ScpTag)
    }

    pub(crate) fn places_scp(&self) -> bool {
        matches!(self.kind, Kind::ScpEdge | Kind::FullAccess)
    }

    /// Returns true if the qualifier begins with the id of a principal whose sessions end.
    pub(crate) fn ends_sessions(&self) -> bool {
        matches!(self.kind, Kind::UserMark | Kind::RoleMark)
    }

    pub(crate) fn ends_role_sessions(&self) -> bool {
        matches!(self.kind, Kind::RoleMark | Kind::PrunedMarks)
    }

    pub(crate) fn is_mark(&self) -> bool {
        self.ends_sessions() || self.kind == Kind::NameMark
    }

    pub(crate) fn document(&self) -> Option<DocumentKind> {
        if let Content::Document(kind) = self.content { Some(kind) } else { None }
    }

    /// Whether the field holds a policy of the organization, which applies in every account.
    pub(crate) fn is_organization_policy(&self) -> bool {
        matches!(self.conflict, Conflict::Inbox(ConflictKind::GuardRail | ConflictKind::AwsPolicy))
    }

    pub(crate) fn secret(&self) -> Option<&'static SecretField> {
        if let Content::Secret(secret) = self.content { Some(secret) } else { None }
    }

    /// Returns true if the change feed reports this write.
    pub(crate) fn has_event(&self, value: Option<&[u8]>) -> bool {
        use Purpose::*;
        match self.purpose {
            Setting => true,
            Revocation | Request => value.is_some(),
            Guard | Activity | Trace | Usage | NodeStart => false,
        }
    }

    /// Returns true if a write doubts the concurrent brief issues.
    pub(crate) fn may_refuse_session(&self) -> bool {
        !matches!(self.purpose, Purpose::Activity | Purpose::Trace | Purpose::Usage)
    }

    /// Returns true if a write invalidates its entity's cached decisions.
    pub(crate) fn is_cached(&self) -> bool {
        !matches!(self.purpose, Purpose::Request | Purpose::Trace | Purpose::Usage)
    }

    pub(crate) fn is_written_by_nodes(&self) -> bool {
        matches!(self.purpose, Purpose::Usage | Purpose::NodeStart)
    }

    pub(crate) fn enters_inbox(&self) -> bool {
        !matches!(self.conflict, Conflict::Merges(_) | Conflict::Archived)
    }

    pub(crate) fn is_reviewed(&self) -> bool {
        !matches!(self.conflict, Conflict::Tombstone | Conflict::Archived)
    }

    /// Names a field that is never in conflict.
    pub(crate) fn record_name(&self) -> Option<&'static str> {
        if let Conflict::Merges(name) = self.conflict { Some(name) } else { None }
    }

    /// Returns `None` unless a write changes the marker of the whole entity.
    pub(crate) fn safe_writes(&self) -> Option<Safe> {
        use Authority::*;
        match self.authority {
            Existence(it) | Permission(it) | SharedPolicy(it) | Input(it) | Standing(it) => {
                Some(it)
            }
            Rivalled | MarkersOnly => None,
        }
    }

    pub(crate) fn has_rivals(&self) -> bool {
        self.authority != Authority::MarkersOnly
    }

    /// Returns true if it holds a principal's policies, or leads to them.
    pub(crate) fn is_permission(&self) -> bool {
        matches!(self.authority, Authority::Permission(_) | Authority::SharedPolicy(_))
    }

    pub(crate) fn is_rechecked(&self) -> bool {
        self.is_permission() || matches!(self.authority, Authority::Input(_))
    }

    /// Returns true if no recheck reads it from a principal or a provider.
    pub(crate) fn is_standing(&self) -> bool {
        matches!(self.authority, Authority::Standing(_) | Authority::SharedPolicy(_))
    }

    pub(crate) fn may_hold_api_key(&self) -> bool {
        self.markers.iter().any(|rule| matches!(rule, MarkerRule::SetsApiKey(_)))
    }

    pub(crate) fn can_restate(&self, value: Option<&[u8]>) -> bool {
        let one = if value.is_some() { Restates::Values } else { Restates::Removals };
        [one, Restates::Both].contains(&self.restates)
    }

    /// Returns true if the key's id exists while this slot has a value.
    pub(crate) fn creates_id(&self) -> bool {
        matches!(self.creation, Creation::Creates(Whole::Entity | Whole::AccessKey))
    }

    pub(crate) fn is_user_credential(&self) -> bool {
        self.creation == Creation::Creates(Whole::UserCredential)
    }

    pub(crate) fn comes_with(&self, whole: &Self) -> bool {
        matches!(whole.creation, Creation::Creates(it) if self.creation == Creation::ComesWith(it))
    }

    pub(crate) fn blocks_deletion(&self) -> bool {
        self.deletion == Deletion::Blocks
    }

    /// Returns true if every node derives from a removal that it cleared the entity. Level 1 does
    /// not for a plain link, so that removal declares `Fact::Clears`.
    pub(crate) fn clears(&self) -> bool {
        self.blocks_deletion() && !matches!(self.kind, Kind::Link(_))
    }

    pub(crate) fn is_bin_part(&self) -> bool {
        matches!(self.undelete, Undelete::Part(_))
    }

    pub(crate) fn is_verbatim(&self) -> bool {
        matches!(self.undelete, Undelete::Verbatim(_))
    }

    pub(crate) fn bin_noun(&self) -> Option<&'static str> {
        match self.undelete {
            Undelete::Lost => None,
            Undelete::Part(noun) => Some(noun),
            Undelete::Definition(noun) | Undelete::Verbatim(noun) => noun,
        }
    }
}
