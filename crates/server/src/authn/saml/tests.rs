//! Encrypted responses are libxmlsec1's: `testdata/make_encrypted_saml.py`.

use std::time::Duration;

use model::Secret;
use serde_json::Value;
use tokio::time::timeout;
use x509_parser::pem::parse_x509_pem;

use super::*;

const SIGNS: &str = include_str!("../../../../identity/testdata/certificate-1.pem");
const DECRYPTS: &str = include_str!("../../../../identity/testdata/certificate-2.key");
const OTHER: &str = include_str!("../../../../identity/testdata/certificate-1.key");

fn cases() -> Vec<Value> {
    serde_json::from_str(include_str!("../../../testdata/saml-encrypted.json")).unwrap()
}

fn response(name: &str) -> String {
    let cases = cases();
    let case = cases.iter().find(|case| case["name"] == name).unwrap();
    case["response"].as_str().unwrap().to_owned()
}

fn signing() -> Vec<Vec<u8>> {
    let (_, pem) = parse_x509_pem(SIGNS.as_bytes()).unwrap();
    let certificate = pem.parse_x509().unwrap();
    vec![certificate.public_key().subject_public_key.data.to_vec()]
}

/// A key as `identity` keeps it: PKCS #1, DER.
fn decryption(pem: &str) -> DecryptionKey {
    use rsa::{PrivateKey, pkcs1::EncodeRsaPrivateKey as _, pkcs8::DecodePrivateKey as _};
    let key = PrivateKey::from_pkcs8_pem(pem).unwrap().to_pkcs1_der().unwrap();
    DecryptionKey(Secret::new(key.as_bytes().to_vec()))
}

fn said(decryption: &[DecryptionKey], response: &str) -> Result<String, AssertionRefusal> {
    let signing = signing();
    let Ok(Brought::Sealed(sealed)) = verified(response, &signing) else {
        return Err(AssertionRefusal::Signature);
    };
    let signed = open(sealed, &signing, decryption)?;
    assert_eq!(signed.key, signing[0]);
    Ok(signed.text)
}

#[test]
fn what_was_encrypted_counts_as_it_was_signed() {
    // A key that is replaced is there beside the one that replaces it.
    let keys = [decryption(OTHER), decryption(DECRYPTS)];
    for case in cases() {
        let (name, response) = (&case["name"], case["response"].as_str().unwrap());
        let found = said(&keys[1..], response);
        if case["good"] == false {
            assert_eq!(found, Err(AssertionRefusal::Encryption), "{name}");
            continue;
        }
        let found = found.unwrap();
        match case["signed"].as_str() {
            Some(signed) => assert_eq!(found, signed, "{name}"),
            None => assert!(found.contains("<a:NameID>bob&amp;"), "{name}: {found}"),
        }
        assert_eq!(said(&keys, response), Ok(found), "{name}");
        assert_eq!(said(&keys[..1], response), Err(AssertionRefusal::Encryption), "{name}");
        assert_eq!(said(&[], response), Err(AssertionRefusal::Encryption), "{name}");
    }
}

/// Anybody can send what is to be decrypted, which takes long.
#[tokio::test]
async fn an_assertion_in_clear_waits_for_no_decryption() {
    let verify = async |secs: f32, response: &str, decryption: fn() -> Vec<DecryptionKey>| {
        let response = Secret::new(STANDARD.encode(response));
        let verified = verify_with(signing(), || Ok(decryption()), response);
        let answer = timeout(Duration::from_secs_f32(secs), verified).await;
        answer.map(|answer| answer.unwrap_err())
    };
    let clear: Vec<Value> =
        serde_json::from_str(include_str!("../../../testdata/saml.json")).unwrap();
    let (clear, sealed) = (clear[0]["response"].as_str().unwrap(), response("for another key"));
    let busy = DECRYPTING.acquire().await.unwrap();
    let refusal = verify(20.0, clear, || panic!("no key is needed")).await.unwrap();
    assert!(format!("{refusal:?}").contains("Malformed"), "{refusal:?}");
    assert!(verify(0.2, &sealed, Vec::new).await.is_err());
    drop(busy);
    let refusal = verify(20.0, &sealed, Vec::new).await.unwrap();
    assert!(format!("{refusal:?}").contains("Encryption"), "{refusal:?}");
}

/// Whoever can change a ciphertext learns nothing from the answer: it is always the same.
#[test]
fn whatever_is_changed_of_what_is_encrypted_the_answer_is_one() {
    let (keys, good) = ([decryption(DECRYPTS)], response("aes128-gcm"));
    let values = good.match_indices("CipherValue>").map(|(at, found)| at + found.len());
    let [key, _, data, _] = values.collect::<Vec<_>>().try_into().unwrap();
    for at in (key..key + 344).step_by(43).chain((data..data + 400).step_by(37)) {
        let mut changed = good.clone().into_bytes();
        changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
        let changed = String::from_utf8(changed).unwrap();
        let found = said(&keys, &changed);
        assert!(changed == good || found == Err(AssertionRefusal::Encryption), "{at}: {found:?}");
    }
    // A text of AES-GCM is not to be had as one of AES-CBC either.
    let weaker = good.replace("2009/xmlenc11#aes128-gcm", "2001/04/xmlenc#aes128-cbc");
    assert_ne!(weaker, good);
    assert_eq!(said(&keys, &weaker), Err(AssertionRefusal::Encryption));
}

/// Anybody can encrypt: what was decrypted is held to what any response is.
#[test]
fn what_was_decrypted_is_not_believed() {
    let (good, unsigned) = (response("only the response is signed"), response("aes256-gcm"));
    let signing = signing();
    let opened = |response: &str, plain: &str| match verified(response, &signing) {
        Ok(Brought::Sealed(sealed)) => {
            sealed.opened(plain, &signing).ok().map(|signed| signed.text)
        }
        other => panic!("{other:?}"),
    };
    let assertion = |more: &str| format!(r#"<a:Assertion ID="x">{more}</a:Assertion>"#);
    // The response's signature covers what the provider encrypted; nothing covers it here.
    assert!(opened(&good, &assertion("")).is_some());
    assert_eq!(opened(&unsigned, &assertion("")), None);
    let signed = said(&[decryption(DECRYPTS)], &unsigned).unwrap();
    assert_eq!(opened(&unsigned, &signed), None, "without its signature");
    for plain in [
        String::new(),
        "text".to_owned(),
        assertion("<!-- -->"),
        assertion(&assertion("")),
        assertion("").repeat(2),
        "<a:EncryptedAssertion/>".to_owned(),
        "<Assertion/>".to_owned(),
        format!("{}</decrypted:Response>", assertion("")),
        format!("<!DOCTYPE a>{}", assertion("")),
        format!("{}<b ID='x'/>", assertion("")),
    ] {
        assert_eq!(opened(&good, &plain), None, "{plain}");
    }
}

#[test]
fn an_encrypted_assertion_is_for_one_recipient_and_in_a_form_that_is_known() {
    let (keys, good) = ([decryption(DECRYPTS)], response("OAEP with SHA-256 and its mask too"));
    let key = good.find("<xenc:EncryptedKey").unwrap()..good.find("</dsig:KeyInfo>").unwrap();
    let key = &good[key];
    assert!(said(&keys, &good).is_ok());
    for (from, to) in [
        (key, key.repeat(2)),
        (key, String::new()),
        ("xmlenc#Element", "xmlenc#Content".to_owned()),
        ("mgf1sha256", "mgf1sha512".to_owned()),
        ("xmlenc11#rsa-oaep", "xmlenc#rsa-oaep".to_owned()),
        ("aes256-gcm", "aes192-gcm".to_owned()),
        ("aes256-gcm", "aes128-gcm".to_owned()),
        ("xenc:CipherValue", "xenc:CipherReference".to_owned()),
    ] {
        let changed = good.replace(from, &to);
        assert_ne!(changed, good, "{from}");
        assert_eq!(said(&keys, &changed), Err(AssertionRefusal::Encryption), "{from} -> {to}");
    }
}
