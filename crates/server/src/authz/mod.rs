//! Authorization checks, independent of the protocol that carries them.

mod basis;
pub mod check;
pub mod checker;
pub mod checks;
pub(crate) mod limits;
pub mod policy_cache;
pub(crate) mod statement_messages;

use identity::{Caller, Ctx, RequestContext};
use model::Timestamp;
use node::Node;

use crate::runtime::random;

/// Authorizes a caller for an action outside IAM and STS, such as `writ:Check`.
///
/// # Errors
/// When the caller's policies do not allow the action.
pub fn authorize(
    node: &Node,
    caller: &Caller,
    request: &RequestContext,
    action: &str,
    resource: &str,
    now: Timestamp,
) -> Result<(), identity::Error> {
    let entropy = random::entropy();
    let (keys, accounts) = (node.keys(), node.accounts());
    let ctx = Ctx { now, entropy: &entropy, caller, request, keys, accounts };
    identity::authorize(node.identity(), &ctx, action, resource, &[])
}
