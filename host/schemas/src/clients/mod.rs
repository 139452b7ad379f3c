//! Generates typed HTTP clients. Each language has a template with the code that all types share.

mod python;
mod rust;
mod source;
mod typescript;

pub use python::python;
pub use rust::rust;
pub use typescript::typescript;
