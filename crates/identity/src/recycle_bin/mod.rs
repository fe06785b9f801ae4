//! The bin: the record of deleted entities and removed parts, from which an undelete restores them.

pub(crate) mod doubted;
pub(crate) mod entries;
pub(crate) mod former;
pub(crate) mod namesakes;
pub(crate) mod parts;
pub(crate) mod raced;
pub(crate) mod record;
pub(crate) mod restrictions;
pub(crate) mod retention;
pub(crate) mod revocations;
pub(crate) mod twins;
pub(crate) mod undecided;
