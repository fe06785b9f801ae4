//! Signatures and canonical texts are libxmlsec1's and libxml2's: `testdata/make_saml.py`.

use serde_json::Value;
use x509_parser::{parse_x509_certificate, pem::parse_x509_pem};

use super::*;

/// What was signed of a response whose assertion is in clear.
fn signed(response: &str, keys: &[Vec<u8>]) -> Option<Signed> {
    match verified(response, keys).ok()? {
        Brought::Clear(signed) => Some(signed),
        Brought::Sealed(_) => None,
    }
}

fn golden() -> Vec<(String, String, Option<String>)> {
    let cases: Vec<Value> =
        serde_json::from_str(include_str!("../../../../testdata/saml.json")).unwrap();
    let text = |case: &Value, name: &str| case[name].as_str().map(str::to_owned);
    let case = |case| {
        (text(&case, "name").unwrap(), text(&case, "response").unwrap(), text(&case, "signed"))
    };
    cases.into_iter().map(case).collect()
}

fn response(name: &str) -> String {
    golden().into_iter().find(|(other, ..)| other == name).unwrap().1
}

/// The provider's keys: the second is that which signs.
fn keys() -> Vec<Vec<u8>> {
    let key = |pem: &str| {
        let (_, pem) = parse_x509_pem(pem.as_bytes()).unwrap();
        let (_, certificate) = parse_x509_certificate(&pem.contents).unwrap();
        certificate.public_key().subject_public_key.data.to_vec()
    };
    vec![
        key(include_str!("../../../../../identity/testdata/certificate-3.pem")),
        key(include_str!("../../../../../identity/testdata/certificate-1.pem")),
    ]
}

#[test]
fn what_counts_is_what_was_signed_in_its_canonical_form() {
    let keys = keys();
    for (name, response, expected) in golden() {
        let found = signed(&response, &keys);
        assert_eq!(found.as_ref().map(|found| &found.text), expected.as_ref(), "{name}");
        assert!(found.is_none_or(|found| found.key == keys[1]), "{name}");
        assert_eq!(signed(&response, &keys[..1]), None, "{name}");
    }
}

#[test]
fn nothing_of_what_is_signed_can_be_changed() {
    let (good, keys) = (response("assertion"), keys());
    let begin = good.find("<a:Assertion").unwrap();
    let end = good.find("</p:Response>").unwrap();
    let expected = signed(&good, &keys).unwrap().text;
    for at in (begin..end).step_by(3) {
        let mut changed = good.clone().into_bytes();
        changed[at] = if changed[at] == b'a' { b'b' } else { b'a' };
        // What the signature itself shows beside what it signs, such as its certificate, may change:
        // nothing comes of it.
        let text = String::from_utf8(changed).ok();
        let found = text.as_ref().and_then(|text| signed(text, &keys));
        assert!(found.is_none_or(|found| found.text == expected), "{at}: {}", &good[at..]);
    }
}

/// Parts of good responses are left out, repeated and put elsewhere, and what parsers trip over is
/// put in between.
#[test]
fn whatever_is_made_of_good_responses_what_was_signed_comes_of_it_or_nothing() {
    let words = "<|>|&|\"|&#0;|&#x110000;|]]>|<![CDATA[|<!--|<?|</|\r| xmlns=''|\u{feff}";
    let words: Vec<&str> = words.split('|').collect();
    let (keys, good) = (keys(), golden());
    let signed_texts: BTreeSet<&String> = good.iter().filter_map(|one| one.2.as_ref()).collect();
    let mut random = fastrand::Rng::with_seed(1);
    for number in 0..2_000 {
        let mut text = good[random.usize(..good.len())].1.clone();
        for _ in 0..=random.usize(..3) {
            let cut = |random: &mut fastrand::Rng, text: &str| {
                let tags: Vec<usize> = text.match_indices('<').map(|(at, _)| at).collect();
                let at = match random.usize(..2) {
                    0 if !tags.is_empty() => tags[random.usize(..tags.len())],
                    _ => random.usize(..text.len() + 1),
                };
                text.floor_char_boundary(at)
            };
            let (a, b) = (cut(&mut random, &text), cut(&mut random, &text));
            let (from, to) = (a.min(b), a.max(b));
            let part = text[from..to].to_owned();
            match random.usize(..3) {
                0 => text.replace_range(from..to, ""),
                1 => text.insert_str(cut(&mut random, &text), &part),
                _ => text.insert_str(from, words[random.usize(..words.len())]),
            }
        }
        let found = signed(&text, &keys).map(|found| found.text);
        assert!(
            found.as_ref().is_none_or(|found| signed_texts.contains(found)),
            "{number}: {text}"
        );
    }
}

/// A good response's parts: what is before its assertion, the assertion and its signature.
fn parts(response: &str) -> (&str, &str, &str) {
    let assertion = &response[response.find("<a:Assertion").unwrap()..];
    let assertion = &assertion[..assertion.find("</p:Response>").unwrap()];
    let signature = &assertion[assertion.find("<ds:Signature").unwrap()..];
    let end = signature.find("</ds:Signature>").unwrap() + "</ds:Signature>".len();
    (&response[..response.find("<a:Assertion").unwrap()], assertion, &signature[..end])
}

/// `inner` behind the first issuer of `outer`, where signatures are.
fn inside(outer: &str, inner: &str) -> String {
    outer.replacen("</a:Issuer>", &format!("</a:Issuer>{inner}"), 1)
}

/// A signature with content of its own, which is nobody's in particular.
fn with_object(signature: &str, content: &str) -> String {
    let object = format!("<ds:Object>{content}</ds:Object></ds:Signature>");
    signature.replace("</ds:Signature>", &object)
}

/// The attacks that "On Breaking SAML" (Somorovsky et al., 2012) numbers: a good signature stays,
/// and what it is about moves to where nobody looks.
#[test]
fn a_signature_cannot_be_wrapped() {
    let (keys, good, whole) = (keys(), response("assertion"), response("response"));
    let (head, assertion, signature) = parts(&good);
    let unsigned = assertion.replace(signature, "");
    let evil = unsigned.replace("bob", "eve");
    let close = |content: &[&str]| format!("{head}{}</p:Response>", content.concat());
    assert!(signed(&close(&[assertion]), &keys).is_some());
    let check = |attack: u8, response: String| {
        assert_eq!(signed(&response, &keys), None, "{attack}: {response}");
    };
    // One id for both, or one each.
    for evil in [evil.clone(), evil.replace(r#"ID="a""#, r#"ID="e""#)] {
        check(3, close(&[&evil, assertion]));
        check(3, close(&[assertion, &evil]));
        check(4, close(&[&inside(&evil, assertion)]));
        check(5, close(&[&inside(&evil, signature), &unsigned]));
        check(6, close(&[&inside(&evil, &with_object(signature, &unsigned))]));
        for hidden in [assertion, &unsigned] {
            let extensions = format!("<p:Extensions>{hidden}</p:Extensions>");
            check(7, close(&[&extensions, &evil]));
            check(7, close(&[&extensions, &inside(&evil, signature)]));
        }
        let object = format!("<ds:Object>{unsigned}</ds:Object>");
        check(8, close(&[&inside(&evil, &inside(signature, &object))]));
        check(8, close(&[&inside(&evil, &format!("{signature}{object}"))]));
    }
    let begin = whole.find("<ds:Signature").unwrap();
    let end = whole.find("</ds:Signature>").unwrap() + "</ds:Signature>".len();
    let (signature, unsigned) = (&whole[begin..end], [&whole[..begin], &whole[end..]].concat());
    let evil = unsigned.replace("bob", "eve");
    for evil in [evil.clone(), evil.replace(r#"ID="r""#, r#"ID="e""#)] {
        check(1, inside(&evil, &with_object(signature, &unsigned)));
        check(2, inside(&evil, &format!("{unsigned}{signature}")));
    }
}

#[test]
fn what_could_be_read_in_two_ways_is_refused() {
    let (good, keys) = (response("assertion"), keys());
    let with = |a: &str, b: &str| {
        let changed = good.replacen(a, b, 1);
        assert_ne!(changed, good, "{a}");
        changed
    };
    let (_, assertion, signature) = parts(&good);
    let listed = |names: String| {
        let list =
            format!(r#"<n:InclusiveNamespaces xmlns:n="{EXCLUSIVE}" PrefixList="{names}"/>"#);
        let open = format!(r#"<ds:CanonicalizationMethod Algorithm="{EXCLUSIVE}""#);
        with(&format!("{open}/>"), &format!("{open}>{list}</ds:CanonicalizationMethod>"))
    };
    for (why, response) in [
        ("no response", assertion.to_owned()),
        ("no signature", good.replace(signature, "")),
        ("a comment", with("bob", "bob<!-- -->")),
        ("a comment outside", format!("{good}<!-- -->")),
        ("an instruction", with("bob", "bob<?x y?>")),
        ("a document type", format!("<!DOCTYPE a>{good}")),
        ("an entity", format!("<!DOCTYPE a [<!ENTITY b \"c\">]>{}", with("bob", "&b;"))),
        ("one id twice", with(r#"ID="r""#, r#"ID="a""#)),
        ("one id twice in another spelling", with("<p:Status/>", r#"<p:Status Id="a"/>"#)),
        ("an encrypted assertion", with("<p:Status/>", "<a:EncryptedAssertion/>")),
        ("two signatures", with(signature, &format!("{signature}{signature}"))),
        ("an object", with("</ds:KeyInfo>", "</ds:KeyInfo><ds:Object/>")),
        ("another reference", with("URI=\"#a\"", "URI=\"#r\"")),
        ("the whole document", with("URI=\"#a\"", "URI=\"\"")),
        ("another place", with("URI=\"#a\"", "URI=\"https://idp.example.com\"")),
        ("depth", with("<p:Status/>", &("<p:a>".repeat(40) + &"</p:a>".repeat(40)))),
        ("many prefixes", listed("n ".repeat(PREFIXES_MAX + 1))),
        ("a long prefix", listed("n".repeat(PREFIXES_BYTES_MAX + 1))),
        ("attributes without end", {
            let attributes = (0..=ATTRIBUTES_MAX).map(|n| format!(" n{n}=''"));
            with("<p:Status/>", &format!("<p:Status{}/>", attributes.collect::<String>()))
        }),
        ("nothing", String::new()),
        ("no XML", "a".to_owned()),
        ("half", good[..good.len() / 2].to_owned()),
    ] {
        assert_eq!(signed(&response, &keys), None, "{why}");
    }
    // What nobody signed may say anything, since nobody reads it.
    assert!(signed(&with("<p:Status/>", "<p:Status>x</p:Status>"), &keys).is_some());
}
