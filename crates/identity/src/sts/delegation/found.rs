//! A delegation request as both accounts' halves tell it together.
//!
//! **Invariants.** A request is accepted only if it is beyond doubt what was asked for, who took it
//! on and who approved that very thing. Clocks end what stands, and make nothing stand.
//!
//! **Must not know:** who may see it.

use std::fmt;

use model::{AccountId, Timestamp, UniqueId, UniqueIdKind};
use sha2::{Digest, Sha256};
use wire::v1;

use super::{DelegationRequest, Parameter, ParameterKind, Permissions, template};
use crate::{
    Ctx, Read, Reader,
    state::{
        entity::Entity,
        field::{
            DELEGATED_POLICY, DELEGATION_CHANGED, DELEGATION_DECISION, DELEGATION_NOTES,
            DELEGATION_OWNER, DELEGATION_REQUEST, DELEGATION_TOKEN, HEAD, readings::Versions,
        },
    },
};

const DAY_MS: u64 = 86_400_000;
/// AWS: a request that nobody takes on expires after a day, any other seven days after it changed.
const UNASSIGNED_MS: u64 = DAY_MS;
const UNCHANGED_MS: u64 = 7 * DAY_MS;
/// How long it can be looked up after that.
const KEPT_MS: u64 = 30 * DAY_MS;

/// How far a request has come. AWS: `stateType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Nobody has taken it on.
    Unassigned,
    /// Somebody has.
    Assigned,
    /// Its owner sent it to whoever may approve it.
    PendingApproval,
    /// It is approved, and the token not sent.
    Accepted,
    /// The token was sent.
    Finalized,
    /// It was rejected, for ever.
    Rejected,
    /// Its time is over.
    Expired,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unassigned => "UNASSIGNED",
            Self::Assigned => "ASSIGNED",
            Self::PendingApproval => "PENDING_APPROVAL",
            Self::Accepted => "ACCEPTED",
            Self::Finalized => "FINALIZED",
            Self::Rejected => "REJECTED",
            Self::Expired => "EXPIRED",
        })
    }
}

/// What was decided.
pub(super) enum Answer {
    /// Nothing that counts.
    None,
    /// It was approved, and that stands.
    Accepted(Box<v1::DelegationApproval>),
    /// It was rejected, and why.
    Rejected(String),
}

/// An approval whose token was sent.
pub(super) struct Grant {
    /// In the account that delegates.
    pub(super) half: Entity,
    pub(super) approval: v1::DelegationApproval,
    /// SHA-256 of the decision.
    pub(super) digest: Vec<u8>,
    pub(super) sent: Timestamp,
    pub(super) session_secs: u32,
}

/// A request that may exist.
pub(super) struct Found<'a> {
    identity: &'a dyn Reader,
    /// The half in the account that asks.
    asks: Entity,
    asked: Read<v1::DelegationRequest>,
    /// The request, if a decision may rely on it.
    certain: Option<v1::DelegationRequest>,
    /// The accounts that may have taken it on.
    takers: Vec<AccountId>,
}

impl<'a> Found<'a> {
    pub(super) fn of(identity: &'a dyn Reader, id: &str) -> Option<Self> {
        let id: UniqueId = id.parse().ok()?;
        if id.kind() != Some(UniqueIdKind::DelegationRequest) {
            return None;
        }
        let halves = || identity.index().accounts_of(id).map(|account| Entity { account, id });
        let (asks, asked) = halves().find_map(|half| {
            let asked = identity.read(&DELEGATION_REQUEST, half);
            asked.is_possible().then_some((half, asked))
        })?;
        let taken = |half: &Entity| identity.read(&DELEGATION_OWNER, *half).is_possible();
        let takers = halves().filter(taken).map(|half| half.account).collect();
        let certain = identity.narrow(&DELEGATION_REQUEST, asks);
        Some(Self { identity, asks, asked, certain, takers })
    }

    pub(super) fn id(&self) -> UniqueId {
        self.asks.id
    }

    /// The account that asks.
    pub(super) fn requestor(&self) -> AccountId {
        self.asks.account
    }

    /// What was asked for, if that is beyond doubt.
    pub(super) fn asked(&self) -> Option<&v1::DelegationRequest> {
        self.certain.as_ref().filter(|_| self.identity.can_act(self.asks))
    }

    /// Whether an account may know of it: that which asks, that which is asked, and anyone while
    /// nobody in particular is.
    pub(super) fn is_known_to(&self, account: AccountId) -> bool {
        account == self.asks.account || self.may_be_taken_on_by(account)
    }

    pub(super) fn may_be_taken_on_by(&self, account: AccountId) -> bool {
        if self.may_have_owner() {
            return self.is_taken_on_by(account);
        }
        let asked = self.asked.may().map(|asked| asked.owner_account);
        asked.into_iter().all(|owner| owner == 0 || owner == account.number())
    }

    pub(super) fn is_taken_on_by(&self, account: AccountId) -> bool {
        self.takers.contains(&account)
    }

    /// Whether somebody may have taken it on.
    pub(super) fn may_have_owner(&self) -> bool {
        !self.takers.is_empty()
    }

    /// The half in the account that is asked, if one account alone took it on.
    pub(super) fn answers(&self) -> Option<Entity> {
        match self.takers.as_slice() {
            [account] => Some(Entity { account: *account, id: self.asks.id }),
            _ => None,
        }
    }

    /// Who took it on, beyond doubt.
    pub(super) fn owner(&self) -> Option<v1::DelegationOwner> {
        let half = self.answers().filter(|half| self.identity.can_act(*half))?;
        self.identity.narrow(&DELEGATION_OWNER, half)
    }

    pub(super) fn shown_owner(&self) -> Option<v1::DelegationOwner> {
        let half = Entity { account: *self.takers.first()?, id: self.asks.id };
        self.identity.read(&DELEGATION_OWNER, half).shown().cloned()
    }

    /// The hash of what is asked for, with all that a newer node may have put there.
    pub(super) fn digest(&self) -> Option<Vec<u8>> {
        self.asked()?;
        let Entity { account, id } = self.asks;
        let mut hash = Sha256::new();
        for key in [DELEGATION_REQUEST.key(account, id), DELEGATED_POLICY.key(account, id)] {
            let bytes = self.bytes(&key)?;
            hash.update((bytes.len() as u64).to_be_bytes());
            hash.update(bytes);
        }
        Some(hash.finalize().to_vec())
    }

    /// What a slot says beyond doubt.
    fn bytes(&self, key: &[u8]) -> Option<&[u8]> {
        let (first, others) = self.identity.slot(key).split_first()?;
        let agreed = others.iter().all(|other| other.value == first.value);
        first.value.as_deref().filter(|_| agreed)
    }

    /// What was decided. A rejection is for ever: in every order of concurrent calls it is what
    /// remains.
    pub(super) fn answer(&self) -> Answer {
        let halves = self.takers.iter().map(|account| Entity { account: *account, ..self.asks });
        let decisions = halves.map(|half| self.identity.narrow(&DELEGATION_DECISION, half));
        let decisions: Vec<Versions<v1::DelegationDecision>> = decisions.collect();
        let mut all = decisions.iter().flat_map(|it| &it.values);
        if let Some(rejected) = all.find(|decision| decision.approval.is_none()) {
            return Answer::Rejected(rejected.reason.clone());
        }
        let approval = match decisions.as_slice() {
            [decision] => decision.only().and_then(|decision| decision.approval.clone()),
            _ => None,
        };
        let digest = self.owner().and_then(|_| self.digest());
        match approval.filter(|approval| Some(&approval.asked) == digest.as_ref()) {
            Some(approval) => Answer::Accepted(Box::new(approval)),
            None => Answer::None,
        }
    }

    /// When the token was sent by who may, first; `None` if it may not have been.
    fn sent(&self) -> Option<Timestamp> {
        let (asked, owner) = (self.asked()?, self.owner()?);
        let sent = self.identity.narrow(&DELEGATION_TOKEN, self.answers()?);
        sent.is_certain.then_some(())?;
        let counts = |token: &&v1::DelegationToken| {
            !asked.only_send_by_owner || token.user_id == owner.user_id
        };
        sent.values.iter().filter(counts).map(|token| token.sent_ms).min().map(Timestamp::from_ms)
    }

    /// What is delegated, if something is.
    pub(super) fn grant(&self) -> Option<Grant> {
        let Answer::Accepted(approval) = self.answer() else { return None };
        let half = self.answers()?;
        let decision = self.bytes(&DELEGATION_DECISION.key(half.account, half.id))?;
        let digest = Sha256::digest(decision).to_vec();
        let session_secs = self.asked()?.session_secs;
        Some(Grant { half, approval: *approval, digest, sent: self.sent()?, session_secs })
    }

    /// How far it has come.
    pub(super) fn state(&self, now: Timestamp) -> State {
        if now >= self.expires() { State::Expired } else { self.reached() }
    }

    fn reached(&self) -> State {
        let notes = || self.answers().map(|half| self.identity.read(&DELEGATION_NOTES, half));
        match self.answer() {
            Answer::Rejected(_) => State::Rejected,
            Answer::Accepted(_) if self.sent().is_some() => State::Finalized,
            Answer::Accepted(_) => State::Accepted,
            Answer::None if notes().is_some_and(|notes| notes.is_possible()) => {
                State::PendingApproval
            }
            Answer::None if self.may_have_owner() => State::Assigned,
            Answer::None => State::Unassigned,
        }
    }

    fn created(&self) -> Timestamp {
        let head = self.identity.read(&HEAD, self.asks);
        Timestamp::from_ms(head.shown().map_or(0, |head| head.created_ms))
    }

    /// When those who were asked last did something about it, or it was made.
    fn updated(&self) -> Timestamp {
        let halves = self.takers.iter().map(|account| Entity { account: *account, ..self.asks });
        let last = halves.filter_map(|half| self.identity.narrow(&DELEGATION_CHANGED, half)).max();
        last.map_or_else(|| self.created(), Timestamp::from_ms)
    }

    fn expires(&self) -> Timestamp {
        match self.may_have_owner() {
            true => self.updated().plus_ms(UNCHANGED_MS),
            false => self.created().plus_ms(UNASSIGNED_MS),
        }
    }

    /// Whether nobody needs to know of it any more.
    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        now >= self.expires().plus_ms(KEPT_MS)
    }

    /// The policy that came of what is asked for; of contested ones that to show.
    pub(super) fn policy(&self) -> String {
        let policy = self.identity.read(&DELEGATED_POLICY, self.asks);
        policy.shown().map(|policy| policy.text.clone()).unwrap_or_default()
    }

    pub(super) fn show(&self, ctx: &Ctx<'_>) -> DelegationRequest {
        let v1::DelegationRequest {
            owner_account,
            description,
            message,
            template_arn,
            parameters,
            workflow_id: _,
            redirect_url,
            notification_channel: _,
            session_secs,
            only_send_by_owner,
        } = self.asked.shown().cloned().unwrap_or_default();
        let some = |text: String| Some(text).filter(|text| !text.is_empty());
        let (approver, rejection_reason) = match self.answer() {
            Answer::None => (None, None),
            Answer::Accepted(approval) => (Some(approval.arn), None),
            Answer::Rejected(reason) => (None, some(reason)),
        };
        let notes = self.answers().and_then(|half| self.identity.narrow(&DELEGATION_NOTES, half));
        let account = self.asks.account;
        let alias = ctx.accounts.0.get(&account).and_then(|info| info.alias.as_ref());
        let policy = self.policy();
        DelegationRequest {
            id: self.asks.id,
            owner_account: self
                .takers
                .first()
                .copied()
                .or_else(|| AccountId::from_number(owner_account).filter(|_| owner_account > 0)),
            description,
            message: some(message),
            permissions: Permissions {
                template: some(template_arn),
                parameters: parameters.into_iter().map(parameter).collect(),
            },
            boundaries: template::boundaries(&policy),
            policy,
            owner: self.shown_owner().map(|owner| owner.arn),
            approver,
            state: self.state(ctx.now),
            expires: self.expires(),
            requestor: account,
            requestor_name: alias.map_or_else(|| account.to_string(), ToString::to_string),
            created: self.created(),
            session_secs,
            redirect_url: some(redirect_url),
            notes: notes.map(|it| it.text).and_then(some),
            rejection_reason,
            only_send_by_owner,
            updated: self.updated(),
        }
    }
}

fn parameter(v1::DelegationParameter { name, values, kind }: v1::DelegationParameter) -> Parameter {
    Parameter { name, values, kind: ParameterKind::from_word(&kind) }
}
