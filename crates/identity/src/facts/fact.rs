//! The facts that a transaction declares: its dependencies, and the changes that no write shows.
//!
//! A fact is the qualifier of a `RELIED_ON` tombstone, and is about that key's entity. The
//! tombstone lasts exactly as long as a concurrent write can arrive.
//!
//! **Invariants.** Only this file knows a fact's text, which is stored and never changes.
//!
//! **Must not know:** the rest of this crate. The tests' model of doubt includes this file.

use std::fmt;

use model::{AccountId, UniqueId};

/// A fact's text is its words, and then each argument after a space.
macro_rules! facts {
    ($($(#[$doc:meta])+ $name:ident $(($($argument:ident: $type:ty),+))? = $words:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Fact<'a> {
            $($(#[$doc])+ $name $(($($type),+))?,)*
            /// Any other text. For the organization, it is the id of an SCP that the call found
            /// unattached. For another entity, it counts as [`Self::Description`].
            ScpUnused(&'a str),
        }

        impl<'a> Fact<'a> {
            pub(crate) fn parse(text: &'a str) -> Self {
                $(
                    let read = |rest| facts!(@read rest, $name $($($argument)+)?);
                    if let Some(fact) = text.strip_prefix($words).and_then(read) {
                        return fact;
                    }
                )*
                Self::ScpUnused(text)
            }
        }

        impl fmt::Display for Fact<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name $(($($argument),+))? => {
                        f.write_str($words)?;
                        $($(write!(f, " {}", $argument)?;)+)?
                        Ok(())
                    })*
                    Self::ScpUnused(text) => f.write_str(text),
                }
            }
        }
    };
    (@read $rest:ident, $name:ident) => { str::is_empty($rest).then_some(Self::$name) };
    (@read $rest:ident, $name:ident $only:ident) => {
        Some(Self::$name(Argument::read(str::strip_prefix($rest, ' ')?)?))
    };
    (@read $rest:ident, $name:ident $first:ident $second:ident) => {{
        let (first, second) = str::strip_prefix($rest, ' ')?.split_once(' ')?;
        Some(Self::$name(Argument::read(first)?, Argument::read(second)?))
    }};
}

facts! {
    /// The transaction's authorization record, in base64.
    Authorized(record: &'a str) = "authorized";

    // The call depends on:
    /// All fields of the entity that bear on access. If the key's id is a marker, that marker.
    Whole = "all";
    /// The entity's name, path, tags and permissions boundary.
    Description = "";
    /// The entity's existence.
    Exists = "exists";
    /// The user's password, or its absence.
    Password = "password";
    /// The password policy of the root user's account.
    PasswordPolicy = "password-policy";
    /// The calls that removed parts of the entity, or changed a policy's versions.
    Cleared = "cleared";
    /// The absence of a call that replaces all of the group's members.
    MembersKept = "members";
    /// The creation of the entity's credential or SCP with this qualifier.
    Made(qualifier: &'a str) = "made";
    /// The absence of another entity of this type with this name.
    NameFree(name: &'a str) = "free";
    /// The deletion or renaming that freed this name.
    NameVacated(name: &'a str) = "vacated";
    /// An SCP's document.
    ScpText(scp: &'a str) = "says";
    /// An SCP's existence.
    ScpExists(scp: &'a str) = "there";
    /// An SCP's attachment to the entity. An empty id stands for full access.
    ScpAttached(scp: &'a str) = "stays";
    /// An SCP's tags.
    ScpTags(scp: &'a str) = "tags of";
    /// The permissions and credentials of a principal or provider behind the author's session.
    RightsOf(account: AccountId, id: UniqueId) = "rights in";
    /// The role in an instance profile.
    RoleIn(profile: UniqueId) = "role in";
    /// The password with which a principal signed in.
    PasswordOf(owner: UniqueId) = "password of";
    /// The removal of a principal's MFA devices.
    NoMfaOf(owner: UniqueId) = "no mfa of";
    /// The absence of a concurrent [`Self::AddsMfa`].
    NoNewMfaOf(owner: UniqueId) = "no new mfa of";
    /// The absence of a principal's sign-out with this qualifier.
    SignedIn(owner: UniqueId, qualifier: &'a str) = "signed in";
    /// The issue of its credential, by the qualifier of that record.
    IssuedAs(record: &'a str) = "issued as";
    /// The absence of any concurrent change.
    NoChange = "no change";
    /// The transaction whose value it may have copied.
    Copies(node: u32, seq: u64) = "copies";
    /// The calls that claim, release or overrule a value. It claims nothing itself.
    Follows(value: &'a str) = "follows";
    /// The absence of a concurrent [`Self::Misses`] of an item's hash. If a slot's id, tag and
    /// qualifier follow the hash, only that slot depends on it.
    UnlessMissed(item: &'a str) = "unless missed";
    /// The absence of a cause against this transaction that the call had not seen. From level 5.
    Keeps(node: u32, seq: u64) = "keeps";
    /// The absence of further changes by this node that race a kept transaction. From level 5.
    Forgives(node: u32) = "forgives";
    /// The trust and the name behind the key's marker of gains. From level 5.
    Untrusted = "untrusted";
    /// The restrictions of the key's holder in the bin, and its links to these ids. From level 5.
    Restricted(targets: &'a str) = "restricted";
    /// The key's marker, which belongs to the former holder of a name that it takes. From level 6.
    Succeeds = "succeeds";

    // The call:
    /// Takes a value that only one call may use, such as a fingerprint. It also follows the value.
    Claims(value: &'a str) = "claims";
    /// Frees a claimed value.
    Releases(value: &'a str) = "releases";
    /// Doubts each concurrent call that follows a value. From feature level 4.
    Overrules(value: &'a str) = "overrules";
    /// Would have removed any item with this hash that it did not find. From feature level 4. If an
    /// id follows the hash, it found that entity. From level 6.
    Misses(item: &'a str) = "misses";
    /// Missed a group whose members it replaces, and lists this one.
    Spares(member: UniqueId) = "spares";
    /// Changes only a grant of the entity, or puts it on hold. An import leaves both as they are.
    Timed = "timed";
    /// Gives the entity the members or parts with this hash. Equal lists do not doubt each other.
    Lists(members: &'a str) = "lists";
    /// Removes an obstacle to the entity's deletion.
    Clears = "clears";
    /// Replaces the entity's parts, and so races with every concurrent addition to them.
    Replaces = "replaces";
    /// Enables an MFA device for the user.
    AddsMfa = "adds mfa";
    /// Sent its values itself, although some equal the stored ones. At feature level 4.
    Restates = "restates";
    /// Sent its values of one field itself. From level 5.
    Sends(tag: u16) = "sends";
    /// Misses an item exactly if some order allows the call after the item's giver. From level 5.
    WhileValid = "while valid";
    /// Issues a session, and writes nothing else.
    BriefIssue = "brief issue";
}

trait Argument<'a>: Sized {
    fn read(text: &'a str) -> Option<Self>;
}

impl<'a> Argument<'a> for &'a str {
    fn read(text: &'a str) -> Option<Self> {
        Some(text)
    }
}

macro_rules! parsed_arguments {
    ($($type:ty),*) => {$(
        impl Argument<'_> for $type {
            fn read(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}

parsed_arguments!(AccountId, UniqueId, u16, u32, u64);
