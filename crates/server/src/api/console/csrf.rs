//! Refuses forms that another site submits.
//!
//! Two checks apply, and neither needs state on the node. The form must carry the hash of a random
//! cookie. The browser must also not report another origin, because a site on another port of the
//! same host can set that cookie.

use data_encoding::BASE64URL_NOPAD;
use sha2::{Digest as _, Sha256};
use web_console::Failure;

use super::visit::Visit;

pub(super) const COOKIE: &str = "writ-csrf";

/// Returns the form token for a cookie value.
pub(super) fn token(cookie: &str) -> String {
    BASE64URL_NOPAD.encode(&Sha256::digest(cookie))
}

/// Returns true if the browser reports that the console itself sent the form.
pub(super) fn is_same_origin(visit: &Visit) -> bool {
    match visit.header("sec-fetch-site") {
        Some(site) => site == "same-origin" || site == "none",
        None => visit.header("origin") == Some(&visit.origin()),
    }
}

pub(super) fn check(visit: &Visit) -> Result<(), Failure> {
    let is_unreported = visit.header("sec-fetch-site").or(visit.header("origin")).is_none();
    let same_origin = is_unreported || is_same_origin(visit);
    // Comparing hashes keeps the comparison's duration from revealing the token.
    let sent = Sha256::digest(visit.fields.get("csrf"));
    let expected = visit.cookie(COOKIE).map(|cookie| Sha256::digest(token(&cookie)));
    if same_origin && expected == Some(sent) {
        return Ok(());
    }
    let message = "The form has no valid CSRF token, or came from another site. Nothing was \
                   changed. Reload the form and try again.";
    Err(Failure::new(403, message))
}
