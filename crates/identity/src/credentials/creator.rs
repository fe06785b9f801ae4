//! Records which users created a lasting credential for another owner, so that an administrator
//! can find those credentials when a user leaves.
//!
//! **Invariants.** A record follows its credential's secret: a new secret replaces the record, a
//! deletion removes it, and every other write keeps it. A record grants and denies nothing, and is
//! never in conflict. A credential without a record counts as created by the author of its slot,
//! which covers most credentials from before feature level 3.

use crdt::{Sibling, Write};
use model::{AccountId, Arn, Credential, Key, KeyRef, Timestamp, UniqueId, UniqueIdKind, UserName};
use wire::{Message as _, transaction::Meta, v1};

use super::{api_key, mfa_device, reencrypt::without_ciphertext};
use crate::{
    Ctx, Error, Reader,
    authz::authorize::demand,
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, CREATORS, LOGIN_PROFILE, MFA_SEED},
        read::read,
    },
};

/// The qualifier of the root user's record of the account itself, and that kind's word. The record
/// stays, because the first root key can create any other credential.
const ACCOUNT: &str = "account";

/// A credential that a user created for another owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// The kind of credential, such as `access_key`.
    pub kind: &'static str,
    /// Its id. A password has none.
    pub id: String,
    /// The user, root user, MFA device, server certificate or instance that has it.
    pub owner: Arn,
    /// When the user set its secret.
    pub at: Timestamp,
}

/// A search of all accounts, in steps that each hold the state only briefly.
#[derive(Clone, Debug)]
pub struct Search {
    user: UniqueId,
    /// The last slot that was examined.
    after: Option<Box<[u8]>>,
    /// The results so far.
    pub found: Vec<Created>,
}

impl Search {
    /// Starts a search for the credentials that a user of the caller's account created.
    ///
    /// # Errors
    /// Without `iam:GetCredentialReport`, or when the user does not exist.
    pub fn start(identity: &dyn Reader, ctx: &Ctx<'_>, user: &UserName) -> Result<Self, Error> {
        demand(identity, ctx, "iam:GetCredentialReport", "*", &Vec::new())?;
        let user = identity.may_find(ctx.caller.account, user)?.id;
        Ok(Self { user, after: None, found: Vec::new() })
    }

    /// Examines up to `slots_max` further slots. Returns false once it has examined the last one.
    pub fn advance(&mut self, identity: &dyn Reader, slots_max: usize) -> bool {
        let after = self.after.take();
        let slots = identity.state().slots_after(after.as_deref()).take(slots_max);
        for (count, (key, _)) in (1..).zip(slots) {
            self.found.extend(Slot::of(&key).and_then(|slot| slot.created_by(identity, self.user)));
            self.found.extend(created_account(identity, &key, self.user));
            self.after = (count == slots_max).then_some(key);
        }
        self.after.is_some()
    }
}

/// Adds the records of the credentials that a command's writes create, change or delete.
pub(crate) fn record(identity: &dyn Reader, ctx: &Ctx<'_>, writes: &mut Vec<Write>) {
    let is_node = matches!(ctx.caller.credential, Credential::Node(_));
    let record = |Write { key, value }: &Write| {
        let slot = Slot::of(key)?;
        let key = slot.record_key();
        let exists = identity.slot(&key).iter().any(|sibling| sibling.value.is_some());
        let creators = match value.as_deref() {
            None => Vec::new(),
            Some(value) if slot.has_secret(identity, value) => {
                // Writing the record again keeps it if this write wins over a concurrent deletion.
                // A node's re-encryption never wins.
                if exists && is_node {
                    return None;
                }
                slot.creators(identity)
            }
            // A node sets a user's password only through a link, which its creator may have used.
            Some(_) if is_node && slot.is_users_password() => slot.creators(identity),
            Some(value) => {
                let users = ctx.caller.users().map(|user| user.id);
                let others = users.filter(|user| Some(*user) != slot.owner(value));
                others.map(|user| creator(user, ctx.now.ms())).collect()
            }
        };
        let value =
            (!creators.is_empty()).then(|| v1::Creators { creators }.encode_to_vec().into());
        (exists || value.is_some()).then_some(Write { key, value })
    };
    let records: Vec<Write> = writes.iter().filter_map(record).collect();
    for record in records {
        // The deletion of an entity, or a nested command, may have written the record already.
        match writes.iter_mut().find(|write| write.key == record.key) {
            Some(write) => *write = record,
            None => writes.insert(writes.partition_point(|write| write.key < record.key), record),
        }
    }
}

/// Records the users behind a new account and its first root key.
pub(crate) fn record_account(
    writes: &mut Writes,
    users: impl Iterator<Item = UniqueId>,
    root_key: UniqueId,
    now: Timestamp,
) {
    let record = v1::Creators { creators: users.map(|user| creator(user, now.ms())).collect() };
    if !record.creators.is_empty() {
        writes.put_of(&CREATORS, UniqueId::root(writes.account()), ACCOUNT, &record);
        writes.put_of(&CREATORS, root_key, &record_qualifier(ACCESS_KEY.tag(), ""), &record);
    }
}

fn created_account(identity: &dyn Reader, key: &[u8], user: UniqueId) -> Option<Created> {
    Key::tag_of(key).filter(|tag| *tag == CREATORS.tag())?;
    let account = KeyRef::from_bytes(key).ok().filter(|key| key.qualifier == ACCOUNT)?.account;
    let record = CREATORS.narrow(identity.slot(key));
    let creator = record.iter().flat_map(|it| &it.creators).find(|it| it.user == user.as_str())?;
    let (owner, at) = (Arn::iam(account, "root"), Timestamp::from_ms(creator.created_ms));
    Some(Created { kind: ACCOUNT, id: account.to_string(), owner, at })
}

fn record_qualifier(tag: u16, qualifier: &str) -> String {
    format!("{tag} {qualifier}")
}

fn creator(user: UniqueId, created_ms: u64) -> v1::Creator {
    v1::Creator { user: user.to_string(), created_ms }
}

/// The slot of a lasting credential.
struct Slot<'a> {
    bytes: &'a [u8],
    key: KeyRef<'a>,
    kind: &'static str,
}

impl<'a> Slot<'a> {
    fn of(bytes: &'a [u8]) -> Option<Self> {
        let kind = field::of(bytes).creator?;
        let kind = if api_key::id_in_slot(bytes).is_some() { "api_key" } else { kind };
        Some(Self { bytes, key: KeyRef::from_bytes(bytes).ok()?, kind })
    }

    fn record_key(&self) -> Box<[u8]> {
        let KeyRef { account, id, tag, qualifier } = self.key;
        CREATORS.key_of(account, id, &record_qualifier(tag, qualifier))
    }

    fn is_users_password(&self) -> bool {
        self.key.tag == LOGIN_PROFILE.tag() && self.key.id.kind() == Some(UniqueIdKind::User)
    }

    fn owner(&self, value: &[u8]) -> Option<UniqueId> {
        if self.key.tag == ACCESS_KEY.tag() {
            return v1::AccessKey::decode(value).ok()?.owner.parse().ok();
        }
        Some(self.key.id)
    }

    /// Returns true if the slot already holds the secret in `value`.
    fn has_secret(&self, identity: &dyn Reader, value: &[u8]) -> bool {
        let secret = |value: &[u8]| {
            if self.key.tag == LOGIN_PROFILE.tag() {
                // Clearing the demand for a reset encrypts the same password with a new nonce.
                let profile = v1::LoginProfile::decode(value).unwrap_or_default();
                return profile.changed_ms.to_be_bytes().to_vec();
            }
            without_ciphertext(self.bytes, value).unwrap_or_else(|| value.to_vec())
        };
        let mut values = identity.slot(self.bytes).iter().filter_map(|side| side.value.as_deref());
        values.any(|other| secret(other) == secret(value))
    }

    fn creators(&self, identity: &dyn Reader) -> Vec<v1::Creator> {
        let recorded = read::<v1::Creators, _>(identity.slot(&self.record_key()));
        let mut creators: Vec<v1::Creator> = if recorded.is_possible() {
            recorded.may().flat_map(|record| record.creators.clone()).collect()
        } else {
            identity
                .slot(self.bytes)
                .iter()
                .filter_map(|side| self.author(identity, side))
                .collect()
        };
        creators.sort_by(|one, other| one.user.cmp(&other.user));
        creators.dedup_by(|one, other| one.user == other.user);
        creators
    }

    /// Returns the user that wrote this side, if that call created it for another owner.
    fn author(&self, identity: &dyn Reader, side: &Sibling<Meta>) -> Option<v1::Creator> {
        let (call, owner) = (&side.meta.call, self.owner(side.value.as_deref()?)?);
        let user = call.author.principal;
        let counts = user.kind() == Some(UniqueIdKind::User)
            && user != owner
            && identity
                .actions()
                .knowing_secret
                .iter()
                .any(|it| it.strip_prefix("iam:") == Some(&*call.action));
        counts.then(|| creator(user, side.meta.hlc.ms()))
    }

    fn created_by(&self, identity: &dyn Reader, user: UniqueId) -> Option<Created> {
        let KeyRef { account, id, tag, qualifier } = self.key;
        let value = identity.slot(self.bytes).iter().find_map(|side| side.value.as_deref())?;
        let creator = self.creators(identity).into_iter().find(|it| it.user == user.as_str())?;
        // A device gets its user after its creation, so the record cannot leave out the user's own.
        if tag == MFA_SEED.tag()
            && mfa_device::owners(identity, Entity { account, id }).into_iter().eq([user])
        {
            return None;
        }
        let is_entity = qualifier.is_empty() && tag != LOGIN_PROFILE.tag();
        Some(Created {
            kind: self.kind,
            id: if is_entity { id.to_string() } else { qualifier.to_owned() },
            owner: arn(identity, account, self.owner(value)?),
            at: Timestamp::from_ms(creator.created_ms),
        })
    }
}

fn arn(identity: &dyn Reader, account: AccountId, id: UniqueId) -> Arn {
    if id.kind() == Some(UniqueIdKind::Root) {
        return Arn::iam(account, "root");
    }
    identity.face(Entity { account, id }).arn
}
