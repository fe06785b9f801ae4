//! Connects the gRPC listener's verification layer to the table of operations, and to the record,
//! span and metric of a refusal.

use std::net::IpAddr;

use aws_api::{ApiError, sigv4::SignedRequest};
use http::{Request, header::AUTHORIZATION};
use identity::Caller;
use rpc::sigv4::{Credentials, Method, bearer_key};
use tonic::{Code, Status};

use super::{
    code_name,
    operations::{names, row_at},
};
use crate::{
    api::edge::{
        callers::{Attempt, Callers, Credential},
        observation::{Observation, UNKNOWN},
        request::context,
    },
    audit::record::{Action, Actor},
    authn::sigv4::Unauthenticated,
    service::{
        call::WRIT,
        operations::{OPERATIONS, Serve},
    },
};

const ENVOY_SERVICE: &str = "/envoy.service.auth.v3.Authorization/";
/// The longest method name that a record repeats. The client chooses the name.
const METHOD_BYTES_MAX: usize = 64;

impl Credentials for Callers {
    /// The caller, and the region of its signature.
    type Caller = (Caller, String);

    fn method(&self, path: &str) -> Method {
        if let Some(row) = row_at(path) {
            return if matches!(row.serve, Serve::Check) { Method::Check } else { Method::Call };
        }
        // A later release's method gets `UNIMPLEMENTED` once its signature is verified.
        let is_of_clients = |(service, _)| OPERATIONS.iter().any(|row| row.service == service);
        match names(path) {
            Some(names) if is_of_clients(names) => Method::SignedCall,
            _ if path.starts_with(ENVOY_SERVICE) => Method::GatewayCheck,
            _ => Method::OfNodes,
        }
    }

    fn admit_key(&self, (caller, _): &Self::Caller, path: &str) -> Result<(), Status> {
        Ok(row_at(path).map_or(Ok(()), |row| row.admit(&self.guard, caller))?)
    }

    fn admit_address(&self, address: IpAddr) -> Result<(), Status> {
        Ok(self.authenticator.rate_limits.admit_address(address)?)
    }

    fn admit_call(&self, (caller, _): &Self::Caller) -> Result<(), Status> {
        Ok(self.authenticator.rate_limits.admit_call(caller)?)
    }

    async fn authenticate(&self, request: &SignedRequest) -> Result<Self::Caller, Status> {
        match self.authenticator.authenticate(request).await {
            Ok(caller) => Ok((caller, request.scope().region.to_owned())),
            Err(error @ (Unauthenticated::NoWriter(_) | Unauthenticated::NoAnswer(_))) => {
                Err(Status::unavailable(error.to_string()))
            }
            Err(error @ Unauthenticated::Region) => {
                Err(Status::invalid_argument(error.to_string()))
            }
            // The caller must not learn which of the two is wrong.
            Err(Unauthenticated::InvalidKey | Unauthenticated::Signature(_)) => {
                Err(Status::unauthenticated("the access key or the signature is not valid"))
            }
            Err(error @ (Unauthenticated::Expired | Unauthenticated::InvalidApiKey)) => {
                Err(Status::unauthenticated(error.to_string()))
            }
        }
    }

    async fn authenticate_bearer(&self, key: &str) -> Result<Self::Caller, Status> {
        match self.authenticator.authenticate_bearer(key).await {
            Ok(caller) => Ok((caller, String::new())),
            Err(Unauthenticated::NoAnswer(error)) => Err(Status::unavailable(error.to_string())),
            Err(error) => Err(Status::unauthenticated(error.to_string())),
        }
    }

    async fn refused(&self, head: &Request<()>, status: &Status) {
        let (observation, code) = (Observation::grpc(UNKNOWN), code_name(status.code()));
        if status.code() == Code::Unauthenticated {
            let context =
                &context(Some(rpc::peer::address(head).to_canonical()), true, head.headers());
            let action = Action::unread(WRIT, method(head.uri().path()), "gRPC");
            let error = ApiError { code, ..ApiError::access_denied(status.message()) };
            self.record_refusal(claim(head), Attempt { action, context, request_id: None }, &error)
                .await;
        }
        observation.finish(self.metrics(), code);
    }
}

fn claim(head: &Request<()>) -> Actor<'_> {
    if let Some(key) = bearer_key(head.headers()) {
        return Credential::ApiKey(key).claim();
    }
    let header = head.headers().get(AUTHORIZATION).and_then(|header| header.to_str().ok());
    let key_id = header.and_then(|header| header.split_once("Credential=")?.1.split('/').next());
    key_id.map_or(Actor::Anonymous, Actor::RefusedAccessKey)
}

fn method(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_name = (1..=METHOD_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_name { name } else { UNKNOWN }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_repeats_only_a_plausible_method_name() {
        let longest = "a".repeat(METHOD_BYTES_MAX);
        assert_eq!(method(&format!("/writ.v1.Cluster/{longest}")), longest);
        for name in ["", "=1+1", &format!("{longest}a")] {
            assert_eq!(method(&format!("/writ.v1.Cluster/{name}")), UNKNOWN);
        }
    }
}
