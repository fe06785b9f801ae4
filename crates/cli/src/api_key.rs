//! `writ api-key`: creates, lists and revokes bearer keys.
//!
//! **Invariants.** `create` prints only the key, or the JSON that holds it, on standard output.
//! No error repeats a key.

use clap::Subcommand;
use model::{Timestamp, UniqueId};
use rpc::json::to_value;
use rpc::v1::api_keys_client::ApiKeysClient;
use tonic::{Code, Status};
use wire::v1;

use crate::{
    Common, Environment, Error, Exit, Output, arguments, duration,
    names::is_denial,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table, wait,
};

/// `writ api-key`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Create a key and print it. It cannot be shown again. Requires
    /// iam:CreateServiceSpecificCredential.
    Create {
        /// The IAM user that the key authenticates.
        #[arg(long, value_name = "NAME")]
        user: String,
        /// Let the key expire after this time, such as 30m, 12h or 7d. By default it does not
        /// expire.
        #[arg(long = "for", value_name = "DURATION")]
        #[arg(value_parser = duration::parse_secs, allow_hyphen_values = true)]
        valid_seconds: Option<u64>,
        /// Let the key also call operations, such as grants and off-boarding, as far as its user's
        /// policies allow. Requires iam:CreateAccessKey too.
        #[arg(long)]
        operations: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// List keys, without their secrets. Requires iam:ListServiceSpecificCredentials.
    List {
        /// List only this user's keys.
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Delete a key. Exits with 3 if a node may still accept it. Requires
    /// iam:DeleteServiceSpecificCredential.
    Revoke {
        /// The key's id, or the key itself.
        id: String,
        /// The key's user. If omitted, the command lists all keys to find the user.
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let session = Session::new(environment)?;
    let connect = async |common: &Common| {
        session.connect_any(common, Prefer::Writers).await.map(ApiKeysClient::new)
    };
    match command {
        Command::Create { user, valid_seconds, operations, output: format, common } => {
            let message =
                v1::CreateApiKeyRequest { user, valid_days: None, valid_seconds, operations };
            let reply = connect(&common).await?.create_api_key(request(message)).await;
            let reply = reply.map_err(Error::Refused)?.into_inner();
            output.show(format, format!("{}\n", reply.secret), || to_value(&reply))?;
            propagate_if_allowed(&reply.consistency_token, common, environment, output).await
        }
        Command::List { user, output: format, common } => {
            let keys = list(&mut connect(&common).await?, user).await?;
            output.show(format, to_table(keys.clone()), || {
                to_value(&v1::ListApiKeysReply { keys, marker: None })
            })?;
            Ok(Exit::Ok)
        }
        Command::Revoke { id, user, output: format, common } => {
            let id = parse_id(&id)?;
            let mut client = connect(&common).await?;
            let reply = revoke(&mut client, id, user).await?;
            output.show(format, format!("revoked {id}\n"), || to_value(&reply))?;
            propagate(reply.consistency_token, common, environment, output).await
        }
    }
}

/// Waits until every node has the change, and prints a warning if that is not confirmed.
pub(crate) async fn propagate(
    token: String,
    common: Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let result = wait_for_all(&token, common, environment, output).await;
    report_wait(result, &token, output)
}

/// As [`propagate`], but a caller that may not wait only learns that the change is saved.
pub(crate) async fn propagate_if_allowed(
    token: &str,
    common: Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let result = wait_for_all(token, common, environment, output).await;
    if result.as_ref().is_err_and(is_denial) {
        return report_no_wait(output);
    }
    report_wait(result, token, output)
}

pub(crate) fn report_no_wait(output: &mut Output<'_>) -> Result<Exit, Error> {
    output.progress("the change is saved; other nodes may not have it yet\n").map(|()| Exit::Ok)
}

/// Waits for every node. It prints only the nodes that made it fail.
pub(crate) async fn wait_for_all(
    token: &str,
    common: Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let arguments = arguments::Wait {
        token: vec![token.to_owned()],
        scope: "all".to_owned(),
        stage: arguments::Stage::Visible,
        timeout: None,
        output: Format::Table,
        common,
    };
    let mut printed = Vec::new();
    let mut quiet = Output { out: &mut printed, progress: &mut std::io::sink() };
    let exit = wait::run(arguments, environment, &mut quiet).await?;
    let printed = String::from_utf8_lossy(&printed);
    if exit != Exit::Ok {
        output.progress(&printed)?;
    }
    Ok(exit)
}

/// Prints a warning unless [`wait_for_all`] succeeded.
pub(crate) fn report_wait(
    result: Result<Exit, Error>,
    token: &str,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let cause = match result {
        Ok(Exit::Ok) => return Ok(Exit::Ok),
        Ok(_) => "not every node confirmed it in time".to_owned(),
        Err(error) => format!("the wait for other nodes failed: {error}"),
    };
    output.progress(&format!(
        "the change is saved, but {cause}\nrun `writ wait --token {token}`\n"
    ))?;
    Ok(Exit::NotPropagated)
}

async fn list(
    client: &mut ApiKeysClient<Connection>,
    user: Option<String>,
) -> Result<Vec<v1::ApiKey>, Error> {
    let (mut keys, mut marker) = (Vec::new(), None);
    loop {
        let message = request(v1::ListApiKeysRequest { user: user.clone(), marker });
        let page = client.list_api_keys(message).await.map_err(Error::Refused)?.into_inner();
        keys.extend(page.keys);
        marker = page.marker;
        if marker.is_none() {
            return Ok(keys);
        }
    }
}

/// A revocation without a user also takes effect on a key that has not reached the node. One with
/// the user needs only the permission on that user, so this function looks for the user first.
async fn revoke(
    client: &mut ApiKeysClient<Connection>,
    id: UniqueId,
    mut user: Option<String>,
) -> Result<v1::RevokeApiKeyReply, Error> {
    if user.is_none() {
        user = list(client, None)
            .await?
            .into_iter()
            .find(|key| key.id == id.as_str())
            .map(|key| key.user);
    }
    let message =
        v1::RevokeApiKeyRequest { user: user.clone().unwrap_or_default(), id: id.to_string() };
    let refused = |status: Status| match (user, status.code()) {
        (None, Code::NotFound | Code::InvalidArgument) => {
            Status::not_found(format!("no API key has id `{id}`"))
        }
        _ => status,
    };
    Ok(client
        .revoke_api_key(request(message))
        .await
        .map_err(refused)
        .map_err(Error::Refused)?
        .into_inner())
}

fn parse_id(text: &str) -> Result<UniqueId, Error> {
    let id = text.strip_prefix("writ_").and_then(|rest| rest.split('_').next()).unwrap_or(text);
    id.parse().map_err(|_| {
        Error::Usage("expected an API key, or an id from `writ api-key list`".to_owned())
    })
}

fn to_table(keys: Vec<v1::ApiKey>) -> String {
    let mut rows = vec![["ID", "USER", "STATUS", "CREATED", "EXPIRES"].map(str::to_owned)];
    for v1::ApiKey { id, user, status, created_ms, expires_ms, operations } in keys {
        let status = if operations { format!("{status} (operations)") } else { status };
        rows.push([id, user, status, time(created_ms), expires_ms.map_or("never".into(), time)]);
    }
    table::render(&rows)
}

fn time(ms: u64) -> String {
    Timestamp::from_ms(ms).to_string()
}
