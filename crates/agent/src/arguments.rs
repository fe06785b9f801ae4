//! The agent's command line.

use std::{net::SocketAddr, path::PathBuf};

use clap::value_parser;
use model::instance::EnrolmentToken;
use reqwest::Url;

use crate::{Error, state};

/// The options of `writ agent`. The type has no `Debug`, because it holds the enrolment token.
#[derive(clap::Args)]
#[group(id = "agent")]
pub struct Arguments {
    /// The URL of a writer's AWS endpoint. For failover, repeat the flag or use commas.
    #[arg(long, env = "WRIT_AGENT_ENDPOINT", value_name = "URL", required = true)]
    #[arg(value_delimiter = ',', value_parser = parse_endpoint)]
    pub(crate) endpoint: Vec<Url>,
    /// The token from `writ instance register`. Only the first start needs it.
    #[arg(long, env = "WRIT_AGENT_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// A file with the token, which keeps it out of the process list.
    #[arg(long, env = "WRIT_AGENT_TOKEN_FILE", value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// The directory for the instance's private key and current credentials.
    #[arg(long, env = "WRIT_AGENT_STATE_DIR", value_name = "DIR")]
    pub(crate) state_dir: PathBuf,
    /// The address to serve. Every program that can connect to it gets the role's credentials.
    #[arg(long, env = "WRIT_AGENT_LISTEN", value_name = "ADDR", default_value = "127.0.0.1:7409")]
    pub(crate) listen: SocketAddr,
    /// The CA certificates of the endpoints, in PEM. The default is the system's trust store.
    #[arg(long, env = "WRIT_AGENT_CA_FILE", value_name = "FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// The region that the metadata reports.
    #[arg(long, env = "WRIT_AGENT_REGION", default_value = "us-east-1")]
    pub(crate) region: String,
    /// The IP hop limit of replies that carry an IMDSv2 token. With 1, they pass no router.
    #[arg(long, env = "WRIT_AGENT_HOP_LIMIT", value_name = "HOPS", default_value = "1")]
    #[arg(value_parser = value_parser!(u32).range(1..=64))]
    pub(crate) hop_limit: u32,
    /// A host name by which clients may address the agent, besides `localhost` and IP addresses.
    #[arg(long, env = "WRIT_AGENT_ALLOW_HOST", value_name = "NAME", value_delimiter = ',')]
    pub(crate) allow_host: Vec<String>,
    /// A file with the container endpoint's authorization token. By default, the agent creates
    /// `container-token` in the state directory.
    #[arg(long, env = "WRIT_AGENT_CONTAINER_TOKEN_FILE", value_name = "FILE")]
    pub(crate) container_token_file: Option<PathBuf>,
    /// The lifetime of credentials, from 15m to 12h. The role's maximum session duration caps it.
    #[arg(long = "for", env = "WRIT_AGENT_FOR", value_name = "DURATION", default_value = "6h")]
    #[arg(value_parser = parse_lifetime, allow_hyphen_values = true)]
    pub(crate) lifetime_secs: u32,
    /// The longest time between refreshes. Half of the credentials' lifetime caps it.
    #[arg(long, env = "WRIT_AGENT_REFRESH_EVERY_S", value_name = "SECONDS", default_value = "900")]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub(crate) refresh_every_s: u32,
}

impl Arguments {
    /// Returns the given token. An enrolled agent tolerates a token file that was deleted.
    pub(crate) fn enrolment_token(&self) -> Result<Option<EnrolmentToken>, Error> {
        let text = match &self.token_file {
            Some(path) if state::has_token(&self.state_dir) && state::is_missing(path) => None,
            Some(path) => Some(state::read(path)?),
            None => self.token.clone(),
        };
        let text = text.as_deref().map(str::trim).filter(|text| !text.is_empty());
        text.map(|text| EnrolmentToken::parse(text).ok_or(Error::MalformedToken)).transpose()
    }
}

fn parse_lifetime(text: &str) -> Result<u32, String> {
    let secs = u32::try_from(model::lifetime::parse_secs(text)?).ok();
    secs.filter(|secs| (900..=43_200).contains(secs)).ok_or("expected 15m to 12h".to_owned())
}

fn parse_endpoint(text: &str) -> Result<Url, &'static str> {
    let is_plain =
        |url: &Url| ["http", "https"].contains(&url.scheme()) && !url.authority().contains('@');
    Url::parse(text).ok().filter(is_plain).ok_or("expected http://HOST:PORT or https://HOST:PORT")
}
