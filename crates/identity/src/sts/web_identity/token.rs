//! What a web identity token claims. OpenID Connect Core 1.0, section 2; RFC 7519.
//!
//! **Invariants.** A malformed claim that decides whether the token is valid is refused. Of several
//! audiences none counts unless the token has `azp`.
//!
//! **Must not know:** signatures, who is trusted.

use model::{OidcProviderName, SessionName, SourceIdentity, TagKey, Timestamp, fold};
use serde_json::{Map, Value};

use super::{
    TokenRefusal,
    built_in::GOOGLE,
    claims::{Claims, flatten},
};
use crate::{
    iam::{oidc_provider::Thumbprint, tag::Tag},
    sts::{federation::have_begun, session_tags::SessionTags},
};

/// The longest subject, in characters. AWS: `webIdentitySubjectType`.
const SUBJECT_CHARS_MAX: usize = 255;
/// AWS: "Passing session tags using AssumeRoleWithWebIdentity".
const TAGS: &str = "https://aws.amazon.com/tags";
pub(crate) const SESSION_NAME: &str = "https://aws.amazon.com/role_session_name";
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";

/// What a token says of its subject. Nothing in it is to be believed before its signature is
/// verified ([`VerifiedToken`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenClaims {
    pub(super) issuer: OidcProviderName,
    pub(super) subject: String,
    pub(super) audiences: Vec<String>,
    /// To whom it was issued, if that is said.
    pub(super) authorized: Option<String>,
    pub(super) methods: Vec<String>,
    /// With whether the issuer knows that the address is the subject's.
    pub(super) email: Option<(String, bool)>,
    pub(super) tags: SessionTags,
    pub(super) source_identity: Option<SourceIdentity>,
    /// All claims, those above too.
    pub(super) all: Claims,
    expires: Timestamp,
    /// Not before these.
    begins: Vec<Timestamp>,
}

/// Where the keys came from that a token was verified with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// From who runs the node: nobody was asked.
    Configured,
    /// From the issuer: its host told where its keys are. Who vouches for that host, and for the
    /// host of the keys, which may be another.
    Hosts([Voucher; 2]),
}

/// Who vouches for a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Voucher {
    /// An authority that the node trusts.
    Authority,
    /// None that the node knows, but these certificates: its own, and those that it leads to.
    Certificates(Vec<Thumbprint>),
}

/// A token whose signature was verified with a key of the issuer that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// What it says.
    pub claims: TokenClaims,
    /// Where the key came from.
    pub source: KeySource,
}

impl TokenClaims {
    /// Reads the payload of a token.
    ///
    /// # Errors
    /// When it is no JSON object, lacks a claim or has one in another form.
    pub fn parse(payload: &[u8]) -> Result<Self, TokenRefusal> {
        let malformed = TokenRefusal::Malformed { cause: "the payload is not a JSON object" };
        let claims: Map<String, Value> = serde_json::from_slice(payload).map_err(|_| malformed)?;
        let required =
            |name: &'static str| text(&claims, name)?.ok_or(TokenRefusal::MissingClaim { name });
        let issuer = required("iss")?;
        // Google issues tokens both with and without the scheme.
        let name = issuer.strip_prefix("https://").or((issuer == GOOGLE).then_some(GOOGLE));
        let name = name.or_else(|| loopback_issuer(&issuer)).and_then(|name| name.parse().ok());
        let missing = |name| TokenRefusal::MissingClaim { name };
        let subject = required("sub")?;
        if subject.is_empty() || subject.chars().count() > SUBJECT_CHARS_MAX {
            return Err(TokenRefusal::WrongClaim { name: "sub" });
        }
        let issued = moment(&claims, "iat")?.ok_or(missing("iat"))?;
        let all = flatten(&claims)?;
        let (tags, source_identity) = (tags(&claims)?, text(&claims, SOURCE_IDENTITY)?);
        let source_identity =
            source_identity.map(|text| text.parse::<SourceIdentity>()).transpose();
        Ok(Self {
            issuer: name.ok_or(TokenRefusal::NoProvider { issuer })?,
            subject,
            audiences: texts(&claims, "aud")?,
            authorized: text(&claims, "azp")?,
            methods: texts(&claims, "amr").unwrap_or_default(),
            email: text(&claims, "email")
                .unwrap_or_default()
                .map(|email| (email, is_verified(&claims))),
            tags,
            source_identity: source_identity
                .map_err(|_| TokenRefusal::WrongClaim { name: SOURCE_IDENTITY })?,
            all,
            expires: moment(&claims, "exp")?.ok_or(missing("exp"))?,
            begins: moment(&claims, "nbf")?.into_iter().chain([issued]).collect(),
        })
    }

    /// What the provider that issued it must be called.
    pub fn issuer(&self) -> &OidcProviderName {
        &self.issuer
    }

    /// Returns true if `aud` lists this audience.
    pub fn is_for(&self, audience: &str) -> bool {
        self.audiences.iter().any(|own| own == audience)
    }

    /// Returns the values of a claim. An unknown claim has none.
    pub fn get(&self, name: &str) -> Option<&[String]> {
        self.all.get(&fold(name)).map(Vec::as_slice)
    }

    /// Returns the times of `iat` and `exp`.
    pub(super) fn period(&self) -> (Timestamp, Timestamp) {
        (self.begins.last().copied().unwrap_or(self.expires), self.expires)
    }

    /// For whom it is: to whom it was issued, or else its one audience. It must be for a client of
    /// the provider besides: else a token for one service would do for another.
    pub(super) fn audience(&self, is_client: impl Fn(&str) -> bool) -> Option<&str> {
        let audience = match (&self.authorized, self.audiences.as_slice()) {
            (Some(authorized), _) => authorized,
            (None, [audience]) => audience,
            (None, _) => return None,
        };
        let is_meant = self.audiences.iter().any(|audience| is_client(audience));
        (is_meant && is_client(audience)).then_some(audience)
    }

    /// Returns the session name from the token or the call. If both have one, they must agree.
    pub(super) fn session_name(
        &self,
        given: Option<&SessionName>,
    ) -> Result<SessionName, TokenRefusal> {
        let claimed: Option<SessionName> = match self.all.get(SESSION_NAME).map(Vec::as_slice) {
            None => return given.cloned().ok_or(TokenRefusal::NoSessionName),
            Some([name]) => name.parse().ok(),
            Some(_) => None,
        };
        let claimed = claimed.ok_or(TokenRefusal::WrongClaim { name: SESSION_NAME })?;
        let agrees = given.is_none_or(|given| given.as_str() == claimed.as_str());
        agrees.then_some(claimed).ok_or(TokenRefusal::SessionNameMismatch)
    }

    /// Refuses one that has ended, or has not begun.
    pub(super) fn check_time(&self, now: Timestamp) -> Result<(), TokenRefusal> {
        if now >= self.expires {
            return Err(TokenRefusal::Expired { now, expired: self.expires });
        }
        have_begun(&self.begins, now).then_some(()).ok_or(TokenRefusal::NotYet)
    }
}

/// Whether the issuer knows that the address is the subject's. OpenID Connect Core 1.0, section
/// 5.1; some issuers write it as text.
fn is_verified(claims: &Map<String, Value>) -> bool {
    match claims.get("email_verified") {
        Some(Value::Bool(verified)) => *verified,
        Some(Value::String(text)) => text == "true",
        Some(Value::Null | Value::Number(_) | Value::Array(_) | Value::Object(_)) | None => false,
    }
}

/// Returns the provider's name in an `http` URL of this machine.
pub fn loopback_issuer(url: &str) -> Option<&str> {
    let name = url.strip_prefix("http://")?;
    let (host, port) = name.split('/').next()?.split_once(':')?;
    (matches!(host, "localhost" | "127.0.0.1") && port.parse::<u16>().is_ok()).then_some(name)
}

fn text(claims: &Map<String, Value>, name: &'static str) -> Result<Option<String>, TokenRefusal> {
    match claims.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.clone())),
        Some(_) => Err(TokenRefusal::WrongClaim { name }),
    }
}

/// One text, or a list of them.
fn texts(claims: &Map<String, Value>, name: &'static str) -> Result<Vec<String>, TokenRefusal> {
    let wrong = || TokenRefusal::WrongClaim { name };
    match claims.get(name) {
        None => Ok(Vec::new()),
        Some(Value::String(text)) => Ok(vec![text.clone()]),
        Some(Value::Array(all)) => {
            let text = |value: &Value| value.as_str().map(str::to_owned).ok_or_else(wrong);
            all.iter().map(text).collect()
        }
        Some(_) => Err(wrong()),
    }
}

/// Seconds since the epoch; fractions are passed over.
fn moment(
    claims: &Map<String, Value>,
    name: &'static str,
) -> Result<Option<Timestamp>, TokenRefusal> {
    let Some(value) = claims.get(name) else { return Ok(None) };
    // Whole numbers below 2^53 are exact as floating-point numbers.
    const SECS_MAX: f64 = 9e12;
    let secs = value.as_f64().filter(|secs| (0.0..SECS_MAX).contains(secs));
    let secs = secs.ok_or(TokenRefusal::WrongClaim { name })?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in range")]
    Ok(Some(Timestamp::from_secs(secs as u64)))
}

/// Session tags: one object, or a claim each.
fn tags(claims: &Map<String, Value>) -> Result<SessionTags, TokenRefusal> {
    let wrong = || TokenRefusal::WrongClaim { name: TAGS };
    let mut flat: Vec<(&str, &Value)> = Vec::new();
    let mut transitive: Vec<&Value> = Vec::new();
    for (name, value) in claims {
        let Some(rest) = name.strip_prefix(TAGS) else { continue };
        match (rest, value) {
            ("", Value::Object(parts)) => {
                for (part, value) in parts {
                    match (part.as_str(), value) {
                        ("principal_tags", Value::Object(tags)) => {
                            flat.extend(tags.iter().map(|(key, value)| (key.as_str(), value)));
                        }
                        ("transitive_tag_keys", Value::Array(keys)) => transitive.extend(keys),
                        _ => return Err(wrong()),
                    }
                }
            }
            ("/transitive_tag_keys", Value::Array(keys)) => transitive.extend(keys),
            (rest, value) => {
                let key = rest.strip_prefix("/principal_tags/").ok_or_else(wrong)?;
                flat.push((key, value));
            }
        }
    }
    let tag = |(key, value): (&str, &Value)| {
        let value = match value.as_array().map(Vec::as_slice) {
            Some([one]) => one,
            Some(_) => return None,
            None => value,
        };
        let key: TagKey = key.parse().ok()?;
        Some(Tag { key, value: value.as_str()?.parse().ok()? })
    };
    let key = |key: &Value| key.as_str()?.parse().ok();
    Ok(SessionTags {
        tags: flat.into_iter().map(tag).collect::<Option<_>>().ok_or_else(wrong)?,
        transitive: transitive.into_iter().map(key).collect::<Option<_>>().ok_or_else(wrong)?,
    })
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;
    use crate::sts::web_identity::claims::CLAIMS_MAX;

    /// A token's claims, with some replaced or, by `null`, left out.
    fn claims(changes: &str) -> String {
        let base = r#"{"iss":"https://idp.example.com/a","sub":"bob","aud":"web","exp":2,"iat":1}"#;
        let mut claims: Map<String, Value> = serde_json::from_str(base).unwrap();
        let changes: Map<String, Value> = serde_json::from_str(changes).unwrap();
        claims.extend(changes);
        claims.retain(|_, value| !value.is_null());
        serde_json::to_string(&claims).unwrap()
    }

    fn check(changes: &[&str], expected: Expect) {
        let line = |changes: &&str| match TokenClaims::parse(claims(changes).as_bytes()) {
            Ok(claims) => format!("{changes}: {claims:?}\n"),
            Err(refusal) => format!("{changes}: {refusal}\n"),
        };
        expected.assert_eq(&changes.iter().map(line).collect::<String>());
    }

    #[test]
    fn claims_are_read_in_all_their_forms() {
        check(
            &[
                "{}",
                r#"{"aud":["a","b"],"azp":"c","amr":["pwd"],"email":"e","nbf":1.5,"other":{}}"#,
                r#"{"https://aws.amazon.com/tags":{"principal_tags":{"team":["a"]},
                   "transitive_tag_keys":[]},"https://aws.amazon.com/source_identity":"bo"}"#,
                r#"{"https://aws.amazon.com/tags/principal_tags/team":"a"}"#,
            ],
            expect![[r#"
                {}: TokenClaims { issuer: OidcProviderName("idp.example.com/a"), subject: "bob", audiences: ["web"], authorized: None, methods: [], email: None, tags: SessionTags { tags: [], transitive: [] }, source_identity: None, all: {"aud": ["web"], "exp": ["2"], "iat": ["1"], "iss": ["https://idp.example.com/a"], "sub": ["bob"]}, expires: Timestamp(2000), begins: [Timestamp(1000)] }
                {"aud":["a","b"],"azp":"c","amr":["pwd"],"email":"e","nbf":1.5,"other":{}}: TokenClaims { issuer: OidcProviderName("idp.example.com/a"), subject: "bob", audiences: ["a", "b"], authorized: Some("c"), methods: ["pwd"], email: Some(("e", false)), tags: SessionTags { tags: [], transitive: [] }, source_identity: None, all: {"amr": ["pwd"], "aud": ["a", "b"], "azp": ["c"], "email": ["e"], "exp": ["2"], "iat": ["1"], "iss": ["https://idp.example.com/a"], "nbf": ["1.5"], "sub": ["bob"]}, expires: Timestamp(2000), begins: [Timestamp(1000), Timestamp(1000)] }
                {"https://aws.amazon.com/tags":{"principal_tags":{"team":["a"]},
                                   "transitive_tag_keys":[]},"https://aws.amazon.com/source_identity":"bo"}: TokenClaims { issuer: OidcProviderName("idp.example.com/a"), subject: "bob", audiences: ["web"], authorized: None, methods: [], email: None, tags: SessionTags { tags: [Tag { key: TagKey("team"), value: TagValue("a") }], transitive: [] }, source_identity: Some(SourceIdentity("bo")), all: {"aud": ["web"], "exp": ["2"], "https://aws.amazon.com/source_identity": ["bo"], "https://aws.amazon.com/tags": [], "https://aws.amazon.com/tags/@keys": ["principal_tags", "transitive_tag_keys"], "https://aws.amazon.com/tags/principal_tags": [], "https://aws.amazon.com/tags/principal_tags/@keys": ["team"], "https://aws.amazon.com/tags/principal_tags/team": ["a"], "iat": ["1"], "iss": ["https://idp.example.com/a"], "sub": ["bob"]}, expires: Timestamp(2000), begins: [Timestamp(1000)] }
                {"https://aws.amazon.com/tags/principal_tags/team":"a"}: TokenClaims { issuer: OidcProviderName("idp.example.com/a"), subject: "bob", audiences: ["web"], authorized: None, methods: [], email: None, tags: SessionTags { tags: [Tag { key: TagKey("team"), value: TagValue("a") }], transitive: [] }, source_identity: None, all: {"aud": ["web"], "exp": ["2"], "https://aws.amazon.com/tags/principal_tags/team": ["a"], "iat": ["1"], "iss": ["https://idp.example.com/a"], "sub": ["bob"]}, expires: Timestamp(2000), begins: [Timestamp(1000)] }
            "#]],
        );
    }

    #[test]
    fn what_is_missing_or_in_another_form_is_refused() {
        check(
            &[
                r#"{"iss":null}"#,
                r#"{"iss":"http://idp.example.com"}"#,
                r#"{"iss":"idp.example.com"}"#,
                r#"{"sub":null}"#,
                r#"{"sub":""}"#,
                r#"{"aud":1}"#,
                r#"{"aud":["a",1]}"#,
                r#"{"azp":[]}"#,
                r#"{"exp":null}"#,
                r#"{"exp":"2"}"#,
                r#"{"exp":-1}"#,
                r#"{"exp":1e300}"#,
                r#"{"iat":null}"#,
                r#"{"nbf":{}}"#,
                r#"{"https://aws.amazon.com/tags":[]}"#,
                r#"{"https://aws.amazon.com/tags":{"principal_tags":{"team":["a","b"]}}}"#,
                r#"{"https://aws.amazon.com/tags":{"transitive_tag_keys":"team"}}"#,
                r#"{"https://aws.amazon.com/tags/transitive_tag_keys":[1]}"#,
                r#"{"https://aws.amazon.com/source_identity":"a b"}"#,
            ],
            expect![[r#"
                {"iss":null}: it lacks the claim `iss`
                {"iss":"http://idp.example.com"}: `http://idp.example.com` is no provider of the role's account
                {"iss":"idp.example.com"}: `idp.example.com` is no provider of the role's account
                {"sub":null}: it lacks the claim `sub`
                {"sub":""}: its claim `sub` is malformed, or not supported
                {"aud":1}: its claim `aud` is malformed, or not supported
                {"aud":["a",1]}: its claim `aud` is malformed, or not supported
                {"azp":[]}: its claim `azp` is malformed, or not supported
                {"exp":null}: it lacks the claim `exp`
                {"exp":"2"}: its claim `exp` is malformed, or not supported
                {"exp":-1}: its claim `exp` is malformed, or not supported
                {"exp":1e300}: its claim `exp` is malformed, or not supported
                {"iat":null}: it lacks the claim `iat`
                {"nbf":{}}: its claim `nbf` is malformed, or not supported
                {"https://aws.amazon.com/tags":[]}: its claim `https://aws.amazon.com/tags` is malformed, or not supported
                {"https://aws.amazon.com/tags":{"principal_tags":{"team":["a","b"]}}}: its claim `https://aws.amazon.com/tags` is malformed, or not supported
                {"https://aws.amazon.com/tags":{"transitive_tag_keys":"team"}}: its claim `https://aws.amazon.com/tags` is malformed, or not supported
                {"https://aws.amazon.com/tags/transitive_tag_keys":[1]}: its claim `https://aws.amazon.com/tags` is malformed, or not supported
                {"https://aws.amazon.com/source_identity":"a b"}: its claim `https://aws.amazon.com/source_identity` is malformed, or not supported
            "#]],
        );
        for none in ["", "[]", "1", "{", "\u{1}"] {
            let parsed = TokenClaims::parse(none.as_bytes());
            assert!(matches!(parsed, Err(TokenRefusal::Malformed { .. })), "{none}");
        }
    }

    #[test]
    fn a_token_claims_so_much_and_no_more() {
        let parse = |count: usize| {
            let more: Map<String, Value> = (0..count).map(|n| (n.to_string(), n.into())).collect();
            TokenClaims::parse(claims(&serde_json::json!({ "a": more }).to_string()).as_bytes())
        };
        // The base has five, and `a` has two of its own.
        assert!(parse(CLAIMS_MAX - 7).is_ok());
        assert_eq!(parse(CLAIMS_MAX - 6), Err(TokenRefusal::TooMuch));
    }

    #[test]
    fn a_token_is_for_whom_it_was_issued_to_or_for_its_one_audience() {
        for (changes, audience) in [
            ("{}", Some("web")),
            (r#"{"aud":["a"]}"#, Some("a")),
            (r#"{"aud":["a","b"]}"#, None),
            (r#"{"aud":["a","b"],"azp":"b"}"#, Some("b")),
            (r#"{"aud":"a","azp":"b"}"#, Some("b")),
            (r#"{"aud":null}"#, None),
            (r#"{"aud":"x","azp":"b"}"#, None),
            (r#"{"aud":["x","a"],"azp":"b"}"#, Some("b")),
            (r#"{"aud":"a","azp":"x"}"#, None),
            (r#"{"aud":null,"azp":"b"}"#, None),
            (r#"{"aud":[],"azp":"b"}"#, None),
        ] {
            let claims = TokenClaims::parse(claims(changes).as_bytes()).unwrap();
            let is_client = |client: &str| ["web", "a", "b"].contains(&client);
            assert_eq!(claims.audience(is_client), audience, "{changes}");
        }
    }

    #[test]
    fn a_token_is_good_from_its_beginning_to_before_its_end() {
        let claims = claims(r#"{"exp":2000,"iat":1000,"nbf":1001}"#);
        let claims = TokenClaims::parse(claims.as_bytes()).unwrap();
        let at = |secs| claims.check_time(Timestamp::from_secs(secs));
        assert_eq!(at(700), Err(TokenRefusal::NotYet));
        assert_eq!(at(701), Ok(()));
        assert_eq!(at(1999), Ok(()));
        let (now, expired) = (Timestamp::from_secs(2000), Timestamp::from_secs(2000));
        assert_eq!(at(2000), Err(TokenRefusal::Expired { now, expired }));
    }
}
