//! Console sessions.

use identity::Caller;
use web_console::Response;

use super::{routes::Route, visit::Visit};

pub(super) const ROUTES: &[Route] = &[];

/// Returns the signed-in principal, or the response that leads to sign-in.
pub(super) async fn identify(_visit: &mut Visit) -> Result<Caller, Response> {
    Err(Response::redirect("/console/signin"))
}
