//! The SDKs of all languages. `STEAD_ALL_LANGUAGES=1` adds the components that take long to compile.

mod collections;
mod conformance;
mod first_steps;
mod journals;
pub mod projects;
