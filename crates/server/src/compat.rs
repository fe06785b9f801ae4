//! Paths that release 0.1.0 exported. Writ itself uses the current paths. `App` stands for
//! `Cluster`, and functions that took an `App` take the handle of their own layer.

#[doc(hidden)]
pub use crate::{
    api::{aws as aws_http, grpc, listener as http, ops},
    authn::{
        federation, oidc as web_identity, outbound_federation, saml as saml_assertion,
        sigv4 as auth, throttle as attempts,
    },
    authz::policy_cache as prepared,
    cluster::{
        bootstrap, control, gc_barrier as stability,
        membership::{activation as membership, drain, fence, peer_reported as vouched, removal},
        name_claims as names, raft, read_barrier as latest, streams, writer_client as writers,
    },
    commands::{dev, recover, serve as server},
    crypto::{pki, rsa_key},
    engine::{data_dir as home, handle as core, scrub, snapshots},
    observability::{metrics, telemetry},
    runtime::{clock, panics, random, shutdown as stop},
    usage::{credential_reports as reports, key_uses, queue as notes, service_uses},
};

#[doc(hidden)]
pub mod parts {
    pub type Parts = crate::runtime::supervisor::Supervisor<crate::commands::serve::ServerError>;
}

#[doc(hidden)]
pub mod app {
    pub use crate::{
        authz::authorize,
        cluster::{Cluster as App, member, raft_peers},
    };
}
