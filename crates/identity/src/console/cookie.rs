//! Seals a session into a cookie that browsers and proxies accept.

use std::io::{Read as _, Write as _};

use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use model::{Entropy, Secret};
use wire::{Message as _, v1};

use super::{Purpose, refusal};
use crate::{Error, KeyRing, authority::drop_grant};

/// Browsers drop a cookie whose name and value exceed 4096 bytes.
const BYTES_MAX: usize = 4000;
/// By default nginx allows 4096 bytes for all headers of a response. This leaves room for the rest.
pub(super) const BYTES_WANTED: usize = 3000;

/// Takes the first form that is small enough: plain, compressed, then without the session's grant.
pub(super) fn seal(
    keys: &KeyRing,
    entropy: &Entropy,
    cookie: &v1::ConsoleCookie,
) -> Result<Secret<String>, Error> {
    let is_small = |sealed: &Secret<String>| sealed.expose().len() <= BYTES_WANTED;
    let mut sealed = Purpose::Session.seal(keys, entropy, cookie)?;
    if !is_small(&sealed) {
        sealed = Purpose::Session.seal(keys, entropy, &deflate(cookie))?;
    }
    if !is_small(&sealed) {
        let mut smaller = cookie.clone();
        smaller.switched.iter_mut().chain(&mut smaller.signed_in).for_each(drop_grant);
        sealed = Purpose::Session.seal(keys, entropy, &deflate(&smaller))?;
    }
    if sealed.expose().len() > BYTES_MAX {
        return Err(refusal(format!(
            "The session exceeds the cookie limit of {BYTES_MAX} bytes. Send fewer tags."
        )));
    }
    Ok(sealed)
}

/// Returns `None` for a cookie that this cluster did not seal.
pub(super) fn unseal(keys: &KeyRing, sealed: &str) -> Option<v1::ConsoleCookie> {
    let cookie: v1::ConsoleCookie = Purpose::Session.open(keys, sealed)?;
    if cookie.deflated.is_empty() {
        return Some(cookie);
    }
    // A node wrote the stream, so its size needs no limit.
    let mut bytes = Vec::new();
    DeflateDecoder::new(cookie.deflated.as_slice()).read_to_end(&mut bytes).ok()?;
    v1::ConsoleCookie::decode(bytes.as_slice()).ok()
}

fn deflate(cookie: &v1::ConsoleCookie) -> v1::ConsoleCookie {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    let deflated = encoder.write_all(&cookie.encode_to_vec()).and_then(|()| encoder.finish());
    let deflated = deflated.expect("a vector takes any bytes");
    v1::ConsoleCookie { deflated, ..v1::ConsoleCookie::default() }
}
