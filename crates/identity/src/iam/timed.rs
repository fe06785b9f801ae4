//! Grants: group memberships and policy attachments that end by themselves.
//!
//! A grant is an ordinary membership or attachment whose value holds an end.
//! `docs/design/grants.md` explains the rules.
//!
//! **Invariants.** From its end a grant allows nothing, by the clock of the deciding node. Its
//! denies apply until a transaction removes it, so a clock that is ahead widens nothing. Only a
//! directory or the resolution of a conflict makes a grant permanent.

mod commands;
mod link;
mod list;
pub(crate) mod longest;
pub(crate) mod repeat;

use std::str::FromStr;

use model::{GroupName, RoleName, Timestamp, UserName};
use thiserror::Error as ThisError;

pub use self::{
    commands::{EndedGrant, ended},
    list::{Ending, endings_between, list, next_ending},
};
pub(crate) use self::{
    commands::{create, duration_key, end, expire, extend},
    link::{
        Link, has_ended, hides_permanent, is_grant, is_grant_write, may_be_lost, may_be_permanent,
    },
    list::show,
    repeat::is_copied_end,
};
use super::{attachment::Edge, group::Membership};

/// The longest grant.
pub const DURATION_SECS_MAX: u64 = 366 * 86_400;
/// The longest reason.
pub const REASON_CHARS_MAX: usize = 256;

/// A membership or an attachment, by names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A user in a group.
    Membership(Membership),
    /// A policy of a user.
    UserPolicy(Edge<UserName>),
    /// A policy of a group.
    GroupPolicy(Edge<GroupName>),
    /// A policy of a role.
    RolePolicy(Edge<RoleName>),
}

/// Creates or extends a grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The membership or attachment.
    pub subject: Subject,
    /// The time from the call to the end.
    pub duration: GrantDuration,
    /// An empty reason keeps that of an active grant.
    pub reason: Reason,
}

/// From 1 second to [`DURATION_SECS_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrantDuration(pub(crate) u64);

/// One line of at most [`REASON_CHARS_MAX`] characters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reason(pub(crate) String);

/// The cause of a refused call on a grant.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum GrantFault {
    /// The duration is out of range.
    #[error("a grant's duration must be from 1 second to 366 days")]
    Duration,
    /// The reason is too long, or has a control character.
    #[error("a grant's reason must be one line of at most {REASON_CHARS_MAX} characters")]
    Reason,
    /// The membership or attachment has no end.
    #[error("the {0} is permanent, so it is not a grant; remove it first to give it an end")]
    Permanent(&'static str),
    /// There is nothing to extend or to end.
    #[error("there is no such grant: it has ended, or it was never made")]
    NoSuchGrant,
    /// The call would shorten the grant, which needs the permission to end it.
    #[error("the grant already lasts until {0}; end it first to make it shorter")]
    EndsLater(Timestamp),
    /// A removal raced the grant, or the grant is doubted.
    #[error("the grant is in conflict with its removal; create it again or resolve the conflict")]
    Conflict,
    /// A permanent addition raced the grant.
    #[error("the grant is in conflict with a permanent addition; see `writ conflicts list`")]
    RacedPermanent,
}

impl GrantDuration {
    /// Checks a number of seconds.
    ///
    /// # Errors
    /// When it is out of range.
    pub fn new(secs: u64) -> Result<Self, GrantFault> {
        (1..=DURATION_SECS_MAX).contains(&secs).then_some(Self(secs)).ok_or(GrantFault::Duration)
    }
}

impl Reason {
    /// Parses a text. The error calls it `noun`, and names the character or the limit.
    ///
    /// # Errors
    /// When the text is not one line within the limit.
    pub fn parse_as(noun: &str, text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| {
            let found = (1..).zip(text.chars()).find(|(_, c)| is_forbidden(*c));
            let cause = match found {
                Some((at, c)) => format!("the control character U+{:04X} at {at}", u32::from(c)),
                None => text.chars().count().to_string(),
            };
            format!(
                "{noun} must be one line of at most {REASON_CHARS_MAX} characters: it has {cause}"
            )
        })
    }
}

/// The ranges are Unicode's line separators and its controls of the text direction.
fn is_forbidden(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

impl FromStr for Reason {
    type Err = GrantFault;

    fn from_str(text: &str) -> Result<Self, GrantFault> {
        let is_valid = text.chars().count() <= REASON_CHARS_MAX && !text.contains(is_forbidden);
        is_valid.then(|| Self(text.to_owned())).ok_or(GrantFault::Reason)
    }
}
