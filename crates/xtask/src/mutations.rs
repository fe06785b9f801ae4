//! The mutations: one for each promise that a single line keeps.
//!
//! **Must not know:** how they are carried out.

mod access;
mod analysis;
mod authority;
mod grants;
mod heart;
mod models;
mod races;
mod recheck;
mod revocations;

use crate::mutate::Mutation;

const SIM: &str = "-p sim --test sim every_seed_keeps_every_promise";

/// All of them.
pub(crate) fn all() -> impl Iterator<Item = &'static Mutation> {
    heart::MUTATIONS
        .iter()
        .chain(access::MUTATIONS)
        .chain(analysis::MUTATIONS)
        .chain(authority::MUTATIONS)
        .chain(grants::MUTATIONS)
        .chain(models::MUTATIONS)
        .chain(races::MUTATIONS)
        .chain(recheck::MUTATIONS)
        .chain(revocations::MUTATIONS)
}
