//! Private keys, as PEM writes them, and what belongs to them in public.
//!
//! **Invariants.** A key is neither kept nor shown here.
//!
//! **Must not know:** whose a key is, how it is sealed.

use model::{Secret, pem};
use pkcs1::RsaPrivateKeyRef;
use rsa::pkcs1::DecodeRsaPrivateKey as _;
use sec1::EcPrivateKey;
use spki::der::{Decode, Encode};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Rsa,
    Curve,
}

/// Hands over the DER of an unencrypted RSA or elliptic-curve key in PEM: `RSA PRIVATE KEY`,
/// `EC PRIVATE KEY` or `PRIVATE KEY`.
fn read<T>(text: &Secret<String>, of: impl FnOnce(Kind, &[u8]) -> Option<T>) -> Option<T> {
    let block = pem::single(text.expose())?;
    let (label, der) = (block.tag().to_owned(), Secret::new(block.into_contents()));
    match label.as_str() {
        "RSA PRIVATE KEY" => of(Kind::Rsa, der.expose()),
        "EC PRIVATE KEY" => of(Kind::Curve, der.expose()),
        "PRIVATE KEY" => {
            let info = pkcs8::PrivateKeyInfoRef::from_der(der.expose()).ok()?;
            if info.algorithm.oid == pkcs1::ALGORITHM_OID {
                of(Kind::Rsa, info.private_key.as_bytes())
            } else if info.algorithm.oid == sec1::ALGORITHM_OID {
                of(Kind::Curve, info.private_key.as_bytes())
            } else {
                None
            }
        }
        _ => None,
    }
}

/// The bits of the public key that a certificate of a private key has. `None` if the text is no
/// unencrypted RSA or elliptic-curve key in PEM, or an elliptic-curve key without its public half.
pub(crate) fn public_bits(text: &Secret<String>) -> Option<Vec<u8>> {
    read(text, |kind, der| match kind {
        Kind::Rsa => RsaPrivateKeyRef::from_der(der).ok()?.public_key().to_der().ok(),
        Kind::Curve => EcPrivateKey::from_der(der).ok()?.public_key.map(<[u8]>::to_vec),
    })
}

/// An RSA key that decrypts, in PKCS #1 (DER). `None` if the text is no unencrypted one in PEM with
/// two primes and 2048 to 4096 bits, or if its numbers do not belong together: what is longer would
/// keep whoever decrypts busy, and a key of such numbers decrypts nothing.
pub(crate) fn decrypting(text: &Secret<String>) -> Option<Secret<Vec<u8>>> {
    read(text, |kind, der| {
        let decrypts = kind == Kind::Rsa
            && is_short(&RsaPrivateKeyRef::from_der(der).ok()?)
            && rsa::PrivateKey::from_pkcs1_der(der).is_ok();
        decrypts.then(|| Secret::new(der.to_vec()))
    })
}

/// Whether a key's numbers are so short that to check them together takes a bounded time.
fn is_short(key: &RsaPrivateKeyRef<'_>) -> bool {
    // A number of this type has no zeros in front.
    let bytes = |number: pkcs1::UintRef<'_>| number.as_bytes().len();
    let modulus = bytes(key.modulus);
    let private = [
        key.private_exponent,
        key.prime1,
        key.prime2,
        key.exponent1,
        key.exponent2,
        key.coefficient,
    ];
    (256..=512).contains(&modulus)
        && bytes(key.public_exponent) <= 4
        && private.into_iter().all(|number| bytes(number) <= modulus)
        && key.other_prime_infos.is_none()
}

#[cfg(test)]
mod tests {
    use spki::der::SecretDocument;

    use super::*;
    use crate::credentials::certificate::Certificate;

    fn bits(text: &str) -> Option<Vec<u8>> {
        public_bits(&Secret::new(text.to_owned()))
    }

    #[test]
    fn a_key_belongs_to_its_certificate_in_each_form() {
        let rsa = Certificate::parse(include_str!("../../testdata/certificate-1.pem")).unwrap();
        let curve = Certificate::parse(include_str!("../../testdata/certificate-3.pem")).unwrap();
        for key in [
            include_str!("../../testdata/certificate-1.key"),
            include_str!("../../testdata/certificate-1.pkcs1.key"),
        ] {
            assert_eq!(bits(key).as_deref(), Some(rsa.public_bits()));
        }
        for key in [
            include_str!("../../testdata/certificate-3.key"),
            include_str!("../../testdata/certificate-3.sec1.key"),
        ] {
            assert_eq!(bits(key).as_deref(), Some(curve.public_bits()));
        }
    }

    #[test]
    fn an_rsa_key_decrypts_in_each_form() {
        let key = |text: &str| decrypting(&Secret::new(text.to_owned()));
        let one = key(include_str!("../../testdata/certificate-1.key")).unwrap();
        assert!(key(include_str!("../../testdata/certificate-1.pkcs1.key")) == Some(one));
        for other in [
            include_str!("../../testdata/certificate-1.encrypted.key"),
            include_str!("../../testdata/certificate-3.key"),
            include_str!("../../testdata/certificate-3.sec1.key"),
            include_str!("../../testdata/certificate-1.pem"),
            "",
        ] {
            assert!(key(other).is_none(), "{other}");
        }
    }

    #[test]
    fn numbers_that_do_not_belong_together_decrypt_nothing() {
        let text = include_str!("../../testdata/certificate-1.pkcs1.key");
        let (_, document) = SecretDocument::from_pem(text).unwrap();
        let good = RsaPrivateKeyRef::from_der(document.as_bytes()).unwrap();
        let decrypts = |key: RsaPrivateKeyRef<'_>| {
            let pem = SecretDocument::encode_msg(&key).unwrap();
            let pem = pem.to_pem("RSA PRIVATE KEY", Default::default()).unwrap();
            decrypting(&Secret::new(pem.to_string())).is_some()
        };
        let even = pkcs1::UintRef::new(&[1, 0, 0]).unwrap();
        assert!(decrypts(good.clone()));
        assert!(!decrypts(RsaPrivateKeyRef { prime1: good.prime2, ..good.clone() }));
        assert!(!decrypts(RsaPrivateKeyRef { private_exponent: good.exponent1, ..good.clone() }));
        assert!(!decrypts(RsaPrivateKeyRef { public_exponent: even, ..good }));
    }

    #[test]
    fn what_is_no_key_has_no_public_half() {
        let public = include_str!("../../testdata/ssh-1.pem");
        let certificate = include_str!("../../testdata/certificate-1.pem");
        let encrypted = include_str!("../../testdata/certificate-1.encrypted.key");
        let renamed = public.replace("PUBLIC", "PRIVATE");
        for bad in ["", "-----BEGIN PRIVATE KEY-----", public, certificate, encrypted, &renamed] {
            assert_eq!(bits(bad), None, "{bad}");
        }
    }
}
