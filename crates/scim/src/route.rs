//! Maps a method and a path to an operation (RFC 7644, section 3.2).

use percent_encoding::percent_decode_str;

use crate::{Error, ResourceType, discovery::Document};

/// The start of every SCIM path.
pub const PREFIX: &str = "/scim/v2";

/// An operation. Each string is a resource's id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// Reads a discovery document.
    Discover(Document),
    /// Lists resources by the query string.
    List(ResourceType),
    /// Lists resources of these types by a `SearchRequest` body.
    Search(Vec<ResourceType>),
    /// Creates a resource.
    Create(ResourceType),
    /// Reads a resource.
    Get(ResourceType, String),
    /// Replaces a resource.
    Replace(ResourceType, String),
    /// Changes parts of a resource.
    Patch(ResourceType, String),
    /// Deletes a resource.
    Delete(ResourceType, String),
}

impl Route {
    /// Finds the operation of a request.
    ///
    /// # Errors
    /// With the status 404, 405 or 501.
    pub fn find(method: &str, path: &str) -> Result<Self, Error> {
        let not_found = || Error::new(404, "there is no SCIM endpoint at this path");
        let not_allowed = || Error::new(405, "this endpoint does not accept the method");
        let path = path.strip_prefix(PREFIX).filter(|rest| rest.starts_with('/'));
        // A base URL with a trailing slash makes some clients send two slashes.
        let path = percent_decode_str(path.ok_or_else(not_found)?.trim_matches('/'));
        let path = path.decode_utf8_lossy();
        let (endpoint, id) = match path.split_once('/') {
            Some((endpoint, id)) => (endpoint, Some(id.to_owned())),
            None => (&*path, None),
        };
        let only = |allowed, route| if method == allowed { Ok(route) } else { Err(not_allowed()) };
        let discover = |document| only("GET", Self::Discover(document));
        let kind = match endpoint.to_ascii_lowercase().as_str() {
            "users" => ResourceType::User,
            "groups" => ResourceType::Group,
            "serviceproviderconfig" if id.is_none() => return discover(Document::Config),
            "resourcetypes" => return discover(Document::ResourceTypes(id)),
            "schemas" => return discover(Document::Schemas(id)),
            ".search" if id.is_none() => {
                return only("POST", Self::Search(ResourceType::ALL.into()));
            }
            "bulk" | "me" => return Err(Error::new(501, format!("/{endpoint} is not supported"))),
            _ => return Err(not_found()),
        };
        match (method, id) {
            (_, Some(id)) if id == ".search" => only("POST", Self::Search(vec![kind])),
            ("GET", None) => Ok(Self::List(kind)),
            ("POST", None) => Ok(Self::Create(kind)),
            ("GET", Some(id)) => Ok(Self::Get(kind, id)),
            ("PUT", Some(id)) => Ok(Self::Replace(kind, id)),
            ("PATCH", Some(id)) => Ok(Self::Patch(kind, id)),
            ("DELETE", Some(id)) => Ok(Self::Delete(kind, id)),
            _ => Err(not_allowed()),
        }
    }

    /// Returns the `Allow` header for a path.
    pub fn allowed_methods(path: &str) -> String {
        let methods = ["GET", "POST", "PUT", "PATCH", "DELETE"].into_iter();
        methods.filter(|method| Self::find(method, path).is_ok()).collect::<Vec<_>>().join(", ")
    }

    /// Returns the label for metrics and traces.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Discover(_) => "Discover",
            Self::List(_) | Self::Search(_) => "List",
            Self::Create(_) => "Create",
            Self::Get(..) => "Get",
            Self::Replace(..) => "Replace",
            Self::Patch(..) => "Patch",
            Self::Delete(..) => "Delete",
        }
    }
}
