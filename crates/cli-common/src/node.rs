//! Calls as a node, with the certificate in its data directory.
//!
//! Whoever can read a node's key is the node's operator: this is how the first account comes to be,
//! when there is no access key to sign with.
//!
//! **Must not know:** what is called.

use std::path::Path;

use model::Secret;
use rpc::client::{Identity, ServerName, Target, Trust};
use tonic::transport::Channel;

use crate::{
    dial::{authority, dial},
    exit::Error,
    text_file,
};

/// Connects to `endpoint` (`host:port`) as the node whose directory this is. That node itself is
/// reachable even after its certificate has expired.
pub(crate) async fn connect(directory: &Path, endpoint: &str) -> Result<Channel, Error> {
    let read = |name| read(directory, name);
    let target = Target {
        address: authority(endpoint),
        trust: Trust::Ca(read("ca.pem")?),
        name: ServerName::AnyNode,
        identity: Some(Identity {
            chain_pem: read("node.pem")?,
            key_pem: Secret::new(read("node.key")?),
        }),
    };
    match dial(&target, &[]).await {
        Err(Error::Unreachable(cause)) if cause.contains("invalid peer certificate") => {
            let own = Target { trust: Trust::Exactly(read("node.pem")?), ..target };
            dial(&own, &[]).await.map_err(|_| Error::Unreachable(cause))
        }
        connected => connected,
    }
}

/// Reads a text file in a node's data directory.
pub fn read(directory: &Path, name: &str) -> Result<String, Error> {
    let path = directory.join(name);
    text_file::read(&path)
        .map_err(|error| Error::Usage(format!("cannot read `{}`: {error}", path.display())))
}
