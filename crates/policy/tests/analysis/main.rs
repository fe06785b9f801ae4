//! The exact comparison: worked cases, and generated policies against trying all requests.

mod agreement;
mod cases;
mod support;
mod themes;
