//! What holds of whatever a client sends. `cargo fuzz` (`crates/aws-api/fuzz`) looks for what
//! breaks it; the tests here try what is known to be hard.

use aws_api::{
    ApiError, Call, Service,
    audit::event::{Asked, Event, Who},
    parse,
    protocol::{form::Form, xml::error_response},
    sigv4::{API_SERVICES, AuthError, HttpRequest, Scope, SignedRequest, SigningCredentials, sign},
};
use identity::RequestContext;
use model::{Secret, Timestamp};

const FORM: &str = "application/x-www-form-urlencoded";
const KEY: &str = "AKIAIOSFODNN7EXAMPLE";
const ANSWER_BYTES_MAX: usize = 200 << 10;

/// A form is read the same in whichever order its parameters come and however they are escaped, and
/// whatever it says can be recorded and answered.
pub(crate) fn form(body: &[u8]) {
    for service in [Service::Iam, Service::Sts] {
        let versioned = [body, b"&Version=", service.version().as_bytes()].concat();
        let read = call("", &versioned);
        let Ok(expected) = read else { continue };
        for other in written_otherwise(&versioned) {
            let shown = String::from_utf8_lossy(&other);
            assert_eq!(call("", &other).as_ref(), Ok(&expected), "{shown}");
        }
    }
}

/// What a client signs verifies, and a signature that is good for a request is good for no other:
/// all that it is good for is read alike. The input is a request as it is on the wire.
pub(crate) fn signature(input: &[u8]) {
    let Some(mut request) = Request::read(input) else { return };
    request.check_others();
    let secret = Secret::new("secret".to_owned());
    let now = Timestamp::from_secs(1_767_225_909);
    let credentials =
        SigningCredentials { access_key_id: KEY, secret_access_key: &secret, session_token: None };
    let scope = Scope { region: "us-east-1", service: "iam" };
    let Ok(added) = sign(&request.http(), credentials, scope, now) else { return };
    let replaced = ["authorization", "x-amz-date", "x-amz-security-token"];
    request.headers.retain(|(name, _)| !replaced.contains(&name.as_str()));
    request.headers.extend(added);
    match SignedRequest::parse_either(&request.http(), API_SERVICES) {
        Ok(signed) => assert_eq!(signed.verify(&signed.signing_key(&secret), now), Ok(())),
        // It says two things, or says that its body is another.
        Err(
            AuthError::RepeatedHeader(_)
            | AuthError::QueryAuthentication
            | AuthError::TwoSignatures
            | AuthError::Expires
            | AuthError::UnsupportedAlgorithm
            | AuthError::MalformedDate
            | AuthError::Incomplete(_)
            | AuthError::HostNotSigned
            | AuthError::PayloadHash
            | AuthError::PayloadNotSigned,
        ) => {}
        Err(error) => panic!("{error}"),
    }
    request.check_others();
}

/// What a form asks for. Its record and its refusal are made as well.
fn call(query: &str, body: &[u8]) -> Result<Call, ApiError> {
    let form = Form::read(FORM, query, body);
    let call = form.as_ref().map_err(Clone::clone).and_then(|form| parse(form.service()?, form));
    if let Ok(form) = &form {
        let asked = Asked {
            event_id: "e",
            request_id: "r",
            account: "123456789012".parse().expect("twelve digits are an account"),
            region: "",
            who: &Who::Federated,
            request: &RequestContext::default(),
            at: Timestamp::from_secs(0),
        };
        let record = Event::of_form(&asked, form.service().unwrap_or(Service::Iam), form).to_json();
        assert!(record.len() <= ANSWER_BYTES_MAX && Event::parse(&record).is_some());
    }
    if let Err(error) = &call {
        assert!(error_response(Service::Iam, error, "r").len() <= ANSWER_BYTES_MAX);
    }
    call
}

/// The same parameters in another order, and with each byte escaped that may be.
fn written_otherwise(pairs: &[u8]) -> Vec<Vec<u8>> {
    let split: Vec<&[u8]> = pairs.split(|byte| *byte == b'&').collect();
    let reversed: Vec<&[u8]> = split.iter().rev().copied().collect();
    let escape = |text: &[u8]| {
        let mut escaped = Vec::new();
        let mut rest = text;
        while let Some((byte, after)) = rest.split_first() {
            let (byte, length) = match (byte, after) {
                (b'%', [high, low, ..]) => {
                    (format!("%{}{}", char::from(*high), char::from(*low)), 2)
                }
                (b'+', _) => ("%20".to_owned(), 0),
                _ => (format!("%{byte:02x}"), 0),
            };
            escaped.extend(byte.into_bytes());
            rest = after.get(length..).unwrap_or_default();
        }
        escaped
    };
    let escaped: Vec<Vec<u8>> = split
        .iter()
        .map(|pair| {
            let parts: Vec<Vec<u8>> = pair.splitn(2, |byte| *byte == b'=').map(escape).collect();
            parts.join(&b'=')
        })
        .collect();
    vec![reversed.join(&b'&'), escaped.join(&b'&')]
}

/// A request: `POST /path?query`, a header a line, an empty line, the body.
#[derive(Clone, Debug)]
struct Request {
    method: String,
    path: String,
    query: String,
    headers: Vec<(String, Vec<u8>)>,
    body: Vec<u8>,
}

impl Request {
    /// Reads what an HTTP library would let through.
    fn read(input: &[u8]) -> Option<Self> {
        let (head, body) = match input.windows(2).position(|two| two == b"\n\n") {
            Some(end) => (input.get(..end)?, input.get(end + 2..)?),
            None => (input, &[][..]),
        };
        let mut lines = head.split(|byte| *byte == b'\n');
        let first = str::from_utf8(lines.next()?).ok()?;
        let (method, target) = first.split_once(' ')?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
        let header = |line: &[u8]| {
            let colon = line.iter().position(|byte| *byte == b':')?;
            let (name, value) = (str::from_utf8(line.get(..colon)?).ok()?, line.get(colon + 1..)?);
            let in_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            let in_value = |byte: &u8| *byte == b'\t' || *byte >= b' ' && *byte != 0x7f;
            let is_header = !name.is_empty() && name.bytes().all(in_name);
            (is_header && value.iter().all(in_value))
                .then(|| (name.to_ascii_lowercase(), value.trim_ascii().to_vec()))
        };
        let headers = lines.map(header).collect::<Option<_>>()?;
        (is_plain(method) && is_plain(target)).then(|| Self {
            method: method.to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            headers,
            body: body.to_vec(),
        })
    }

    fn http(&self) -> HttpRequest<'_> {
        let Self { method, path, query, headers, body } = self;
        HttpRequest { method, path, query, headers, body }
    }

    /// What was signed, and by whom.
    fn signed(&self) -> Result<[String; 4], AuthError> {
        let signed = SignedRequest::parse_either(&self.http(), API_SERVICES)?;
        let token = signed.session_token().map(|token| token.expose().clone());
        Ok([
            signed.string_to_sign().to_owned(),
            signed.access_key_id().to_owned(),
            token.unwrap_or_default(),
            signed.date().to_string(),
        ])
    }

    /// Requests that are signed as this one is are read as this one is, or refused.
    fn check_others(&self) {
        let (signed, read) = (self.signed(), call(&self.query, &self.body));
        let queries = written_otherwise(self.query.as_bytes()).into_iter().filter_map(|query| {
            let query = String::from_utf8(query).ok()?;
            Some(Self { query, ..self.clone() })
        });
        let bodies = written_otherwise(&self.body).into_iter();
        let bodies = bodies.map(|body| Self { body, ..self.clone() });
        for other in queries.chain(bodies) {
            let (Ok(signed), Ok(others)) = (&signed, other.signed()) else { continue };
            if *signed != others {
                assert_ne!(self.body, other.body, "a query is signed however it is written");
                continue;
            }
            if let (Ok(read), Ok(others)) = (&read, call(&other.query, &other.body)) {
                assert_eq!(*read, others);
            }
        }
    }
}
