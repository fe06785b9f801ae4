//! The exact comparison: worked cases, and generated policies against trying all requests.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "helpers of tests fail the test, and the soak reads the counts"
)]

mod agreement;
mod cases;
mod support;
mod themes;
