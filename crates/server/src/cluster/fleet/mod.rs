//! Read replicas that only dial out. A replica follows each writer's control state beside its
//! replication stream, and a writer reaches a replica through a tunnel that the replica opens.

mod addresses;
pub(super) mod follow;
mod followers;
mod service;
mod tunnel;

pub(crate) use self::{
    addresses::answers_at_address,
    followers::{Followers, publish},
    service::FleetCalls,
};
