//! Looks up accounts and entities with the AWS API's read actions, over gRPC.

use aws_api::{Service, protocol::encode_form};
use model::Timestamp;
use rpc::v1::reads_client::ReadsClient;
use serde_json::{Value, json};
use tonic::{Code, Status};
use wire::v1::QueryRequest;

use crate::{
    Common, Environment, Error, Exit, Output,
    options::Format,
    session::{Connection, Prefer, Session, request, unthrottled},
    table,
};

/// `writ account list`.
pub(crate) async fn accounts(
    format: Format,
    common: &Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let connection = Session::new(environment)?.connect_any(common, Prefer::Writers).await?;
    let (mut accounts, mut next) = (Vec::new(), None::<String>);
    loop {
        let mut parameters = vec![("Action", "ListAccounts")];
        parameters.extend(next.as_deref().map(|next| ("NextToken", next)));
        let page = query(&connection, Service::Organizations, &parameters, "").await?;
        let page: Value = serde_json::from_str(&page)
            .map_err(|_| Error::Refused(Status::internal("the reply is not JSON")))?;
        accounts.extend(page["Accounts"].as_array().into_iter().flatten().map(account));
        next = page["NextToken"].as_str().map(str::to_owned);
        if next.is_none() {
            break;
        }
    }
    output.result(&match format {
        Format::Json => format!("{:#}\n", json!({ "accounts": accounts })),
        Format::Table => {
            let columns = ["id", "alias", "created"];
            let row = |one: &Value| columns.map(|name| one[name].as_str().unwrap_or("-").into());
            let mut rows = vec![columns.map(str::to_uppercase)];
            rows.extend(accounts.iter().map(row));
            table::render(&rows)
        }
    })?;
    Ok(Exit::Ok)
}

fn account(listed: &Value) -> Value {
    let (id, name) = (&listed["Id"], &listed["Name"]);
    let created = Timestamp::from_secs(listed["JoinedTimestamp"].as_u64().unwrap_or_default());
    json!({ "id": id, "alias": (name != id).then_some(name), "created": created.to_string() })
}

/// Returns the body of a successful reply.
pub(crate) async fn query(
    connection: &Connection,
    service: Service,
    parameters: &[(&str, &str)],
    token: &str,
) -> Result<String, Error> {
    let form = encode_form([parameters, &[("Version", service.version())]].concat());
    let message = QueryRequest { form: form.into_bytes(), consistency_token: token.to_owned() };
    let reply = unthrottled(|| {
        let (mut client, message) = (ReadsClient::new(connection.clone()), message.clone());
        async move { client.query(request(message)).await }
    })
    .await?;
    let body = String::from_utf8_lossy(&reply.xml).into_owned();
    let code = match reply.status {
        200 => return Ok(body),
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        503 => Code::Unavailable,
        _ => Code::FailedPrecondition,
    };
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    let message = json["Message"].as_str().or_else(|| element(&body, "Message"));
    Err(Error::Refused(Status::new(code, message.unwrap_or(&body))))
}

/// Returns the escaped text of the first element with this name.
pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split('<').next()
}
