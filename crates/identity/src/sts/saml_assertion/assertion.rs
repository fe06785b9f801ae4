//! What a SAML assertion says. SAML 2.0 core, section 2; AWS: "Configure SAML assertions for the
//! authentication response".
//!
//! **Invariants.** The parser refuses malformed elements and unknown conditions, because they may
//! restrict the assertion. Attributes with the same name form one list of values.
//!
//! **Must not know:** signatures, who is trusted.

use std::collections::{BTreeMap, BTreeSet};

use model::{Arn, SessionName, SourceIdentity, TagKey, Timestamp};
use uppsala::{Document, NodeId, Parser};

use super::{AssertionRefusal, is_late};
use crate::{
    iam::{saml_metadata::moment, tag::Tag},
    sts::{
        federation::{Keys, have_begun},
        session_tags::SessionTags,
    },
};

const ASSERTION: &str = "urn:oasis:names:tc:SAML:2.0:assertion";
const PROTOCOL: &str = "urn:oasis:names:tc:SAML:2.0:protocol";
const BEARER: &str = "urn:oasis:names:tc:SAML:2.0:cm:bearer";
const FORMATS: &str = "urn:oasis:names:tc:SAML:2.0:nameid-format:";
const UNSPECIFIED: &str = "urn:oasis:names:tc:SAML:1.1:nameid-format:unspecified";
/// The longest name of a subject and of its format, in characters (SAML 2.0 core, 8.3.7): a
/// session's token has both.
const NAME_CHARS_MAX: usize = 256;
/// What AWS's own attributes begin with.
const AWS: &str = "https://aws.amazon.com/SAML/Attributes/";
/// Whom assertions for AWS are for.
const AUDIENCE: &str = "urn:amazon:webservices";
/// Where they are sent, behind `https://` and a region's `REGION.`, if there is one.
const SIGN_IN: &str = "signin.aws.amazon.com/saml";

/// What conditions of trust policies see of other attributes, `saml:NAME`. AWS: "Mapping SAML
/// attributes to AWS trust policy context keys".
const CONDITION_KEYS: &[(&str, &str)] = &[
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.1", "edupersonaffiliation"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.2", "edupersonnickname"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.3", "edupersonorgdn"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.4", "edupersonorgunitdn"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.5", "edupersonprimaryaffiliation"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.6", "edupersonprincipalname"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.7", "edupersonentitlement"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.8", "edupersonprimaryorgunitdn"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.9", "edupersonscopedaffiliation"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.10", "edupersontargetedid"),
    ("urn:oid:1.3.6.1.4.1.5923.1.1.1.11", "edupersonassurance"),
    ("urn:oid:1.3.6.1.4.1.5923.1.2.1.2", "eduorghomepageuri"),
    ("urn:oid:1.3.6.1.4.1.5923.1.2.1.3", "eduorgidentityauthnpolicyuri"),
    ("urn:oid:1.3.6.1.4.1.5923.1.2.1.4", "eduorglegalname"),
    ("urn:oid:1.3.6.1.4.1.5923.1.2.1.5", "eduorgsuperioruri"),
    ("urn:oid:1.3.6.1.4.1.5923.1.2.1.6", "eduorgwhitepagesuri"),
    ("urn:oid:2.5.4.3", "cn"),
    ("http://schemas.xmlsoap.org/ws/2005/05/identity/claims/name", "name"),
    ("http://schemas.xmlsoap.org/claims/CommonName", "commonName"),
    ("http://schemas.xmlsoap.org/ws/2005/05/identity/claims/givenname", "givenName"),
    ("http://schemas.xmlsoap.org/ws/2005/05/identity/claims/surname", "surname"),
    ("http://schemas.xmlsoap.org/ws/2005/05/identity/claims/emailaddress", "mail"),
    ("http://schemas.microsoft.com/ws/2008/06/identity/claims/primarygroupsid", "uid"),
    ("2.5.4.3", "commonName"),
    ("2.5.4.4", "surname"),
    ("2.4.5.42", "givenName"),
    ("2.5.4.45", "x500UniqueIdentifier"),
    ("0.9.2342.19200300100.1.1", "uid"),
    ("0.9.2342.19200300100.1.3", "mail"),
    ("0.9.2342.19200300.100.1.45", "organizationStatus"),
];

/// The standard names of attributes that AWS maps only in another spelling.
const UNMAPPED_NAMES: [(&str, &str); 4] = [
    ("urn:oid:2.5.4.4", "surname"),
    ("urn:oid:2.5.4.42", "givenName"),
    ("urn:oid:0.9.2342.19200300.100.1.1", "uid"),
    ("urn:oid:0.9.2342.19200300.100.1.3", "mail"),
];
/// The keys that come from no attribute.
const OWN_KEYS: [&str; 6] = ["aud", "doc", "iss", "namequalifier", "sub", "sub_type"];

/// What an assertion says. Nothing in it is to be believed before its signature is verified
/// ([`super::VerifiedAssertion`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assertion {
    id: String,
    pub(super) issuer: String,
    pub(super) subject: String,
    pub(super) recipient: String,
    format: String,
    /// Of each list one must be who reads it.
    audiences: Vec<Vec<String>>,
    issued: Timestamp,
    begins: Vec<Timestamp>,
    ends: Vec<Timestamp>,
    /// When the subject is to be asked for anew.
    session_ends: Option<Timestamp>,
    /// The `AuthnContextClassRef` and the `AuthnInstant` of each `AuthnStatement`.
    authentications: Vec<(Option<String>, Option<Timestamp>)>,
    /// By name; `None` if a value has child elements.
    attributes: BTreeMap<String, Option<Vec<String>>>,
}

/// An element.
#[derive(Clone, Copy)]
struct Node<'a> {
    document: &'a Document<'a>,
    id: NodeId,
}

impl<'a> Node<'a> {
    fn is(self, namespace: &str, name: &str) -> bool {
        self.document.element(self.id).is_some_and(|it| it.matches_name_ns(namespace, name))
    }

    /// The elements in it.
    fn children(self) -> impl Iterator<Item = Node<'a>> {
        let nodes = self.document.children_iter(self.id).map(move |id| Self { id, ..self });
        nodes.filter(|node| node.document.element(node.id).is_some())
    }

    /// The elements in it that SAML calls so.
    fn all(self, name: &str) -> impl Iterator<Item = Node<'a>> {
        self.children().filter(move |child| child.is(ASSERTION, name))
    }

    /// The one that SAML calls so.
    fn one(self, part: &'static str) -> Result<Node<'a>, AssertionRefusal> {
        let mut all = self.all(part);
        match (all.next(), all.next()) {
            (Some(one), None) => Ok(one),
            (Some(_), Some(_)) | (None, _) => Err(AssertionRefusal::Malformed { part }),
        }
    }

    fn attribute(self, name: &str) -> Option<&'a str> {
        let mut attributes = self.document.element(self.id)?.attributes.iter();
        attributes.find(|one| one.name.matches(None, name)).map(|one| one.value.as_ref())
    }

    fn moment(self, part: &'static str) -> Result<Option<Timestamp>, AssertionRefusal> {
        let read = |text| moment(text).ok_or(AssertionRefusal::Malformed { part });
        self.attribute(part).map(read).transpose()
    }

    /// All of its text; `None` if there is more in it than text.
    fn text(self) -> Option<String> {
        let plain = self.children().next().is_none();
        plain.then(|| self.document.text_content_deep(self.id))
    }
}

fn required<T>(value: Option<T>, part: &'static str) -> Result<T, AssertionRefusal> {
    value.ok_or(AssertionRefusal::Malformed { part })
}

impl Assertion {
    /// Reads an assertion, or a response's only one, from the text that was signed.
    ///
    /// # Errors
    /// When it is none, lacks a part or has one in another form.
    pub fn parse(signed: &str) -> Result<Self, AssertionRefusal> {
        let document = Parser::new().with_forbid_dtd(true).parse(signed).ok();
        let document = required(document, "Assertion")?;
        let id = required(document.document_element(), "Assertion")?;
        let root = Node { document: &document, id };
        let assertion = match root.is(PROTOCOL, "Response") {
            true => root.one("Assertion")?,
            false => required(root.is(ASSERTION, "Assertion").then_some(root), "Assertion")?,
        };
        let subject = assertion.one("Subject")?;
        let name = subject.one("NameID")?;
        let confirmation = subject.one("SubjectConfirmation")?;
        let is_bearer = confirmation.attribute("Method") == Some(BEARER);
        required(is_bearer.then_some(()), "SubjectConfirmation")?;
        let confirmation = confirmation.one("SubjectConfirmationData")?;
        let ends = required(confirmation.moment("NotOnOrAfter")?, "NotOnOrAfter")?;
        let conditions = assertion.one("Conditions")?;
        let fits = |text: &String| !text.is_empty() && text.chars().count() <= NAME_CHARS_MAX;
        let format = name.attribute("Format").unwrap_or(UNSPECIFIED).to_owned();
        let begins = [confirmation.moment("NotBefore")?, conditions.moment("NotBefore")?];
        let issuer = required(assertion.one("Issuer")?.text(), "Issuer")?;
        Ok(Self {
            id: assertion.attribute("ID").unwrap_or_default().to_owned(),
            issuer: issuer.trim().to_owned(),
            subject: required(name.text().filter(fits), "NameID")?,
            format: required(Some(format).filter(fits), "Format")?,
            recipient: required(confirmation.attribute("Recipient"), "Recipient")?.to_owned(),
            audiences: audiences(conditions)?,
            issued: required(assertion.moment("IssueInstant")?, "IssueInstant")?,
            begins: begins.into_iter().flatten().collect(),
            ends: [Some(ends), conditions.moment("NotOnOrAfter")?].into_iter().flatten().collect(),
            session_ends: session_ends(assertion)?,
            authentications: assertion.all("AuthnStatement").map(authentication).collect(),
            attributes: attributes(assertion)?,
        })
    }

    /// Identifies the assertion, regardless of the response around it.
    pub fn replay_key(&self) -> String {
        format!("{} {} {}", self.id, self.issued.ms(), self.subject)
    }

    /// Returns the distinct roles that the assertion offers with this provider.
    pub fn roles(&self, provider: &super::SamlProviderArn) -> Vec<Arn> {
        let provider = provider.arn().as_str();
        let values = self.values("Role").ok().flatten().unwrap_or_default();
        let roles = values.iter().filter_map(|value| {
            let (one, other) =
                value.split_once(',').map(|(one, other)| (one.trim(), other.trim()))?;
            if one == provider { Some(other) } else { (other == provider).then_some(one) }
        });
        let roles: BTreeSet<&str> = roles.collect();
        roles.into_iter().filter_map(|role| role.parse().ok()).collect()
    }

    /// The format of the subject's name as AWS tells it.
    pub(super) fn subject_type(&self) -> &str {
        self.format.strip_prefix(FORMATS).unwrap_or(&self.format)
    }

    /// Requires the assertion to address AWS's shared sign-in URL, the sign-in URL of the provider
    /// with this `uuid`, or `endpoint`.
    pub(super) fn check_addressee(
        &self,
        endpoint: Option<&str>,
        uuid: &str,
    ) -> Result<(), AssertionRefusal> {
        let own = format!("/acs/{uuid}");
        let is_endpoint =
            |url: &str| is_sign_in(url.strip_suffix(&own).unwrap_or(url)) || Some(url) == endpoint;
        if !is_endpoint(&self.recipient) {
            return Err(AssertionRefusal::Recipient);
        }
        let is_meant = |audience: &String| audience == AUDIENCE || is_endpoint(audience);
        let meant = !self.audiences.is_empty()
            && self.audiences.iter().all(|any_of| any_of.iter().any(is_meant));
        meant.then_some(()).ok_or(AssertionRefusal::Audience)
    }

    /// Refuses one that has ended, or has not begun.
    pub(super) fn check_time(&self, now: Timestamp) -> Result<(), AssertionRefusal> {
        if self.ends.iter().chain(&self.session_ends).any(|end| now >= *end) {
            return Err(AssertionRefusal::Expired);
        }
        if is_late(self.issued, now) {
            return Err(AssertionRefusal::Late);
        }
        let begun = have_begun(self.begins.iter().chain([&self.issued]), now);
        begun.then_some(()).ok_or(AssertionRefusal::NotYet)
    }

    /// Refuses one that does not give the subject the role with this provider.
    pub(super) fn check_role(&self, role: &Arn, provider: &Arn) -> Result<(), AssertionRefusal> {
        let (role, provider) = (role.as_str(), provider.as_str());
        let names = |value: &String| {
            let pair = value.split_once(',').map(|(one, other)| (one.trim(), other.trim()));
            pair == Some((role, provider)) || pair == Some((provider, role))
        };
        let named = self.values("Role")?.is_some_and(|values| values.iter().any(names));
        named.then_some(()).ok_or(AssertionRefusal::Role)
    }

    pub(super) fn session_name(&self) -> Result<SessionName, AssertionRefusal> {
        let name = self.value("RoleSessionName")?.ok_or(AssertionRefusal::NoSessionName)?;
        name.parse().map_err(|_| AssertionRefusal::SessionName)
    }

    pub(super) fn source_identity(&self) -> Result<Option<SourceIdentity>, AssertionRefusal> {
        let name = self.value("SourceIdentity")?;
        name.map(|name| name.parse().map_err(|_| AssertionRefusal::SourceIdentity)).transpose()
    }

    /// Returns the values for a context provider's source key. AWS reserves some names for the
    /// standard fields, and all other names select an attribute.
    pub(super) fn claim(&self, name: &str) -> Option<Vec<String>> {
        let secs = |time: &Timestamp| time.secs().to_string();
        let authentications = self.authentications.iter();
        let values: Vec<String> = match name {
            "sub" => vec![self.subject.clone()],
            "sub_type" => vec![self.format.clone()],
            "iss" => vec![self.issuer.clone()],
            "iat" => vec![secs(&self.issued)],
            "nbf" => vec![secs(self.begins.iter().max()?)],
            "exp" => vec![secs(self.ends.iter().min()?)],
            "acr" => authentications.filter_map(|(class, _)| class.clone()).collect(),
            "auth_time" => {
                authentications.filter_map(|(_, time)| time.as_ref().map(secs)).collect()
            }
            _ => return self.attributes.get(name).map(|values| values.clone().unwrap_or_default()),
        };
        Some(values).filter(|values| !values.is_empty())
    }

    /// How long a session may last that begins now, in seconds.
    pub(super) fn session_secs(&self, now: Timestamp) -> Result<Option<u32>, AssertionRefusal> {
        let part = "SessionDuration";
        let read = |text: &str| {
            let secs = text.parse().ok().filter(|secs| (900..=43_200).contains(secs));
            required(secs, part)
        };
        let says = self.value(part)?.map(read).transpose()?;
        let left = self.session_ends.map(|end| end.secs().saturating_sub(now.secs()));
        let left = left.map(|secs| u32::try_from(secs).unwrap_or(u32::MAX));
        Ok(says.into_iter().chain(left).min())
    }

    /// Session tags.
    pub(super) fn tags(&self) -> Result<SessionTags, AssertionRefusal> {
        let part = "TransitiveTagKeys";
        let keys = self.values(part)?.unwrap_or_default().iter();
        let transitive = required(keys.map(|key| key.parse().ok()).collect(), part)?;
        let part = "PrincipalTag";
        let named = self.attributes.iter().filter_map(|(name, values)| {
            Some((name.strip_prefix(AWS)?.strip_prefix("PrincipalTag:")?, values))
        });
        let tag = |(key, values): (&str, &Option<Vec<String>>)| {
            let (key, [value]) = (key.parse::<TagKey>().ok()?, values.as_deref()?) else {
                return None;
            };
            Some(Tag { key, value: value.parse().ok()? })
        };
        let tags = required(named.map(tag).collect(), part)?;
        Ok(SessionTags { tags, transitive })
    }

    /// Returns the keys of the other attributes. A key with two attributes is unknown. So is one
    /// that AWS does not map, if an attribute has its name, such as `saml:groups`.
    pub(super) fn condition_keys(&self) -> Keys {
        let mut keys: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, key) in CONDITION_KEYS {
            let values = self.attributes.get(*name).filter(|values| **values != Some(Vec::new()));
            let Some(values) = values.cloned().map(Option::unwrap_or_default) else { continue };
            keys.entry(key).and_modify(Vec::clear).or_insert(values);
        }
        for name in self.attributes.keys().filter(|name| !name.starts_with(AWS)) {
            let standard = UNMAPPED_NAMES.iter().find(|(own, _)| own == name).map(|(_, key)| *key);
            let last = name.rsplit(['/', ':']).next().unwrap_or_default();
            // Entra ID sends `groups.link` in place of too many groups.
            let key = standard.unwrap_or(last.trim_end_matches(".link"));
            let mut taken = keys.keys().chain(&OWN_KEYS);
            if key.starts_with(char::is_alphabetic)
                && !key.contains('*')
                && !CONDITION_KEYS.iter().any(|(mapped, _)| mapped == name)
                && !taken.any(|own| own.eq_ignore_ascii_case(key))
            {
                keys.insert(key, Vec::new());
            }
        }
        keys.into_iter().map(|(key, values)| (format!("saml:{key}"), values)).collect()
    }

    /// The values of one of AWS's attributes, if it is there.
    fn values(&self, part: &'static str) -> Result<Option<&[String]>, AssertionRefusal> {
        let values = self.attributes.get(&format!("{AWS}{part}"));
        values.map(|values| required(values.as_deref(), part)).transpose()
    }

    /// The one value of one of AWS's attributes, if it is there.
    fn value(&self, part: &'static str) -> Result<Option<&str>, AssertionRefusal> {
        match self.values(part)? {
            None => Ok(None),
            Some([value]) => Ok(Some(value)),
            Some(_) => Err(AssertionRefusal::Malformed { part }),
        }
    }
}

/// Whether assertions for AWS are sent there: worldwide, or to a region.
fn is_sign_in(url: &str) -> bool {
    let region = url.strip_prefix("https://").and_then(|url| url.strip_suffix(SIGN_IN));
    let is_region = |region: &str| {
        let named = region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        !region.is_empty() && named
    };
    region.is_some_and(|rest| rest.is_empty() || rest.strip_suffix('.').is_some_and(is_region))
}

/// For whom the conditions let it be. Other conditions are refused; one of them is that it is used
/// once, which no node can promise for all.
fn audiences(conditions: Node<'_>) -> Result<Vec<Vec<String>>, AssertionRefusal> {
    let part = "Conditions";
    let list = |restriction: Node<'_>| {
        restriction.is(ASSERTION, "AudienceRestriction").then_some(())?;
        let audience = |node: Node<'_>| node.is(ASSERTION, "Audience").then(|| node.text())?;
        let audiences = restriction.children().map(audience);
        audiences.map(|text| Some(text?.trim().to_owned())).collect::<Option<_>>()
    };
    conditions.children().map(|one| required(list(one), part)).collect()
}

fn authentication(statement: Node<'_>) -> (Option<String>, Option<Timestamp>) {
    let class = statement.one("AuthnContext").and_then(|one| one.one("AuthnContextClassRef"));
    let class = class.ok().and_then(Node::text).map(|text| text.trim().to_owned());
    (class, statement.moment("AuthnInstant").ok().flatten())
}

fn session_ends(assertion: Node<'_>) -> Result<Option<Timestamp>, AssertionRefusal> {
    let ends = assertion.all("AuthnStatement").map(|one| one.moment("SessionNotOnOrAfter"));
    Ok(ends.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().min())
}

type Attributes = BTreeMap<String, Option<Vec<String>>>;

fn attributes(assertion: Node<'_>) -> Result<Attributes, AssertionRefusal> {
    let mut attributes = Attributes::new();
    let statements = assertion.all("AttributeStatement");
    for attribute in statements.flat_map(|statement| statement.all("Attribute")) {
        let name = required(attribute.attribute("Name"), "Attribute")?;
        let values: Option<Vec<_>> = attribute.all("AttributeValue").map(Node::text).collect();
        let merged = attributes.entry(name.to_owned()).or_insert(Some(Vec::new()));
        *merged = merged.take().zip(values).map(|(mut earlier, mut values)| {
            values.retain(|value| !earlier.contains(value));
            earlier.append(&mut values);
            earlier
        });
    }
    Ok(attributes)
}
