//! Replies of IAM and STS as JSON, for clients that send `Accept: application/json`.
//!
//! The JSON has the members of the XML reply. As at AWS, a list is an array, a map is an object,
//! and a timestamp is a number of seconds since 1970.

use model::Timestamp;
use serde_json::{Value, json};

use super::xml;
use crate::{ApiError, Service};

/// The members that AWS's service models declare as timestamps.
const TIMESTAMPS: &[&str] = &[
    "CreateDate",
    "CreateTimestamp",
    "EnableDate",
    "Expiration",
    "ExpirationDate",
    "ExpirationTime",
    "GeneratedTime",
    "JobCompletionDate",
    "JobCreationDate",
    "LastAccessedTime",
    "LastAuthenticated",
    "LastAuthenticatedTime",
    "LastUsedDate",
    "PasswordLastUsed",
    "Timestamp",
    "UpdateDate",
    "UpdateTimestamp",
    "UpdatedTime",
    "UploadDate",
    "ValidUntil",
];

/// The members that are integers or booleans, or maps of them. Their XML text is valid JSON.
const LITERALS: &[&str] = &[
    "AllowUsersToChangePassword",
    "AllowedByOrganizations",
    "AllowedByPermissionsBoundary",
    "AttachmentCount",
    "Column",
    "DefaultMinorVersion",
    "Enabled",
    "ExpirePasswords",
    "HardExpiry",
    "Immutable",
    "IsAttachable",
    "IsDefaultVersion",
    "IsRequired",
    "IsTruncated",
    "IsTrustedIdentityPropagationEnabled",
    "JwtVendingEnabled",
    "Line",
    "MajorVersion",
    "MaxPasswordAge",
    "MaxSessionDuration",
    "MinimumPasswordLength",
    "MinorVersion",
    "NumberOfServicesAccessible",
    "NumberOfServicesNotAccessed",
    "OnlySendByOwner",
    "PackedPolicySize",
    "PasswordResetRequired",
    "PasswordReusePrevention",
    "PermissionsBoundaryUsageCount",
    "RequireLowercaseCharacters",
    "RequireNumbers",
    "RequireSymbols",
    "RequireUppercaseCharacters",
    "ScopedPoliciesCount",
    "SessionDuration",
    "SessionTokenSize",
    "SessionTokenUtilization",
    "SummaryMap",
    "TemplateMinorVersion",
    "TotalAuthenticatedEntities",
    "VersionEnabled",
    "isTruncated",
];

/// The encoding of a reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// The service's own: XML for IAM and STS, JSON for Organizations.
    #[default]
    Native,
    /// JSON.
    Json,
}

impl Format {
    /// Returns the format that an `Accept` header prefers. Of equal weights, the first wins.
    pub fn of_accept(accept: &str) -> Self {
        let mut best = (Self::Native, 0.0);
        for range in accept.to_ascii_lowercase().split(',') {
            let mut parts = range.split(';').map(str::trim);
            let format = match parts.next() {
                Some("application/json") => Self::Json,
                Some("text/xml" | "application/xml") => Self::Native,
                _ => continue,
            };
            let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
            let weight: f32 = weight.unwrap_or(1.0);
            if weight > best.1 {
                best = (format, weight);
            }
        }
        best.0
    }

    /// Returns true if the reply differs from the service's own encoding.
    pub fn converts(self, service: Service) -> bool {
        self == Self::Json && service != Service::Organizations
    }

    /// Returns the reply's `Content-Type`.
    pub fn content_type(self, service: Service) -> &'static str {
        if self.converts(service) { "application/json" } else { service.content_type() }
    }

    /// Returns the body of an error reply.
    pub fn error_response(self, service: Service, error: &ApiError, request_id: &str) -> String {
        if !self.converts(service) {
            return xml::error_response(service, error, request_id);
        }
        xml::Xml::json(|members| xml::write_error(members, error, request_id)).to_string()
    }
}

/// Appends `text` as a JSON string, with the escapes of `serde_json`.
pub fn push_string(out: &mut String, text: &str) {
    // Without an early exit, the compiler tests many bytes at once.
    let is_special = |byte| (byte < b' ') | (byte == b'"') | (byte == b'\\');
    if text.bytes().fold(false, |any, byte| any | is_special(byte)) {
        return out.push_str(&serde_json::to_string(text).expect("a string is JSON"));
    }
    out.push('"');
    out.push_str(text);
    out.push('"');
}

/// Returns the JSON value of the member `name` that has this text in XML.
pub(super) fn scalar(name: &str, text: String) -> Value {
    let typed = if TIMESTAMPS.contains(&name) {
        Timestamp::parse_iso8601(&text).map(|time| json!(time.secs()))
    } else if LITERALS.contains(&name) {
        serde_json::from_str(&text).ok()
    } else {
        None
    };
    typed.unwrap_or(Value::String(text))
}

/// Returns the body of a successful reply.
pub(crate) fn response(action: &str, result: Option<Value>, request_id: &str) -> String {
    let result = result.map(|result| (format!("{action}Result"), result));
    let metadata = ("ResponseMetadata".to_owned(), json!({ "RequestId": request_id }));
    let members: Value = result.into_iter().chain([metadata]).collect();
    json!({ format!("{action}Response"): members }).to_string()
}

/// Parses the JSON body of a request. The error names the cause and quotes no input.
pub(crate) fn parse_body(body: &[u8]) -> Result<Value, String> {
    model::json::Limits::OTHER.check(body).map_err(|over| format!("The body {over}"))?;
    serde_json::from_slice(body).map_err(|cause| format!("The body is not JSON: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_header_selects_json_only_when_it_prefers_json() {
        for accept in [
            "application/json",
            "Application/JSON; charset=utf-8",
            "application/json, text/plain, */*",
            "text/xml;q=0.5, application/json",
        ] {
            assert_eq!(Format::of_accept(accept), Format::Json, "{accept}");
        }
        for accept in ["", "*/*", "text/xml, application/json", "application/json;q=0"] {
            assert_eq!(Format::of_accept(accept), Format::Native, "{accept}");
        }
    }

    #[test]
    fn body_past_the_nesting_limit_is_refused_with_the_limit() {
        let nested = |depth| parse_body(("[".repeat(depth) + &"]".repeat(depth)).as_bytes());
        assert!(nested(127).is_ok());
        assert!(nested(128).unwrap_err().contains("limit of 127"));
    }
}
