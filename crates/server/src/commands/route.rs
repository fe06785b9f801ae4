//! `writ route test`: applies the route rules of a configuration to one request, without a node.

use std::{net::Ipv4Addr, path::PathBuf};

use clap::{Args, Subcommand};
use cli_common::options::Format;
use gateways::proxy::{ProxiedRequest, Refusal, Routed, Router, S3, S3Refusal};
use serde_json::{Value, json};
use thiserror::Error;

use crate::config::{Config, ConfigError, Flags, GatewayFlags};

/// `writ route`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show the rule, action and resource for a request. Exits with 1 if the rules refuse it.
    Test(Test),
}

/// `writ route test`.
#[derive(Clone, Debug, Args)]
pub struct Test {
    /// The HTTP method.
    method: String,
    /// The URL, or its path and query, escaped as on the wire.
    url: String,
    /// The service that the proxy names. It can be left out if the rules have only one.
    #[arg(long)]
    service: Option<String>,
    /// A header of the request, as `NAME: VALUE`. Repeat the option for more.
    #[arg(long, short = 'H', value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// The node's configuration file.
    #[arg(long, env = "WRIT_CONFIG")]
    config: Option<PathBuf>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    gateways: GatewayFlags,
}

/// Why the request has no permissions to show.
#[derive(Debug, Error)]
pub enum RouteError {
    /// The configuration is unusable.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The configuration has no rule.
    #[error("there are no route rules: pass the node's file with `--config`")]
    NoRules,
    /// The command cannot tell the service.
    #[error("choose a service with `--service`: {}", .0.join(", "))]
    Service(Vec<String>),
    /// A proxy would get a refusal.
    #[error("refused: {0}")]
    Refused(#[from] Refusal),
}

/// Returns the text for standard output.
///
/// # Errors
/// When the configuration is unusable, or the rules refuse the request.
pub fn run(Command::Test(test): Command) -> Result<String, RouteError> {
    let Test { method, url, service, header, config, output, gateways } = test;
    let settings = gateways.over(Config::load(Flags::for_file(config))?.gateways);
    let router = settings.router();
    let mut services: Vec<_> = router.routes.iter().map(|it| it.rule().service.clone()).collect();
    services.extend((!router.s3_hosts.is_empty()).then(|| S3.to_owned()));
    services.sort();
    services.dedup();
    let service = match (service, services.as_slice()) {
        (_, []) => return Err(RouteError::NoRules),
        (Some(named), _) if services.contains(&named) => named,
        (None, [only]) => only.clone(),
        (Some(_) | None, _) => return Err(RouteError::Service(services)),
    };
    let request = &request(&method, &url, header);
    let routed = match service.as_str() {
        S3 => settings.s3_rules().resolve(request).map_err(with_reason)?.routed,
        _ => router.resolve(&service, request)?,
    };
    Ok(output.render(describe(&router, &routed), || to_json(&routed)))
}

/// Keeps the reason of a refusal that only S3 has, in the one variant with a free message.
fn with_reason(refusal: S3Refusal) -> Refusal {
    if let S3Refusal::Request(shared) = refusal {
        return shared;
    }
    Refusal::Unauthenticated { code: refusal.code().1.to_owned(), message: refusal.to_string() }
}

fn parse_header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once(':').ok_or("a header is `NAME: VALUE`")?;
    Ok((name.trim().to_ascii_lowercase(), value.trim().to_owned()))
}

/// A URL library would normalize the path, which the rules must see unchanged.
fn request(method: &str, url: &str, mut headers: Vec<(String, String)>) -> ProxiedRequest {
    let absolute = url.split_once("://").filter(|_| !url.starts_with('/'));
    let (host, uri) = absolute
        .map_or(("", url), |(_, rest)| rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len())));
    let slash = if absolute.is_some() && !uri.starts_with('/') { "/" } else { "" };
    if headers.iter().all(|(name, _)| name != "host") {
        headers.push(("host".to_owned(), host.to_owned()));
    }
    ProxiedRequest {
        method: method.to_ascii_uppercase(),
        uri: format!("{slash}{uri}"),
        headers,
        body_sha256: None,
        body: None,
        source: Ipv4Addr::LOCALHOST.into(),
        secure: url.starts_with("https://"),
    }
}

fn describe(router: &Router, Routed { rule, permissions, .. }: &Routed) -> String {
    let configured = rule.and_then(|at| Some((at + 1, router.routes.get(at)?.rule())));
    let mut text = match configured {
        Some((number, rule)) => {
            format!("rule:     {number} ({} {})\n", rule.methods.join(","), rule.path)
        }
        None => "rule:     built in for S3\n".to_owned(),
    };
    if permissions.is_empty() {
        text += "public:   the request needs no credential\n";
    }
    for permission in permissions {
        text += &format!("action:   {}\nresource: {}\n", permission.action, permission.resource);
    }
    text
}

/// `rule_index` counts from 0, and is null for the built-in rules of S3.
fn to_json(Routed { rule, permissions, .. }: &Routed) -> Value {
    let each = permissions.iter().map(|it| json!({ "action": it.action, "resource": it.resource }));
    json!({ "rule_index": rule, "permissions": Value::from_iter(each) })
}
