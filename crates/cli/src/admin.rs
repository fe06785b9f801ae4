//! `writ token`, `account`, `node`: what changes the cluster.
//!
//! **Invariants.** A secret is shown once, by the command that made it.
//!
//! **Must not know:** what a node does with it.

pub(crate) use cli_common::admin::{Caller, caller};
use rpc::json::to_value;
use rpc::v1::{
    cluster_client::ClusterClient, console_client::ConsoleClient,
    propagation_client::PropagationClient,
};
use serde_json::json;
use wire::v1::{self, compare_tokens_reply::Order};

use crate::{
    Admin, Common, Environment, Exit, Output, arguments,
    exit::Error,
    join_token, node,
    options::Format,
    removal,
    session::{Prefer, Session, request},
};

async fn client(
    admin: &Admin,
    environment: &Environment,
    rather_not: Option<u32>,
) -> Result<ClusterClient<Caller>, Error> {
    caller(admin, environment, rather_not).await.map(ClusterClient::new)
}

pub(crate) async fn token(
    command: arguments::Token,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (role, lifetime_secs, format, admin) = match command {
        arguments::Token::Create { role, lifetime_secs, output, admin } => {
            (role, lifetime_secs, output, admin)
        }
        arguments::Token::List { output: format, admin } => {
            return join_token::list(format, &admin, environment, output).await;
        }
        arguments::Token::Revoke { id, output: format, admin } => {
            return join_token::revoke(&id, format, &admin, environment, output).await;
        }
        arguments::Token::Compare { one, other, output: format, common } => {
            return compare(one, other, format, &common, environment, output).await;
        }
    };
    let role = match role {
        arguments::Role::Writer => v1::Role::Writer,
        arguments::Role::Replica => v1::Role::Replica,
    };
    let valid_ms = lifetime_secs.saturating_mul(1000);
    let message = v1::CreateJoinTokenRequest { role: role.into(), valid_ms };
    let reply = client(&admin, environment, None).await?.create_join_token(request(message)).await;
    let reply = reply.map_err(Error::Refused)?.into_inner();
    output.show(format, format!("{}\n", reply.token), || to_value(&reply))?;
    Ok(Exit::Ok)
}

async fn compare(
    one: String,
    other: String,
    format: Format,
    common: &Common,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let connection = Session::new(environment)?.connect_any(common, Prefer::Writers).await?;
    let message = v1::CompareTokensRequest { one, other };
    let reply = PropagationClient::new(connection).compare_tokens(request(message)).await;
    let reply = reply.map_err(Error::Refused)?.into_inner();
    let text = match reply.order() {
        Order::Equal => "equal\n",
        Order::Before => "before\n",
        Order::After => "after\n",
        Order::Concurrent => "concurrent\n",
        Order::Unspecified => "the node did not say\n",
    };
    output.show(format, text, || to_value(&reply))?;
    Ok(Exit::Ok)
}

pub(crate) async fn account(
    command: arguments::Account,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (account_id, format, admin) = match command {
        arguments::Account::Create { account_id, output, admin } => (account_id, output, admin),
        arguments::Account::List { output: format, common } => {
            return crate::lookup::accounts(format, &common, environment, output).await;
        }
        arguments::Account::RequireMfa(arguments) => {
            return crate::sign_in::require_mfa(arguments, environment, output).await;
        }
        arguments::Account::RootLink { account_id, reset_mfa, output: format, admin } => {
            let message =
                v1::CreateRootLinkRequest { account_id: account_id.to_string(), reset_mfa };
            return root_link(message, format, &admin, environment, output).await;
        }
    };
    let message = v1::CreateAccountRequest { account_id: account_id.to_string() };
    let reply = client(&admin, environment, None).await?.create_account(request(message)).await;
    let reply = reply.map_err(Error::Refused)?.into_inner();
    let text = format!(
        "AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n",
        reply.access_key_id, reply.secret_access_key
    );
    output.show(format, text, || to_value(&reply))?;
    Ok(Exit::Ok)
}

async fn root_link(
    message: v1::CreateRootLinkRequest,
    format: Format,
    admin: &Admin,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut client = ConsoleClient::new(caller(admin, environment, None).await?);
    let link =
        client.create_root_link(request(message)).await.map_err(Error::Refused)?.into_inner();
    output.show(format, format!("{}\n", link.url), || to_value(&link))?;
    let expires = model::Timestamp::from_ms(link.expires_ms);
    output.progress(&format!("the link works once, until {expires}\n"))?;
    Ok(Exit::Ok)
}

pub(crate) async fn node(
    command: arguments::Node,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    match command {
        arguments::Node::Remove { node, resubmit, discard, stopped, output: format, admin } => {
            let message = v1::RemoveNodeRequest { node, discard, stopped };
            // A node does not remove itself.
            let caller = caller(&admin, environment, Some(node)).await?;
            removal::run(message, resubmit, caller, format, output).await
        }
        arguments::Node::ConfirmOldStopped { output: format, admin } => {
            let caller = caller(&admin, environment, None).await?;
            removal::confirm_old_stopped(caller, format, output).await
        }
        arguments::Node::ServeStale(arguments) => {
            crate::emergency::run(arguments, environment, output).await
        }
        arguments::Node::Drain(arguments) => {
            crate::drain::run(arguments, environment, output).await
        }
        arguments::Node::Ca { data_dir, output: format } => {
            let ca_pem = node::read(&data_dir, "ca.pem")?;
            output.show(format, &ca_pem, || json!({ "ca_pem": ca_pem }))?;
            Ok(Exit::Ok)
        }
    }
}
