//! Signatures of SAML responses: XML Signature in the one profile that SAML has (SAML 2.0 core,
//! 5.4), with hashes that are not weak.
//!
//! **Invariants.** A signature is a child of what it signs, which its one reference names; nothing
//! is ever looked up by an id. It is verified with keys that are given, never with its own
//! `KeyInfo`. What comes out is the text that was signed, in canonical form, so that nobody can
//! read anything else. Every signature of a document must be good. Document types, comments and
//! processing instructions are refused: what people see, what is signed and what is read are one.
//! What was encrypted counts as if it had stood in its place in clear, and is held to the same.
//!
//! **Must not know:** assertions' meaning, who is trusted, ciphers.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::{
    digest,
    signature::{self, UnparsedPublicKey, VerificationAlgorithm},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bergshamra_c14n::{C14nMode, canonicalize_doc};
use bergshamra_xml::NodeSet;
use uppsala::{Document, NodeId, NodeKind, Parser};

use super::xml_encryption::Encrypted;

const SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#";
const ENVELOPED: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";
const EXCLUSIVE: &str = "http://www.w3.org/2001/10/xml-exc-c14n#";
const ASSERTION: &str = "urn:oasis:names:tc:SAML:2.0:assertion";
const PROTOCOL: &str = "urn:oasis:names:tc:SAML:2.0:protocol";

/// The prefix of an element that is put around what was decrypted. Who declares it is refused.
const OWN_PREFIX: &str = "decrypted";

/// What is signed of a response alone declares no prefix that only the encrypted assertion uses
/// (Exclusive XML Canonicalization 1.0, 3). By these two every provider means the same: the types
/// of attributes' values (XML Schema).
const TYPE_PREFIXES: [(&str, &str); 2] = [
    ("xs", "http://www.w3.org/2001/XMLSchema"),
    ("xsi", "http://www.w3.org/2001/XMLSchema-instance"),
];

/// Elements around one, at most.
const DEPTH_MAX: u32 = 32;
/// Attributes of an element, at most: the parser compares each with all others.
const ATTRIBUTES_MAX: usize = 256;
/// Prefixes that a signature may name as significant, at most, and the bytes of their list: each
/// costs at each element.
const PREFIXES_MAX: usize = 16;
const PREFIXES_BYTES_MAX: usize = 256;
/// Nodes of what a signature says of itself, at most: it is put in its canonical form before any
/// key has verified anything.
const INFO_NODES_MAX: usize = 64;

/// The rule that a response breaks. It is constant, so it cannot leak the response.
pub(super) type Cause = &'static str;

const LAYOUT: Cause = "the Signature element has missing, extra or malformed parts";
const UNSIGNED: Cause = "neither the response nor the assertion is signed";
const NOT_EXCLUSIVE: Cause = "the signature must use exclusive canonicalization without comments";

/// What a key verified.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Signed {
    /// The assertion, or the response if the assertion has no signature of its own.
    pub(super) text: String,
    /// The key.
    pub(super) key: Vec<u8>,
}

/// What a response brings.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Brought {
    /// An assertion that a key verified.
    Clear(Signed),
    /// One that is to be decrypted first.
    Sealed(Sealed),
}

/// A response whose assertion is encrypted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sealed {
    /// The assertion; an error if its encryption is not supported.
    pub(super) assertion: Result<Encrypted, Cause>,
    /// The response as it came.
    response: String,
    /// What was signed of it, if it has a signature of its own.
    whole: Option<Signed>,
}

/// Verifies a response with one assertion by these keys: the bits of public keys as certificates
/// have them.
pub(super) fn verified(response: &str, keys: &[Vec<u8>]) -> Result<Brought, Cause> {
    let document = parse(response)?;
    let Places { root, assertion, is_sealed, signatures } = survey(&document)?;
    let whole = own(&document, root, &signatures, keys)?;
    if is_sealed {
        let assertion = Encrypted::read(&document, assertion);
        let response = response.to_owned();
        return Ok(Brought::Sealed(Sealed { assertion, response, whole }));
    }
    // The assertion's own is the narrower.
    own(&document, assertion, &signatures, keys)?.or(whole).map(Brought::Clear).ok_or(UNSIGNED)
}

impl Sealed {
    /// Whether the ciphertext is as the provider signed it.
    pub(super) fn is_signed(&self) -> bool {
        self.whole.is_some()
    }

    /// What was signed of the response, now that its assertion is known in clear.
    pub(super) fn opened(self, plain: &str, keys: &[Vec<u8>]) -> Result<Signed, Cause> {
        let response = in_clear(&self.response, plain)?;
        let document = parse(&response)?;
        let Places { assertion, signatures, .. } = survey(&document)?;
        if let Some(signed) = own(&document, assertion, &signatures, keys)? {
            return Ok(signed);
        }
        let Signed { text, key } = self.whole.ok_or(UNSIGNED)?;
        Ok(Signed { text: in_clear(&text, plain)?, key })
    }
}

/// A response with nothing in it but a text where another has its encrypted assertion, if that then
/// is an assertion. Prefixes mean what they mean there: not everybody who encrypts says it again.
fn in_clear(response: &str, plain: &str) -> Result<String, Cause> {
    let document = parse(response)?;
    let Places { assertion, .. } = survey(&document)?;
    let mut prefixes = BTreeMap::new();
    for around in [assertion].into_iter().chain(document.ancestors(assertion)) {
        let declared = document.element(around).map(|element| &element.namespace_declarations);
        for (prefix, namespace) in declared.into_iter().flatten() {
            prefixes.entry(prefix.as_ref()).or_insert(namespace.as_ref());
        }
    }
    for (prefix, namespace) in TYPE_PREFIXES {
        prefixes.entry(prefix).or_insert(namespace);
    }
    let mut clear = format!("<{OWN_PREFIX}:Response xmlns:{OWN_PREFIX}=\"{PROTOCOL}\"");
    for (prefix, namespace) in prefixes {
        let colon = if prefix.is_empty() { "" } else { ":" };
        let namespace = namespace.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
        clear.extend([" xmlns", colon, prefix, "=\"", &namespace, "\""]);
    }
    clear.extend([">", plain, "</", OWN_PREFIX, ":Response>"]);
    let is_sealed = survey(&parse(&clear)?)?.is_sealed;
    (!is_sealed).then_some(clear).ok_or("the assertion is encrypted twice")
}

fn require(holds: bool, cause: Cause) -> Result<(), Cause> {
    if holds { Ok(()) } else { Err(cause) }
}

fn parse(response: &str) -> Result<Document<'_>, Cause> {
    // No value has a `<` in it, so that what is between two holds at least the attributes of one.
    let many = |part: &str| part.bytes().filter(|byte| *byte == b'=').count() > ATTRIBUTES_MAX;
    require(!response.split('<').any(many), "an element has more than 256 attributes")?;
    let parsed = Parser::new().with_forbid_dtd(true).with_max_depth(DEPTH_MAX).parse(response);
    parsed.map_err(|_| match response.contains("<!DOCTYPE") {
        true => "a DOCTYPE is not allowed",
        false => "the XML is not well-formed, or is nested more than 32 deep",
    })
}

struct Places {
    /// The response.
    root: NodeId,
    assertion: NodeId,
    /// Whether the assertion is encrypted.
    is_sealed: bool,
    signatures: Vec<NodeId>,
}

/// Finds the one assertion, which is a child of the response, and the signatures, which are
/// children of either. Refuses any ambiguous structure.
fn survey(document: &Document<'_>) -> Result<Places, Cause> {
    let root = document.document_element().filter(|root| is(document, *root, PROTOCOL, "Response"));
    let root = root.ok_or("the root element is not a SAML 2.0 Response")?;
    let (mut assertions, mut signatures) = (Vec::new(), Vec::new());
    let mut ids = BTreeSet::new();
    for node in document.descendants(document.root()) {
        let element = match document.node_kind(node).ok_or("the XML is not well-formed")? {
            NodeKind::Element(element) => element,
            NodeKind::Text(_) | NodeKind::CData(_) | NodeKind::Document => continue,
            NodeKind::Comment(_) | NodeKind::ProcessingInstruction(_) | NodeKind::Attribute(..) => {
                return Err("comments and processing instructions are not allowed");
            }
        };
        // Whatever their namespaces are.
        match element.name.local_name.as_ref() {
            "Assertion" | "EncryptedAssertion" => assertions.push(node),
            "Signature" => signatures.push(node),
            _ => {}
        }
        let id = |name: &str| ["id", "assertionid"].contains(&name.to_ascii_lowercase().as_str());
        for attribute in element.attributes.iter().filter(|one| id(&one.name.local_name)) {
            require(ids.insert(attribute.value.as_ref()), "two elements have the same ID")?;
        }
    }
    require(!assertions.is_empty(), "the response has no assertion; check its StatusCode")?;
    let [assertion] = assertions.try_into().map_err(|_| "the response has several assertions")?;
    let at_root = document.parent(assertion) == Some(root);
    let named = |name| is(document, assertion, ASSERTION, name);
    let is_sealed = named("EncryptedAssertion");
    let placed = signatures.iter().all(|one| {
        document.parent(*one).is_some_and(|parent| parent == root || parent == assertion)
    });
    require(at_root, "the assertion is not a child of the response")?;
    require(is_sealed || named("Assertion"), "the assertion is not in the SAML 2.0 namespace")?;
    require(placed, "a signature is not a child of the response or the assertion")?;
    Ok(Places { root, assertion, is_sealed, signatures })
}

/// Verifies an element's own signature. Returns `None` if the element is unsigned.
fn own(
    document: &Document<'_>,
    place: NodeId,
    signatures: &[NodeId],
    keys: &[Vec<u8>],
) -> Result<Option<Signed>, Cause> {
    let mut own = signatures.iter().filter(|one| document.parent(**one) == Some(place));
    match (own.next(), own.next()) {
        (None, _) => Ok(None),
        (Some(signature), None) => verify(document, place, *signature, keys).map(Some),
        (Some(_), Some(_)) => Err("an element has several signatures"),
    }
}

/// Verifies the signature of the element around it.
fn verify(
    document: &Document<'_>,
    around: NodeId,
    signature: NodeId,
    keys: &[Vec<u8>],
) -> Result<Signed, Cause> {
    require(is(document, signature, SIGNATURE, "Signature"), LAYOUT)?;
    let bare = || parts(document, signature, ["SignedInfo", "SignatureValue"]);
    let with_key = parts(document, signature, ["SignedInfo", "SignatureValue", "KeyInfo"]);
    let [info, value] =
        with_key.map(|[info, value, _]| [info, value]).or_else(bare).ok_or(LAYOUT)?;
    let names = ["CanonicalizationMethod", "SignatureMethod", "Reference"];
    let [form, method, reference] = parts(document, info, names).ok_or(LAYOUT)?;
    require(document.descendants(info).len() <= INFO_NODES_MAX, "SignedInfo has over 64 nodes")?;
    let (message, value) =
        (canonical(document, info, None, form)?, decoded(document, value).ok_or(LAYOUT)?);
    let algorithm = plain_algorithm(document, method)
        .and_then(signature_algorithm)
        .ok_or("SignatureMethod must be RSA with SHA-256/384/512 or ECDSA with SHA-256/384")?;
    let verifies = |key: &&Vec<u8>| {
        UnparsedPublicKey::new(algorithm, key).verify(message.as_bytes(), &value).is_ok()
    };
    let key = keys.iter().find(verifies).cloned().ok_or(
        "no signing certificate in the provider's metadata verifies the signature (Writ tries the \
         first 8, and RSA keys need 2048 bits)",
    )?;
    Ok(Signed { text: referenced(document, reference, around, signature)?, key })
}

/// What a reference is about, if that is the element around the signature, as it was signed.
fn referenced(
    document: &Document<'_>,
    reference: NodeId,
    around: NodeId,
    signature: NodeId,
) -> Result<String, Cause> {
    let id = attribute(document, around, "ID").filter(|id| !id.is_empty());
    let target = attribute(document, reference, "URI").and_then(|uri| uri.strip_prefix('#'));
    require(id.is_some() && target == id, "the Reference URI is not the signed element's ID")?;
    let names = ["Transforms", "DigestMethod", "DigestValue"];
    let [transforms, method, value] = parts(document, reference, names).ok_or(LAYOUT)?;
    let expected = "the transforms must be enveloped-signature and exclusive canonicalization";
    let [enveloped, form] =
        parts(document, transforms, ["Transform", "Transform"]).ok_or(expected)?;
    require(plain_algorithm(document, enveloped) == Some(ENVELOPED), expected)?;
    let text = canonical(document, around, Some(signature), form)?;
    let algorithm = plain_algorithm(document, method)
        .and_then(digest_algorithm)
        .ok_or("DigestMethod must be SHA-256, SHA-384 or SHA-512")?;
    let digest = digest::digest(algorithm, text.as_bytes());
    (digest.as_ref() == decoded(document, value).ok_or(LAYOUT)?)
        .then_some(text)
        .ok_or("the content changed after it was signed")
}

fn signature_algorithm(name: &str) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match name {
        "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256" => {
            &signature::RSA_PKCS1_2048_8192_SHA256
        }
        "http://www.w3.org/2001/04/xmldsig-more#rsa-sha384" => {
            &signature::RSA_PKCS1_2048_8192_SHA384
        }
        "http://www.w3.org/2001/04/xmldsig-more#rsa-sha512" => {
            &signature::RSA_PKCS1_2048_8192_SHA512
        }
        "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256" => {
            &signature::ECDSA_P256_SHA256_FIXED
        }
        "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha384" => {
            &signature::ECDSA_P384_SHA384_FIXED
        }
        _ => return None,
    })
}

fn digest_algorithm(name: &str) -> Option<&'static digest::Algorithm> {
    Some(match name {
        "http://www.w3.org/2001/04/xmlenc#sha256" => &digest::SHA256,
        "http://www.w3.org/2001/04/xmldsig-more#sha384" => &digest::SHA384,
        "http://www.w3.org/2001/04/xmlenc#sha512" => &digest::SHA512,
        _ => return None,
    })
}

/// The canonical text of an element, without another that is in it, as `method` asks for it.
fn canonical(
    document: &Document<'_>,
    element: NodeId,
    without: Option<NodeId>,
    method: NodeId,
) -> Result<String, Cause> {
    require(attribute(document, method, "Algorithm") == Some(EXCLUSIVE), NOT_EXCLUSIVE)?;
    let prefixes: Vec<&str> = match children(document, method).as_slice() {
        [] => Vec::new(),
        [list] if is(document, *list, EXCLUSIVE, "InclusiveNamespaces") => {
            let list = attribute(document, *list, "PrefixList").ok_or(LAYOUT)?;
            require(list.len() <= PREFIXES_BYTES_MAX, "PrefixList is longer than 256 bytes")?;
            list.split_ascii_whitespace().collect()
        }
        _ => return Err(LAYOUT),
    };
    require(prefixes.len() <= PREFIXES_MAX, "PrefixList has more than 16 prefixes")?;
    let mut nodes = NodeSet::tree_without_comments(element, document);
    if let Some(without) = without {
        nodes = nodes.subtract(&NodeSet::tree_without_comments(without, document));
    }
    let bytes = canonicalize_doc(document, C14nMode::Exclusive, Some(&nodes), &prefixes).ok();
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).ok_or("canonicalization failed")
}

/// Whether a node is the element with this name.
pub(super) fn is(document: &Document<'_>, node: NodeId, namespace: &str, name: &str) -> bool {
    document.element(node).is_some_and(|element| element.matches_name_ns(namespace, name))
}

/// The elements in another.
pub(super) fn children(document: &Document<'_>, element: NodeId) -> Vec<NodeId> {
    let all = document.children_iter(element);
    all.filter(|node| document.element(*node).is_some()).collect()
}

/// The elements in one of a signature's, which must be these.
fn parts<const N: usize>(
    document: &Document<'_>,
    element: NodeId,
    names: [&str; N],
) -> Option<[NodeId; N]> {
    let parts: [NodeId; N] = children(document, element).try_into().ok()?;
    let is = |(part, name): (&NodeId, &str)| {
        document.element(*part).is_some_and(|element| element.matches_name_ns(SIGNATURE, name))
    };
    parts.iter().zip(names).all(is).then_some(parts)
}

/// An attribute without a namespace.
pub(super) fn attribute<'a>(
    document: &'a Document<'_>,
    element: NodeId,
    name: &str,
) -> Option<&'a str> {
    let mut attributes = document.element(element)?.attributes.iter();
    attributes.find(|one| one.name.matches(None, name)).map(|one| one.value.as_ref())
}

/// The algorithm of an element that says nothing else about it.
pub(super) fn plain_algorithm<'a>(document: &'a Document<'_>, element: NodeId) -> Option<&'a str> {
    children(document, element).is_empty().then(|| attribute(document, element, "Algorithm"))?
}

pub(super) fn decoded(document: &Document<'_>, element: NodeId) -> Option<Vec<u8>> {
    children(document, element).is_empty().then_some(())?;
    let mut text = document.text_content_deep(element);
    text.retain(|c| !c.is_ascii_whitespace());
    STANDARD.decode(text).ok()
}

#[cfg(test)]
mod tests;
