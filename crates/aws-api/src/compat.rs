//! Paths that release 0.1.0 exported. They stay for programs that use them; Writ itself uses the
//! current paths.

#[doc(hidden)]
pub use crate::{
    audit::{event, trail},
    protocol::{form, pagination, xml},
};
