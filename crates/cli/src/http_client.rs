//! Builds the HTTP client of a command that calls a URL from its arguments.

use std::path::Path;

use rustls::RootCertStore;

use crate::{context::store::failed, exit::Error, session::CALL_WITHIN, text_file};

/// Returns a client that trusts the CAs in `ca_file`, or else the system's.
pub(crate) fn for_url(url: &str, ca_file: Option<&Path>) -> Result<reqwest::Client, Error> {
    let builder = if url.starts_with("https:") {
        https::client(roots(ca_file)?)
    } else {
        // A proxy would see the credentials.
        https::client(RootCertStore::empty()).no_proxy()
    };
    let builder = builder.user_agent(concat!("writ/", env!("CARGO_PKG_VERSION")));
    let client = builder.timeout(CALL_WITHIN).build();
    client.map_err(|error| Error::Usage(format!("cannot set up TLS: {error}")))
}

fn roots(ca_file: Option<&Path>) -> Result<RootCertStore, Error> {
    let Some(path) = ca_file else { return Ok(https::system_roots()) };
    https::usable_roots(&text_file::read(path).map_err(failed("read", path))?)
        .ok_or_else(|| Error::Usage(format!("`{}` holds no PEM certificate", path.display())))
}
