//! Everything that is derived from the JSON Schemas in a type's description.
//!
//! An [`Interface`] is the part of a type that callers see. [`openapi`] and [`tools`] pass its schemas on.
//! [`protobuf`], [`clients`] and [`compatibility`] work on a [`Shape`], which is the structure of a schema.
//! [`Schema`] is the walker on which shapes, and all other readers of schemas, are built.
//!
//! Schemas come from guests. They may be invalid, recursive or huge.

#![forbid(unsafe_code)]

pub mod clients;
mod collection_paths;
pub mod compatibility;
mod definitions;
pub mod event_fields;
mod example;
mod interface;
mod names;
pub mod openapi;
mod problem;
pub mod protobuf;
mod schema;
mod shape;
mod text_values;
pub mod tools;

pub use example::schema_example;
pub use interface::{Content, Endpoint, Interface};
pub use schema::Schema;
pub use shape::{Bounds, Field, Object, Shape};
pub use text_values::{ArgumentError, Fields, ValueTypes};
