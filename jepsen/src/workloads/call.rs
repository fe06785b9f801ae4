//! Builds one client request, sends it and records it as an operation.

use serde_json::json;

use crate::{
    client::{Failure, REFUSALS, Reply, Request, sigv4::AccessKey},
    cluster::Node,
    history::{Function, Host, Status, Value},
    run::Run,
};

#[derive(Clone)]
pub(crate) struct Call {
    pub(super) f: Function,
    pub(super) request: Request,
    value: Value,
}

/// A successful call.
#[derive(Clone)]
pub(crate) struct Done {
    pub(super) key: String,
    pub(super) token: String,
    pub(super) is_true: bool,
}

impl Call {
    pub(super) fn new(f: Function, key: &str, request: Request) -> Self {
        Self { f, request, value: Value { key: key.to_owned(), ..Value::default() } }
    }

    /// An IAM action whose only parameter is the user's name.
    pub(super) fn on_user(f: Function, action: &str, user: &str) -> Self {
        Self::new(f, user, Request::iam(action, &[("UserName", user)]))
    }

    pub(crate) fn add(user: &str) -> Self {
        Self::on_user(Function::Add, "CreateUser", user)
    }

    pub(super) fn read(user: &str) -> Self {
        Self::on_user(Function::Read, "GetUser", user)
    }

    pub(super) fn wait(write: &Done, scope: &str, stage: &str) -> Self {
        let body = json!({"consistency_token": write.token, "scope": scope, "stage": stage});
        let mut call = Self::new(Function::Wait, &write.key, Request::json("/v1/wait", &body));
        scope.clone_into(&mut call.value.prefix);
        call.text(stage)
    }

    pub(crate) fn prefix(mut self, prefix: &str) -> Self {
        self.request.path = format!("/~{prefix}/");
        prefix.clone_into(&mut self.value.prefix);
        self
    }

    /// Sends the token of a call that created, changed or found a user.
    pub(super) fn after(mut self, earlier: &Done) -> Self {
        self.request.token.clone_from(&earlier.token);
        self.value.after.clone_from(&earlier.key);
        self
    }

    /// Signs the call with the credential that has this name in the history.
    pub(super) fn by(mut self, name: &str, key: &AccessKey) -> Self {
        self.request.key = Some(key.clone());
        name.clone_into(&mut self.value.by);
        self
    }

    pub(super) fn text(mut self, text: &str) -> Self {
        text.clone_into(&mut self.value.text);
        self
    }

    pub(crate) async fn send(&self, run: &Run<'_>, host: Host) -> Result<Done, Failure> {
        Ok(self.exchange(run, host).await?.0)
    }

    /// Like `send`, and also returns the reply.
    pub(super) async fn exchange(
        &self,
        run: &Run<'_>,
        host: Host,
    ) -> Result<(Done, Reply), Failure> {
        if !self.goes_to(run.cluster.node(host)) {
            return Err(Failure { status: Status::Fail, reason: "out of rotation".to_owned() });
        }
        let perform = async |value: &mut Value| {
            let reply = run.cluster.send(host, &self.request).await?;
            if !value.prefix.is_empty() {
                [value.fenced, value.may_still_serve] = ["fenced", "may_still_serve"]
                    .map(|name| run.cluster.hosts_of(&reply.node_ids(name)));
            }
            self.interpret(&reply, value).map(|()| reply)
        };
        let (value, reply) =
            Box::pin(run.record(host, self.f, self.value.clone(), perform)).await?;
        let is_true = value.result == Some(true);
        Ok((Done { key: value.key, token: reply.token(), is_true }, reply))
    }

    /// Sends the call to all nodes at once, and fails unless each answers.
    pub(super) async fn send_to_all(&self, run: &Run<'_>) -> Result<Vec<Done>, Failure> {
        let nodes = run.cluster.nodes.iter().filter(|node| self.goes_to(node));
        let calls = nodes.map(|node| self.send(run, node.host));
        futures_util::future::join_all(calls).await.into_iter().collect()
    }

    fn goes_to(&self, node: &Node) -> bool {
        let is_plain = self.value.prefix.is_empty() && self.value.after.is_empty();
        let reads = is_plain && matches!(self.f, Function::Check | Function::Read);
        node.in_rotation.get() || node.is_watched.get() && reads
    }

    fn interpret(&self, reply: &Reply, value: &mut Value) -> Result<(), Failure> {
        use Function::*;
        if matches!(self.f, Read | FinalOwner | DeleteAlias | Withdraw | Retire | Delete | Get) {
            value.result = Some(reply.true_unless("NoSuchEntity")?);
        } else if self.f == SetAlias {
            value.result = Some(reply.true_unless("EntityAlreadyExists")?);
        } else if matches!(self.f, Check | FinalCheck | Use | Verify) {
            value.result = Some(super::access::is_allowed(&self.request, reply)?);
            value.staleness_ms = reply.field("staleness_ms").as_u64();
        } else if self.f == Inspect && value.by.is_empty() {
            let exists = reply.true_unless("NoSuchEntity")?;
            value.result = Some(exists && reply.body.contains(&value.text));
        } else if matches!(self.f, UseSession | Probe | Inspect) {
            let is_refused = REFUSALS.contains(&reply.element("Code"));
            value.result = Some(!is_refused && reply.success().map(|_| true)?);
        } else if self.f == Wait {
            value.result = Some(reply.flag("propagated")?);
        } else {
            reply.success()?;
        }
        if matches!(self.f, Claim | FinalOwner) {
            reply.element("UserId").clone_into(&mut value.text);
        } else if self.f == Get {
            value.text = super::models::number_in(reply.element("PolicyDocument"));
        }
        Ok(())
    }
}
