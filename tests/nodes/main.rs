//! Tests of `stead` processes from outside: over HTTP, by the command line, and by the files
//! that they leave. `tests/README.md` has an index.

mod chaos;
mod cluster;
mod network;
mod operations;
mod released;
mod single_node;
