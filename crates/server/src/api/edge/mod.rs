//! The steps that all protocols share: body limits, the request's context, authentication, the
//! record of a refused credential, the rate limit, the span and the metric.
//!
//! A protocol imports from here, never from another protocol.

pub(crate) mod callers;
pub(crate) mod check_messages;
mod explanation;
pub(crate) mod forwarded;
pub(crate) mod json_response;
pub(crate) mod observation;
pub(crate) mod plan_messages;
pub(crate) mod request;
