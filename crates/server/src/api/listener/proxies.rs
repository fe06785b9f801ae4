//! Finds the real client of a request that came through trusted proxies.
//!
//! **Invariants.** Forwarding headers count only if the connection comes from a trusted address. A
//! client can write the left part of `X-Forwarded-For`, so the node reads it from the right and
//! stops at the first address that it does not trust.

use std::net::{IpAddr, SocketAddr};

use http::HeaderMap;
use ipnet::IpNet;

/// The networks of the trusted proxies.
#[derive(Clone, Debug, Default)]
pub struct Proxies(pub Vec<IpNet>);

impl Proxies {
    pub(super) fn trusts(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Returns the client's address, or `None` if a trusted proxy sent something else in its place.
    pub(super) fn source(&self, peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
        let (mut source, mut hops) = (peer, items(headers, "x-forwarded-for"));
        while self.trusts(source)
            && let Some(hop) = hops.next_back()
        {
            let hop = str::from_utf8(hop).ok()?;
            let with_port = || Some(hop.parse::<SocketAddr>().ok()?.ip());
            source = hop.trim_matches(['[', ']']).parse().ok().or_else(with_port)?.to_canonical();
        }
        Some(source)
    }

    /// Returns whether every hop that a trusted proxy reports used TLS. A proxy that names a
    /// client but no scheme proves nothing. Returns `None` for a direct request.
    pub(super) fn secure(&self, peer: IpAddr, headers: &HeaderMap) -> Option<bool> {
        let hops = self.trusts(peer).then(|| items(headers, "x-forwarded-proto"))?;
        hops.map(|scheme| scheme.eq_ignore_ascii_case(b"https"))
            .reduce(|all, hop| all && hop)
            .or(headers.contains_key("x-forwarded-for").then_some(false))
    }
}

fn items<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> impl DoubleEndedIterator<Item = &'a [u8]> {
    let values = headers.get_all(name).iter();
    values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "10.0.0.1";

    #[test]
    fn source_is_the_last_untrusted_hop() {
        let check = |peer: &str, values: &[&str], expected: &str| {
            let source =
                proxies().source(peer.parse().unwrap(), &headers("x-forwarded-for", values));
            assert_eq!(source, expected.parse().ok(), "{values:?}");
        };
        check(PROXY, &[], PROXY);
        check(PROXY, &["forged, 192.0.2.9, 192.0.2.1", "10.0.0.2"], "192.0.2.1");
        check(PROXY, &["192.0.2.1:443"], "192.0.2.1");
        check(PROXY, &["[2001:db8::1]:443"], "2001:db8::1");
        check(PROXY, &["::ffff:192.0.2.1"], "192.0.2.1");
        check(PROXY, &["192.0.2.9, unknown"], "refused");
        check("192.0.2.1", &["192.0.2.9"], "192.0.2.1");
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
    }

    fn proxies() -> Proxies {
        Proxies(vec!["10.0.0.0/24".parse().unwrap()])
    }

    fn headers(name: &str, values: &[&str]) -> HeaderMap {
        values.iter().map(|value| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }
}
