//! Serves the authentication and authorization webhooks of kube-apiserver.
//!
//! **Invariants.** A token is valid only for the cluster id in the webhook's URL, and only for a
//! principal of the API server's own account.

use aws_api::{ApiError, sigv4::ClientRequest};
use gateways::{
    Verdict,
    kubernetes::{AccessReview, ClusterId, TokenReview, User, shows_absence},
};
use http::request::Parts;
use hyper::body::Incoming;
use identity::{Caller, Identity, Principal, authz::question::is_of_credential};
use policy::Shown;
use serde_json::Value;

use super::{GatewaysHttp, Protocol, invalid, named_check, not_found, verdict};
use crate::{
    api::listener::Client,
    authz::checks::{CHECK, Check, Refusal, Requester},
    runtime::clock,
};

pub(super) const PREFIX: &str = "/v1/kubernetes/";

const RESTRICTED: &str = "An access review cannot apply this session's policies, tags or limits";

impl GatewaysHttp {
    pub(super) async fn kubernetes(
        &self,
        client: &Client,
        parts: &Parts,
        body: Incoming,
    ) -> Result<Value, ApiError> {
        let (requester, body) = self.read_post(Protocol::Kubernetes, client, parts, body).await?;
        match parts.uri.path().strip_prefix(PREFIX).and_then(|rest| rest.split_once('/')) {
            Some((cluster, "token-review")) => {
                let cluster = ClusterId::parse(cluster).map_err(invalid)?;
                let review = TokenReview::parse(&body.bytes).map_err(invalid)?;
                Ok(self.review_token(&requester, cluster, &review).await?)
            }
            Some((cluster, "subject-access-review")) => {
                let cluster = ClusterId::parse(cluster).map_err(invalid)?;
                let review = AccessReview::parse(&body.bytes, cluster).map_err(invalid)?;
                let shown = match review.has_credential {
                    true => Shown(|key| is_of_credential(key) || shows_absence(key)),
                    false => Shown(shows_absence),
                };
                let check = review.question.clone().map(|it| Check { shown, ..named_check(it) });
                let answers = self.checks.decide(&requester, check.as_slice()).await?.value;
                Ok(match answers.first() {
                    Some(answer) => review.render(verdict(answer), &answer.lacked_keys),
                    None => review.render(Verdict::ImplicitDeny, &[]),
                })
            }
            _ => Err(not_found(
                "The path must end in CLUSTER/token-review or CLUSTER/subject-access-review",
            )),
        }
    }

    async fn review_token(
        &self,
        requester: &Requester,
        cluster: ClusterId<'_>,
        review: &TokenReview,
    ) -> Result<Value, Refusal> {
        let signer = match ClientRequest::from_eks_token(&review.token, cluster.as_str()) {
            Ok(request) => self.checks.verify(requester, &request).await?,
            Err(error) => Err(error.into()),
        };
        let reply = |node: &node::Node| match signer {
            Err(error) => review.reject(&error.message),
            Ok(caller) if Some(caller.account) != requester.account() => {
                review.reject("The token belongs to another account")
            }
            Ok(caller) => user(node.identity(), &caller)
                .map_or_else(|| review.reject(RESTRICTED), |user| review.accept(user)),
        };
        Ok(self.checks.read(requester, CHECK, reply).await?.value)
    }
}

fn user(identity: &Identity, caller: &Caller) -> Option<User> {
    let role_arn = matches!(caller.principal, Principal::Role(_))
        .then(|| Caller { session: None, ..caller.clone() }.arn(identity).to_string());
    Some(User {
        arn: caller.arn(identity).to_string(),
        user_id: caller.user_id(),
        role_arn,
        named: (caller.unique_id().to_string(), caller.session_keys(identity, clock::wall())?),
    })
}
