//! The conflict inbox: what concurrent changes disagree on, and how it is settled.
//!
//! A conflict is a slot whose sides differ, a name that several entities have, or a count that a
//! merge brought over its limit. Nobody opens or closes one: it is open while the state has it.
//!
//! **Invariants.** A conflict has one id at every node: the hash of what it is about and of its
//! sides. Who settles one by its id has therefore seen its sides; with other sides it is another.
//! A choice is authorized, and relies on what must hold, as the IAM call that would write it.
//! Sealed secrets are never shown.
//!
//! **Must not know:** who watches.

mod answered;
pub mod cause;
mod consequences;
mod inbox;
mod show;
mod survival;
mod ways;
mod withheld;

use std::{collections::BTreeMap, fmt, str::FromStr};

use crdt::{NodeId, Value};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use model::{AccountId, Key, Timestamp, UniqueId};
use wire::transaction::Transaction;

pub(crate) use self::inbox::Inbox;
pub use self::{
    answered::CONTESTED_TOLD_MAX,
    survival::{Fate, Survival, Written},
};
use self::{inbox::Subject, ways::Slot};
use crate::{
    Ctx, Error, Identity, Listing, Outcome, Page, Reply,
    merge::creation,
    state::field::{self, ACCESS_KEY, HEAD},
};

/// Names a conflict: 20 hexadecimal digits, equal at every node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConflictId([u8; Self::LENGTH]);

impl ConflictId {
    const LENGTH: usize = 10;
    const LEAST: Self = Self([0; Self::LENGTH]);
    const GREATEST: Self = Self([u8::MAX; Self::LENGTH]);

    fn from_hash(hash: &[u8]) -> Self {
        let mut bytes = [0; Self::LENGTH];
        for (to, from) in bytes.iter_mut().zip(hash) {
            *to = *from;
        }
        Self(bytes)
    }
}

impl fmt::Display for ConflictId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

impl fmt::Debug for ConflictId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A text that names no conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a conflict's id has 20 hexadecimal digits")]
pub struct NotAConflictId;

impl FromStr for ConflictId {
    type Err = NotAConflictId;

    fn from_str(text: &str) -> Result<Self, NotAConflictId> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(|_| NotAConflictId)?;
        bytes.try_into().map(Self).map_err(|_| NotAConflictId)
    }
}

macro_rules! kinds {
    ($($name:ident $word:literal;)*) => {
        /// What concurrent changes disagree on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ConflictKind {
            $(#[doc = concat!("In words: ", $word, ".")] $name,)*
        }

        impl ConflictKind {
            /// Every kind. Add new ones at the end.
            const ALL: [Self; [$($word),*].len()] = [$(Self::$name),*];


            /// The kind as people, metrics and programs see it.
            pub fn word(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }

            /// The kind of a contested field, by the tag of its key.
            pub fn of(tag: u16) -> Self {
                let conflict = field::rules(tag).conflict;
                if let field::Conflict::Inbox(kind) = conflict { kind } else { Self::Unknown }
            }
        }
    };
}

kinds! {
    Existence "existence";
    Name "name";
    Path "path";
    Description "description";
    MaxSessionDuration "max_session_duration";
    TrustPolicy "trust_policy";
    Tag "tag";
    InlinePolicy "inline_policy";
    Membership "membership";
    Attachment "attachment";
    PolicyVersion "policy_version";
    DefaultVersion "default_version";
    AwsPolicy "aws_managed_policy";
    AccessKey "access_key";
    AccessKeyStatus "access_key_status";
    Boundary "permissions_boundary";
    LoginProfile "login_profile";
    UserDisabled "user_disabled";
    DirectoryProfile "directory_profile";
    PasswordPolicy "password_policy";
    InstanceProfileRole "instance_profile_role";
    InstanceRegistration "instance_registration";
    InstanceKey "instance_enrolment";
    SshPublicKey "ssh_public_key";
    SigningCertificate "signing_certificate";
    ServiceCredential "service_specific_credential";
    ServerCertificate "server_certificate";
    OidcClientId "oidc_client_id";
    OidcThumbprints "oidc_thumbprints";
    SamlMetadata "saml_metadata";
    SamlEncryption "saml_encryption_mode";
    SamlPrivateKey "saml_private_key";
    ContextProvider "context_provider";
    MfaSeed "mfa_seed";
    MfaOwner "mfa_owner";
    CredentialStatus "credential_status";
    DelegationRequest "delegation_request";
    DelegatedPolicy "delegated_policy";
    DelegationOwner "delegation_owner";
    DelegationNotes "delegation_notes";
    DelegationDecision "delegation_decision";
    OutboundFederation "outbound_federation";
    TokenKey "token_key";
    RootFeature "root_access_feature";
    TokenVersion "sts_token_version";
    GuardRail "guard_rail";
    GuardRailEdge "guard_rail_attachment";
    FullAccess "full_access";
    GuardRailTag "guard_rail_tag";
    AccountProperty "account_property";
    Rivals "rivals";
    Quarantined "quarantined";
    OverLimit "over_limit";
    Unknown "unknown_field";
    ExternalId "external_id";
    DirectoryName "directory_name";
    DirectoryAttribute "directory_attribute";
}

/// A conflict as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Its id.
    pub id: ConflictId,
    /// What it is about.
    pub kind: ConflictKind,
    /// Whose field it is; of rivals the first, of who lost a name the first of them.
    pub entity: ConflictEntity,
    /// The field in words: which attachment, which tag.
    pub field: String,
    /// What was written concurrently, by ascending dot.
    pub sides: Vec<Side>,
    /// What does not count until it is settled.
    pub withheld: &'static str,
    /// How it can be settled.
    pub ways_out: Vec<ResolutionOption>,
}

/// What a conflict is a conflict of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictEntity {
    /// What it is, such as `user`.
    pub noun: &'static str,
    /// Its name.
    pub name: String,
    /// Its ARN; an access key has its owner's.
    pub arn: String,
    /// Its unique id.
    pub id: UniqueId,
}

/// What one transaction wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The node that took the call.
    pub node: NodeId,
    /// The transaction's number there.
    pub seq: u64,
    /// Who made the call.
    pub author: UniqueId,
    /// Its ARN, if it may exist.
    pub author_arn: Option<String>,
    /// What it proved itself with, in words.
    pub credential: String,
    /// When, by the node's clock.
    pub at: Timestamp,
    /// The call.
    pub action: String,
    /// What it says, in words.
    pub value: String,
    /// The text of a policy document.
    pub document: Option<String>,
}

/// A transaction in words, for people to decide whether what it did shall be done again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Review {
    /// Who made the call.
    pub author: UniqueId,
    /// Its ARN, if it may exist.
    pub author_arn: Option<String>,
    /// What it proved itself with, in words.
    pub credential: String,
    /// When, by the node's clock.
    pub at: Timestamp,
    /// The call.
    pub action: String,
    /// What it wrote.
    pub writes: Vec<ReviewedWrite>,
}

/// A write in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewedWrite {
    /// To whom.
    pub entity: ConflictEntity,
    /// Which field, in words.
    pub field: String,
    /// What it says, in words.
    pub value: String,
    /// The text of a policy document.
    pub document: Option<String>,
}

/// A way to settle a conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolutionOption {
    /// What [`Resolve`] takes for it; `None` if it takes a call of one's own.
    pub choice: Option<Choice>,
    /// The actions whose rights it needs; any of them if it is a call of one's own.
    pub actions: Vec<String>,
}

/// What shall hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// A side, from 1 as they are listed.
    Side(usize),
    /// None of them: what is contested is removed.
    Remove,
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Side(number) => number.fmt(f),
            Self::Remove => f.write_str("remove"),
        }
    }
}

/// Settles a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolve {
    /// Which.
    pub id: ConflictId,
    /// How.
    pub choice: Choice,
}

/// A conflict appeared, or is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConflictEvent {
    /// Whose.
    pub account: AccountId,
    /// Which.
    pub id: ConflictId,
    /// What it is about.
    pub kind: ConflictKind,
    /// What happened.
    pub change: Change,
}

/// What happened to a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// It is open.
    Appeared,
    /// It was settled, or has other sides and with them another id.
    Gone,
}

impl Identity {
    /// An account's open conflicts, by id, without the texts of documents.
    pub fn conflicts(&self, account: AccountId, page: &Page) -> Listing<Conflict> {
        let open = self.inbox().of(account).map(|(id, subject)| (id.to_string(), (id, subject)));
        let Listing { items, next } = page.cut(open);
        let brief = |(id, subject)| {
            let mut conflict = show::conflict(self, id, subject);
            conflict.sides.iter_mut().for_each(|side| side.document = None);
            conflict
        };
        Listing { items: items.into_iter().map(brief).collect(), next }
    }

    /// An open conflict of an account.
    ///
    /// # Errors
    /// [`Error::NoSuchConflict`].
    pub fn conflict(&self, account: AccountId, id: ConflictId) -> Result<Conflict, Error> {
        let subject = self.inbox().find(account, id).ok_or(Error::NoSuchConflict { id })?;
        Ok(show::conflict(self, id, subject))
    }

    /// What a transaction says, with the names that this state knows. A write that this version
    /// cannot place is left out.
    pub fn review(&self, transaction: &Transaction) -> Review {
        show::review(self, transaction)
    }

    /// How many conflicts are open, by kind.
    pub fn conflict_counts(&self) -> BTreeMap<ConflictKind, u64> {
        self.inbox().count()
    }
}

/// Writes the chosen side, as it is, in a transaction that has seen all of them. Whoever calls has
/// been authorized to settle conflicts; the right to write this one is asked for here.
pub(crate) fn resolve(
    identity: &Identity,
    ctx: &Ctx<'_>,
    Resolve { id, choice }: &Resolve,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let subject = identity.inbox().find(account, *id).ok_or(Error::NoSuchConflict { id: *id })?;
    let Subject::Slot(key) = subject else { return Err(no_choice(identity, subject)) };
    let mut writes = write(identity, ctx, key, chosen(identity, key, *choice)?)?;
    consequences::add(identity, ctx.now, &mut writes);
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Authorizes one value of a contested slot, and returns the writes that leave only that value.
fn write(
    identity: &Identity,
    ctx: &Ctx<'_>,
    key: &Key,
    value: Option<Value>,
) -> Result<Vec<crdt::Write>, Error> {
    let is_kept = value.is_some();
    let writes = match ways::way(identity, &Slot::of(key), value.as_deref()) {
        Some(way) => ways::writes(identity, ctx, key, way, value),
        None => Err(no_choice(identity, &Subject::Slot(key.clone()))),
    };
    match writes {
        Err(error @ (Error::ConcurrentModification { .. } | Error::NotSettledByChoice { .. }))
            if is_kept =>
        {
            Err(doubted_owner(identity, key).map_or(error, |id| Error::ResolveFirst { id }))
        }
        writes => writes,
    }
}

fn no_choice(identity: &Identity, subject: &Subject) -> Error {
    let actions = show::ways_out(identity, subject).into_iter().flat_map(|way| way.actions);
    Error::NotSettledByChoice { actions: actions.collect() }
}

/// Returns the conflict on the existence of a credential or entity that a slot needs, if a caller
/// can resolve that conflict by keeping it.
fn doubted_owner(identity: &Identity, key: &Key) -> Option<ConflictId> {
    let slot = Slot::of(key);
    let record = identity.read(&ACCESS_KEY, slot.entity);
    let user = record.may().find_map(|record| record.owner.parse().ok());
    let others = user.into_iter().chain(slot.target().map(|target| target.id));
    let heads = others.map(|id| Key::new(key.account, id, HEAD.tag(), ""));
    let mut doubted = heads
        .chain(creation::wholes(key))
        .filter(|it| creation::may_stay(identity, &it.to_bytes()));
    doubted.find_map(|whole| identity.inbox().id_of(&Subject::Slot(whole)))
}

/// Returns a conflict's slot, and the bytes that a choice would leave in it. Returns `None` for a
/// conflict that is not about one slot.
pub(crate) fn outcome(
    identity: &Identity,
    account: AccountId,
    Resolve { id, choice }: &Resolve,
) -> Result<Option<(Key, Option<Value>)>, Error> {
    match identity.inbox().find(account, *id).ok_or(Error::NoSuchConflict { id: *id })? {
        Subject::Slot(key) => Ok(Some((key.clone(), chosen(identity, key, *choice)?))),
        Subject::Rivals(_) | Subject::Limit(_) => Ok(None),
    }
}

/// The bytes that a choice leaves in a slot.
fn chosen(identity: &Identity, key: &Key, choice: Choice) -> Result<Option<Value>, Error> {
    let siblings = identity.slot(&key.to_bytes());
    match choice {
        Choice::Remove => Ok(None),
        Choice::Side(number) => {
            let side = number.checked_sub(1).and_then(|index| siblings.get(index));
            let missing = Error::NoSuchSide { number, sides: siblings.len() };
            side.map(|side| side.value.clone()).ok_or(missing)
        }
    }
}

/// Returns the actions that a caller needs to give a slot a value.
pub(crate) fn actions(identity: &Identity, key: &Key, value: Option<&[u8]>) -> Option<Vec<String>> {
    Some(ways::way(identity, &Slot::of(key), value)?.actions())
}

/// Runs the IAM call that empties a slot, with its authorization, and returns its writes.
pub(crate) fn removal(
    identity: &Identity,
    ctx: &Ctx<'_>,
    key: &model::Key,
) -> Result<Vec<crdt::Write>, Error> {
    let slot = Slot::of(key);
    let way = ways::way(identity, &slot, None).ok_or_else(|| identity.contested(slot.entity))?;
    match ways::writes(identity, ctx, key, way, None) {
        // The slot exists, so a name in conflict has led the call to another entity.
        Err(Error::NoSuchEntity { .. }) => Err(identity.contested(slot.entity)),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_twenty_hexadecimal_digits() {
        let text = "00ff10203040506070a0";
        assert_eq!(text.parse::<ConflictId>().map(|id| id.to_string()), Ok(text.to_owned()));
        for bad in
            ["", "00", "00ff10203040506070a", "00ff10203040506070a00", "+0ff10203040506070a0"]
        {
            assert_eq!(bad.parse::<ConflictId>(), Err(NotAConflictId), "{bad}");
        }
        assert_eq!("00ff1020304050607ä0".parse::<ConflictId>(), Err(NotAConflictId));
    }

    #[test]
    fn words_of_kinds_differ() {
        let words: std::collections::BTreeSet<_> = ConflictKind::ALL.map(ConflictKind::word).into();
        assert_eq!(words.len(), ConflictKind::ALL.len());
    }
}
