//! The sandbox with correct, broken and hostile guests.

mod address_space;
mod cache;
mod collections;
mod compile_limits;
mod determinism;
mod entity_calls;
mod faults;
mod fixture;
mod load_errors;
mod logs;
