//! The sandbox loads guest components, limits them, and calls their entities.
//!
//! A [`Sandbox`] turns a component's bytes into a [`LoadedComponent`]: it inspects the bytes,
//! compiles them or finds the code in its cache, and gets the component's description. An
//! [`Instance`] of a loaded component holds many entities. Calls are synchronous. Each has a
//! deadline and limits on memory, stack and results. A failed call returns a [`SandboxFault`] and
//! never harms the host.
//!
//! Threads that call guests need a stack of [`worker_stack_bytes`].

#![deny(unsafe_code)]

mod address_space;
mod artifact;
mod bindings;
mod cache;
mod collection_reader;
mod compile;
mod component;
mod contract;
mod convert;
mod deadlines;
mod engine;
mod fault;
mod host;
mod inspection;
mod instance;
mod instance_store;
mod limiter;
mod load_error;
mod log_lines;
mod memory_budget;
mod options;
mod phase;
mod runtime;
mod sandbox;
mod store_data;
mod trap;
mod wasi;

pub use collection_reader::{CollectionReadError, CollectionReader};
pub use compile::compile_worker_main;
pub use component::LoadedComponent;
pub use engine::{HOST_STACK_BYTES, worker_stack_bytes};
pub use fault::SandboxFault;
pub use instance::{Entity, Instance};
pub use load_error::LoadError;
pub use options::{Clock, Compiler, LoadLimits, Randomness, SandboxOptions};
pub use sandbox::{Sandbox, SandboxError};
