//! CloudTrail's formats: the record of a call, and the requests that read the trail.

pub mod event;
mod filter;
pub mod trail;
