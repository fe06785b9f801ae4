//! A Writ node as a process: the listeners, the task that owns the node, and their start and
//! shutdown.
//!
//! A folder imports only from folders before it in this list: [`runtime`], [`config`],
//! [`observability`], [`crypto`], [`engine`], [`cluster`], [`audit`], [`usage`], [`authn`],
//! [`authz`], [`service`], [`api`], [`commands`]. A test in `xtask` enforces the order.
//!
//! **Invariants.** One task owns the [`node::Node`]; other tasks read it or send it inputs. No data
//! leaves the process before it is durable. Every task has an owner that awaits it.
//!
//! **Must not know:** the rules of IAM (`identity`), AWS's wire format (`aws-api`), or the
//! replication protocol (`replication`).

pub mod api;
pub mod audit;
pub mod authn;
pub mod authz;
pub mod cluster;
pub mod commands;
pub mod config;
pub mod crypto;
pub mod engine;
pub mod observability;
pub mod runtime;
pub mod service;
pub mod usage;

pub use identity::FEATURE_LEVEL;
