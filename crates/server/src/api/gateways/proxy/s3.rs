//! The parts of S3's behaviour that need the gateway's account, the clock or the policies.

use aws_api::{
    ApiError,
    sigv4::{AuthError, ClientRequest},
};
use gateways::proxy::UPLOAD_KEYS;
use policy::{Change, NearMiss};

use crate::{
    authz::checks::{Check, Checks, Refusal, Requester},
    runtime::clock,
};

/// An S3 ARN names no account, so the bucket belongs to the gateway's.
pub(super) fn add_owner(check: &mut Check, gateway: &Requester) {
    if let Some(account) = gateway.account().filter(|_| check.action.starts_with("s3:")) {
        check.context.push(("s3:ResourceAccount".to_owned(), vec![account.to_string()]));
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
    let is_omitted = |Change { key, found, wanted: _ }: &Change| {
        let key = key.to_ascii_lowercase();
        found.is_none() && UPLOAD_KEYS.iter().any(|start| key.starts_with(start))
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
