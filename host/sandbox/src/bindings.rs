//! Rust bindings of the contract, generated from `wit/entity.wit`.
//!
//! wasmtime is responsible for the `unsafe` blocks in the generated code.
#![allow(missing_docs, unsafe_code, clippy::all, reason = "generated code")]

wasmtime::component::bindgen!({
    path: "wit",
    world: "stead:entity/entity-type",
    imports: { default: trappable },
    // Arguments are passed from the host's slices, without copies.
    ownership: Borrowing { duplicate_if_necessary: true },
});
