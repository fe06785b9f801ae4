//! `Console`: root links, and the browser requests that read replicas forward.
//!
//! **Invariants.** No policy can grant a root link, because the link gives control of a root user.
//! A forwarded request carries no identity: this writer checks its cookie as for any browser.

use std::sync::Arc;

use identity::{Principal, console::root};
use model::{AccountId, Credential};
use node::Node;
use serde_json::json;
use tonic::{Request, Response, Status};
use wire::v1;

use super::{Guard, Requester, changes::recorded, counted, no_answer, peer::member, refused, who};
use crate::{
    api::console::Console,
    authz,
    config::{Role, SigningKeySettings},
    runtime::{clock, random},
};

pub(super) struct ConsoleCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) console: Console,
    pub(super) signing_keys: SigningKeySettings,
}

impl ConsoleCalls {
    fn check_writer(&self) -> Result<(), Status> {
        match self.guard.cluster.local.role {
            Role::Writer => Ok(()),
            Role::Replica => Err(Status::failed_precondition("only a writer answers this call")),
        }
    }
}

#[tonic::async_trait]
impl rpc::v1::console_server::Console for ConsoleCalls {
    async fn create_root_link(
        &self,
        request: Request<v1::CreateRootLinkRequest>,
    ) -> Result<Response<v1::CreateRootLinkReply>, Status> {
        counted(&self.guard, "CreateRootLink", async {
            let requester = who(&self.guard, &request)?;
            self.check_writer()?;
            let v1::CreateRootLinkRequest { account_id, reset_mfa } = request.into_inner();
            let account: AccountId = account_id
                .parse()
                .map_err(|_| Status::invalid_argument("an account id has twelve digits"))?;
            let origin = self.console.origin().to_owned();
            let create = move |guard: Arc<Guard>, requester, _| async move {
                let link = guard.cluster.core.answer(|node| {
                    permit(node, &requester, account)?;
                    link(node, &origin, account, reset_mfa)
                });
                link.await.map_err(no_answer)?.0
            };
            let parameters = json!({ "accountId": account_id, "resetMfa": reset_mfa });
            recorded(&self.guard, requester, "CreateRootLink", parameters, create).await
        })
        .await
    }

    async fn forward(
        &self,
        request: Request<v1::ConsoleRequest>,
    ) -> Result<Response<v1::ConsoleResponse>, Status> {
        counted(&self.guard, "Forward", async {
            // A forwarding replica sees passwords and cookies, and states the client's address.
            if self.signing_keys.limits(&member(&self.guard, &request)?) {
                return Err(Status::permission_denied(
                    "a limited replica cannot serve the console",
                ));
            }
            self.check_writer()?;
            // The task finishes the request even if the replica disconnects.
            let served = tokio::spawn(self.console.clone().serve_forwarded(request.into_inner()));
            let served = served.await.map_err(|_| Status::unavailable("the node is stopping"))?;
            served.ok_or_else(|| Status::invalid_argument("the HTTP request is malformed"))
        })
        .await
    }
}

fn permit(node: &Node, requester: &Requester, account: AccountId) -> Result<(), Status> {
    let Requester::Caller(caller, context) = requester else { return Ok(()) };
    let has_root_key = caller.principal == Principal::Root
        && matches!(caller.credential, Credential::AccessKey(_));
    let accounts = [Some(account), node.control().first_account()];
    if !has_root_key || !accounts.contains(&Some(caller.account)) {
        return Err(Status::permission_denied(
            "a root link needs the writer's own certificate, or a root access key of that account \
             or of the first account",
        ));
    }
    // A service control policy can still deny the action.
    let resource = model::Arn::iam(account, "root");
    authz::authorize(node, caller, context, "writ:CreateRootLink", resource.as_str(), clock::wall())
        .map_err(|error| refused(&error))
}

fn link(
    node: &Node,
    origin: &str,
    account: AccountId,
    reset_mfa: bool,
) -> Result<v1::CreateRootLinkReply, Status> {
    if !node.accounts().0.contains_key(&account) {
        return Err(Status::not_found(format!("account {account} does not exist")));
    }
    let now = clock::wall();
    let sealing = (now, &random::entropy(), node.keys());
    let token = root::create_link(node.identity(), sealing, account, reset_mfa);
    let token = token.map_err(|error| refused(&error))?;
    Ok(v1::CreateRootLinkReply {
        url: format!("{origin}/console/root-setup?token={}", token.expose()),
        expires_ms: now.plus_ms(root::LINK_VALID_MS).ms(),
        has_password: root::has_password(node.identity(), account),
    })
}
