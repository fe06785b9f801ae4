//! Parses the SAML metadata of an identity provider.
//!
//! **Invariants.** Exactly one entity in a document is an identity provider, and only its keys
//! count. The parser resolves no DTD or custom entity. It limits depth; the caller limits length.
//! Each sign-in parses the stored document, so a document that a release accepted must stay valid.
//!
//! **Must not know:** accounts, assertions.

use base64::{Engine, engine::general_purpose::STANDARD};
use model::Timestamp;
use quick_xml::{
    NsReader, XmlVersion,
    events::{BytesStart, Event},
    name::{Namespace, ResolveResult},
};

use crate::{credentials::certificate::Certificate, iam::provider::ProviderFault};

const METADATA: &str = "urn:oasis:names:tc:SAML:2.0:metadata";
const SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#";
/// How many elements may be around one.
const DEPTH_MAX: usize = 32;
/// The longest entity id, in characters (SAML 2.0 metadata, 2.2.1).
const ENTITY_ID_CHARS_MAX: usize = 1024;

/// The UTF-8 byte order mark, and the same bytes after a client has read them as Windows-1252.
/// Stored documents start with either, and a node parses them again for each sign-in.
const BYTE_ORDER_MARKS: [&str; 2] = ["\u{feff}", "\u{ef}\u{bb}\u{bf}"];

/// The rule that a document breaks.
type Cause = &'static str;

/// The identity provider that a document describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SamlMetadata {
    /// Who it is about.
    pub(crate) entity_id: String,
    /// With which keys that one signs, at least one.
    pub(crate) signing: Vec<Certificate>,
    /// Until when it holds: as it says itself, and while one of the certificates is valid.
    pub(crate) expires: Timestamp,
}

/// Where in a document the reader is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Entities,
    Entity,
    IdentityProvider,
    SigningKey,
    KeyInfo,
    X509Data,
    Certificate,
    Elsewhere,
}

/// Parses a document. The text is already decoded, so its declared encoding has no effect.
pub(crate) fn parse(text: &str) -> Result<SamlMetadata, ProviderFault> {
    let text = BYTE_ORDER_MARKS.iter().find_map(|mark| text.strip_prefix(mark)).unwrap_or(text);
    let mut reader = NsReader::from_str(text);
    let config = reader.config_mut();
    config.enable_all_checks(true);
    config.expand_empty_elements = true;
    read(&mut reader).map_err(|cause| {
        let offset = usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX);
        let line = 1 + text.trim_end().bytes().take(offset).filter(|byte| *byte == b'\n').count();
        let utf16 = "the document has NUL characters; convert it from UTF-16 to UTF-8";
        ProviderFault::Metadata { line, cause: if text.contains('\0') { utf16 } else { cause } }
    })
}

fn read(reader: &mut NsReader<&[u8]>) -> Result<SamlMetadata, Cause> {
    let mut found = Found::default();
    loop {
        let (namespace, event) =
            reader.read_resolved_event().map_err(|_| "the XML is not well-formed")?;
        match event {
            Event::Start(element) => {
                let namespace = match namespace {
                    ResolveResult::Bound(Namespace(name)) => name,
                    ResolveResult::Unbound => "",
                    ResolveResult::Unknown(_) => return Err("a namespace prefix is not declared"),
                };
                found.enter(namespace, &element)?;
            }
            Event::End(_) => found.leave()?,
            Event::Text(text) => found.text(&text.xml10_content())?,
            Event::CData(text) => found.text(&text.xml10_content())?,
            Event::GeneralRef(_) if found.place() == Some(Place::Elsewhere) => {}
            Event::GeneralRef(reference) => {
                let character = reference.resolve_char_ref().ok().flatten();
                let character = character.ok_or("an entity reference is not allowed here")?;
                found.text(character.encode_utf8(&mut [0; 4]))?;
            }
            Event::DocType(_) => return Err("a DOCTYPE is not allowed"),
            Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            Event::Eof if found.open.is_empty() => return found.finish(),
            Event::Eof | Event::Empty(_) => return Err("an element is not closed"),
        }
    }
}

/// The parser's state.
#[derive(Debug, Default)]
struct Found {
    has_root: bool,
    /// The open elements, each with its `validUntil`.
    open: Vec<(Place, Option<String>)>,
    /// The number of entities so far, and the last one's `entityID`.
    entity: (usize, String),
    /// The value of `entity` for the identity provider.
    provider: Option<(usize, String)>,
    valid_until: Option<Timestamp>,
    encoded: String,
    /// The certificates of the current key.
    chain: Vec<Certificate>,
    signing: Vec<Certificate>,
}

impl Found {
    fn place(&self) -> Option<Place> {
        self.open.last().map(|(place, _)| *place)
    }

    fn enter(&mut self, namespace: &str, element: &BytesStart<'_>) -> Result<(), Cause> {
        let name = element.local_name();
        let place = match (self.place(), namespace, name.as_ref()) {
            (None, ..) if self.has_root => return Err("the document has a second root element"),
            (None | Some(Place::Entities), METADATA, "EntitiesDescriptor") => Place::Entities,
            (None | Some(Place::Entities), METADATA, "EntityDescriptor") => Place::Entity,
            (None, ..) => {
                return Err("the root is not a SAML 2.0 EntityDescriptor or EntitiesDescriptor");
            }
            (Some(Place::Entity), METADATA, "IDPSSODescriptor") => Place::IdentityProvider,
            (Some(Place::IdentityProvider), METADATA, "KeyDescriptor") => {
                match attribute(element, "use")?.as_deref() {
                    None | Some("signing") => Place::SigningKey,
                    Some(_) => Place::Elsewhere,
                }
            }
            (Some(Place::SigningKey), SIGNATURE, "KeyInfo") => Place::KeyInfo,
            (Some(Place::KeyInfo), SIGNATURE, "X509Data") => Place::X509Data,
            (Some(Place::X509Data), SIGNATURE, "X509Certificate") => Place::Certificate,
            (Some(Place::Certificate), ..) => return Err("X509Certificate contains an element"),
            (Some(_), ..) => Place::Elsewhere,
        };
        self.has_root = true;
        let expires = matches!(place, Place::Entities | Place::Entity | Place::IdentityProvider);
        self.open.push((place, if expires { attribute(element, "validUntil")? } else { None }));
        if self.open.len() > DEPTH_MAX {
            return Err("elements are nested more than 32 deep");
        }
        if place == Place::Entity {
            self.entity = (self.entity.0 + 1, attribute(element, "entityID")?.unwrap_or_default());
        }
        if place == Place::IdentityProvider {
            self.enter_provider()?;
        }
        Ok(())
    }

    /// Selects the current entity. It inherits the `validUntil` of every enclosing element.
    fn enter_provider(&mut self) -> Result<(), Cause> {
        if self.provider.get_or_insert_with(|| self.entity.clone()).0 != self.entity.0 {
            return Err("several entities are identity providers; upload each one separately");
        }
        for until in self.open.iter().filter_map(|(_, until)| until.as_deref()) {
            let until = moment(until.trim());
            let until = until.ok_or("validUntil is not a UTC time like 2030-01-01T00:00:00Z")?;
            self.valid_until = Some(self.valid_until.map_or(until, |other| other.min(until)));
        }
        Ok(())
    }

    fn leave(&mut self) -> Result<(), Cause> {
        match self.open.pop() {
            Some((Place::Certificate, _)) => self.end_certificate()?,
            Some((Place::X509Data, _)) => self.end_chain(),
            Some(_) | None => {}
        }
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), Cause> {
        match self.place() {
            Some(Place::Certificate) => self.encoded.push_str(text),
            None if !text.trim().is_empty() => return Err("text is outside the root element"),
            Some(_) | None => {}
        }
        Ok(())
    }

    fn end_certificate(&mut self) -> Result<(), Cause> {
        let mut encoded = std::mem::take(&mut self.encoded);
        encoded.retain(|c| !c.is_whitespace());
        let der = STANDARD.decode(encoded);
        let der = der.map_err(|_| "X509Certificate must be base64 without BEGIN and END lines")?;
        let certificate = Certificate::parse_der(&der);
        self.chain.push(certificate.ok_or("X509Certificate is not a valid X.509 certificate")?);
        Ok(())
    }

    /// One certificate has the key, others may be those that vouch for it (XML Signature 4.4.4):
    /// what they sign is no assertion.
    fn end_chain(&mut self) {
        let chain = std::mem::take(&mut self.chain);
        let vouches = |one: &Certificate| {
            chain.iter().any(|other| other.is_issued_by(one) && !one.is_issued_by(other))
        };
        self.signing.extend(chain.iter().filter(|one| !vouches(one)).cloned());
    }

    fn finish(self) -> Result<SamlMetadata, Cause> {
        let Self { provider, valid_until, signing, .. } = self;
        let (_, entity_id) = provider.ok_or("no entity has an IDPSSODescriptor")?;
        if !(1..=ENTITY_ID_CHARS_MAX).contains(&entity_id.chars().count()) {
            return Err("the identity provider needs an entityID of 1 to 1024 characters");
        }
        let expires = signing.iter().map(Certificate::expires).max();
        let expires = expires.ok_or("the IDPSSODescriptor has no signing certificate")?;
        let expires = valid_until.map_or(expires, |until| until.min(expires));
        Ok(SamlMetadata { entity_id, signing, expires })
    }
}

/// Returns the value of an attribute that has no prefix.
fn attribute(element: &BytesStart<'_>, name: &str) -> Result<Option<String>, Cause> {
    let mut found = None;
    for attribute in element.attributes() {
        let attribute = attribute.map_err(|_| "an attribute is malformed or repeated")?;
        if attribute.key.as_ref() == name {
            let value = attribute.normalized_value(XmlVersion::Implicit1_0);
            let value = value.map_err(|_| "an attribute has an unknown entity or a bare `&`")?;
            found = Some(value.into_owned());
        }
    }
    Ok(found)
}

/// A moment of XML Schema, in UTC; fractions of a second are passed over.
pub(crate) fn moment(text: &str) -> Option<Timestamp> {
    let Some((whole, fraction)) = text.split_once('.') else {
        return Timestamp::parse_iso8601(text);
    };
    let digits = fraction.strip_suffix('Z')?;
    let digits = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| Timestamp::parse_iso8601(&format!("{whole}Z")))?
}

#[cfg(test)]
mod tests {
    use super::*;

    const METADATA_1: &str = include_str!("../../testdata/metadata-1.xml");

    #[test]
    fn a_document_tells_its_entity_its_keys_and_its_end() {
        let SamlMetadata { entity_id, signing, expires } = parse(METADATA_1).unwrap();
        assert_eq!(entity_id, "https://idp.example.com/saml?a=1&b=2");
        // Of the keys those that are for signatures, or for anything.
        assert_eq!(signing.len(), 2);
        assert_eq!(expires.to_string(), "2090-01-01T00:00:00Z");
        let unlimited = METADATA_1.replace(r#" validUntil="2090-01-01T00:00:00.5Z""#, "");
        assert_eq!(parse(&unlimited).unwrap().expires.to_string(), "2120-01-01T00:00:00Z");
    }

    #[test]
    fn who_vouches_for_a_key_signs_nothing() {
        let body = |pem: &str| pem.lines().filter(|l| !l.starts_with('-')).collect::<String>();
        let one = |pem: &str| format!("<ds:X509Certificate>{}</ds:X509Certificate>", body(pem));
        let issued = include_str!("../../testdata/issued.pem");
        let chain = include_str!("../../testdata/issued.chain.pem");
        let chain = chain.trim().split_inclusive("-----END CERTIFICATE-----").map(one);
        let all = one(issued) + &chain.collect::<String>();
        let (before, rest) = METADATA_1.split_once("<ds:X509Certificate>").unwrap();
        let (_, after) = rest.split_once("</ds:X509Certificate>").unwrap();
        let signing = parse(&format!("{before}{all}{after}")).unwrap().signing;
        assert_eq!(signing.len(), 2);
        assert_eq!(signing.first(), Certificate::parse(issued).as_ref());
    }

    #[test]
    fn what_is_no_metadata_of_one_provider_is_refused() {
        let without = |a: &str| METADATA_1.replace(a, "");
        let with = |a: &str, b: &str| METADATA_1.replacen(a, b, 1);
        let deep = "<x>".repeat(DEPTH_MAX) + &"</x>".repeat(DEPTH_MAX);
        let twice = METADATA_1.trim_start_matches(r#"<?xml version="1.0"?>"#).repeat(2);
        for (why, text) in [
            ("nothing", String::new()),
            ("text", "idp.example.com".to_owned()),
            ("a document type", format!("<!DOCTYPE a [<!ENTITY b \"c\">]>{METADATA_1}")),
            ("another namespace", with("SAML:2.0:metadata", "SAML:1.0:metadata")),
            ("an undeclared prefix", with("<md:Organization>", "<x:y/><md:Organization>")),
            ("no entity id", with("entityID", "id")),
            ("an empty entity id", with("https://idp.example.com/saml?a=1&amp;b=2", "")),
            ("an entity of its own", with("a=1&amp;b=2", "a=1&b;")),
            ("no provider", with("<md:IDPSSODescriptor", "<md:SPSSODescriptor")),
            ("no keys", without("X509Certificate")),
            ("a key that is none", with("MII", "AII")),
            ("an element in a key", with("MII", "<a/>MII")),
            ("an entity in a key", with("MII", "&m;II")),
            ("an end that is none", with("2090-01-01T00:00:00.5Z", "soon")),
            ("an open element", with("</md:EntityDescriptor>", "")),
            ("two of them", twice),
            ("text behind", format!("{METADATA_1}more")),
            ("depth", with("<md:Organization>", &format!("{deep}<md:Organization>"))),
            ("an attribute twice", with("entityID", r#"entityID="a" entityID"#)),
        ] {
            assert!(parse(&text).is_err(), "{why}");
        }
    }
}
