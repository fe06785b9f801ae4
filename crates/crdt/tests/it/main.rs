//! The laws of the replicated map, its garbage collection and its repair.

mod collect;
mod crashes;
mod laws;
mod past;
mod random;
mod repair;
mod steps;
