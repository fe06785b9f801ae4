//! Parses a SigV4 request that a client sent to another service, such as an S3 store.
//!
//! **Invariants.** No part can add a line to the canonical request. If the service supplies the
//! body's hash, it must equal any hash that the client signed. Only an S3 store is trusted to
//! compare a signed hash by itself. Chunk signatures are not verified.

use std::{borrow::Cow, fmt};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};

use super::{
    AuthError::{self, MalformedRequest},
    Header, HttpRequest, PRESIGNED_SECS, SignedHead, SignedRequest, is_unsigned_payload,
    presigned::{Presigned, text},
    verifier::{Verifier, is_own, is_s3},
};

const METHOD_BYTES_MAX: usize = 32;
const URL_BYTES_MAX: usize = 32_768;
const HEADERS_MAX: usize = 256;
const HEADER_BYTES_MAX: usize = 65_536;
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
const EKS_CLUSTER_HEADER: &str = "x-k8s-aws-id";

/// A client's request, as the service received it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ClientRequest {
    /// The HTTP method.
    pub method: String,
    /// An absolute URL, or the path and query if there is a `Host` header. Escaped as received.
    pub url: String,
    /// The headers in the order received. Names are case-insensitive.
    pub headers: Vec<(String, String)>,
    /// The body's SHA-256 in hexadecimal, if the service has read the body.
    pub body_sha256: Option<String>,
}

/// Omits the URL and the headers, which contain credentials.
impl fmt::Debug for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientRequest").field("method", &self.method).finish_non_exhaustive()
    }
}

impl ClientRequest {
    /// Decodes a token of `aws eks get-token`, which is a presigned `sts:GetCallerIdentity` URL.
    /// The signature verifies only if the client made the token for `cluster_id`.
    pub fn from_eks_token(token: &str, cluster_id: &str) -> Result<Self, AuthError> {
        let url = token
            .strip_prefix("k8s-aws-v1.")
            .and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded.trim_end_matches('=')).ok())
            .and_then(|url| String::from_utf8(url).ok())
            .ok_or(MalformedRequest("The token must be 'k8s-aws-v1.' and a URL in base64url"))?;
        let headers = vec![(EKS_CLUSTER_HEADER.to_owned(), cluster_id.to_owned())];
        let request = Self { method: "GET".to_owned(), url, headers, body_sha256: None };
        let signed = request.parse()?;
        let action = parameter(Url::split(&request.url)?.query, "Action")?;
        if signed.scope().service != "sts" || action.as_deref() != Some("GetCallerIdentity") {
            return Err(MalformedRequest("The token must presign sts:GetCallerIdentity"));
        }
        if !signed.is_eks_token() {
            return Err(AuthError::HeaderNotSigned(EKS_CLUSTER_HEADER.to_owned()));
        }
        Ok(request)
    }

    /// Parses the signature, from the `Authorization` header or the query string.
    pub fn parse(&self) -> Result<SignedRequest, AuthError> {
        let head = self.head()?;
        let hash = self.payload_hash(head.hash.as_deref(), &head.signed.service)?;
        Ok(head.with_payload_hash(&hash))
    }

    /// Returns true if the request has a signature that covers its body.
    pub fn signs_body(&self) -> bool {
        self.head().is_ok_and(|head| !head.hash.as_deref().is_some_and(is_unsigned_payload))
    }

    fn head(&self) -> Result<SignedHead, AuthError> {
        self.check_syntax().map_err(MalformedRequest)?;
        let url = Url::split(&self.url)?;
        let headers = &self.headers_with_host(&url)?;
        let Url { path, query, .. } = url;
        let request = HttpRequest { method: &self.method, path, query, headers, body: &[] };
        match Presigned::read_foreign(query)? {
            Some(presigned) => presigned_head(&request, presigned),
            None => SignedHead::from_header(&request, Verifier::Delegate),
        }
    }

    /// Returns the request with its path in S3's canonical form, if that differs. Some SDKs send
    /// characters such as `=` as they are, and sign their escapes.
    pub fn with_canonical_s3_path(&self) -> Option<Self> {
        // Stores differ on the meaning of a plus.
        const ESCAPED: &str = "!$&'()*,:;=@[]";
        self.parse().ok().filter(|signed| is_s3(&signed.service))?;
        let path = Url::split(&self.url).ok()?.path;
        let (before, after) = self.url.split_at(self.url.find('?').unwrap_or(self.url.len()));
        let origin =
            before.strip_suffix(path).filter(|_| path.contains(|c| ESCAPED.contains(c)))?;
        let escape = |c: char| match ESCAPED.contains(c) {
            true => format!("%{:02X}", u32::from(c)),
            false => c.to_string(),
        };
        let path: String = path.chars().map(escape).collect();
        Some(Self { url: format!("{origin}{path}{after}"), ..self.clone() })
    }

    fn check_syntax(&self) -> Result<(), &'static str> {
        let Self { method, url, headers, body_sha256 } = self;
        let header_bytes: usize = headers.iter().map(|(name, text)| name.len() + text.len()).sum();
        if method.len() > METHOD_BYTES_MAX || !is_token(method) {
            Err("`method` must be an HTTP method of at most 32 bytes")
        } else if url.len() > URL_BYTES_MAX {
            Err("`url` is over its limit of 32768 bytes")
        } else if any(url.as_bytes(), |byte| byte.is_ascii_control() | (byte == b'#')) {
            Err("`url` must not contain a control character or a fragment")
        } else if headers.len() > HEADERS_MAX || header_bytes > HEADER_BYTES_MAX {
            Err("`headers` is over its limit of 256 headers or 65536 bytes")
        } else if headers.iter().any(|(name, _)| !is_token(name.trim_start_matches(':'))) {
            Err("`headers` contains an invalid name")
        } else if body_sha256.as_ref().is_some_and(|hash| !is_sha256(hash.as_bytes())) {
            Err("`body_sha256` must be 64 hexadecimal digits")
        } else {
            Ok(())
        }
    }

    fn headers_with_host<'a>(
        &'a self,
        url: &Url<'a>,
    ) -> Result<Vec<(Cow<'a, str>, &'a str)>, AuthError> {
        let mut headers = Vec::with_capacity(self.headers.len() + 1);
        headers.extend(self.headers.iter().map(|(name, value)| (lower_case(name), value.as_str())));
        let authority = url.authority.map(|authority| url.without_default_port(authority));
        match (self.header("host"), authority) {
            (None, None) => return Err(MalformedRequest("A relative `url` needs a Host header")),
            (None, Some(authority)) => headers.push(("host".into(), authority)),
            (Some(host), Some(authority))
                if !url.without_default_port(host).eq_ignore_ascii_case(authority) =>
            {
                return Err(MalformedRequest("`url` and the Host header name different hosts"));
            }
            (Some(_), _) => {}
        }
        Ok(headers)
    }

    /// Returns the last line of the canonical request. `declared` is the client's value for it.
    fn payload_hash(&self, declared: Option<&[u8]>, service: &str) -> Result<Vec<u8>, AuthError> {
        match (declared, self.body_sha256.as_deref().map(str::as_bytes)) {
            (Some(mode), _)
                if is_unsigned_payload(mode) && mode.iter().all(u8::is_ascii_graphic) =>
            {
                Ok(mode.to_vec())
            }
            (Some(hash), Some(actual)) if hash.eq_ignore_ascii_case(actual) => Ok(hash.to_vec()),
            (Some(hash), None) if is_sha256(hash) && is_s3(service) => Ok(hash.to_vec()),
            (Some(hash), None) if !is_sha256(hash) => Err(AuthError::PayloadHash),
            (Some(_), Some(_)) => Err(AuthError::PayloadHash),
            (None, Some(actual)) => Ok(actual.to_ascii_lowercase()),
            (hash, None)
                if self.announces_body()
                    || hash.is_some_and(|it| it != EMPTY_SHA256.as_bytes()) =>
            {
                Err(MalformedRequest("A request with a signed body needs `body_sha256`"))
            }
            (_, None) => Ok(EMPTY_SHA256.into()),
        }
    }

    fn announces_body(&self) -> bool {
        self.header("content-length").is_some_and(|length| !matches!(length, "" | "0"))
            || self.header("transfer-encoding").is_some()
    }

    fn header(&self, wanted: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        found.map(|(_, value)| value.trim())
    }
}

impl SignedRequest {
    /// Returns true if the request is signed for STS and bound to a Kubernetes cluster.
    pub fn is_eks_token(&self) -> bool {
        self.service == "sts" && self.signed_headers().any(|name| name == EKS_CLUSTER_HEADER)
    }
}

fn presigned_head(
    request: &HttpRequest<'_, impl Header>,
    presigned: Presigned,
) -> Result<SignedHead, AuthError> {
    let expires_secs = presigned.expires_secs;
    let mut head = SignedHead::from_query(request, presigned, Verifier::Delegate)?;
    // STS ignores `X-Amz-Expires`, and `aws eks get-token` relies on that.
    if is_own(&head.signed.service) {
        return Ok(head);
    }
    let is_s3 = is_s3(&head.signed.service);
    if is_s3 && expires_secs.is_none() {
        return Err(AuthError::Expires);
    }
    head.signed.good_for_secs = expires_secs.unwrap_or(PRESIGNED_SECS);
    let in_query = parameter(request.query, "X-Amz-Content-Sha256")?.map(String::into_bytes);
    head.hash = head.hash.or(in_query).or_else(|| is_s3.then(|| b"UNSIGNED-PAYLOAD".to_vec()));
    Ok(head)
}

/// The parts of a URL, unchanged. A URL library would normalize the path, and S3 signs it as sent.
struct Url<'a> {
    authority: Option<&'a str>,
    default_port: &'static str,
    path: &'a str,
    query: &'a str,
}

impl<'a> Url<'a> {
    fn split(url: &'a str) -> Result<Self, AuthError> {
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        if path.starts_with('/') {
            return Ok(Self { authority: None, default_port: "", path, query });
        }
        let (default_port, rest) = match path.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (":80", rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (":443", rest),
            _ => return Err(MalformedRequest("`url` must begin with http://, https:// or /")),
        };
        let (authority, path) = rest.find('/').map_or((rest, "/"), |slash| rest.split_at(slash));
        if authority.is_empty() || authority.contains('@') {
            return Err(MalformedRequest("`url` must have a host and no user name"));
        }
        Ok(Self { authority: Some(authority), default_port, path, query })
    }

    fn without_default_port<'b>(&self, host: &'b str) -> &'b str {
        host.strip_suffix(self.default_port).unwrap_or(host)
    }
}

/// Returns the decoded value of a query parameter that may occur only once.
fn parameter(query: &str, wanted: &str) -> Result<Option<String>, AuthError> {
    let mut found = None;
    for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        if text(name)?.eq_ignore_ascii_case(wanted) && found.replace(text(value)?).is_some() {
            return Err(MalformedRequest("`url` repeats 'Action' or 'X-Amz-Content-Sha256'"));
        }
    }
    Ok(found)
}

fn lower_case(name: &str) -> Cow<'_, str> {
    match any(name.as_bytes(), |byte| byte.is_ascii_uppercase()) {
        true => name.to_ascii_lowercase().into(),
        false => name.into(),
    }
}

/// RFC 9110, section 5.6.2.
fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

fn is_sha256(text: &[u8]) -> bool {
    text.len() == EMPTY_SHA256.len() && !any(text, |byte| !byte.is_ascii_hexdigit())
}

/// Without an early exit, the compiler tests many bytes at once.
fn any(bytes: &[u8], test: impl Fn(u8) -> bool) -> bool {
    bytes.iter().fold(false, |any, byte| any | test(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    const URL: &str = "https://sts.test/?Action=GetCallerIdentity&X-Amz-Algorithm=AWS4-HMAC-SHA256\
        &X-Amz-Credential=AKID/20260101/r/sts/aws4_request&X-Amz-Date=20260101T000000Z\
        &X-Amz-SignedHeaders=host%3Bx-k8s-aws-id&X-Amz-Signature=0";

    #[test]
    fn an_eks_token_must_presign_get_caller_identity_for_a_cluster() {
        let decode = |url: &str| {
            let token = format!("k8s-aws-v1.{}", URL_SAFE_NO_PAD.encode(url));
            ClientRequest::from_eks_token(&token, "prod")
        };
        assert!(decode(URL).unwrap().parse().unwrap().is_presigned());
        for (from, to) in [
            ("%3Bx-k8s-aws-id", ""),
            ("/sts/", "/iam/"),
            ("GetCallerIdentity", "AssumeRole"),
            ("?", "?action=AssumeRole&"),
        ] {
            assert!(decode(&URL.replace(from, to)).is_err(), "{from} -> {to}");
        }
        for (end, _) in URL.char_indices() {
            assert!(decode(URL.split_at(end).0).is_err());
        }
    }
}
