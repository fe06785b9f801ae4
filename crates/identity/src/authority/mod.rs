//! Derived authority: one rule for every credential that another credential obtained.
//!
//! A session, join token, enrolment token or root link holds an [`Authority`]. A transaction
//! records its issue, so a concurrent revocation doubts the issue like any other write.
//! `docs/design/derived-authority.md` explains the rule.
//!
//! **Invariants.** A credential is valid only if this node has its issue and nothing doubts it, or
//! if this node would grant the same request again. Disabling a user or revoking a role's sessions
//! ends every credential whose issuing node had not seen that change.
//!
//! **Must not know:** how a credential is sealed or stored.

pub(crate) mod admission;
pub(crate) mod federated_names;
pub(crate) mod grant;
pub(crate) mod issue;
mod link;
mod needs;
pub(crate) mod pruned;
pub(crate) mod revocation;
pub(crate) mod role_names;

use crdt::{Dot, NodeId, VersionVector, covers};
use model::{AccountId, Secret, Timestamp, UniqueId, UniqueIdKind};
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1,
};

pub use self::{admission::Admission, issue::Issue};
pub(crate) use self::{
    issue::{abridge, record_session, record_sign_in},
    needs::Needs,
};
use crate::{
    Caller, Ctx, Reader,
    call::writes::Writes,
    facts::fact::Fact,
    organizations::organization::whole,
    state::{entity::Entity, field::ISSUED},
};

/// The largest grant that a credential holds. Each request repeats its session token in a header.
const GRANT_BYTES_MAX: usize = 4096;

/// The authority that issued a credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority {
    /// The transactions that the issuing node had applied.
    seen: VersionVector,
    record: Option<Record>,
    /// An encoded [`v1::Grant`], or nothing. It can hold the text of session policies.
    grant: Secret<Vec<u8>>,
    /// The hashes of the federated subjects behind the issuer, separated by spaces.
    subject: String,
    /// See [`federated_names`].
    federated_names: Vec<u64>,
    /// The issuer and the principals that led to its session. A session has its own list.
    origin: Vec<Entity>,
    issuer: String,
    pub(crate) needs: Needs,
}

/// The transaction that records an issue.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    dot: Dot,
    account: AccountId,
    issued: Timestamp,
    /// The slot of the transaction's tombstone.
    key: Box<[u8]>,
    /// True if the transaction has no tombstone of its own, and names no dependency.
    is_brief: bool,
}

impl Authority {
    /// Reads a stored authority. Returns `None` if it is empty or malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let v1::Authority { seen, record, grant, subject, federated_names, origin, issuer, needs } =
            v1::Authority::decode(bytes).ok()?;
        let seen = decode_vector(&seen?);
        let record = match record {
            Some(v1::IssueRecord { node, account, issued_ms, is_brief }) => {
                let account = AccountId::from_number(account)?;
                let issued = Timestamp::from_ms(issued_ms);
                Some(Record { is_brief, ..Record::new(&seen, NodeId(node), account, issued) })
            }
            None => None,
        };
        let entity = |v1::Assumer { account, id }| {
            Some(Entity { account: AccountId::from_number(account)?, id: id.parse().ok()? })
        };
        let origin = origin.into_iter().map(entity).collect::<Option<_>>()?;
        let needs = Needs::decode(needs)?;
        let grant = Secret::new(grant);
        Some(Self { seen, record, grant, subject, federated_names, origin, issuer, needs })
    }

    /// Returns true if the credential that stores these bytes is valid. It stores none if a node's
    /// certificate or an earlier release issued it.
    pub fn admits(identity: &dyn Reader, stored: &[u8]) -> bool {
        stored.is_empty() || Self::decode(stored).is_some_and(|own| own.stands(identity))
    }

    /// [`Self::admits`], and no grant that the issuer needed has ended.
    pub fn admits_at(identity: &dyn Reader, stored: &[u8], now: Timestamp) -> bool {
        Self::admits(identity, stored) && Self::ends(stored).is_none_or(|ends| now < ends)
    }

    /// Returns the time at which a grant ends the credential that stores these bytes.
    pub fn ends(stored: &[u8]) -> Option<Timestamp> {
        Self::decode(stored)?.needs.ends()
    }

    /// Returns true if a credential that is not a session is valid.
    pub fn stands(&self, identity: &dyn Reader) -> bool {
        let can_act = |entity: &Entity| {
            let kinds = [UniqueIdKind::User, UniqueIdKind::Role, UniqueIdKind::Instance];
            !entity.id.kind().is_some_and(|kind| kinds.contains(&kind))
                || identity.can_authenticate(*entity)
        };
        self.origin.iter().all(can_act)
            && self.needs.are_stored(identity)
            && !revocation::ends_token(identity, self)
            && (self.is_sound(identity) || grant::holds(identity, self, None))
    }

    /// Returns the ARN that the issuer had. It is empty for a session.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Returns the users among the issuer and the principals that led to its session.
    pub(crate) fn users(&self) -> impl Iterator<Item = UniqueId> {
        let ids = self.origin.iter().map(|entity| entity.id);
        ids.filter(|id| id.kind() == Some(UniqueIdKind::User))
    }

    /// For a credential whose dependencies the node looks up at every use.
    pub(crate) fn without_grant(identity: &dyn Reader) -> Self {
        Self {
            seen: identity.state().vector().clone(),
            record: None,
            grant: Secret::new(Vec::new()),
            subject: String::new(),
            federated_names: Vec::new(),
            origin: Vec::new(),
            issuer: String::new(),
            needs: Needs::default(),
        }
    }

    /// For a credential that this node's next transaction records in `account`.
    fn recorded(
        identity: &dyn Reader,
        (account, now): (AccountId, Timestamp),
        grant: impl FnOnce() -> v1::Grant,
    ) -> Self {
        let plain = Self::without_grant(identity);
        let Some(node) = identity.node() else { return plain };
        let grant = Some(grant().encode_to_vec()).filter(|bytes| bytes.len() <= GRANT_BYTES_MAX);
        let record = Some(Record::new(&plain.seen, node, account, now));
        Self { record, grant: Secret::new(grant.unwrap_or_default()), ..plain }
    }

    /// Returns the bytes to store with a credential that an ordinary write creates. A concurrent
    /// revocation doubts that write, so it needs no record.
    pub(crate) fn of_write(identity: &dyn Reader, ctx: &Ctx<'_>, needs: Needs) -> Vec<u8> {
        Self { needs, ..Self::without_grant(identity) }.issued_by(identity, ctx).encode()
    }

    /// Names the issuer of a credential that is not a session.
    pub(crate) fn issued_by(self, identity: &dyn Reader, ctx: &Ctx<'_>) -> Self {
        Self {
            subject: revocation::subject_of(ctx.caller),
            federated_names: federated_names::to_inherit(ctx.caller),
            origin: ctx.caller.chain().collect(),
            issuer: ctx.caller.arn(identity).to_string(),
            ..self.needing(&Needs::default(), ctx.caller)
        }
    }

    /// Makes the credential end with these grants, and with those behind the issuer's own session.
    pub(crate) fn needing(mut self, needs: &Needs, issuer: &Caller) -> Self {
        self.needs.add(needs);
        issuer.authority().into_iter().for_each(|own| self.needs.add(&own.needs));
        self
    }

    /// Adds the federated subject and the grants behind a delegate's approver.
    pub(crate) fn approved_by(mut self, approval: &v1::DelegationApproval) -> Self {
        let is_chained = approval.provider.is_empty() && !approval.session_name.is_empty();
        let unrecorded = if is_chained { revocation::ANY_SUBJECT } else { "" };
        let approver = Self::decode(&approval.authority);
        if let Some(approver) = &approver {
            self.needs.add(&approver.needs);
            self.federated_names.extend(&approver.federated_names);
        }
        let subject = approver.as_ref().map_or(unrecorded, |approver| &approver.subject);
        Self { subject: format!("{} {subject}", self.subject).trim().to_owned(), ..self }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { seen, record, grant, subject, federated_names, origin, issuer, needs } = self;
        let record = record.as_ref().map(|record| v1::IssueRecord {
            node: record.dot.actor.0,
            account: record.account.number(),
            issued_ms: record.issued.ms(),
            is_brief: record.is_brief,
        });
        let assumer =
            |one: &Entity| v1::Assumer { account: one.account.number(), id: one.id.to_string() };
        let message = v1::Authority {
            seen: Some(encode_vector(seen)),
            record,
            grant: grant.expose().clone(),
            subject: subject.clone(),
            federated_names: federated_names.clone(),
            origin: origin.iter().map(assumer).collect(),
            issuer: issuer.clone(),
            needs: needs.encode(),
        };
        message.encode_to_vec()
    }

    /// Returns true if a transaction records the credential's issue.
    pub(crate) fn is_recorded(&self) -> bool {
        self.record.is_some()
    }

    /// Returns true if the credential is valid without a second look at its grant.
    pub(crate) fn is_sound(&self, identity: &dyn Reader) -> bool {
        self.record.as_ref().is_none_or(|record @ Record { dot, .. }| {
            covers(identity.state().vector(), dot) && record.is_undoubted(identity)
        })
    }

    /// Returns true if it is sound, and a later doubt would reach the writes that name its issue.
    pub(crate) fn is_traced(&self, identity: &dyn Reader) -> bool {
        let is_traced = |it: &Record| !it.is_brief || identity.doubts().is_stable(&it.dot);
        self.record.as_ref().is_none_or(is_traced) && self.is_sound(identity)
    }

    /// Returns true if a session is sound or its grant holds. A running command cannot depend on a
    /// brief issue. It depends on the second decision, or else on the absence of any change.
    fn admits_session(&self, identity: &dyn Reader, session: &Caller) -> bool {
        let holds = || grant::holds(identity, self, Some(session));
        if !self.is_sound(identity) {
            return holds();
        }
        if identity.has_footprint() && !self.is_traced(identity) && !holds() {
            identity.with_footprint(|footprint| footprint.needs_no_change = true);
        }
        true
    }

    /// Returns true if the issuing node had seen some values of a slot, and all those are doubted.
    pub(crate) fn saw_only_doubted(&self, identity: &dyn Reader, key: &[u8]) -> bool {
        let seen = || identity.slot(key).iter().filter(|side| covers(&self.seen, &side.dot));
        seen().next().is_some()
            && seen().all(|side| identity.doubts().doubter(key, &side.dot).is_some())
    }

    /// Returns true if a removal that raced the issue may have ended a grant that it needed.
    fn lost_grant(&self, identity: &dyn Reader) -> bool {
        let is_missed = |record: &Record| {
            identity.doubts().has_missed_removal(&record.key) || record.may_be_pruned(identity)
        };
        self.needs.ends().is_some() && self.record.as_ref().is_some_and(is_missed)
    }

    /// Makes the running command depend on the issue of a session that it decides for again.
    fn note_use(&self, identity: &dyn Reader) {
        let Some(Record { dot, .. }) = &self.record else { return };
        if self.is_traced(identity) && !identity.doubts().is_stable(dot) {
            identity
                .with_footprint(|footprint| _ = footprint.sources.insert((dot.actor, dot.counter)));
        }
    }

    /// Returns the qualifier of this issue's record, unless it is stable and no new doubt can come.
    pub(crate) fn relied_on(&self, identity: &dyn Reader) -> Option<String> {
        let record = self.record.as_ref().filter(|it| !identity.doubts().is_stable(&it.dot))?;
        Some(record.qualifier())
    }

    /// Makes a node's writes depend on this authority, as if the issuer made them now.
    pub(crate) fn vouch_for(&self, identity: &dyn Reader, writes: &mut Writes) {
        identity.with_footprint(|footprint| footprint.is_incomplete = true);
        let root = UniqueId::root(writes.account());
        rely_on_rights(writes, self.origin.iter().copied());
        writes.declare(whole(), Fact::Whole);
        if let Some(qualifier) = self.relied_on(identity) {
            writes.declare(root, Fact::IssuedAs(&qualifier));
        }
    }

    /// Makes a node's writes depend on the origin's users and roles, but not on their policies.
    pub(crate) fn rely_on_origin(&self, writes: &mut Writes) {
        let is_principal = |entity: &&Entity| {
            matches!(entity.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Role))
        };
        for entity in self.origin.iter().filter(is_principal) {
            writes.declare(entity.id, Fact::Whole);
        }
    }
}

impl Record {
    fn new(seen: &VersionVector, node: NodeId, account: AccountId, issued: Timestamp) -> Self {
        let dot = Dot::new(node, seen.get(&node).saturating_add(1));
        let record = Self { dot, account, issued, key: Box::default(), is_brief: false };
        let key = ISSUED.key_of(account, UniqueId::root(account), &record.qualifier());
        Self { key, ..record }
    }

    fn is_undoubted(&self, identity: &dyn Reader) -> bool {
        let Self { dot, key, is_brief, .. } = self;
        if *is_brief {
            return identity.doubts().is_unraced(dot);
        }
        identity.doubts().view(key).is_none() && !self.may_be_pruned(identity)
    }

    /// Returns true if a writer has pruned a doubted issue that is no older than this one.
    fn may_be_pruned(&self, identity: &dyn Reader) -> bool {
        pruned::Summary::of(identity, &self.key).is_some_and(|it| self.issued.ms() <= it.latest_ms)
    }

    /// The time comes first, so that the oldest records sort first.
    fn qualifier(&self) -> String {
        format!("{:016} {} {}", self.issued.ms(), self.dot.actor, self.dot.counter)
    }
}

impl Caller {
    /// Returns the caller's principal, and the principals and policies that led to its session.
    pub(crate) fn chain(&self) -> impl Iterator<Item = Entity> {
        let assumers = self.session.iter().flat_map(|session| &session.assumers);
        let own = Entity { account: self.account, id: self.unique_id() };
        assumers.map(|&(account, id)| Entity { account, id }).chain([own])
    }

    pub(crate) fn authority(&self) -> Option<&Authority> {
        self.session.as_ref()?.authority.as_deref()
    }

    /// Returns false if a revocation ended the caller's session or a grant that it needs, or raced
    /// its issue.
    pub(crate) fn has_authority(&self, identity: &dyn Reader) -> bool {
        let holds =
            |own: &Authority| own.needs.are_stored(identity) && own.admits_session(identity, self);
        !revocation::ends_role_session(identity, self) && self.authority().is_none_or(holds)
    }
}

/// Removes the grant from claims that are too large with it. The session then works only at nodes
/// that have its issue and do not doubt it.
pub(crate) fn drop_grant(claims: &mut v1::SessionClaims) {
    if let Some(authority) = Authority::decode(&claims.authority) {
        claims.authority = Authority { grant: Secret::new(Vec::new()), ..authority }.encode();
    }
}

/// Makes the writes depend on the credentials and permissions of these principals.
fn rely_on_rights(writes: &mut Writes, principals: impl Iterator<Item = Entity>) {
    let root = UniqueId::root(writes.account());
    for Entity { account, id } in principals {
        writes.declare(root, Fact::RightsOf(account, id));
    }
}
