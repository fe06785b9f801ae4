//! `writ context`.

pub(crate) mod command;

pub(crate) use cli_common::context::store;
