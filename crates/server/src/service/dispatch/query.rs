//! Answers a call that changes nothing.

use aws_api::{ApiError, Service};
use identity::{
    Caller, Query, Reply,
    usage::credential_report::{Generated, Report},
};
use model::AccountId;

use super::{Dispatcher, Done, Refused, Request};
use crate::{
    authn::outbound_federation,
    runtime::clock,
    service::{
        call::with_ctx,
        replies::{Layer, Read},
    },
    usage::credential_reports::NoReport,
};

pub(super) async fn answer(
    dispatcher: &Dispatcher,
    request: &Request,
    caller: &Caller,
    query: &Query,
) -> Result<Done, Refused> {
    let action = request.form.service().ok().and_then(|it| aws_api::action(it, &request.form));
    let turn =
        dispatcher.replies.turn(Read(caller.account, Layer::Aws, action.unwrap_or_default()));
    let turn = turn.await?;
    let read = with_ctx(caller, &request.context, |node, ctx| {
        let result = identity::query(node.identity(), ctx, query);
        let contested = |reply| node.identity().contested_in(caller.account, query, reply);
        let contested = result.as_ref().map(contested).unwrap_or_default();
        (result, contested)
    });
    let ((result, contested), token) = dispatcher.guard.cluster.core.answer(read).await?;
    let reply = result.map_err(|error| aws_api::error_of(&error));
    let reply =
        reply.and_then(|reply| with_report(dispatcher, caller.account, reply)).and_then(signed);
    match reply {
        Ok(reply) => Ok(Done { reply, token, contested, fenced: Vec::new(), turn }),
        Err(error) => Err(Refused { error, token: Some(token) }),
    }
}

/// Keeps a credential report that was made, and puts that which is kept into the answer that is to
/// have it.
fn with_report(
    dispatcher: &Dispatcher,
    account: AccountId,
    reply: Reply,
) -> Result<Reply, ApiError> {
    if let Reply::GenerateCredentialReport(Generated::New(report)) = &reply
        && !dispatcher.reports.keep(account, report.clone())
    {
        return Ok(Reply::GenerateCredentialReport(Generated::Kept));
    }
    if let Reply::GetCredentialReport(Report::Allowed) = &reply {
        let report = dispatcher.reports.get(account, clock::wall()).map_err(no_report)?;
        return Ok(Reply::GetCredentialReport(Report::Kept(report)));
    }
    Ok(reply)
}

/// Signs the token that an answer is to have.
fn signed(reply: Reply) -> Result<Reply, ApiError> {
    let Reply::GetWebIdentityToken(token) = reply else { return Ok(reply) };
    let signed = outbound_federation::signed(token);
    let failed = |_| ApiError::service_failure(Service::Sts, "The token's signing key is invalid");
    signed.map(Reply::GetWebIdentityToken).map_err(failed)
}

fn no_report(why: NoReport) -> ApiError {
    match why {
        NoReport::NotPresent => ApiError::report_not_present(
            "No report is present. Use GenerateCredentialReport to make one at this node.",
        ),
        NoReport::Expired => ApiError::report_expired(
            "The report is older than four hours. Use GenerateCredentialReport to make a new one.",
        ),
    }
}
