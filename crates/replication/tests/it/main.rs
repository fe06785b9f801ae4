//! Nodes that exchange frames in memory.

mod bootstrap;
mod cut_off;
mod fleet;
mod gap;
mod kept;
mod lease;
mod limits;
mod links;
mod quiet;
mod repair;
mod sim;
mod stability;
mod trust;
mod wait;
