//! The refusals of sign-in links and access requests.

use thiserror::Error as ThisError;

use crate::iam::access_request::{PENDING_PER_USER_MAX, STORED_MAX};

/// The cause of a refused call on a sign-in link or an access request.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SelfServiceFault {
    #[error("a link's duration must be from 1 second to 7 days")]
    LinkDuration,
    #[error("the user is disabled; enable it first")]
    UserDisabled,
    #[error("only a user can ask for a group; a role or the root user cannot be a member")]
    NotAUser,
    #[error("a request needs a reason")]
    NoReason,
    #[error("you are already a permanent member of this group")]
    AlreadyMember,
    #[error("your request {0} for this group is still pending; cancel it to ask again")]
    AlreadyPending(String),
    #[error("a user can have {PENDING_PER_USER_MAX} pending requests, and an account {STORED_MAX}")]
    TooManyRequests,
    #[error("this node has no such request: the id is wrong, or the request has not arrived yet")]
    NoSuchRequest,
    #[error("the request is not pending: its status is `{0}`")]
    NotPending(String),
    #[error("an approval cannot grant more than the requested {0} seconds")]
    LongerThanAsked(u64),
    #[error("the requester has lost the permission to ask for this group; deny the request")]
    NotEligible,
    #[error("the help text must be one line of at most 256 characters")]
    HelpText,
}
