//! Refuses the calls to AWS services that Writ lacks, and names the variable that leads elsewhere.
//!
//! AWS: "Service-specific endpoints", in the reference guide of the SDKs.

use aws_api::sigv4::{API_SERVICES, RPC_SERVICES};
use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header, request::Parts};
use http_body_util::Full;
use serde_json::json;
use server::commands::dev_support::is_decision;

const PREFIX: &str = "AWS_ENDPOINT_URL_";
const CODE: &str = "UnsupportedService";
const NAME_BYTES_MAX: usize = 64;
/// The services that Writ has besides those of the Query API.
const OWN: [&str; 2] = ["cloudtrail", "access-analyzer"];
/// The common services whose variable does not follow from the name in their signatures.
const VARIABLES: [(&str, &str); 14] = [
    ("access-analyzer", "ACCESSANALYZER"),
    ("apigateway", "API_GATEWAY"),
    ("autoscaling", "AUTO_SCALING"),
    ("cognito-idp", "COGNITO_IDENTITY_PROVIDER"),
    ("config", "CONFIG_SERVICE"),
    ("elasticbeanstalk", "ELASTIC_BEANSTALK"),
    ("elasticfilesystem", "EFS"),
    ("elasticloadbalancing", "ELASTIC_LOAD_BALANCING_V2"),
    ("events", "EVENTBRIDGE"),
    ("logs", "CLOUDWATCH_LOGS"),
    ("monitoring", "CLOUDWATCH"),
    ("route53", "ROUTE_53"),
    ("secretsmanager", "SECRETS_MANAGER"),
    ("states", "SFN"),
];

/// A service that Writ lacks, by the name in a signature.
pub(super) struct OtherService(String);

/// Returns true for the variable with the endpoint of a service that Writ lacks.
pub(crate) fn is_endpoint_variable(name: &str) -> bool {
    name.starts_with(PREFIX) && !API_SERVICES.iter().chain(&OWN).any(|own| variable(own) == name)
}

impl OtherService {
    pub(super) fn of(parts: &Parts) -> Option<Self> {
        let signature = parts.headers.get(header::AUTHORIZATION)?.to_str().ok()?;
        let name = signature.split_once("/aws4_request")?.0.rsplit('/').next()?;
        let is_name = (1..=NAME_BYTES_MAX).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        // The audit trail's bucket takes reads. A gateway passes on its client's signature.
        let is_own = [API_SERVICES, RPC_SERVICES, &OWN].concat().contains(&name)
            || (name == "s3" && matches!(parts.method, Method::GET | Method::HEAD))
            || is_decision(parts.uri.path());
        (is_name && !is_own).then(|| Self(name.to_owned()))
    }

    pub(super) fn advice(&self) -> String {
        let Self(name) = self;
        format!("Writ does not have the service {name}: set {} to a mock of it", variable(name))
    }

    /// Returns the error in the form that the service's clients read.
    pub(super) fn refusal(&self, parts: &Parts) -> Response<Full<Bytes>> {
        let kind = parts.headers.get(header::CONTENT_TYPE).and_then(|it| it.to_str().ok());
        let is_form = kind.is_some_and(|kind| kind.contains("x-www-form-urlencoded"));
        let error =
            format!("<Error><Code>{CODE}</Code><Message>{}</Message></Error>", self.advice());
        let body = match self.0.as_str() {
            "s3" => error,
            "ec2" => format!("<Response><Errors>{error}</Errors></Response>"),
            name if is_form || ["cloudfront", "route53"].contains(&name) => {
                format!("<ErrorResponse>{error}</ErrorResponse>")
            }
            _ => json!({ "__type": CODE, "message": self.advice() }).to_string(),
        };
        let kind = if body.starts_with('<') { "text/xml" } else { "application/json" };
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = StatusCode::BAD_REQUEST;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    }
}

fn variable(service: &str) -> String {
    let known =
        VARIABLES.iter().find(|(own, _)| *own == service).map(|(_, name)| (*name).to_owned());
    PREFIX.to_owned() + &known.unwrap_or_else(|| service.to_ascii_uppercase().replace('-', "_"))
}
