//! Authorization checks, independent of the protocol that carries them.

pub mod policy_cache;
