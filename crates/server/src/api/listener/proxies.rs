//! Finds the real client of a request that came through trusted proxies.
//!
//! **Invariants.** Forwarding headers count only if the connection comes from a trusted address. A
//! client can write the left part of `X-Forwarded-For`, so the node reads it from the right and
//! stops at the first address that it does not trust. If that sender claims to forward for another
//! address, the client's is unknown.

use std::net::IpAddr;

use gateways::proxy::{ProxiedRequest, forward_auth::hop_address};
use http::{HeaderMap, HeaderName, HeaderValue, header::AsHeaderName};
use ipnet::IpNet;

use crate::config::Config;

pub(crate) const FORWARDED_FOR: &str = "x-forwarded-for";
/// A lookup by text would validate the name in every request.
static FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
/// Other headers in which a proxy names its client. The node takes no address from them.
const OTHER_HEADERS: [&str; 2] = ["forwarded", "x-real-ip"];

/// The last sender of a request that is not a trusted proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) address: IpAddr,
    /// True if it forwards for a client, whose address is then unknown.
    pub(crate) is_proxy: bool,
}

/// The networks of the trusted proxies.
#[derive(Clone, Debug, Default)]
pub struct Proxies(pub Vec<IpNet>);

impl Proxies {
    pub(crate) fn of(config: &Config) -> Self {
        Self(config.trusted_proxies.iter().map(|network| network.0).collect())
    }

    pub(super) fn trusts(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Returns the sender of a request to this node.
    pub(crate) fn source(&self, peer: IpAddr, headers: &HeaderMap) -> Option<Sender> {
        let is_forwarded =
            |name: &HeaderName| name == FORWARDED_FOR || OTHER_HEADERS.contains(&name.as_str());
        // Three lookups by name cost more than one pass over the few headers of a direct request.
        if !headers.keys().any(is_forwarded) {
            return Some(Sender { address: peer.to_canonical(), is_proxy: false });
        }
        self.sender(peer, items(values(headers, FORWARDED_FOR)), |name| values(headers, name))
    }

    /// Returns the sender of a request to a gateway.
    pub(crate) fn sender_at_gateway(&self, request: &ProxiedRequest) -> Option<Sender> {
        let values = |wanted: &'static str| {
            let found = request.headers.iter().filter(move |(name, _)| name == wanted);
            found.map(|(_, value)| value.as_bytes())
        };
        let (peer, mut hops) = (request.source.to_canonical(), items(values(FORWARDED_FOR)));
        // A gateway appends its peer. For one on loopback, Envoy appends an address of its machine.
        if peer.is_loopback() && !self.trusts(peer) {
            hops.next_back();
        }
        self.sender(peer, hops, values)
    }

    /// Takes the entries of `X-Forwarded-For`, and the values of other headers. Returns `None` if a
    /// trusted proxy sent no address.
    fn sender<'a, I: DoubleEndedIterator<Item = &'a [u8]>>(
        &self,
        peer: IpAddr,
        mut hops: impl DoubleEndedIterator<Item = &'a [u8]>,
        values: impl Fn(&'static str) -> I,
    ) -> Option<Sender> {
        let peer = peer.to_canonical();
        let mut address = peer;
        while self.trusts(address)
            && let Some(hop) = hops.next_back()
        {
            address = parse_hop(hop)?;
        }
        // A gateway adds its own peer to the headers. Behind a trusted proxy, only the header that
        // the node reads is reliable.
        let others = OTHER_HEADERS.into_iter().filter(|_| address == peer);
        let others = others.flat_map(|name| items(values(name))).filter_map(named_client);
        let is_proxy =
            hops.chain(others).any(|hop| !hop.is_empty() && parse_hop(hop) != Some(address));
        Some(Sender { address, is_proxy })
    }

    /// Returns whether every hop that a trusted proxy reports used TLS. A proxy that names a
    /// client but no scheme proves nothing, and any other sender can only admit to plain HTTP.
    /// Returns `None` if the connection itself decides.
    pub(crate) fn secure(&self, peer: IpAddr, headers: &HeaderMap) -> Option<bool> {
        let hops = items(values(headers, &FORWARDED_PROTO));
        let all = hops.map(|scheme| scheme.eq_ignore_ascii_case(b"https")).reduce(|a, b| a && b);
        match self.trusts(peer) {
            true => all.or(headers.contains_key(FORWARDED_FOR).then_some(false)),
            false => all.filter(|is_secure| !is_secure),
        }
    }
}

fn values(headers: &HeaderMap, name: impl AsHeaderName) -> impl DoubleEndedIterator<Item = &[u8]> {
    headers.get_all(name).into_iter().map(HeaderValue::as_bytes)
}

fn parse_hop(hop: &[u8]) -> Option<IpAddr> {
    Some(hop_address(str::from_utf8(hop).ok()?)?.to_canonical())
}

/// Returns the client in `X-Real-IP`, or in the `for` of one element of RFC 7239's `Forwarded`.
fn named_client(item: &[u8]) -> Option<&[u8]> {
    if !item.contains(&b'=') {
        return Some(item);
    }
    let mut pairs =
        item.split(|byte| *byte == b';').filter_map(|it| it.trim_ascii().split_at_checked(4));
    let (_, client) = pairs.find(|(name, _)| name.eq_ignore_ascii_case(b"for="))?;
    Some(client.strip_prefix(b"\"").and_then(|it| it.strip_suffix(b"\"")).unwrap_or(client))
}

fn items<'a>(
    values: impl DoubleEndedIterator<Item = &'a [u8]>,
) -> impl DoubleEndedIterator<Item = &'a [u8]> {
    values.flat_map(|value| value.split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "10.0.0.1";

    #[test]
    fn the_sender_is_the_last_untrusted_hop_and_hides_a_client_that_it_names() {
        let check = |peer: &str, name: &str, values: &[&str], expected: &str| {
            let found = match proxies().source(peer.parse().unwrap(), &headers(name, values)) {
                None => "refused".to_owned(),
                Some(Sender { address, is_proxy: false }) => address.to_string(),
                Some(Sender { address, is_proxy: true }) => format!("behind {address}"),
            };
            assert_eq!(found, expected, "{name}: {values:?}");
        };
        for (peer, values, expected) in [
            (PROXY, &[][..], PROXY),
            (PROXY, &["192.0.2.1", "10.0.0.2"], "192.0.2.1"),
            (PROXY, &["forged, 192.0.2.9, 192.0.2.1", "10.0.0.2"], "behind 192.0.2.1"),
            (PROXY, &["192.0.2.1:443"], "192.0.2.1"),
            (PROXY, &["[2001:db8::1]:443"], "2001:db8::1"),
            (PROXY, &["::ffff:192.0.2.1"], "192.0.2.1"),
            (PROXY, &["192.0.2.9, unknown"], "refused"),
            ("192.0.2.1", &["192.0.2.1"], "192.0.2.1"),
            ("192.0.2.1", &["192.0.2.9"], "behind 192.0.2.1"),
            ("192.0.2.1", &["unknown"], "behind 192.0.2.1"),
        ] {
            check(peer, FORWARDED_FOR, values, expected);
        }
        check(PROXY, "x-real-ip", &["192.0.2.9"], "behind 10.0.0.1");
        check("192.0.2.1", "x-real-ip", &["192.0.2.1"], "192.0.2.1");
        check("192.0.2.1", "forwarded", &["proto=https; For=192.0.2.12"], "behind 192.0.2.1");
        check("192.0.2.1", "forwarded", &[r#"for="192.0.2.1:80";proto=https"#], "192.0.2.1");
    }

    #[test]
    fn transport_is_secure_only_if_a_trusted_proxy_reports_tls_on_every_hop() {
        let secure = |peer: &str, values| {
            proxies().secure(peer.parse().unwrap(), &headers("x-forwarded-proto", values))
        };
        assert_eq!(secure(PROXY, &["HTTPS"]), Some(true));
        assert_eq!(secure(PROXY, &["https, http"]), Some(false));
        assert_eq!(secure(PROXY, &[]), None);
        let forwarded = headers("x-forwarded-for", &["192.0.2.1"]);
        assert_eq!(proxies().secure(PROXY.parse().unwrap(), &forwarded), Some(false));
        assert_eq!(secure("192.0.2.1", &["https"]), None);
        assert_eq!(secure("192.0.2.1", &["http"]), Some(false));
    }

    fn proxies() -> Proxies {
        Proxies(vec!["10.0.0.0/24".parse().unwrap()])
    }

    fn headers(name: &str, values: &[&str]) -> HeaderMap {
        values.iter().map(|value| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }
}
