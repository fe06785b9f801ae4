//! The token with which a workload asks a service for a bucket's credentials.
//!
//! **Invariants.** Each request reads the file, because the platform replaces it. No error quotes
//! the token.

use std::path::{Path, PathBuf};

use http::{HeaderMap, HeaderValue, header::AUTHORIZATION};
use model::Secret;
use reqwest::Url;

use super::credentials::read_later;

/// The token file that `object_store` gets. It would send the real one's bytes unchanged.
pub(super) const NO_FILE: &str = "/dev/null";
const PARAMETER: &str = "WebIdentityToken";

#[derive(Clone, Debug)]
pub(super) enum Token {
    WebIdentityFile(PathBuf),
    ContainerFile(PathBuf),
    /// A container's agent may need no token.
    Container(Option<HeaderValue>),
}

impl Token {
    /// Replaces the empty token of a request that the library has built.
    pub(super) async fn add_to(
        &self,
        url: &mut Url,
        headers: &mut HeaderMap,
    ) -> Result<(), String> {
        match self {
            Self::WebIdentityFile(path) => {
                let token = read(path).await?;
                let others: Vec<_> =
                    url.query_pairs().into_owned().filter(|(name, _)| name != PARAMETER).collect();
                url.query_pairs_mut()
                    .clear()
                    .extend_pairs(others)
                    .append_pair(PARAMETER, token.expose());
            }
            Self::ContainerFile(path) => {
                let value = HeaderValue::from_str(read(path).await?.expose());
                let mut value = value.expect("a token has no control character");
                value.set_sensitive(true);
                headers.insert(AUTHORIZATION, value);
            }
            Self::Container(Some(value)) => _ = headers.insert(AUTHORIZATION, value.clone()),
            Self::Container(None) => _ = headers.remove(AUTHORIZATION),
        }
        Ok(())
    }
}

async fn read(path: &Path) -> Result<Secret<String>, String> {
    let text = read_later(path).await?;
    let cause = match text.expose().trim() {
        "" => "the token file is empty",
        token if token.contains(char::is_control) => {
            "the token must be one line without control characters"
        }
        token => return Ok(Secret::new(token.to_owned())),
    };
    Err(format!("`{}`: {cause}", path.display()))
}
