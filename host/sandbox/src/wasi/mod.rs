//! WASI 0.2 for guests: all interfaces exist, but give access to nothing.
//!
//! The tools of most languages make a component import almost all of WASI, used or not. So the host
//! provides all of `wasi:cli/imports`:
//!
//! | interface | what a guest gets |
//! |---|---|
//! | stdout, stderr | lines in the node's log, at the level `debug` |
//! | stdin, arguments, environment | empty |
//! | files, sockets, name lookup | the interface's error, because nothing can be opened |
//! | wall clock, monotonic clock | the time of the call, while a command or query is handled |
//! | random, insecure | random bytes, while a command or query is handled |
//! | insecure-seed | a fixed value |
//! | waiting, exit | a trap that says what to do instead |
//!
//! # Time
//!
//! Time stands still during a call, on every clock, as the contract says of `now`. A guest that
//! waits in a loop for a clock to advance exceeds its deadline.
//!
//! # Replay
//!
//! Replay must be deterministic. So the clocks and `random` return fixed values unless a command or
//! query is being handled. To refuse the calls would be as deterministic, but language runtimes make
//! them at any time:
//!
//! - Python requests random bytes, and JavaScript the time, when the component is first called.
//! - Go's garbage collector reads the clocks, also while events are applied.
//! - Rust's first `HashMap` requests a seed.
//!
//! `apply` also runs inside a command, where it gets real values. Code that uses them there has
//! another state after a replay. The engine's replay checks find it.
//!
//! A fixed seed doesn't give hash maps a fixed order. The order also depends on a map's history, and
//! must not affect events or snapshots.

mod cli;
mod clocks;
mod random;
mod streams;

pub(crate) use random::RANDOM_BYTES_MAX;

use wasmtime::component::{HasSelf, Linker};
use wasmtime_wasi::{
    filesystem::{WasiFilesystem, WasiFilesystemCtxView},
    p2::bindings::{self, cli as wasi_cli, clocks as wasi_clocks, io, random as wasi_random},
    sockets::{WasiSockets, WasiSocketsCtxView},
};

use crate::store_data::StoreData;

type Own = HasSelf<StoreData>;

/// Adds all interfaces to a linker.
pub(crate) fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let l = linker;
    wasi_cli::environment::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::exit::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::stdin::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::stdout::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::stderr::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::terminal_input::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::terminal_output::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::terminal_stdin::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::terminal_stdout::add_to_linker::<_, Own>(l, own)?;
    wasi_cli::terminal_stderr::add_to_linker::<_, Own>(l, own)?;
    io::error::add_to_linker::<_, Own>(l, own)?;
    bindings::sync::io::poll::add_to_linker::<_, Own>(l, own)?;
    bindings::sync::io::streams::add_to_linker::<_, Own>(l, own)?;
    wasi_clocks::wall_clock::add_to_linker::<_, Own>(l, own)?;
    wasi_clocks::monotonic_clock::add_to_linker::<_, Own>(l, own)?;
    wasi_random::random::add_to_linker::<_, Own>(l, own)?;
    wasi_random::insecure::add_to_linker::<_, Own>(l, own)?;
    wasi_random::insecure_seed::add_to_linker::<_, Own>(l, own)?;
    add_files_and_sockets(l)
}

/// Adds wasmtime's own files and sockets, which have access to nothing. A guest can get no file
/// descriptor or socket, so it can't call the methods that would block the thread.
fn add_files_and_sockets(l: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    use bindings::{
        filesystem::preopens,
        sockets::{instance_network, ip_name_lookup, network, tcp_create_socket},
        sync::{
            filesystem::types,
            sockets::{tcp, udp, udp_create_socket},
        },
    };
    preopens::add_to_linker::<_, WasiFilesystem>(l, files)?;
    types::add_to_linker::<_, WasiFilesystem>(l, files)?;
    instance_network::add_to_linker::<_, WasiSockets>(l, sockets)?;
    network::add_to_linker::<_, WasiSockets>(l, &network::LinkOptions::default(), sockets)?;
    ip_name_lookup::add_to_linker::<_, WasiSockets>(l, sockets)?;
    tcp_create_socket::add_to_linker::<_, WasiSockets>(l, sockets)?;
    tcp::add_to_linker::<_, WasiSockets>(l, sockets)?;
    udp_create_socket::add_to_linker::<_, WasiSockets>(l, sockets)?;
    udp::add_to_linker::<_, WasiSockets>(l, sockets)
}

fn own(data: &mut StoreData) -> &mut StoreData {
    data
}

fn files(data: &mut StoreData) -> WasiFilesystemCtxView<'_> {
    WasiFilesystemCtxView { ctx: &mut data.files, table: &mut data.table }
}

fn sockets(data: &mut StoreData) -> WasiSocketsCtxView<'_> {
    WasiSocketsCtxView { ctx: &mut data.sockets, table: &mut data.table }
}
