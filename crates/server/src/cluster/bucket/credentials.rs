//! Finds the credentials of a bucket, and renews temporary ones.
//!
//! **Invariants.** The credentials file wins, then the environment, then the instance's metadata
//! service, which needs a setting. The source never changes while the process runs, and a token
//! leaves the machine only over TLS.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cli_common::{Environment, credentials::profile_lines, text_file};
use http::HeaderValue;
use model::{Secret, Timestamp};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential};
use reqwest::Url;
use rustls::RootCertStore;
use serde::Deserialize;
use tokio::{sync::Mutex, task::spawn_blocking};

use super::{
    DeliveryError, asks_to_repeat,
    token::{NO_FILE, Token},
    transport::{Failure, Transport, is_local},
};
use crate::{config::AuditDeliverySettings, crypto::kek::command, runtime::clock};

/// A program's credentials are renewed this long before their end, or after this long without one.
const RENEW_MS: u64 = 300_000;
/// The pause after a failed renewal, while the last keys are valid.
const RETRY_MS: u64 = 10_000;
const PROCESS_WITHIN: Duration = Duration::from_secs(30);
const NO_SOURCE: &str = "the profile `default` has no keys, `credential_process` or web identity";
/// The addresses of the agents of ECS and of EKS Pod Identity, which have no TLS.
const AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];

pub(super) struct Credentials {
    /// The source, for errors.
    pub(super) name: String,
    source: Source,
}

enum Source {
    /// Another program may renew the file's keys, so each request reads it.
    File(PathBuf),
    Environment(cli_common::Credentials),
    /// A command line.
    Process(String, Mutex<Option<Temporary>>),
    /// A service that the library asks.
    Service(object_store::aws::AwsCredentialProvider, Mutex<Option<Temporary>>),
}

/// A source's last keys. They serve until their end while a renewal fails.
struct Temporary {
    keys: cli_common::Credentials,
    renewal: Timestamp,
    end: Timestamp,
}

/// The cause of a source's failure.
struct Fault {
    cause: String,
    /// True if the source asks for a later attempt.
    is_delay: bool,
}

impl From<String> for Fault {
    fn from(cause: String) -> Self {
        Self { cause, is_delay: false }
    }
}

/// The inputs of the choice of a source.
struct Finder {
    environment: Environment,
    region: String,
    /// The certificates of the bucket's CA file.
    extra_roots: Option<RootCertStore>,
}

/// The output of a `credential_process`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Printed {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

impl Credentials {
    /// Chooses the source. It reads files, and makes no request.
    pub(super) fn new(
        table: &str,
        settings: &AuditDeliverySettings,
        environment: Environment,
        extra_roots: Option<RootCertStore>,
    ) -> Result<Self, DeliveryError> {
        let finder = Finder { environment, region: settings.signing_region(), extra_roots };
        let file = format!("`{table}.credentials_file`");
        let chosen = |name: &str, source: Result<Source, String>| match source {
            Ok(source) => Ok(Self { name: name.to_owned(), source }),
            Err(cause) => Err(DeliveryError::Credentials(format!("cannot use {name}: {cause}"))),
        };
        let path = settings.credentials_file.as_deref();
        if let Some(source) = path.and_then(|path| finder.in_file(path).transpose()) {
            chosen(&file, source)
        } else if let Some((variable, source)) = finder.in_environment() {
            chosen(variable, source)
        } else if settings.instance_metadata {
            chosen("the instance's metadata service", finder.instance())
        } else if path.is_some() {
            chosen(&file, Err(NO_SOURCE.to_owned()))
        } else {
            let flag = table.replace('_', "-");
            Err(DeliveryError::Credentials(format!(
                "the bucket has no credentials: set {file} (--{flag}-credentials-file), the \
                 variables of AWS's SDKs, such as AWS_ACCESS_KEY_ID, or `{table}.instance_metadata`"
            )))
        }
    }

    pub(super) async fn current(&self) -> Result<AwsCredential, DeliveryError> {
        let keys = self.source.keys().await.and_then(|keys| {
            let token = keys.session_token.map(|token| token.expose().clone());
            let secret_key = keys.secret_access_key.expose().clone();
            // The library would panic at a character that no header can hold.
            let mut in_headers =
                keys.access_key_id.bytes().chain(token.iter().flat_map(|it| it.bytes()));
            if !in_headers.all(|byte| byte.is_ascii_graphic()) {
                let cause = "the key's id or token has a space or a control character";
                return Err(cause.to_owned().into());
            }
            Ok(AwsCredential {
                key_id: keys.access_key_id.clone(),
                secret_key,
                token: token.clone(),
            })
        });
        keys.map_err(|Fault { cause, is_delay }| {
            let text = format!("cannot use {}: {cause}", self.name);
            match is_delay {
                true => DeliveryError::CredentialsDelayed(text),
                false => DeliveryError::Credentials(text),
            }
        })
    }
}

impl Source {
    async fn keys(&self) -> Result<cli_common::Credentials, Fault> {
        match self {
            Self::File(path) => {
                cli_common::Credentials::parse_profile(read_later(path).await?.expose(), "default")?
                    .ok_or_else(|| "the profile `default` has no keys".to_owned().into())
            }
            Self::Environment(keys) => Ok(keys.clone()),
            Self::Process(line, last) => {
                let line = line.clone();
                let printed = async {
                    let printed = spawn_blocking(move || run(&line)).await;
                    Ok(printed.map_err(|error| error.to_string())??)
                };
                renewed(last, printed).await
            }
            Self::Service(provider, last) => renewed(last, ask(provider)).await,
        }
    }
}

/// Returns the last keys, after a renewal if one is due.
async fn renewed(
    last: &Mutex<Option<Temporary>>,
    renewal: impl Future<Output = Result<Temporary, Fault>>,
) -> Result<cli_common::Credentials, Fault> {
    let mut last = last.lock().await;
    if let Some(last) = last.as_ref().filter(|it| clock::wall() < it.renewal) {
        return Ok(last.keys.clone());
    }
    match (renewal.await, last.as_mut().filter(|it| clock::wall() < it.end)) {
        (Ok(new), _) => Ok(last.insert(new).keys.clone()),
        (Err(Fault { cause, .. }), Some(valid)) => {
            tracing::warn!(cause, "cannot renew the bucket's credentials; keeping the valid ones");
            valid.renewal = valid.end.min(clock::wall().plus_ms(RETRY_MS));
            Ok(valid.keys.clone())
        }
        (Err(fault), None) => Err(fault),
    }
}

/// The library caches a service's keys, and hides their end. It renews them [`RENEW_MS`] early.
async fn ask(provider: &object_store::aws::AwsCredentialProvider) -> Result<Temporary, Fault> {
    let keys = provider.get_credential().await.map_err(|error| match Failure::inside(&error) {
        Some(Failure::Unreachable(cause)) => format!("no answer: {cause}").into(),
        Some(Failure::Token(cause)) => cause.clone().into(),
        Some(refusal @ Failure::Refused { status, code, .. }) => Fault {
            cause: format!("the service answered {refusal}"),
            is_delay: asks_to_repeat(*status, code),
        },
        None => "the reply has no credentials".to_owned().into(),
    })?;
    let keys = secrets(keys.key_id.clone(), keys.secret_key.clone(), keys.token.clone());
    let now = clock::wall();
    Ok(Temporary { keys, renewal: now, end: now.plus_ms(RENEW_MS) })
}

impl Finder {
    fn in_file(&self, path: &Path) -> Result<Option<Source>, String> {
        let text = read(path)?;
        let value = |wanted: &str| {
            let lines = profile_lines(text.expose(), "default");
            lines
                .filter(|(_, name, value)| name == wanted && !value.is_empty())
                .last()
                .map(|it| it.2)
        };
        let has_keys = cli_common::Credentials::parse_profile(text.expose(), "default")?.is_some();
        match (value("credential_process"), value("role_arn"), value("web_identity_token_file")) {
            _ if has_keys => Ok(Some(Source::File(path.to_owned()))),
            (_, Some(role), Some(token)) => {
                check_role(text.expose())
                    .map_err(|cause| format!("`{}`: {cause}", path.display()))?;
                self.web_identity(role, token, value("role_session_name")).map(Some)
            }
            (_, Some(_), None) => Err("`role_arn` needs `web_identity_token_file`".to_owned()),
            (Some(line), None, _) => Ok(Some(Source::Process(line.to_owned(), Mutex::default()))),
            // deploy/compose always names a file, which is empty by default.
            (None, None, _) if text.expose().trim().is_empty() => Ok(None),
            (None, None, _) => Err(NO_SOURCE.to_owned()),
        }
    }

    /// Also returns the variable that chose the source.
    fn in_environment(&self) -> Option<(&'static str, Result<Source, String>)> {
        let get = |name| self.environment.get(name);
        let variables = [
            "AWS_ACCESS_KEY_ID",
            "AWS_WEB_IDENTITY_TOKEN_FILE",
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        ];
        let source = match variables.map(get) {
            [Some(_), ..] => cli_common::Credentials::from_environment(&self.environment)
                .map(Source::Environment)
                .ok_or("AWS_SECRET_ACCESS_KEY is not set".to_owned()),
            [_, Some(token), ..] => match get("AWS_ROLE_ARN") {
                Some(role) => self.web_identity(role, token, get("AWS_ROLE_SESSION_NAME")),
                None => Err("AWS_ROLE_ARN is not set".to_owned()),
            },
            [_, _, Some(path), _] => self.container(&format!("http://{}{path}", AGENTS[0])),
            [.., Some(url)] => self.container(url),
            [None, None, None, None] => return None,
        };
        Some((variables.into_iter().find(|name| get(name).is_some())?, source))
    }

    fn web_identity(&self, role: &str, token: &str, name: Option<&str>) -> Result<Source, String> {
        let get = |name| self.environment.get(name);
        let region = get("AWS_REGION").unwrap_or(&self.region);
        let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let usual = format!("https://sts.{region}.{domain}");
        let endpoint = get("AWS_ENDPOINT_URL_STS").unwrap_or(&usual);
        check_url("the URL of STS", endpoint, &[])?;
        let mut roots = https::system_roots();
        roots.roots.extend(self.extra_roots.iter().flat_map(|extra| extra.roots.clone()));
        let mut transport = transport(https::client(roots))?;
        transport.token = Some(Token::WebIdentityFile(token.into()));
        let builder = transport
            .builder()
            .with_config(Key::StsEndpoint, endpoint)
            .with_config(Key::RoleArn, role)
            .with_config(Key::RoleSessionName, name.unwrap_or("writ"))
            .with_config(Key::WebIdentityTokenFile, NO_FILE);
        service(builder)
    }

    fn container(&self, url: &str) -> Result<Source, String> {
        check_url("the URL", url, &AGENTS)?;
        let mut transport = transport(https::client(https::system_roots()).no_proxy())?;
        let get = |name| self.environment.get(name);
        let token = get("AWS_CONTAINER_AUTHORIZATION_TOKEN").filter(|token| !token.is_empty());
        transport.token = Some(match (get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"), token) {
            (Some(file), _) => Token::ContainerFile(file.into()),
            (None, Some(token)) => {
                let mut value = HeaderValue::from_str(token)
                    .map_err(|_| "AWS_CONTAINER_AUTHORIZATION_TOKEN has a control character")?;
                value.set_sensitive(true);
                Token::Container(Some(value))
            }
            (None, None) => Token::Container(None),
        });
        let builder = transport
            .builder()
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, NO_FILE);
        service(builder)
    }

    fn instance(&self) -> Result<Source, String> {
        let mut builder = transport(https::client(RootCertStore::empty()).no_proxy())?.builder();
        if let Some(endpoint) = self.environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
        }
        service(builder)
    }
}

fn transport(client: reqwest::ClientBuilder) -> Result<Transport, String> {
    Transport::new(client).map_err(|error| error.to_string())
}

fn service(builder: AmazonS3Builder) -> Result<Source, String> {
    let store = builder.build().map_err(|error| error.to_string())?;
    Ok(Source::Service(Arc::clone(store.credentials()), Mutex::default()))
}

/// Refuses quotes or a comment in a value that goes to STS. A role's path may contain `#` or `;`.
fn check_role(text: &str) -> Result<(), String> {
    for (number, name, value) in profile_lines(text, "default") {
        let is_plain =
            value.bytes().all(|byte| byte.is_ascii_graphic()) && !value.ends_with(['"', '\'']);
        if !is_plain && matches!(name.as_str(), "role_arn" | "role_session_name") {
            return Err(format!(
                "line {number}: `{name}` must be ASCII without quotes, spaces or a comment"
            ));
        }
    }
    Ok(())
}

/// Refuses a URL that would carry a token or credentials over the network without TLS.
fn check_url(name: &str, text: &str, trusted: &[&str]) -> Result<(), String> {
    let is_near =
        |url: &Url| is_local(url) || url.host_str().is_some_and(|it| trusted.contains(&it));
    match Url::parse(text) {
        Ok(url) if url.scheme() == "https" || (url.scheme() == "http" && is_near(&url)) => Ok(()),
        Ok(_) | Err(_) => Err(format!("{name} must use https, or http to this machine")),
    }
}

/// Runs a `credential_process`.
fn run(line: &str) -> Result<Temporary, String> {
    let words = shlex::split(line).ok_or("`credential_process` has an open quote")?;
    let output = command::output_of(words.iter().map(String::as_str), PROCESS_WITHIN);
    let output = output.map_err(|error| error.to_string())?;
    let printed: Printed = serde_json::from_str(output.expose())
        .map_err(|_| "`credential_process` printed no JSON with AccessKeyId and SecretAccessKey")?;
    let now = clock::wall();
    let left_ms = match printed
        .expiration
        .as_deref()
        .filter(|it| !it.is_empty())
        .map(model::time::parse_instant)
    {
        Some(Ok(end)) => end.since_ms(now),
        Some(Err(_)) => return Err("`credential_process` printed a bad Expiration".to_owned()),
        None => 2 * RENEW_MS,
    };
    let keys = secrets(printed.access_key_id, printed.secret_access_key, printed.session_token);
    let renewal = now.plus_ms(left_ms - RENEW_MS.min(left_ms / 2));
    Ok(Temporary { keys, renewal, end: now.plus_ms(left_ms) })
}

fn secrets(id: String, secret: String, token: Option<String>) -> cli_common::Credentials {
    let session_token = token.filter(|token| !token.is_empty()).map(Secret::new);
    cli_common::Credentials {
        access_key_id: id,
        secret_access_key: Secret::new(secret),
        session_token,
    }
}

fn read(path: &Path) -> Result<Secret<String>, String> {
    text_file::read(path).map(Secret::new).map_err(|error| format!("`{}`: {error}", path.display()))
}

pub(super) async fn read_later(path: &Path) -> Result<Secret<String>, String> {
    let path = path.to_owned();
    spawn_blocking(move || read(&path)).await.map_err(|error| error.to_string())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metadata_service_needs_its_setting_and_a_token_needs_tls() {
        let token = ("AWS_WEB_IDENTITY_TOKEN_FILE", "token");
        let (role, sts) = (("AWS_ROLE_ARN", "role"), "AWS_ENDPOINT_URL_STS");
        let (full, relative) =
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
        for (variables, instance_metadata, expected) in [
            (&[][..], false, "the bucket has no credentials"),
            (&[], true, "the instance's metadata service"),
            (&[("AWS_ACCESS_KEY_ID", "id"), token], true, "AWS_SECRET_ACCESS_KEY is not set"),
            (&[token], true, "AWS_ROLE_ARN is not set"),
            (&[token, role, (sts, "http://sts.example.com")], true, "must use https"),
            (&[(full, "http://example.com/keys")], true, "must use https"),
            (&[(relative, "@example.com/keys")], true, "must use https"),
            (&[(relative, "/v2/credentials/id")], true, relative),
        ] {
            let settings = AuditDeliverySettings { instance_metadata, ..Default::default() };
            let environment = Environment::of(variables.iter().copied());
            let chosen = Credentials::new("archive", &settings, environment, None);
            assert_eq!(chosen.is_ok(), chosen.as_ref().is_ok_and(|it| it.name == expected));
            let text = chosen.map_or_else(|error| error.to_string(), |it| it.name);
            assert!(text.contains(expected), "{text}");
        }
    }
}
