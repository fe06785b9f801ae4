//! `writ check-token`: shows the rule, the principal and the condition keys of a client's JWT.
//!
//! **Invariants.** The token is neither an argument nor part of the output.

use std::path::PathBuf;

use clap::Args;
use rpc::{json::to_value, v1::authorization_client::AuthorizationClient};
use serde_json::Value;
use wire::v1::{CheckReply, CheckRequest, ContextEntry};

use crate::{
    Common, Environment, Exit, Output,
    arguments::parse_pair,
    check::{group, render},
    exit::Error,
    options::Format,
    session::{Session, request},
    table::line,
    text_file,
};

/// `writ check-token`.
#[derive(Clone, Debug, Args)]
pub struct CheckTokenArguments {
    /// A file with the token, or - for standard input.
    file: PathBuf,
    /// An action of the application, such as shop:GetOrder. Its service selects the rule.
    #[arg(long)]
    action: String,
    /// Also decide the action on this ARN, and explain the verdict.
    #[arg(long)]
    resource: Option<String>,
    /// A condition key and its value (repeatable). Other keys are unknown.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    context: Vec<(String, String)>,
    /// A condition key that the request lacks; a final * covers a prefix (repeatable).
    #[arg(long, value_name = "KEY")]
    absent: Vec<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    common: Common,
}

pub(crate) async fn run(
    arguments: CheckTokenArguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let CheckTokenArguments { file, action, resource, context, absent, common, .. } = arguments;
    let message = CheckRequest {
        bearer_token: read_token(file)?,
        action,
        resource: resource.clone().unwrap_or_else(|| "*".to_owned()),
        context: group(context),
        absent,
        explain: true,
        ..CheckRequest::default()
    };
    let read = async |connection| {
        let message = request(message.clone());
        AuthorizationClient::new(connection).check(message).await.map_err(Error::Refused)
    };
    let reply = Session::new(environment)?.read_any(&common, read).await?.into_inner();
    let (verdict, exit) = match resource {
        _ if !reply.error_code.is_empty() => {
            (format!("refused: {}\n", reply.error_message), Exit::Denied)
        }
        Some(_) => render(&reply),
        None => (String::new(), Exit::Ok),
    };
    output.show(arguments.output, describe(&reply) + &verdict, || to_value(&reply))?;
    Ok(exit)
}

/// An error omits the path, which may be the token itself.
fn read_token(file: PathBuf) -> Result<String, Error> {
    let file = if file.as_os_str() == "-" { "/dev/stdin".into() } else { file };
    let text = text_file::read(&file)
        .map_err(|error| Error::Usage(format!("cannot read the token's file: {error}")))?;
    match text.trim().trim_start_matches("Bearer ") {
        "" => Err(Error::Usage("the token's file is empty".to_owned())),
        token => Ok(token.to_owned()),
    }
}

fn describe(CheckReply { token, principal, .. }: &CheckReply) -> String {
    let mut text = String::new();
    if let Some(token) = token {
        line(&mut text, format_args!("rule: entry {} of gateways.tokens", token.rule));
    }
    if !principal.is_empty() {
        line(&mut text, format_args!("principal: {principal}"));
    }
    for ContextEntry { key, values } in token.iter().flat_map(|token| &token.keys) {
        let value = match values.as_slice() {
            [] => "unknown".to_owned(),
            [one] => Value::from(one.as_str()).to_string(),
            several => Value::from(several).to_string(),
        };
        line(&mut text, format_args!("  {} = {value}", key.escape_debug()));
    }
    text
}
