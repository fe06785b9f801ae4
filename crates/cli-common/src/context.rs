//! The context file: a cluster's addresses and CA certificate. `writ context add`, `writ dev` or an
//! operator writes it.
//!
//! **Invariants.** The lookup order is `WRIT_CONTEXT_FILE`, `WRIT_CONTEXT`, the current context,
//! `~/.config/writ/context.toml`, `./writ-dev/context.toml`. A selected context that is missing is
//! an error, so that a command never falls through to another cluster. So is an unknown key.

pub mod store;

use std::path::{Path, PathBuf};

use https::BundleError;
use model::Secret;
use serde::{Deserialize, Serialize};

use self::store::Store;
use crate::{Environment, exit::Error, text_file, toml_file};

/// A cluster's nodes, its CA, and maybe credentials.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// The CA's certificate, PEM.
    pub ca_pem: String,
    /// Addresses that lead to any member, such as a load balancer's. If there are any, `nodes` is
    /// only a hint, and the cluster's roster decides which members exist.
    #[serde(default)]
    pub endpoints: Vec<String>,
    /// The nodes, in the order in which commands try them.
    #[serde(default)]
    pub nodes: Vec<ContextNode>,
    /// Credentials, if no others are set.
    #[serde(default)]
    pub credentials: Option<ContextCredentials>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextNode {
    /// Its number.
    pub id: u32,
    /// `writer` or `replica`.
    #[serde(deserialize_with = "role")]
    pub role: String,
    /// Its region.
    pub region: String,
    /// `host:port` of its gRPC.
    #[serde(deserialize_with = "address")]
    pub grpc: String,
}

impl ContextNode {
    pub(crate) fn is_replica(&self) -> bool {
        self.role == "replica"
    }
}

/// Credentials in a context file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextCredentials {
    /// The access key's id.
    pub access_key_id: String,
    /// Its secret.
    #[serde(deserialize_with = "secret")]
    pub secret_access_key: Secret<String>,
}

fn secret<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Secret<String>, D::Error> {
    String::deserialize(from).map(Secret::new)
}

fn role<'de, D: serde::Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    const ROLES: &[&str] = &["writer", "replica"];
    let role = String::deserialize(from)?;
    if ROLES.contains(&role.as_str()) {
        return Ok(role);
    }
    Err(serde::de::Error::unknown_variant(&role, ROLES))
}

fn address<'de, D: serde::Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    parse_address(&String::deserialize(from)?).map_err(serde::de::Error::custom)
}

/// Accepts `HOST:PORT`, with or without `https://`.
pub fn parse_address(text: &str) -> Result<String, &'static str> {
    let address = text.trim().trim_start_matches("https://").trim_end_matches('/');
    let is_valid = address.parse::<http::uri::Authority>().is_ok_and(|parts| {
        !parts.host().is_empty() && parts.port_u16().is_some() && !address.contains('@')
    });
    is_valid
        .then(|| address.to_owned())
        .ok_or("expected the HOST:PORT of a gRPC listener, by default port 7401")
}

/// Normalizes and checks a CA bundle. TLS would skip a damaged one and report an unknown issuer.
pub fn ca_certificates(text: &str) -> Result<String, &'static str> {
    if text.contains("PRIVATE KEY-----") {
        return Err("holds a private key; expected only the cluster's CA certificate");
    }
    match https::roots(text) {
        Ok(_) => Ok(model::pem::blocks(text).iter().flatten().map(model::pem::encode).collect()),
        Err(BundleError::Empty) => {
            Err("holds no PEM certificate; expected the output of `writ node ca`")
        }
        Err(_) => Err("holds a damaged PEM certificate"),
    }
}

impl Context {
    /// Reads the context file.
    ///
    /// # Errors
    /// When there is none, or it is not what it should be.
    pub fn load(environment: &Environment) -> Result<Self, Error> {
        let missing = "no context file: run `writ context add` or `use`, or set WRIT_CONTEXT_FILE";
        Self::read(&Self::path(environment)?.ok_or_else(|| Error::Usage(missing.to_owned()))?)
    }

    /// Reads the context file at `path`.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let text = Secret::new(text_file::read(path).map_err(store::failed("read", path))?);
        Self::parse(text.expose())
            .map_err(|error| Error::Usage(format!("`{}` is invalid: {error}", path.display())))
    }

    /// Returns the file of the selected context, or `None` if the caller selects none.
    pub fn path(environment: &Environment) -> Result<Option<PathBuf>, Error> {
        if let Some(path) = environment.get("WRIT_CONTEXT_FILE") {
            return Ok(Some(PathBuf::from(path)));
        }
        let store = Store::new(environment);
        if let Some(name) = environment.get("WRIT_CONTEXT") {
            return store?.existing(name).map(Some);
        }
        if let Ok(store) = &store
            && let Some(name) = store.current()?
        {
            return store.existing(&name).map(Some);
        }
        Ok(Self::unnamed(store.as_ref().ok()))
    }

    /// Finds the file that applies when no named context is selected.
    pub fn unnamed(store: Option<&Store>) -> Option<PathBuf> {
        let dev = PathBuf::from("writ-dev/context.toml");
        store.map(Store::hand_written).into_iter().chain([dev]).find(|path| path.exists())
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut context: Self = toml_file::parse(text)?;
        for endpoint in &mut context.endpoints {
            *endpoint = parse_address(endpoint).map_err(|cause| format!("`endpoints`: {cause}"))?;
        }
        if context.nodes.is_empty() && context.endpoints.is_empty() {
            return Err("it names no node".to_owned());
        }
        context.ca_pem =
            ca_certificates(&context.ca_pem).map_err(|cause| format!("`ca_pem` {cause}"))?;
        Ok(context)
    }

    /// The file's text for these parts, as [`Context::load`] reads it.
    pub fn write(
        ca_pem: &str,
        nodes: &[ContextNode],
        access_key_id: &str,
        secret_access_key: &Secret<String>,
    ) -> String {
        let credentials = Some(ContextCredentials {
            access_key_id: access_key_id.to_owned(),
            secret_access_key: secret_access_key.clone(),
        });
        let (ca_pem, nodes) = (ca_pem.to_owned(), nodes.to_vec());
        Self { ca_pem, endpoints: Vec::new(), nodes, credentials }.to_toml()
    }

    /// Returns the file's text, which includes the secret key.
    pub fn to_toml(&self) -> String {
        use toml::{Table, Value};
        let Self { ca_pem, endpoints, nodes, credentials } = self;
        let nodes = nodes.iter().map(|node| {
            let ContextNode { id, role, region, grpc } = node;
            Value::Table(Table::from_iter([
                ("id".to_owned(), Value::from(*id)),
                ("role".to_owned(), Value::from(role.as_str())),
                ("region".to_owned(), Value::from(region.as_str())),
                ("grpc".to_owned(), Value::from(grpc.as_str())),
            ]))
        });
        let mut file = Table::from_iter([
            ("ca_pem".to_owned(), Value::from(ca_pem.as_str())),
            ("nodes".to_owned(), Value::Array(nodes.collect())),
        ]);
        if !endpoints.is_empty() {
            file.insert("endpoints".to_owned(), Value::from(endpoints.clone()));
        }
        if let Some(ContextCredentials { access_key_id, secret_access_key }) = credentials {
            let table = Table::from_iter([
                ("access_key_id".to_owned(), Value::from(access_key_id.as_str())),
                ("secret_access_key".to_owned(), Value::from(secret_access_key.expose().as_str())),
            ]);
            file.insert("credentials".to_owned(), Value::Table(table));
        }
        file.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CA: &str = include_str!("../../identity/testdata/certificate-1.pem");

    fn node() -> ContextNode {
        ContextNode {
            id: 1,
            role: "writer".to_owned(),
            region: "eu".to_owned(),
            grpc: "127.0.0.1:7401".to_owned(),
        }
    }

    #[test]
    fn what_is_written_is_read() {
        let secret = Secret::new("hush".to_owned());
        let text = Context::write(CA, &[node()], "AKIA", &secret);
        let context = Context::parse(&text).unwrap();
        assert_eq!((context.ca_pem.as_str(), context.nodes), (CA, vec![node()]));
        let credentials = context.credentials.unwrap();
        assert_eq!(credentials.access_key_id, "AKIA");
        assert_eq!(credentials.secret_access_key, secret);
    }

    #[test]
    fn a_wrong_file_is_refused_without_showing_its_secret() {
        for text in [
            "",
            "ca_pem = \"\"\nnodes = []",
            "ca_pem = \"\"\nnodes = []\n[credentials]\naccess_key_id = \"a\"\nsecret = \"hush\"",
        ] {
            let error = Context::parse(text).map(|_| ()).unwrap_err();
            assert!(!error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn the_variable_wins() {
        let environment = Environment::of([("WRIT_CONTEXT_FILE", "/x"), ("HOME", "/nowhere")]);
        assert_eq!(Context::path(&environment).unwrap(), Some(PathBuf::from("/x")));
        let environment = Environment::of([("HOME", "/nowhere")]);
        assert_eq!(Context::path(&environment).unwrap(), None);
    }
}
