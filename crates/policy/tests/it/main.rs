//! Parsing, evaluation, linting, plans and analysis of policies.

mod access;
mod analysis;
mod catalog;
mod compiled;
mod corpus;
mod evaluate;
mod explain;
mod lint;
mod parse;
mod plan;
