//! A node's addresses, its HTTP connections and its trusted proxies.

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    str::FromStr,
};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::settings;

settings! {
    /// Listen addresses.
    pub struct Listen {
        /// The listen address of the IAM and STS APIs. Beyond loopback, the node serves them over
        /// TLS.
        pub aws: SocketAddr = loopback(7400),
        /// The listen address of gRPC (TLS), for other nodes and for the `writ` command.
        pub grpc: SocketAddr = loopback(7401),
        /// The listen address of `/livez`, `/readyz` and `/metrics`. It has no authentication.
        pub ops: SocketAddr = loopback(7402),
        /// The path of a Unix socket that also serves checks, plans, waits and changes. The node's
        /// user and group can connect.
        pub unix: Option<PathBuf> = None,
    }
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

settings! {
    /// The addresses at which clients and other nodes reach this node.
    pub struct Advertise {
        /// The `HOST:PORT` at which clients reach the IAM and STS APIs. Defaults to the listen
        /// address. Only a read replica may leave that a wildcard address.
        pub aws: Option<String> = None,
        /// The `HOST:PORT` at which nodes and clients reach gRPC. Defaults to the listen address.
        /// Only a read replica may leave that a wildcard address.
        pub grpc: Option<String> = None,
    }
}

settings! {
    /// HTTP connections.
    pub struct Http {
        /// Close an HTTP connection after this many idle seconds. Keep it above the idle timeout of
        /// your load balancer.
        // Common load balancers keep idle connections for 60 to 600 seconds.
        pub idle_timeout_s: u64 = 650,
    }
}

/// A network in CIDR notation, or a single address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Cidr(pub IpNet);

impl FromStr for Cidr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        network.map(Self).map_err(|_| format!("`{text}` is not an IP address or a CIDR network"))
    }
}

impl TryFrom<String> for Cidr {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}
