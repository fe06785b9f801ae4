//! Creates accounts, and the links that set a root user's password.
//!
//! **Invariants.** An account gets a root key only while it holds nothing beyond doubt, so
//! repeating an interrupted or doubted `CreateAccount` completes it. No policy can grant a root
//! link, because the link gives control of a root user.

use identity::{NewAccessKey, Principal, console::root};
use model::{AccountId, Arn, Credential};
use node::{Answer, Node, Refusal};
use serde_json::json;
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::{check_writer, operation};
use crate::{
    authz::check::Requester,
    cluster::control::{self, CommandError},
    runtime::{clock, random},
    service::{
        Call, Error,
        call::{Operation, Permission, WRIT},
    },
};

const CREATE: &str = "writ:CreateAccount";
const CREATE_LINK: &str = "writ:CreateRootLink";

pub(crate) async fn create(
    call: Call,
    request: v1::CreateAccountRequest,
) -> Result<v1::CreateAccountReply, Error> {
    let operation = operation(CREATE, json!({ "accountId": request.account_id }));
    call.change(operation, |call| create_with_root_key(call, request.account_id)).await
}

/// Returns a link to the console at `origin`.
pub(crate) async fn create_root_link(
    call: Call,
    origin: String,
    request: v1::CreateRootLinkRequest,
) -> Result<v1::CreateRootLinkReply, Error> {
    call.guard.check_writer()?;
    let v1::CreateRootLinkRequest { account_id, reset_mfa } = request;
    let account = parse_id(&account_id)?;
    let parameters = json!({ "accountId": account_id, "resetMfa": reset_mfa });
    let operation = Operation::new(WRIT, "CreateRootLink", Permission::InBody, parameters);
    call.change(operation, move |call| async move {
        let core = &call.guard.cluster.core;
        core.answer(|node| permit(node, &call, account)).await?.0?;
        let authority = call.issue(CREATE_LINK, Arn::iam(account, "root").to_string()).await?;
        core.answer(|node| link(node, &origin, (account, reset_mfa), authority)).await?.0
    })
    .await
}

fn parse_id(text: &str) -> Result<AccountId, Error> {
    text.parse().map_err(|_| Error::invalid("an account id has twelve digits"))
}

async fn create_with_root_key(call: Call, id: String) -> Result<v1::CreateAccountReply, Error> {
    let (cluster, account) = (&call.guard.cluster, parse_id(&id)?);
    check_writer(cluster)?;
    let authority = call.issue(CREATE, cluster.cluster_arn()).await?;
    let create = v1::CreateAccount { account: account.number(), created_ms: clock::wall().ms() };
    let existed = match control::propose(&cluster.control, Command::CreateAccount(create)).await {
        Ok(_) => false,
        Err(CommandError::Refused(ControlRefusal::AccountExists)) => true,
        Err(error) => return Err(error.into()),
    };
    let known = cluster.core.until(|node| node.accounts().0.contains_key(&account));
    tokio::time::timeout(control::PROPOSE_WITHIN, known)
        .await
        .map_err(|_| Error::unavailable("the account did not arrive at this node in time"))??;
    if existed && !cluster.core.peek(Node::is_level)? {
        return Err(Error::unavailable(
            "the account exists, and whether it has a key is known only when all writers are \
             connected and this node has caught up with them",
        ));
    }
    let Answer { reply: NewAccessKey { id, secret, .. }, token, lsn: _ } =
        match cluster.core.root_key_by(authority, account, call.request_id).await? {
            Err(in_use @ Refusal::AccountInUse(_)) => return Err(Error::already_exists(in_use)),
            written => written.map_err(Error::precondition)?,
        };
    Ok(v1::CreateAccountReply {
        access_key_id: id.to_string(),
        secret_access_key: secret.expose().clone(),
        consistency_token: token,
    })
}

fn permit(node: &Node, call: &Call, account: AccountId) -> Result<(), Error> {
    let Requester::Caller(caller, _) = &call.requester else { return Ok(()) };
    let has_root_key = caller.principal == Principal::Root
        && matches!(caller.credential, Credential::AccessKey(_));
    let accounts = [Some(account), node.control().first_account()];
    if !has_root_key || !accounts.contains(&Some(caller.account)) {
        return Err(Error::denied(
            "a root link needs the writer's own certificate, or a root access key of that account \
             or of the first account",
        ));
    }
    // A service control policy can still deny the action.
    let resource = Arn::iam(account, "root");
    call.permits(node, &Permission::Resource(CREATE_LINK.into(), resource.to_string()))
}

fn link(
    node: &Node,
    origin: &str,
    (account, reset_mfa): (AccountId, bool),
    authority: Vec<u8>,
) -> Result<v1::CreateRootLinkReply, Error> {
    if !node.accounts().0.contains_key(&account) {
        return Err(Error::not_found(format!("account {account} does not exist")));
    }
    let now = clock::wall();
    let sealing = (now, &random::entropy(), node.keys());
    let token = root::create_link_by(node.identity(), sealing, (account, reset_mfa), authority)?;
    Ok(v1::CreateRootLinkReply {
        url: format!("{origin}/console/root-setup?token={}", token.expose()),
        expires_ms: now.plus_ms(root::LINK_VALID_MS).ms(),
        has_password: root::has_password(node.identity(), account),
    })
}
