//! The settings for TLS at the AWS listener, and the host names in node certificates.
//!
//! **Invariants.** The listener serves plain HTTP only on loopback or with `allow_plaintext`. A
//! [`HostName`] never matches a name by which nodes recognize a writer or one another.

use std::{collections::BTreeSet, net::IpAddr, path::PathBuf, str::FromStr};

use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

use super::{Config, Role, settings};

/// With these two limits on a list of names, a signing request stays within its own limit.
const NAMES_MAX: usize = 64;
const NAMES_BYTES_MAX: usize = 2048;

settings! {
    /// TLS for the AWS listener.
    pub struct Tls {
        /// A PEM file with a certificate chain for the AWS listener, in place of the certificate
        /// from the cluster's CA. With it, the node serves TLS on loopback too. The node reloads
        /// the certificate and key when they change.
        pub cert: Option<PathBuf> = None,
        /// A PEM file with the certificate's private key, unencrypted.
        pub key: Option<PathBuf> = None,
        /// The DNS names and IP addresses by which clients reach this writer, besides its
        /// advertised host. Its certificate from the cluster's CA gets them.
        pub names: Vec<HostName> = Vec::new(),
        /// The DNS names and IP addresses by which clients reach read replicas, such as
        /// `*.replicas.example.com`. Every replica's certificate gets all of them. Give every
        /// writer the same list.
        pub replica_names: Vec<HostName> = Vec::new(),
        /// Serve plain HTTP beyond loopback too, unless `tls.cert` is set. Secret keys and
        /// passwords then cross the network unencrypted.
        pub allow_plaintext: bool as Toggle = false,
    }
}

impl Tls {
    /// Returns the rule that these settings break, if any.
    pub(super) fn fault(&self, role: Role) -> Option<&'static str> {
        let lists = [&self.names, &self.replica_names];
        let is_too_long = |names: &&Vec<HostName>| {
            names.len() > NAMES_MAX
                || names.iter().map(|name| name.0.len()).sum::<usize>() > NAMES_BYTES_MAX
        };
        if self.cert.is_some() != self.key.is_some() {
            Some("TLS needs both `tls.cert` and `tls.key`")
        } else if role == Role::Replica && lists.iter().any(|names| !names.is_empty()) {
            Some("a replica cannot choose its names: set `tls.replica_names` on the writers only")
        } else if lists.iter().any(is_too_long) {
            Some("`tls.names` and `tls.replica_names` each have at most 64 names and 2048 bytes")
        } else {
            None
        }
    }
}

impl Config {
    /// Returns true if the AWS listener serves TLS.
    pub(crate) fn serves_tls(&self) -> bool {
        self.tls.cert.is_some() || !(self.tls.allow_plaintext || self.listens_on_loopback())
    }

    /// Returns true if credentials can reach the AWS listener unencrypted over a network.
    pub(crate) fn exposes_plaintext(&self) -> bool {
        !self.serves_tls() && !self.listens_on_loopback()
    }

    fn listens_on_loopback(&self) -> bool {
        self.listen.aws.ip().to_canonical().is_loopback()
    }

    /// Returns the names that this node requests for its certificate. Only a writer gets them.
    pub(crate) fn host_names(&self) -> BTreeSet<HostName> {
        let address = self.aws_address();
        let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _port)| host);
        let advertised = host.trim_matches(['[', ']']).parse().ok();
        HostName::of_every_node().chain(advertised).chain(self.tls.names.clone()).collect()
    }
}

/// An IP address, or a DNS name in lower case whose first label may be `*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct HostName(String);

impl HostName {
    /// Returns the names that every node certificate has.
    pub(crate) fn of_every_node() -> impl Iterator<Item = Self> {
        let names = [rpc::tls::ANY_NODE, "localhost", "127.0.0.1", "::1"];
        names.into_iter().map(|name| Self(name.to_owned()))
    }

    /// Returns the name as a certificate has it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<IpAddr> for HostName {
    fn from(address: IpAddr) -> Self {
        Self(address.to_string())
    }
}

impl FromStr for HostName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(address.into());
        }
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        let domain = name.strip_prefix("*.");
        if name.ends_with('.') || DnsName::try_from(domain.unwrap_or(&name)).is_err() {
            return Err(format!("`{text}` is not a DNS name or an IP address, without a port"));
        }
        let is_reserved = name == rpc::tls::ANY_WRITER
            || rpc::tls::parse_node_name(&name).is_some()
            || domain.is_some_and(|domain| domain.rsplit('.').next() == Some(rpc::tls::ANY_NODE));
        if is_reserved {
            return Err(format!("`{text}` is reserved for the connections between nodes"));
        }
        Ok(Self(name))
    }
}

impl TryFrom<String> for HostName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

#[cfg(test)]
impl Config {
    /// Returns a writer's settings with host names at both limits.
    pub(crate) fn with_longest_names() -> Self {
        let long = |length: usize| HostName(format!("{length}{}", "a".repeat(length - 3)));
        let mut names: Vec<_> = (2..57).map(|last| HostName(format!("::{last}"))).collect();
        names.extend((200..208).map(long));
        let used: usize = names.iter().map(|name| name.0.len()).sum();
        names.push(long(NAMES_BYTES_MAX - used));
        let mut config = tests::config(&format!("advertise.aws = '{}a:1'", "a.".repeat(126)));
        config.tls.names = names;
        config
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_the_explicit_setting_give_plain_http() {
        let (plain, files) = ("allow_plaintext = true", "cert = 'c'\nkey = 'k'");
        for (address, tls, serves_tls, exposes_plaintext) in [
            ("127.0.0.2:1", "", false, false),
            ("[::1]:1", "", false, false),
            ("[::ffff:127.0.0.1]:1", "", false, false),
            ("0.0.0.0:1", "", true, false),
            ("[::]:1", "", true, false),
            ("10.0.0.1:1", "", true, false),
            ("10.0.0.1:1", plain, false, true),
            ("10.0.0.1:1", &format!("{plain}\n{files}"), true, false),
            ("127.0.0.1:1", files, true, false),
        ] {
            let config = config(&format!("listen.aws = '{address}'\n[tls]\n{tls}"));
            let found = (config.serves_tls(), config.exposes_plaintext());
            assert_eq!(found, (serves_tls, exposes_plaintext), "{address} {tls}");
        }
    }

    #[test]
    fn a_name_has_one_spelling_and_never_matches_that_of_a_node() {
        let parse = |text: &str| text.parse::<HostName>().map(|name| name.0);
        for (text, name) in [
            (" IAM.Example.com. ", "iam.example.com"),
            ("*.example.com", "*.example.com"),
            ("2001:DB8:0::1", "2001:db8::1"),
            ("writ-read.writ", "writ-read.writ"),
        ] {
            assert_eq!(parse(text).as_deref(), Ok(name));
        }
        for text in ["", "*", "a:7400", "https://a", "a.*.b", "10.0.0.0/8", "writer.writ.."] {
            assert!(parse(text).unwrap_err().contains("not a DNS name"), "{text}");
        }
        for text in ["Writer.writ.", "NODE-1.c.writ", "*.writ", "*.c.writ"] {
            assert!(parse(text).unwrap_err().contains("reserved"), "{text}");
        }
    }

    #[test]
    fn a_writer_requests_its_advertised_host() {
        for (address, host) in [("A.test:1", "a.test"), ("[fd00::1]:1", "fd00::1")] {
            let names = config(&format!("advertise.aws = '{address}'")).host_names();
            assert!(names.contains(&HostName(host.to_owned())), "{names:?}");
        }
    }

    #[test]
    fn only_a_writer_has_names_and_only_up_to_the_limits() {
        let mut config = Config::with_longest_names();
        assert_eq!((config.tls.names.len(), config.tls.fault(Role::Writer)), (NAMES_MAX, None));
        assert!(config.tls.fault(Role::Replica).unwrap().contains("on the writers only"));
        config.tls.names[0].0.push('0');
        assert!(config.tls.fault(Role::Writer).is_some());
        config.tls.names = vec![HostName("a".to_owned()); NAMES_MAX + 1];
        assert!(config.tls.fault(Role::Writer).is_some());
    }

    pub(super) fn config(text: &str) -> Config {
        Config::effective(crate::config::Flags::default(), text).unwrap()
    }
}
