//! Markers: the names of the things that one transaction depends on and another changes.
//!
//! A marker is stored in the form of a unique id, with a beginning that no entity's id has. An
//! entity's own id is the marker of all its fields that bear on access.
//!
//! **Invariants.** Only this file knows a marker's letters. Snapshots and transactions hold them,
//! so they never change.
//!
//! **Must not know:** the rest of this crate. The tests' model of doubt includes this file.

use std::sync::LazyLock;

use model::{AccountId, UniqueId, UniqueIdKind, fold};
use twox_hash::XxHash3_128;

const ENTITY: u8 = b'A';
const FREED_NAME: u8 = b'G';
const ISSUE: u8 = b'I';
const MISSED: u8 = b'J';
const NAME: u8 = b'N';
const PASSWORD: u8 = b'P';
const PROFILE_ROLE: u8 = b'R';
const IMPORT: u8 = b'Z';

#[derive(Clone, Copy, Debug)]
pub(crate) enum Marker<'a> {
    Existence(UniqueId),
    /// An entity's name, path, tags and permissions boundary.
    Description(UniqueId),
    /// A principal's or provider's fields that no recheck reads, such as "disabled".
    Standing(UniqueId),
    /// The removals of an entity's parts, and a policy's versions. A deletion depends on them.
    Cleared(UniqueId),
    /// The writes that may give an entity more access. A root user stands for its whole account.
    Gains(UniqueId),
    /// The imports that replace an entity's parts.
    Import(UniqueId),
    /// The role in an instance profile.
    ProfileRole(UniqueId),
    Password(UniqueId),
    /// The console sessions that end when a principal's password changes.
    PasswordSessions(UniqueId),
    /// The password policy of a root user's account.
    PasswordPolicy(UniqueId),
    /// A management account's access to the root users of other accounts.
    RootAccess(AccountId),
    /// A name among the entities of this one's type. SCPs belong to the organization.
    Name(AccountId, UniqueId, &'a str),
    /// The loss of such a name.
    FreedName(AccountId, UniqueId, &'a str),
    /// The creation of an entity's credential or SCP, by its qualifier.
    Made(AccountId, UniqueId, &'a str),
    /// An SCP's attachment to one place. An empty id stands for full access.
    ScpAttachment(AccountId, UniqueId, &'a str),
    /// All uses of an SCP. Its deletion depends on their absence.
    ScpUses(&'a str),
    ScpText(&'a str),
    ScpExistence(&'a str),
    ScpTags(&'a str),
    /// A principal's sign-out, by its qualifier.
    SignOut(UniqueId, &'a str),
    /// The issue of a credential, by the qualifier of its record.
    Issue(&'a str),
    /// The revocation of a role's sessions, by the qualifier of its mark.
    Revocation(&'a str),
    /// An item that a removal did not find, by its hash.
    Missed(&'a str),
    /// A value that only one call may claim within an entity.
    Exclusive(UniqueId, &'a str),
    /// A group's list of members as a whole.
    Members(UniqueId),
    /// The enabling of any MFA device for a principal.
    NewMfa(UniqueId),
    /// The creation of any role.
    NewRoles(AccountId),
    /// An account's not requiring MFA.
    OptionalMfa(AccountId),
    /// The entries of the bin that name an address under a topic.
    Bin(AccountId, &'a str, &'a str),
    /// One slot, in the index of rechecks.
    Slot(&'a [u8]),
    /// The causes against a transaction that a decision keeps, by its node and number.
    Kept(u32, u64),
    /// The further changes of a node whose cause a decision forgives.
    Forgiven(u32),
}

impl Marker<'_> {
    /// Returns the stored form. There is none for a malformed id of an SCP.
    pub(crate) fn id(self) -> Option<UniqueId> {
        match self {
            Self::Existence(id) => relettered(b'E', id),
            Self::Description(id) => relettered(b'X', id),
            Self::Standing(id) => relettered(b'D', id),
            Self::Cleared(id) => relettered(b'C', id),
            Self::Gains(id) => relettered(b'Y', id),
            Self::Import(id) => relettered(IMPORT, id),
            Self::ProfileRole(id) => relettered(PROFILE_ROLE, id),
            Self::Password(id) => relettered(PASSWORD, id),
            Self::PasswordSessions(id) => relettered(b'L', id),
            Self::PasswordPolicy(id) => relettered(b'Q', id),
            Self::RootAccess(account) => relettered(b'F', UniqueId::root(account)),
            Self::Name(account, id, name) => of_name(NAME, account, id, name),
            Self::FreedName(account, id, name) => of_name(FREED_NAME, account, id, name),
            Self::Made(account, id, part) => hashed(b'M', &format!("{account} {id} {part}")),
            Self::ScpAttachment(account, id, scp) => hashed(b'S', &format!("{account} {id} {scp}")),
            Self::ScpUses(scp) => of_scp("RAIL", scp),
            Self::ScpText(scp) => of_scp("SAYS", scp),
            Self::ScpExistence(scp) => of_scp("HERE", scp),
            Self::ScpTags(scp) => of_scp("TAGS", scp),
            Self::SignOut(id, qualifier) => hashed(b'O', &format!("{id} {qualifier}")),
            Self::Issue(qualifier) => hashed(ISSUE, qualifier),
            Self::Revocation(qualifier) => hashed(b'V', qualifier),
            Self::Missed(item) => hashed(MISSED, item),
            Self::Exclusive(scope, value) => hashed(b'U', &format!("{scope} {value}")),
            Self::Members(group) => hashed(b'K', &format!("members of {group}")),
            Self::NewMfa(owner) => hashed(b'K', &format!("new mfa of {owner}")),
            Self::NewRoles(account) => hashed(b'K', &format!("roles of {account}")),
            Self::OptionalMfa(account) => hashed(b'K', &format!("optional mfa in {account}")),
            Self::Bin(account, topic, it) => hashed(b'W', &format!("{account} {topic} {it}")),
            Self::Slot(key) => Some(of_digits(XxHash3_128::oneshot(key), 20)),
            Self::Kept(node, seq) => Some(of_digits(u128::from(node) << 48 | u128::from(seq), 20)),
            Self::Forgiven(node) => Self::Kept(node, 0).id(),
        }
    }
}

/// Returns the marker that every change may take.
pub(crate) fn anything() -> UniqueId {
    static MARKER: LazyLock<UniqueId> = LazyLock::new(|| {
        UniqueId::from_bytes([b'K'; UniqueId::LENGTH_MAX]).expect("21 capitals are an id")
    });
    *MARKER
}

/// Returns an id for facts that concern no entity, and of which each call has its own.
///
/// The state keeps the slots of one id in one sorted list. While a node is away no tombstone is
/// collected, so under a single id each write would move millions of entries. No reader uses it.
pub(crate) fn shard(number: u64) -> UniqueId {
    of_digits(number.into(), 16)
}

pub(crate) fn is_name(marker: UniqueId) -> bool {
    letter(marker) == NAME
}

pub(crate) fn is_freed_name(marker: UniqueId) -> bool {
    letter(marker) == FREED_NAME
}

pub(crate) fn is_issue(marker: UniqueId) -> bool {
    letter(marker) == ISSUE
}

pub(crate) fn is_missed(marker: UniqueId) -> bool {
    letter(marker) == MISSED
}

/// Returns true if each change that may take the marker refuses each call that depends on it. The
/// other markers stand for several fields, of which a call may have read none.
pub(crate) fn is_exact(marker: UniqueId) -> bool {
    use UniqueIdKind::{AccessKey, DelegationRequest, MfaDevice, OidcProvider, SamlProvider};
    if let Some(kind) = marker.kind() {
        return matches!(kind, AccessKey | MfaDevice | DelegationRequest);
    }
    match letter(marker) {
        b'D' => !matches!(
            relettered(ENTITY, marker).and_then(|id| id.kind()),
            Some(OidcProvider | SamlProvider)
        ),
        // An API key's id has no kind.
        ENTITY | ISSUE | PASSWORD | PROFILE_ROLE | b'E' | b'F' | b'L' | b'O' | b'U' | b'V' => true,
        _ => false,
    }
}

/// Maps a [`Marker::Password`] to its [`Marker::PasswordSessions`].
pub(crate) fn sessions_of(marker: UniqueId) -> Option<UniqueId> {
    if letter(marker) == PASSWORD { Marker::PasswordSessions(marker).id() } else { None }
}

/// Maps an entity, or its [`Marker::ProfileRole`], to its [`Marker::Import`].
pub(crate) fn import_of(marker: UniqueId) -> Option<UniqueId> {
    if matches!(letter(marker), ENTITY | PROFILE_ROLE) { Marker::Import(marker).id() } else { None }
}

/// The inverse of [`import_of`].
pub(crate) fn imported_by(marker: UniqueId) -> impl Iterator<Item = UniqueId> {
    let letters = [ENTITY, PROFILE_ROLE].into_iter().filter(move |_| letter(marker) == IMPORT);
    letters.filter_map(move |letter| relettered(letter, marker))
}

fn letter(marker: UniqueId) -> u8 {
    let [first, ..] = marker.to_bytes();
    first
}

fn relettered(letter: u8, id: UniqueId) -> Option<UniqueId> {
    let mut text = id.to_bytes();
    *text.first_mut()? = letter;
    UniqueId::from_bytes(text)
}

fn hashed(letter: u8, text: &str) -> Option<UniqueId> {
    let hash = XxHash3_128::oneshot(text.as_bytes()) >> 48;
    format!("{}{hash:020X}", char::from(letter)).parse().ok()
}

fn of_name(letter: u8, account: AccountId, id: UniqueId, name: &str) -> Option<UniqueId> {
    let kind = id.kind().map_or("", UniqueIdKind::prefix);
    hashed(letter, &format!("{account} {kind} {}", fold(name)))
}

fn of_scp(letters: &str, scp: &str) -> Option<UniqueId> {
    format!("{letters}{}", scp.strip_prefix("p-")?.to_uppercase()).parse().ok()
}

fn of_digits(number: u128, digits: u32) -> UniqueId {
    let mut text = [b'W'; UniqueId::LENGTH_MAX];
    for (letter, digit) in text.iter_mut().rev().zip(0..digits) {
        *letter = b'A' + (number >> (4 * digit)) as u8 % 16;
    }
    UniqueId::from_bytes(text).expect("21 capitals are an id")
}
