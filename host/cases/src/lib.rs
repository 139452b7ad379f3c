//! Test cases for components in any language: their format, and how they run in the sandbox.

#![forbid(unsafe_code)]

mod case;
mod collections;
mod expectation;
mod runner;

pub use case::{Case, read};
pub use collections::CollectionFailure;
pub use expectation::CaseFailure;
pub use runner::run;
