//! Tests of the `stead` binary against a fake node: requests, output and exit codes.

mod admin;
mod calls;
mod cluster;
mod deploy;
mod fake_node;
mod follow;
mod help_and_config;
mod object_storage;
mod sdk;
