//! The encodings that all actions share: forms, XML, pagination and the constraints of AWS's
//! service models.

pub mod form;
pub mod json;
pub mod pagination;
pub(crate) mod percent;
pub(crate) mod shape;
pub mod xml;

pub use percent::encode_form;
