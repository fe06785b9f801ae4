//! `writ login`, `writ logout` and `writ credential-process`.
//!
//! **Invariants.** The PKCE verifier and the credentials go only to the URL of their login. Only
//! `credential-process` prints a secret, and it never prompts.

mod browser;
pub(crate) mod endpoint;

use std::{path::PathBuf, time::Duration};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use clap::Args;
use cli_common::logins::{Cache, SavedLogin, parse_url, refused};
use model::{Arn, RoleName};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use self::{browser::Callback, endpoint::Endpoint};
use crate::{Environment, Error, Exit, Output, context::store::failed, duration, options::Format};

/// `writ login`.
#[derive(Clone, Debug, Args)]
pub struct Login {
    /// The cluster.
    #[command(flatten)]
    pub cluster: Cluster,
    /// Read a code from standard input instead of opening a browser. Use it in a remote shell.
    #[arg(long)]
    pub no_browser: bool,
    /// Verify the URL's certificate with the CAs in this PEM file. The default is AWS_CA_BUNDLE,
    /// the file of the previous login, or the system's CAs.
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// How long to wait for the approval.
    #[arg(long, default_value = "10m", value_parser = duration::parse)]
    pub timeout: Duration,
}

/// `writ credential-process`.
#[derive(Clone, Debug, Args)]
pub struct CredentialProcess {
    /// The URL of the login. The default is AWS_ENDPOINT_URL, or the URL of the only saved login.
    #[arg(long, value_parser = parse_url)]
    pub url: Option<String>,
    /// The name or ARN of a role to assume, whose credentials the command prints instead. The name
    /// of a role with a path requires iam:GetRole.
    #[arg(long, value_parser = parse_role)]
    role: Option<Role>,
}

#[derive(Clone, Debug)]
enum Role {
    Arn(Arn),
    /// A role of the login's account.
    Name(RoleName),
}

/// Selects the cluster of a login, and the output format.
#[derive(Clone, Debug, Args)]
pub struct Cluster {
    /// The URL of the cluster's console and AWS API. The default is AWS_ENDPOINT_URL, or the URL of
    /// the only saved login.
    #[arg(long, value_parser = parse_url)]
    pub url: Option<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
}

pub(crate) async fn login(
    arguments: Login,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let cache = Cache::new(environment)?;
    let (url, previous) = match (&arguments.cluster.url, environment.get("AWS_ENDPOINT_URL")) {
        (Some(url), _) => (url.clone(), cache.read(url).ok().flatten()),
        (None, Some(url)) => {
            let url =
                parse_url(url).map_err(|it| Error::Usage(format!("AWS_ENDPOINT_URL: {it}")))?;
            (url.clone(), cache.read(&url).ok().flatten())
        }
        (None, None) => {
            let missing = || Error::Usage("name the cluster with --url or AWS_ENDPOINT_URL".into());
            let saved = cache.only()?.ok_or_else(missing)?;
            (saved.url.clone(), Some(saved))
        }
    };
    let ca_file =
        match arguments.ca_file.clone().or(environment.get("AWS_CA_BUNDLE").map(Into::into)) {
            Some(path) => Some(std::path::absolute(&path).map_err(failed("find", &path))?),
            None => previous.as_ref().and_then(|previous| previous.ca_file.clone()),
        };
    let endpoint = Endpoint::new(&url, ca_file.as_deref())?;
    endpoint.probe().await?;
    let verifier = random_token()?;
    let approval = obtain_code(&arguments, &url, &verifier, environment, output);
    let code = tokio::time::timeout(arguments.timeout, approval).await;
    let code = code.map_err(|_| refused("the request was not approved within --timeout"))??;
    let saved = SavedLogin { grant: endpoint.redeem(&code, &verifier).await?, url, ca_file };
    cache.save(&saved)?;
    // `writ logout` could not reach the replaced credentials later.
    if let Some(previous) = previous.filter(|previous| !previous.has_expired())
        && let Err(error) = endpoint.revoke(&previous.grant).await
    {
        output.progress(&format!("cannot revoke the previous login: {error}\n"))?;
    }
    let (arn, expires) = (&saved.grant.arn, saved.grant.expiry().to_string());
    output.show(
        arguments.cluster.output,
        format!("signed in as {arn} until {expires}\n"),
        || json!({ "url": saved.url, "arn": arn, "expires": expires }),
    )?;
    Ok(Exit::Ok)
}

pub(crate) async fn logout(
    cluster: Cluster,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let cache = Cache::new(environment)?;
    let Some(saved) = cache.select(cluster.url.as_deref(), environment)? else {
        output.show(cluster.output, "not signed in\n", || json!({ "signed_out_of": null }))?;
        return Ok(Exit::Ok);
    };
    cache.remove(&saved.url)?;
    let revoked = async { Endpoint::of(&saved)?.revoke(&saved.grant).await };
    if !saved.has_expired()
        && let Err(error) = revoked.await
    {
        output.progress(&format!(
            "the saved credentials are deleted, but copies may work until {}; to end them, sign \
             out of all browsers in the console\n",
            saved.grant.expiry()
        ))?;
        return Err(error);
    }
    let text = format!("signed out of {}\n", saved.url);
    output.show(cluster.output, text, || json!({ "signed_out_of": saved.url }))?;
    Ok(Exit::Ok)
}

pub(crate) async fn credential_process(
    CredentialProcess { url, role }: CredentialProcess,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let saved = Cache::new(environment)?.select(url.as_deref(), environment)?;
    let saved = saved.ok_or_else(|| refused("not signed in: run `writ login`"))?.unexpired()?;
    let grant = match role {
        Some(Role::Arn(arn)) => {
            Endpoint::of(&saved)?.assume_role(&saved.grant, arn.as_str()).await?
        }
        Some(Role::Name(name)) => Endpoint::of(&saved)?.assume_named(&saved.grant, &name).await?,
        None => saved.grant,
    };
    let document = json!({
        "Version": 1,
        "AccessKeyId": grant.access_key_id,
        "SecretAccessKey": grant.secret_access_key,
        "SessionToken": grant.session_token,
        "Expiration": grant.expiry().to_string(),
        "AccountId": grant.arn.split(':').nth(4),
    });
    output.result(&format!("{document}\n"))?;
    Ok(Exit::Ok)
}

/// Sends the user to the approval page, and waits for the code.
async fn obtain_code(
    arguments: &Login,
    url: &str,
    verifier: &str,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<String, Error> {
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(verifier));
    let link = format!("{url}/console/cli?challenge={challenge}");
    let prompt =
        |link: &str| format!("Approve the request {challenge:.8} in your browser:\n\n  {link}\n\n");
    if arguments.no_browser {
        output.progress(&format!("{}Paste the code: ", prompt(&link)))?;
        return browser::pasted_code().await;
    }
    let callback = Callback::listen(random_token()?).await?;
    let link = format!("{link}&port={}&state={}", callback.port, callback.state);
    output.progress(&prompt(&link))?;
    output.progress("If the browser is on another machine, use `writ login --no-browser`.\n")?;
    if browser::open(&link, environment).is_err() {
        output.progress("Cannot start a browser. Open the link yourself.\n")?;
    }
    callback.code().await
}

fn random_token() -> Result<String, Error> {
    let mut bytes = [0; 32];
    let filled = https::provider().secure_random.fill(&mut bytes);
    filled.map_err(|_| refused("the system's random source failed"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

fn parse_role(text: &str) -> Result<Role, &'static str> {
    let arn = text.parse().ok().filter(|arn: &Arn| arn.resource().starts_with("role/"));
    let role = arn.map(Role::Arn).or_else(|| text.parse().ok().map(Role::Name));
    role.ok_or("expected a name or arn:aws:iam::ACCOUNT:role/NAME")
}
