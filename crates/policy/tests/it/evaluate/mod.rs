//! Decisions: operators, layers, contests, trust.

mod cases;
mod conditions;
mod kubernetes;
mod layers;
mod privilege;
mod resource;
mod statements;
mod support;
mod trust;
