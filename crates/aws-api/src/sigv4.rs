//! AWS Signature Version 4: verifying it, in the `Authorization` header and the query string, and
//! signing.
//! AWS: "AWS Signature Version 4 for API requests", "Troubleshoot signed requests".
//!
//! **Invariants.** What is verified is the request as it was received: the canonical form is
//! computed once, from the raw path, query, headers and body. Exactly one way to authenticate is
//! accepted; what is ambiguous (a header or parameter given twice, credentials in both places) is
//! refused. `host` and every `x-amz-*` header are covered by the signature, and so is the body's
//! hash. Signatures are compared in constant time. No secret, token or signature shows in an error
//! or in `Debug`. Only a [`ClientRequest`] may leave its body unsigned.
//!
//! **Must not know:** where secrets come from, HTTP libraries.

mod canonical;
mod client_request;
mod day_keys;
mod error;
mod presigned;
mod signer;
mod verifier;

use hmac::{Hmac, KeyInit as _, Mac};
use model::{Secret, Timestamp};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use self::canonical::{Headers, canonical_head};
pub use self::client_request::ClientRequest;
pub use self::day_keys::{DayKeys, KeyScopes, day_number};
pub use self::error::AuthError;
pub use self::presigned::EXPIRES_SECS_MAX;
pub use self::signer::{sign, sign_head};
pub use self::verifier::is_service;
use self::{day_keys::day_key, presigned::Presigned, verifier::Verifier};

/// How far a request's time may be from the verifier's, in seconds, both ways.
pub const SKEW_SECS_MAX: u64 = 15 * 60;
/// How long a signature in the query string is good for, in seconds, whatever `X-Amz-Expires` says:
/// STS passes over it, and those who use such URLs as proof of who they are count on that.
pub const PRESIGNED_SECS: u64 = 15 * 60;
/// The services that the AWS API endpoint accepts in a credential's scope.
pub const API_SERVICES: &[&str] = &["iam", "sts", "organizations"];
/// The services that the audit trail is read by.
pub const TRAIL_SERVICES: &[&str] = &["cloudtrail", "s3"];
/// The services that Writ's own gRPC API accepts in a credential's scope.
pub const RPC_SERVICES: &[&str] = &["writ"];

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const TERMINATOR: &str = "aws4_request";
const ACCESS_KEY_ID_CHARS_MAX: usize = 128;

/// A header's name and value, owned or borrowed.
pub trait Header {
    /// Returns the name and the value.
    fn pair(&self) -> (&str, &[u8]);
}

impl<N: AsRef<str>, V: AsRef<[u8]>> Header for (N, V) {
    fn pair(&self) -> (&str, &[u8]) {
        (self.0.as_ref(), self.1.as_ref())
    }
}

/// A request as it came in, or as it will be sent.
pub struct HttpRequest<'a, H = (String, Vec<u8>)> {
    /// `POST`.
    pub method: &'a str,
    /// The path, escaped as on the wire.
    pub path: &'a str,
    /// What follows the path's `?`, escaped as on the wire, or empty.
    pub query: &'a str,
    /// Names in lower case, in the order of the wire. HTTP/2's `:authority` stands here as `host`.
    pub headers: &'a [H],
    /// The whole body.
    pub body: &'a [u8],
}

/// What a signature is scoped to, besides its day.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    /// The region: any text without a slash, or empty.
    pub region: &'a str,
    /// The signing name, such as `iam` or `s3`.
    pub service: &'a str,
}

/// What a client signs with.
#[derive(Clone, Copy, Debug)]
pub struct SigningCredentials<'a> {
    /// The access key's id.
    pub access_key_id: &'a str,
    /// Its secret.
    pub secret_access_key: &'a Secret<String>,
    /// The session's token, for temporary credentials.
    pub session_token: Option<&'a Secret<String>>,
}

/// A key that signs for one day, region and service only; it does not lead back to the secret.
#[derive(Clone, Debug)]
pub struct SigningKey(Secret<[u8; 32]>);

impl SigningKey {
    /// Derives the key. `day` is `YYYYMMDD`.
    pub fn derive(secret: &Secret<String>, day: &str, scope: Scope<'_>) -> Self {
        Self::from_day_key(day_key(secret, day).expose(), scope)
    }

    fn from_day_key(day_key: &[u8; 32], scope: Scope<'_>) -> Self {
        let region = hmac(day_key, scope.region.as_bytes());
        let service = hmac(region.expose(), scope.service.as_bytes());
        Self(hmac(service.expose(), TERMINATOR.as_bytes()))
    }

    /// A key that was derived elsewhere.
    pub fn from_bytes(bytes: Secret<[u8; 32]>) -> Self {
        Self(bytes)
    }

    /// The key's bytes, to hand it to a replica.
    pub fn bytes(&self) -> &Secret<[u8; 32]> {
        &self.0
    }

    /// Returns true if this key made `signature`. The comparison takes constant time.
    pub fn verifies(&self, string_to_sign: &str, signature: &str) -> bool {
        self.signature(string_to_sign).expose().as_bytes().ct_eq(signature.as_bytes()).into()
    }

    fn signature(&self, string_to_sign: &str) -> Secret<String> {
        Secret::new(hex(hmac(self.0.expose(), string_to_sign.as_bytes()).expose()))
    }
}

/// A request whose signature is well-formed and not yet verified: nothing in it may be trusted
/// before [`SignedRequest::verify`] said yes.
#[derive(Clone, Debug)]
pub struct SignedRequest {
    access_key_id: String,
    session_token: Option<Secret<String>>,
    date: Timestamp,
    region: String,
    service: String,
    /// The names, separated by `;`.
    signed_headers: String,
    is_presigned: bool,
    /// How old it may be, in seconds.
    good_for_secs: u64,
    string_to_sign: String,
    signature: Secret<String>,
}

/// The same of a request whose body is yet to come.
#[derive(Clone, Debug)]
pub struct SignedHead {
    /// Without the text to sign.
    signed: SignedRequest,
    /// Has taken in the canonical form up to the body's hash.
    canonical: Sha256,
    /// The hash that the body must have, if the head says one.
    hash: Option<Vec<u8>>,
}

impl SignedHead {
    /// Takes a head apart that is signed in its header or in its query string.
    pub fn parse_either(
        request: &HttpRequest<'_, impl Header>,
        services: &'static [&'static str],
    ) -> Result<Self, AuthError> {
        let Some(presigned) = Presigned::read(request.query)? else {
            return Self::parse(request, services);
        };
        Self::from_query(request, presigned, Verifier::Endpoint(services))
    }

    fn from_query(
        request: &HttpRequest<'_, impl Header>,
        presigned: Presigned,
        verifier: Verifier,
    ) -> Result<Self, AuthError> {
        let headers = Headers::once(request.headers)?;
        let both = ["authorization", "x-amz-security-token"];
        if both.iter().any(|name| headers.has(name)) {
            return Err(AuthError::TwoSignatures);
        }
        let request = HttpRequest { query: &presigned.signed_query, ..*request };
        let authorization = Authorization {
            credential: &presigned.credential,
            signed_headers: presigned.signed_headers.split(';').collect(),
            signature: &presigned.signature,
        };
        let mut head = Self::new(&request, &headers, &authorization, presigned.date, verifier)?;
        head.signed.session_token = presigned.session_token;
        head.signed.good_for_secs = PRESIGNED_SECS;
        head.signed.is_presigned = true;
        Ok(head)
    }

    /// Takes a head apart that is signed in its header.
    pub fn parse(
        request: &HttpRequest<'_, impl Header>,
        services: &'static [&'static str],
    ) -> Result<Self, AuthError> {
        match Presigned::read(request.query) {
            Ok(None) => {}
            Err(malformed @ AuthError::MalformedQueryString(_)) => return Err(malformed),
            Ok(Some(_)) | Err(_) => return Err(AuthError::QueryAuthentication),
        }
        Self::from_header(request, Verifier::Endpoint(services))
    }

    fn from_header(
        request: &HttpRequest<'_, impl Header>,
        verifier: Verifier,
    ) -> Result<Self, AuthError> {
        let headers = Headers::once(request.headers)?;
        let authorization = match headers.text("authorization") {
            None => return Err(AuthError::MissingAuthenticationToken),
            Some(header) => header.map_err(|_| AuthError::MalformedAuthorization)?,
        };
        let authorization = Authorization::parse(authorization, &headers)?;
        Self::new(request, &headers, &authorization, request_date(&headers)?, verifier)
    }

    fn new(
        request: &HttpRequest<'_, impl Header>,
        headers: &Headers<'_>,
        authorization: &Authorization<'_>,
        date: Timestamp,
        verifier: Verifier,
    ) -> Result<Self, AuthError> {
        let credential = Credential::parse(authorization.credential, date, verifier)?;
        check_signed_headers(&authorization.signed_headers, headers, verifier)?;
        let session_token = headers
            .text("x-amz-security-token")
            .transpose()
            .map_err(|_| AuthError::InvalidClientTokenId)?
            .map(|token| Secret::new(token.trim().to_owned()));
        let hash = payload_hash(headers, verifier.needs_signed_body(credential.service))?;
        let signed_headers = &authorization.signed_headers;
        let canonical = canonical_head(request, credential.service, headers, signed_headers)?;
        let canonical = Sha256::new_with_prefix(canonical);
        let signed = SignedRequest {
            access_key_id: credential.access_key_id.to_owned(),
            session_token,
            date,
            region: credential.region.to_owned(),
            service: credential.service.to_owned(),
            signed_headers: signed_headers.join(";"),
            is_presigned: false,
            good_for_secs: SKEW_SECS_MAX,
            string_to_sign: String::new(),
            signature: Secret::new(authorization.signature.to_owned()),
        };
        Ok(Self { signed, canonical, hash })
    }

    /// The request, with its body.
    pub fn with_body(self, body: &[u8]) -> Result<SignedRequest, AuthError> {
        let hash = hex(&Sha256::digest(body));
        if self.hash.as_ref().is_some_and(|given| given != hash.as_bytes()) {
            return Err(AuthError::PayloadHash);
        }
        Ok(self.with_payload_hash(hash.as_bytes()))
    }

    fn with_payload_hash(self, hash: &[u8]) -> SignedRequest {
        let (mut signed, canonical) = (self.signed, self.canonical.chain_update(hash));
        signed.string_to_sign = string_to_sign(signed.date, signed.scope(), canonical);
        signed
    }
}

impl SignedRequest {
    /// Takes a request apart that is signed in its header or in its query string. `services` are
    /// those that the endpoint accepts, [`API_SERVICES`] for one; any region is accepted, because
    /// clients sign with whichever one they are configured for.
    pub fn parse_either(
        request: &HttpRequest<'_, impl Header>,
        services: &'static [&'static str],
    ) -> Result<Self, AuthError> {
        SignedHead::parse_either(request, services)?.with_body(request.body)
    }

    /// Takes a request apart that is signed in its header.
    pub fn parse(
        request: &HttpRequest<'_, impl Header>,
        services: &'static [&'static str],
    ) -> Result<Self, AuthError> {
        SignedHead::parse(request, services)?.with_body(request.body)
    }

    /// The access key that the request names.
    pub fn access_key_id(&self) -> &str {
        &self.access_key_id
    }

    /// The session token that it carries.
    pub fn session_token(&self) -> Option<&Secret<String>> {
        self.session_token.as_ref()
    }

    /// When it was signed, as it says.
    pub fn date(&self) -> Timestamp {
        self.date
    }

    /// The day of its scope, `YYYYMMDD`: that of [`SignedRequest::date`].
    pub fn day(&self) -> String {
        day(self.date)
    }

    /// The region and the service of its scope.
    pub fn scope(&self) -> Scope<'_> {
        Scope { region: &self.region, service: &self.service }
    }

    /// Returns the lower-case names of the headers that the signature covers.
    pub fn signed_headers(&self) -> impl Iterator<Item = &str> {
        self.signed_headers.split(';')
    }

    /// Returns true if the signature is in the query string.
    pub fn is_presigned(&self) -> bool {
        self.is_presigned
    }

    /// What was signed; it holds no secret.
    pub fn string_to_sign(&self) -> &str {
        &self.string_to_sign
    }

    /// Returns the signature, in hexadecimal.
    pub fn signature(&self) -> &Secret<String> {
        &self.signature
    }

    /// The key that must have signed it, if `secret` is the access key's.
    pub fn signing_key(&self, secret: &Secret<String>) -> SigningKey {
        SigningKey::derive(secret, &self.day(), self.scope())
    }

    /// Checks that the signature has not expired and is not from the future.
    pub fn check_time(&self, now: Timestamp) -> Result<(), AuthError> {
        let (date, good_for_secs) = (self.date, self.good_for_secs);
        if date.secs() < earlier(now, good_for_secs).secs() {
            return Err(AuthError::Expired { date, now, good_for_secs });
        }
        if date.secs() > plus_skew(now).secs() {
            return Err(AuthError::NotYetCurrent { date, now });
        }
        Ok(())
    }

    /// Checks the time and the signature. `key` is the access key's, for this day and scope.
    pub fn verify(&self, key: &SigningKey, now: Timestamp) -> Result<(), AuthError> {
        self.check_time(now)?;
        if key.verifies(&self.string_to_sign, self.signature.expose()) {
            Ok(())
        } else {
            Err(AuthError::SignatureDoesNotMatch)
        }
    }
}

/// The parts of an `Authorization` header.
struct Authorization<'a> {
    credential: &'a str,
    signed_headers: Vec<&'a str>,
    signature: &'a str,
}

impl<'a> Authorization<'a> {
    fn parse(header: &'a str, headers: &Headers<'_>) -> Result<Self, AuthError> {
        let (algorithm, rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
        if algorithm != ALGORITHM {
            return Err(AuthError::UnsupportedAlgorithm);
        }
        let (mut credential, mut signed_headers, mut signature) = (None, None, None);
        for pair in rest.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').ok_or(AuthError::MalformedAuthorization)?;
            let part = match key {
                "Credential" => &mut credential,
                "SignedHeaders" => &mut signed_headers,
                "Signature" => &mut signature,
                _ => return Err(AuthError::MalformedAuthorization),
            };
            if part.replace(value).is_some() {
                return Err(AuthError::MalformedAuthorization);
            }
        }
        let mut missing = Vec::new();
        if credential.is_none_or(str::is_empty) {
            missing.push("Authorization header requires 'Credential' parameter.");
        }
        if signature.is_none_or(str::is_empty) {
            missing.push("Authorization header requires 'Signature' parameter.");
        }
        if signed_headers.is_none_or(str::is_empty) {
            missing.push("Authorization header requires 'SignedHeaders' parameter.");
        }
        if !headers.has("x-amz-date") && !headers.has("date") {
            missing.push(
                "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' \
                 header.",
            );
        }
        match (credential, signed_headers, signature) {
            (Some(credential), Some(signed_headers), Some(signature)) if missing.is_empty() => {
                let signed_headers = signed_headers.split(';').collect();
                Ok(Self { credential, signed_headers, signature })
            }
            _ => Err(AuthError::Incomplete(missing)),
        }
    }
}

/// The `Credential` of an `Authorization` header.
struct Credential<'a> {
    access_key_id: &'a str,
    region: &'a str,
    service: &'a str,
}

impl<'a> Credential<'a> {
    fn parse(text: &'a str, date: Timestamp, verifier: Verifier) -> Result<Self, AuthError> {
        let mut parts = text.split('/');
        let mut next = || parts.next().ok_or(AuthError::MalformedCredential);
        let (access_key_id, scope_day, region) = (next()?, next()?, next()?);
        let (service, terminator) = (next()?, next()?);
        if parts.next().is_some() {
            return Err(AuthError::MalformedCredential);
        }
        if terminator != TERMINATOR {
            return Err(AuthError::ScopeTerminator);
        }
        if scope_day != day_of(&date.to_basic()) {
            let (scope, date_text) = (scope_day.to_owned(), date.to_basic());
            return Err(AuthError::ScopeDate { scope, day: day(date), date: date_text });
        }
        verifier.check_service(service)?;
        let is_id = (1..=ACCESS_KEY_ID_CHARS_MAX).contains(&access_key_id.len())
            && access_key_id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if !is_id {
            return Err(AuthError::InvalidClientTokenId);
        }
        Ok(Self { access_key_id, region, service })
    }
}

/// `X-Amz-Date`, or `Date` without it.
fn request_date(headers: &Headers<'_>) -> Result<Timestamp, AuthError> {
    let date = if let Some(text) = headers.text("x-amz-date") {
        text.ok().and_then(|text| basic_date(text.trim()))
    } else {
        let text = headers.text("date").and_then(Result::ok).map(str::trim);
        text.and_then(|text| basic_date(text).or_else(|| parse_http_date(text)))
    };
    date.ok_or(AuthError::MalformedDate)
}

/// `20260101T000000Z`.
fn basic_date(text: &str) -> Option<Timestamp> {
    (text.len() == "20260101T000000Z".len()).then(|| Timestamp::parse_iso8601(text))?
}

/// `Thu, 01 Jan 2026 00:00:00 GMT` (RFC 9110, 5.6.7). botocore writes the zone as `-0000`.
fn parse_http_date(text: &str) -> Option<Timestamp> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let parts: Vec<&str> = text.split(' ').collect();
    let [_weekday, day, month, year, time, zone] = parts.try_into().ok()?;
    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    let is_utc = ["GMT", "UTC", "+0000", "-0000"].contains(&zone);
    is_utc.then(|| Timestamp::parse_iso8601(&format!("{year}-{month:02}-{day}T{time}Z")))?
}

fn check_signed_headers(
    signed: &[&str],
    headers: &Headers<'_>,
    verifier: Verifier,
) -> Result<(), AuthError> {
    let is_lower = |name: &&str| !name.is_empty() && !name.bytes().any(|b| b.is_ascii_uppercase());
    let ascends = signed.iter().zip(signed.iter().skip(1)).all(|(one, next)| one < next);
    if !ascends || !signed.iter().all(is_lower) {
        return Err(AuthError::SignedHeadersNotCanonical);
    }
    if signed.binary_search(&"host").is_err() {
        return Err(AuthError::HostNotSigned);
    }
    if let Some(name) = signed.iter().find(|name| !headers.has(name)) {
        return Err(AuthError::SignedHeaderMissing((*name).to_owned()));
    }
    let amz = headers.names().filter(|name| verifier.needs_signed_header(name));
    if let Some(name) = amz.filter(|name| signed.binary_search(name).is_err()).min() {
        return Err(AuthError::HeaderNotSigned((*name).to_owned()));
    }
    Ok(())
}

/// Returns the value of `x-amz-content-sha256`.
fn payload_hash(
    headers: &Headers<'_>,
    needs_signed_body: bool,
) -> Result<Option<Vec<u8>>, AuthError> {
    let hash = headers.get("x-amz-content-sha256").next().map(|value| value.trim_ascii());
    if needs_signed_body && hash.is_some_and(is_unsigned_payload) {
        return Err(AuthError::PayloadNotSigned);
    }
    Ok(hash.map(<[u8]>::to_vec))
}

fn is_unsigned_payload(hash: &[u8]) -> bool {
    hash == b"UNSIGNED-PAYLOAD" || hash.starts_with(b"STREAMING-")
}

fn string_to_sign(date: Timestamp, scope: Scope<'_>, canonical: Sha256) -> String {
    let mut hash = [0; 64];
    let hash = data_encoding::HEXLOWER.encode_mut_str(&canonical.finalize(), &mut hash);
    let basic = date.to_basic();
    [ALGORITHM, &basic, &scope_text(&basic, scope), hash].join("\n")
}

fn scope_text(basic_date: &str, Scope { region, service }: Scope<'_>) -> String {
    [day_of(basic_date), region, service, TERMINATOR].join("/")
}

fn day(date: Timestamp) -> String {
    day_of(&date.to_basic()).to_owned()
}

fn day_of(basic_date: &str) -> &str {
    basic_date.split_at(basic_date.len() - "T000000Z".len()).0
}

fn earlier(now: Timestamp, secs: u64) -> Timestamp {
    Timestamp::from_secs(now.secs().saturating_sub(secs))
}

fn plus_skew(now: Timestamp) -> Timestamp {
    Timestamp::from_secs(now.secs().saturating_add(SKEW_SECS_MAX))
}

fn hmac(key: &[u8], message: &[u8]) -> Secret<[u8; 32]> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.update(message);
    Secret::new(mac.finalize().into_bytes().into())
}

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

#[cfg(test)]
mod tests;
