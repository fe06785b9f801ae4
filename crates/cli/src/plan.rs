//! `writ plan`: prints the SQL filter for the rows that a principal may act on.

use std::collections::BTreeMap;

use clap::{Args, builder::NonEmptyStringValueParser};
use rpc::json::to_value;
use rpc::v1::plans_client::PlansClient;
use serde_json::Value;
use tonic::Status;
use wire::v1::{CheckRequest, PlanKind, PlanRequest};

use crate::{
    Common, Environment, Exit, Output,
    arguments::parse_pair,
    check::{group, remedy, with_arn},
    exit::Error,
    options::Format,
    session::{Session, request},
};

/// `writ plan`.
#[derive(Clone, Debug, Args)]
pub struct PlanArguments {
    /// The principal's name, ARN or unique id. A name requires iam:GetUser and iam:GetRole.
    #[arg(long)]
    principal: String,
    /// The action, such as shop:GetOrder.
    #[arg(long)]
    action: String,
    /// A row's ARN, with {name} for each part that comes from a column.
    #[arg(long, value_name = "TEMPLATE")]
    resource: String,
    /// The column of a template variable or a condition key (repeatable).
    #[arg(long = "column", value_name = "KEY=COLUMN", value_parser = parse_pair)]
    columns: Vec<(String, String)>,
    /// A column's type: text, integer, boolean, number, uuid, time, enum, json, or an array such as
    /// `text[]` (repeatable).
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = parse_pair)]
    types: Vec<(String, String)>,
    /// A condition key that no row has; a final * covers a prefix (repeatable).
    #[arg(long, value_name = "KEY")]
    absent: Vec<String>,
    /// A condition key that is equal for all rows, and its value (repeatable).
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    context: Vec<(String, String)>,
    /// The id of the account that owns the rows.
    #[arg(long, value_name = "ACCOUNT")]
    resource_account: Option<String>,
    /// The database's SQL.
    #[arg(long, default_value = "postgres", value_parser = ["postgres", "sqlite", "mysql"])]
    dialect: String,
    /// Evaluate a state that includes this consistency token's writes (repeatable).
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    token: Vec<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    common: Common,
}

/// Prints the plan's kind, its SQL, and its parameters as a JSON list, each on one line. With
/// `-o json`, prints the node's reply.
///
/// # Errors
/// When the node refuses the plan or does not know the principal.
pub async fn plan(
    arguments: PlanArguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let PlanArguments { principal, action, resource, absent, dialect, common, .. } = arguments;
    let (columns, types) = (map("column", arguments.columns)?, map("type", arguments.types)?);
    let consistency_token = arguments.token.join(",");
    let check = CheckRequest {
        principal,
        action,
        resource,
        context: group(arguments.context),
        resource_account: arguments.resource_account.unwrap_or_default(),
        consistency_token,
        ..CheckRequest::default()
    };
    let plan = PlanRequest { columns, types, absent, dialect, ..PlanRequest::default() };
    let read = async |connection| {
        let check = Some(with_arn(&connection, check.clone(), output).await?);
        let message = request(PlanRequest { check, ..plan.clone() });
        PlansClient::new(connection).plan(message).await.map_err(Error::Refused)
    };
    let reply = Session::new(environment)?.read_any(&common, read).await?.into_inner();
    if !reply.error_code.is_empty() {
        return Err(Error::Refused(Status::not_found(reply.error_message)));
    }
    output.progress(&remedy(&reply.undeclared_keys))?;
    let kind = match reply.kind() {
        PlanKind::All => "all",
        PlanKind::Conditional => "conditional",
        PlanKind::None | PlanKind::Unspecified => "none",
    };
    let text = format!("{kind}\n{}\n{}\n", reply.sql, Value::from(reply.parameters.as_slice()));
    output.show(arguments.output, text, || to_value(&reply))?;
    Ok(Exit::Ok)
}

fn map(flag: &str, pairs: Vec<(String, String)>) -> Result<BTreeMap<String, String>, Error> {
    let mut map = BTreeMap::new();
    for (key, value) in pairs {
        if map.insert(key.clone(), value).is_some() {
            return Err(Error::Usage(format!("--{flag} names `{key}` twice")));
        }
    }
    Ok(map)
}
