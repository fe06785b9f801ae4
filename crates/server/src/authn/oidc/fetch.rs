//! Fetches an identity provider's documents over HTTPS, directly or through `HTTPS_PROXY`.
//!
//! **Invariants.** A direct request connects only to addresses that passed the address guard. A
//! proxy resolves the host again, so the node uses it only if all of the host's addresses pass.
//! The client follows no redirects, and limits the size and duration of each response.
//!
//! **Must not know:** the meaning of a document, accounts, the thumbprints of providers.

use std::{
    error::Error as _,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use http::{StatusCode, Uri, header};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use identity::sts::web_identity::Voucher;
use reqwest::{
    Proxy, Url,
    dns::{Addrs, Name, Resolve, Resolving},
    retry,
};
use thiserror::Error;
use tokio::time::timeout;

use super::tls::{Authorities, Handshake, HostCheck, TrustError};

/// The content of a POST.
pub(super) struct Posted {
    pub(super) form: model::Secret<String>,
    /// The user name and password for HTTP's basic authentication.
    pub(super) basic: Option<(String, model::Secret<String>)>,
}

/// The size limit of a document.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
/// The time limit of a fetch, including the DNS lookup.
pub(super) const FETCH_WITHIN: Duration = Duration::from_secs(5);
/// The limit on addresses that the client tries for one host.
const ADDRESSES_MAX: usize = 8;

/// Why a fetch failed.
#[derive(Debug, Error)]
pub(super) enum FetchError {
    #[error("the request took longer than {FETCH_WITHIN:?}")]
    Late,
    #[error("cannot resolve the host: {0}")]
    Lookup(io::Error),
    #[error("{0}; if only the proxy can resolve the host, set `web_identity.private_addresses`")]
    LookupForProxy(io::Error),
    #[error("the host has a private address, and `web_identity.private_addresses` is not set")]
    PrivateAddress,
    #[error("the proxy's URL must start with http:// or https://")]
    ProxyScheme,
    #[error("TLS failed: {0}")]
    Tls(#[from] rustls::Error),
    #[error("{}", with_sources(.0))]
    Http(reqwest::Error),
    #[error("the host answered with status {0}")]
    Status(StatusCode),
    #[error("the document is longer than {DOCUMENT_BYTES_MAX} bytes")]
    TooLong,
    #[error("the document is not UTF-8")]
    NotUtf8,
}

impl From<reqwest::Error> for FetchError {
    fn from(error: reqwest::Error) -> Self {
        // The query of a `jwks_uri` may contain a secret.
        Self::Http(error.without_url())
    }
}

/// Appends the underlying errors, which reqwest's own message omits.
fn with_sources(error: &reqwest::Error) -> String {
    let sources = std::iter::successors(error.source(), |&source| source.source());
    sources.fold(error.to_string(), |text, source| format!("{text}: {source}"))
}

/// The addresses that an issuer's host may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addresses {
    Public,
    Any,
}

/// An `https` URL without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HttpsUrl {
    url: Url,
    /// INVARIANT: derived from the normalized `url`, so the guard and the client see one host.
    uri: Uri,
}

impl HttpsUrl {
    pub(super) fn parse(text: &str) -> Option<Self> {
        // `Url` alone would repair malformed input such as `https:///a`.
        let has_credentials = text.parse::<Uri>().ok()?.authority()?.as_str().contains('@');
        let url =
            Url::parse(text).ok().filter(|url| url.scheme() == "https" && !has_credentials)?;
        Some(Self { uri: url.as_str().parse().ok()?, url })
    }

    /// Returns the URL with more query parameters.
    pub(super) fn with_query(mut self, parameters: &[(&str, &str)]) -> String {
        self.url.query_pairs_mut().extend_pairs(parameters);
        self.url.into()
    }

    async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let port = self.url.port().unwrap_or(443);
        Ok(tokio::net::lookup_host((host(&self.uri), port)).await?.collect())
    }
}

/// Returns the host, without the brackets of an IPv6 address.
fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// A response body, and the evidence for its host's identity.
#[derive(Debug)]
pub(super) struct Document {
    pub(super) bytes: Vec<u8>,
    pub(super) voucher: Voucher,
}

/// Reads a successful response of limited size.
pub(super) async fn body(mut response: reqwest::Response) -> Result<Vec<u8>, FetchError> {
    if response.status() != StatusCode::OK {
        return Err(FetchError::Status(response.status()));
    }
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if bytes.len() + chunk.len() > DOCUMENT_BYTES_MAX {
            return Err(FetchError::TooLong);
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(model::text::from_utf8(&bytes).ok_or(FetchError::NotUtf8)?.into())
}

/// Fetches documents.
pub(super) struct Fetcher {
    authorities: Arc<Authorities>,
    addresses: Addresses,
    pub(super) proxies: Matcher,
}

impl Fetcher {
    /// Loads the trusted CAs and reads the proxy variables from the environment.
    pub(super) fn new(ca_file: Option<&Path>, addresses: Addresses) -> Result<Self, TrustError> {
        let authorities = Arc::new(Authorities::load(ca_file)?);
        Ok(Self { authorities, addresses, proxies: Matcher::from_env() })
    }

    /// Fetches the document at a URL.
    pub(super) async fn get(&self, url: &HttpsUrl) -> Result<Document, FetchError> {
        timeout(FETCH_WITHIN, self.fetch(url, None)).await.map_err(|_| FetchError::Late)?
    }

    /// Posts a URL-encoded form, but only to a host that passes `check`.
    pub(super) async fn post(
        &self,
        url: &HttpsUrl,
        form: Posted,
        check: HostCheck,
    ) -> Result<Document, FetchError> {
        timeout(FETCH_WITHIN, self.fetch(url, Some((form, check))))
            .await
            .map_err(|_| FetchError::Late)?
    }

    async fn fetch(
        &self,
        url: &HttpsUrl,
        post: Option<(Posted, HostCheck)>,
    ) -> Result<Document, FetchError> {
        let (form, check) = post.unzip();
        let proxy = self.proxies.intercept(&url.uri);
        let tls_proxy = proxy.as_ref().map(Intercept::uri);
        let tls_proxy = tls_proxy.filter(|uri| uri.scheme_str() == Some("https")).map(host);
        let handshake = Handshake::new(Arc::clone(&self.authorities), tls_proxy, check);
        // INVARIANT: each client makes one connection, so the voucher belongs to this response.
        let client = https::client_with_verifier(Arc::<Handshake>::clone(&handshake))
            .retry(retry::never())
            // The client divides this time among the addresses, so it gets past a dead one.
            .connect_timeout(FETCH_WITHIN)
            .user_agent("writ");
        let client = match &proxy {
            Some(proxy) => client.proxy(self.checked_proxy(url, proxy).await?),
            None => client.no_proxy().dns_resolver(self.checked_addresses(url).await?),
        };
        let (client, url) = (client.build()?, url.url.clone());
        let request = match form {
            None => client.get(url),
            Some(Posted { form, basic }) => {
                let request = client.post(url).body(form.expose().clone());
                let request =
                    request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
                match basic {
                    Some((user, password)) => request.basic_auth(user, Some(password.expose())),
                    None => request,
                }
            }
        };
        // kube-apiserver serves its keys only with the second type.
        let accepted = "application/json, application/jwk-set+json";
        let bytes = body(request.header(header::ACCEPT, accepted).send().await?).await?;
        Ok(Document { bytes, voucher: handshake.voucher()? })
    }

    /// Applies the guard before the request, because reqwest skips its resolver for an IP literal.
    async fn checked_addresses(&self, url: &HttpsUrl) -> Result<Pinned, FetchError> {
        let mut found = url.resolve().await.map_err(FetchError::Lookup)?;
        found.retain(|address| self.addresses == Addresses::Any || is_public(address.ip()));
        found.truncate(ADDRESSES_MAX);
        if found.is_empty() { Err(FetchError::PrivateAddress) } else { Ok(Pinned(found)) }
    }

    /// Applies the guard to the target. The operator chose the proxy, so it may have any address.
    async fn checked_proxy(&self, url: &HttpsUrl, via: &Intercept) -> Result<Proxy, FetchError> {
        if !matches!(via.uri().scheme_str(), Some("http" | "https")) {
            return Err(FetchError::ProxyScheme);
        }
        if self.addresses == Addresses::Public {
            let found = url.resolve().await.map_err(FetchError::LookupForProxy)?;
            if !found.iter().all(|address| is_public(address.ip())) {
                return Err(FetchError::PrivateAddress);
            }
        }
        let proxy = Proxy::https(via.uri().to_string())?;
        Ok(match via.basic_auth() {
            Some(credentials) => proxy.custom_http_auth(credentials.clone()),
            None => proxy,
        })
    }
}

/// A resolver that returns only checked addresses, which prevents DNS rebinding.
struct Pinned(Vec<SocketAddr>);

impl Resolve for Pinned {
    fn resolve(&self, _: Name) -> Resolving {
        let addresses: Addrs = Box::new(self.0.clone().into_iter());
        Box::pin(std::future::ready(Ok(addresses)))
    }
}

/// Whether an address is anybody's on the internet: none of a private network, of this machine or
/// of special use (RFC 6890).
fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    !matches!(
        (a, b, c),
        (0 | 10 | 127 | 224.., ..)
            | (100, 64..=127, _)
            | (169, 254, _)
            | (172, 16..=31, _)
            | (192, 0, 0 | 2)
            | (192, 88, 99)
            | (192, 168, _)
            | (198, 18 | 19, _)
            | (198, 51, 100)
            | (203, 0, 113)
    )
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    if let Some(address) = address.to_ipv4_mapped() {
        return is_public_v4(address);
    }
    // Global unicast, but for documentation and what has an IPv4 address inside (Teredo, 6to4).
    match address.segments() {
        [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x2002 | 0x3fff, ..] => false,
        [first, ..] => first >> 13 == 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_address_guard_applies_with_and_without_a_proxy() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let own = listener.local_addr().unwrap();
        let mut fetcher = Fetcher::new(None, Addresses::Public).unwrap();
        for proxies in [Matcher::builder(), Matcher::builder().https(format!("http://{own}"))] {
            fetcher.proxies = proxies.build_strict().unwrap();
            for host in ["localhost", "127.0.0.1", "2130706433", "[::ffff:127.0.0.1]"] {
                let url = HttpsUrl::parse(&format!("https://{host}:{}/", own.port())).unwrap();
                let result = fetcher.get(&url).await;
                assert!(matches!(result, Err(FetchError::PrivateAddress)), "{host}: {result:?}");
            }
        }
        assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn only_addresses_of_the_internet_are_public() {
        for (public, addresses) in [
            (true, ["8.8.8.8", "172.32.0.1", "100.128.0.1", "2606:4700::1111", "::ffff:8.8.8.8"]),
            (false, ["127.0.0.1", "10.1.2.3", "172.16.0.1", "192.168.1.1", "169.254.169.254"]),
            (false, ["0.0.0.0", "100.64.0.1", "224.0.0.1", "255.255.255.255", "192.0.2.1"]),
            (false, ["::1", "::", "fe80::1", "fd00::1", "ff02::1"]),
            (
                false,
                ["::ffff:127.0.0.1", "2002:7f00:1::", "64:ff9b::7f00:1", "2001::1", "2001:db8::"],
            ),
        ] {
            for address in addresses {
                assert_eq!(is_public(address.parse().unwrap()), public, "{address}");
            }
        }
    }

    #[test]
    fn a_url_is_httpss_and_of_a_host() {
        let url = |text| HttpsUrl::parse(text);
        let idp = url("https://idp.example.com/a").unwrap();
        assert_eq!(url("https://IDP.example.com:443/a"), Some(idp));
        for none in ["http://a/", "https://u@a/", "https:///a", "a", "/a", "file:///a", "ftp://a"] {
            assert_eq!(url(none), None, "{none}");
        }
    }
}
