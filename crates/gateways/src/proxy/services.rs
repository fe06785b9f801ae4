//! The settings of a service whose users sign in at the proxy.
//!
//! **Invariants.** Such a service takes no other credential. A proxy that fails to set the header
//! thus breaks every honest request, and the mistake cannot go unnoticed.

use serde::{Deserialize, Serialize};

use super::{ProxiedRequest, RESERVED_HEADERS, Refusal, normal_name};

/// One entry of `gateways.services`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceSettings {
    /// The service that the proxy names.
    pub name: String,
    /// The header in which the proxy names the user that has signed in.
    pub user_header: UserHeader,
    /// The meaning of the header's value.
    #[serde(default)]
    pub user_by: UserBy,
}

/// The attribute that identifies a user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UserBy {
    /// The user's name, or its `userName` if a directory provisioned it.
    #[default]
    Name,
    /// The `externalId` that a directory gave it.
    ExternalId,
}

/// A header's name, in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct UserHeader(String);

impl TryFrom<String> for UserHeader {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let name = name.to_ascii_lowercase();
        if name.is_empty() || name != normal_name(&name) {
            Err("`user_header` must consist of letters, digits and `-`")
        } else if RESERVED_HEADERS.contains(&name.as_str()) {
            Err("`user_header` names a header that Writ refuses in every request")
        } else {
            Ok(Self(name))
        }
    }
}

impl From<UserHeader> for String {
    fn from(UserHeader(name): UserHeader) -> Self {
        name
    }
}

impl ServiceSettings {
    /// Returns the user that the proxy names.
    pub fn user<'a>(&self, request: &'a ProxiedRequest) -> Result<&'a str, Refusal> {
        let UserHeader(wanted) = &self.user_header;
        let mut names = request.headers.iter().map(|(name, _)| name);
        if names.any(|name| name != wanted && normal_name(name) == *wanted) {
            return Err(Refusal::Header(wanted.clone(), "also occurs in another spelling"));
        }
        request.header(wanted)?.filter(|user| !user.is_empty()).ok_or_else(|| {
            let message = format!("the proxy named no user in `{wanted}`");
            Refusal::Unauthenticated { code: "MissingAuthenticationToken".to_owned(), message }
        })
    }
}
