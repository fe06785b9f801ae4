//! The parts of S3's behaviour that need the store, the clock or the policies.
//!
//! **Invariants.** The node signs a request, or asks the store, only after it has allowed it.

use aws_api::{
    ApiError,
    sigv4::{AuthError, ClientRequest},
};
use gateways::proxy::{Next, Refusal as ClientRefusal, Reply, S3, S3Call, S3Refusal, UPLOAD_KEYS};
use identity::sts::web_identity::bearer::ANONYMOUS;
use model::AccountId;
use node::Node;
use policy::{
    Change, NearMiss,
    plan::{Filter, Rows},
};

use super::{Allowed, Asked, Failure, ProxyChecks};
use crate::{
    authz::checks::{CHECK, Check, Checks, Refusal, Requester, plan::Planned},
    runtime::clock,
};

impl ProxyChecks {
    pub(super) async fn s3_reply(&self, asked: Asked<'_>) -> Result<Reply, Failure> {
        let Asked { gateway, rules, .. } = asked;
        if let Some(store) = &rules.store {
            let is_listed = |node: &Node| match gateway {
                Requester::Caller(user, _) => store.serves(user.arn(node.identity()).as_str()),
                Requester::Own => false,
            };
            if !self.checks.read(gateway, CHECK, is_listed).await?.value {
                let message = "the proxy's user is not in `gateways.s3_store.proxies`";
                return Ok(Reply::error(S3, 403, "GatewayNotAuthorized", message));
            }
        }
        let S3Call { routed, unknown_keys, unenforced, emptied, next, .. } =
            rules.s3.resolve(&asked.request)?;
        let Allowed { reply, account, mut checks } = self
            .authorize(asked, routed, unknown_keys)
            .await
            .map_err(|it| explain(it, &unenforced))?;
        if let Some((prefix, check)) = emptied.zip(checks.pop()) {
            Box::pin(self.may_delete_all(gateway, check, &prefix)).await?;
        }
        Ok(match (next, &rules.store, account) {
            (Next::Pass, ..) => reply,
            (Next::Answer(answer), ..) => answer,
            (Next::Send(request), Some(store), _) => request.order(reply, store.host(), &[]),
            (Next::Sign(request), Some(store), _) => store.order(request, reply)?,
            (Next::SignUnless(request, guard), Some(store), _) => {
                match Box::pin(store.consult(*guard)).await? {
                    Some(answer) => answer,
                    None => store.order(request, reply)?,
                }
            }
            (Next::Probe(asked), Some(store), _) => Box::pin(store.probe(*asked)).await?,
            (Next::List(mut list), Some(store), Some(account)) => {
                Box::pin(store.fill(&mut list)).await?;
                list.answer(rules.s3.owners(), account)
            }
            _ => return Err(Refusal::Unavailable("the node has no S3 store".to_owned()).into()),
        })
    }

    /// Refuses unless the client of `passed` may delete every object and version under this ARN.
    async fn may_delete_all(
        &self,
        gateway: &Requester,
        passed: Check,
        prefix: &str,
    ) -> Result<(), Failure> {
        for action in ["s3:DeleteObject", "s3:DeleteObjectVersion"].map(str::to_owned) {
            let check = Check { action: action.clone(), ..passed.clone() };
            let plan = self.checks.plan(gateway, CHECK, check, Rows::under(prefix)).await?.value;
            if !matches!(plan.outcome, Planned::Filter(Filter::All)) {
                let principal = plan.principal.unwrap_or_else(|| ANONYMOUS.to_owned());
                let resource = format!("{prefix}*");
                return Err(ClientRefusal::Denied {
                    principal,
                    action,
                    resource,
                    lacked_keys: plan.undeclared_keys,
                }
                .into());
            }
        }
        Ok(())
    }
}

/// Tells a denied client which of its inputs the store may ignore.
fn explain(failure: Failure, unenforced: &[&str]) -> Failure {
    match failure {
        Failure::Client(denial @ ClientRefusal::Denied { .. }) if !unenforced.is_empty() => {
            S3Refusal::Unenforced { inputs: unenforced.join("`, `"), denial: Box::new(denial) }
                .into()
        }
        Failure::Client(_) | Failure::S3(_) | Failure::Store(_) | Failure::Gateway(_) => failure,
    }
}

/// An S3 ARN names no account, so the check gets the bucket's owner.
pub(super) fn add_owner(check: &mut Check, owner: Option<AccountId>, gateway: &Requester) {
    if let Some(account) = owner.filter(|_| check.action.starts_with("s3:")) {
        check.context.push(("s3:ResourceAccount".to_owned(), vec![account.to_string()]));
        check.resource_account = owner.filter(|_| owner != gateway.account());
    }
}

/// Adds the headers that the policies demand of an upload, to a later call of a multipart upload.
/// The first call was checked with its real headers. This grants nothing new: the client could
/// send the same values with this call, and the store would ignore them.
pub(super) async fn assume_upload_headers(
    checks: &Checks,
    gateway: &Requester,
    check: &mut Check,
) -> Result<(), Refusal> {
    // Each part repeats a customer's key. SeaweedFS stores a part without it in the clear.
    let is_part = |(key, values): &(String, Vec<String>)| {
        key == "s3:ObjectCreationOperation" && *values == ["false"]
    };
    let is_part = check.context.iter().any(is_part);
    let is_omitted = |Change { key, found, wanted: _ }: &Change| {
        let key = key.to_ascii_lowercase();
        found.is_none()
            && UPLOAD_KEYS.iter().any(|start| key.starts_with(start))
            && !(is_part && key.ends_with("-customer-algorithm"))
    };
    let misses = checks.near_misses(gateway, check).await?;
    let miss = misses.into_iter().find(|miss| miss.changes.iter().all(is_omitted));
    for Change { key, wanted, found: _ } in
        miss.into_iter().flat_map(|NearMiss { changes, .. }| changes)
    {
        check.context.push((key, Vec::from_iter(wanted)));
    }
    Ok(())
}

/// Gives a failed authentication the code that S3's clients act on.
pub(super) fn error(request: &ClientRequest, error: ApiError) -> ApiError {
    let code = match request.parse() {
        Err(AuthError::MissingAuthenticationToken) => "AccessDenied",
        Err(_) => error.code,
        Ok(signed) => match (error.code, signed.check_time(clock::wall())) {
            ("InvalidClientTokenId", _) if signed.session_token().is_some() => "InvalidToken",
            ("InvalidClientTokenId", _) => "InvalidAccessKeyId",
            ("SignatureDoesNotMatch", Err(_)) if signed.is_presigned() => "AccessDenied",
            ("SignatureDoesNotMatch", Err(_)) => "RequestTimeTooSkewed",
            (code, _) => code,
        },
    };
    ApiError { code, ..error }
}
