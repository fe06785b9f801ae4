//! Keeps one login per URL in `logins/` of the configuration directory.
//!
//! **Invariants.** A file is replaced atomically and has mode 0600 from its creation. Operator
//! commands use a login only for the cluster that issued it.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use data_encoding::HEXLOWER;
use model::{Secret, Timestamp};
use reqwest::Url;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    Environment, Error,
    context::{
        Context,
        store::{Store, failed, replace},
    },
    credentials::Credentials,
    text_file,
};

/// Temporary credentials as a node issues them. It has no `Debug`, because it holds secrets.
#[derive(Serialize, Deserialize)]
pub struct Grant {
    /// The session's principal.
    pub arn: String,
    /// The temporary key's id.
    pub access_key_id: String,
    /// The temporary key's secret.
    pub secret_access_key: String,
    /// The session's token.
    pub session_token: String,
    /// Seconds since 1970.
    pub expires: u32,
    /// The cluster's CA certificate in base64. It only matches the login to a context.
    pub cluster_ca: String,
}

/// The content of one file.
#[derive(Serialize, Deserialize)]
pub struct SavedLogin {
    /// The origin of the cluster's console.
    pub url: String,
    /// The file with the CAs of that URL, unless the system's CAs apply.
    pub ca_file: Option<PathBuf>,
    /// The credentials.
    pub grant: Grant,
}

/// The directory of the saved logins.
pub struct Cache {
    directory: PathBuf,
}

/// Returns the credentials of the latest login to a context's cluster, at `url` if one is given.
///
/// # Errors
/// When that login has expired. The command must not go on as another principal.
pub(crate) fn credentials_for(
    environment: &Environment,
    context: &Context,
    url: Option<&str>,
) -> Result<Option<Credentials>, Error> {
    let Ok(cache) = Cache::new(environment) else { return Ok(None) };
    let trusted = CertificateDer::pem_slice_iter(context.ca_pem.as_bytes()).flatten();
    let trusted: Vec<Vec<u8>> = trusted.filter_map(subject).collect();
    let own = cache.all()?.into_iter().filter(|saved| {
        let ca = STANDARD.decode(&saved.grant.cluster_ca).unwrap_or_default();
        subject(CertificateDer::from(ca)).is_some_and(|name| trusted.contains(&name))
            && url.is_none_or(|url| parse_url(url).is_ok_and(|url| url == saved.url))
    });
    let Some(saved) = own.max_by_key(|saved| saved.grant.expires) else { return Ok(None) };
    let Grant { access_key_id, secret_access_key, session_token, .. } = saved.unexpired()?.grant;
    Ok(Some(Credentials {
        access_key_id,
        secret_access_key: Secret::new(secret_access_key),
        session_token: Some(Secret::new(session_token)),
    }))
}

impl Grant {
    /// Returns the time at which the credentials expire.
    pub fn expiry(&self) -> Timestamp {
        Timestamp::from_secs(self.expires.into())
    }
}

impl SavedLogin {
    /// Compares the expiry with this machine's clock.
    pub fn has_expired(&self) -> bool {
        self.grant.expiry() <= now()
    }

    /// Returns the login, or an error that asks for a new one.
    pub fn unexpired(self) -> Result<Self, Error> {
        if self.has_expired() {
            return Err(refused(format!(
                "the login has expired: run `writ login --url {}`",
                self.url
            )));
        }
        Ok(self)
    }
}

impl Cache {
    /// Finds the directory through `XDG_CONFIG_HOME` or `HOME`.
    pub fn new(environment: &Environment) -> Result<Self, Error> {
        let missing = |_| Error::Usage("a login needs HOME or XDG_CONFIG_HOME".to_owned());
        Ok(Self { directory: Store::new(environment).map_err(missing)?.logins() })
    }

    /// Finds the login of `--url`, else that of `AWS_ENDPOINT_URL`, else the only one. The variable
    /// may name another node or service, so it need not match.
    pub fn select(
        &self,
        url: Option<&str>,
        environment: &Environment,
    ) -> Result<Option<SavedLogin>, Error> {
        if let Some(url) = url {
            return self.read(url);
        }
        let url = environment.get("AWS_ENDPOINT_URL").and_then(|url| parse_url(url).ok());
        match url.map(|url| self.read(&url)).transpose()?.flatten() {
            Some(saved) => Ok(Some(saved)),
            None => self.only(),
        }
    }

    /// Returns the only saved login. Several logins are an error.
    pub fn only(&self) -> Result<Option<SavedLogin>, Error> {
        let mut all = self.all()?;
        if all.len() > 1 {
            let urls = all.iter().map(|saved| &*saved.url).collect::<Vec<_>>().join(", ");
            return Err(Error::Usage(format!("choose a login with --url: {urls}")));
        }
        Ok(all.pop())
    }

    /// Returns the login of a URL.
    pub fn read(&self, url: &str) -> Result<Option<SavedLogin>, Error> {
        read(&self.path(url))
    }

    /// Creates or replaces the login of its URL.
    pub fn save(&self, saved: &SavedLogin) -> Result<(), Error> {
        let path = self.path(&saved.url);
        let text = serde_json::to_string_pretty(saved).map_err(std::io::Error::other);
        text.and_then(|text| replace(&path, &text)).map_err(failed("write", &path))
    }

    /// Deletes the login of a URL.
    pub fn remove(&self, url: &str) -> Result<(), Error> {
        let path = self.path(url);
        fs::remove_file(&path).map_err(failed("remove", &path))
    }

    fn all(&self) -> Result<Vec<SavedLogin>, Error> {
        // A service account's home directory may be missing or unreadable.
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        paths.iter().filter_map(|path| read(path).transpose()).collect()
    }

    fn path(&self, url: &str) -> PathBuf {
        self.directory.join(format!("{}.json", HEXLOWER.encode(&Sha256::digest(url)[..16])))
    }
}

/// Returns a URL's origin. A path such as `/console/` or `/~all/` is dropped.
pub fn parse_url(text: &str) -> Result<String, &'static str> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    Ok(url.ok_or("expected a URL such as https://iam.example.com")?.origin().ascii_serialization())
}

/// Returns the time, in whole seconds.
pub fn now() -> Timestamp {
    Timestamp::from_secs(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs())
}

/// Returns the error for a login that is missing, expired or rejected.
pub fn refused(message: impl Into<String>) -> Error {
    Error::Refused(tonic::Status::unauthenticated(message))
}

/// Returns a CA's name. It holds the cluster's id, so it survives a rotation of the CA.
fn subject(certificate: CertificateDer<'_>) -> Option<Vec<u8>> {
    let mut store = rustls::RootCertStore::empty();
    store.add(certificate).ok()?;
    store.roots.pop().map(|anchor| anchor.subject.to_vec())
}

fn read(path: &Path) -> Result<Option<SavedLogin>, Error> {
    let text = match text_file::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => Secret::new(text.map_err(failed("read", path))?),
    };
    // The parser's message could quote a secret.
    serde_json::from_str(text.expose()).map(Some).map_err(|_| {
        Error::Usage(format!("`{}` is damaged: delete it and run `writ login`", path.display()))
    })
}
