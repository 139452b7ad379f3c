//! Builds the templates: components of `placeholder.wat` and `preview1.wat`.

use std::{error::Error, path::PathBuf};

use wit_component::{ComponentEncoder, StringEncoding, embed_component_metadata};
use wit_parser::Resolve;

/// The functions of WASI preview 1, and one for the Go SDK, with their parameters: `i` is an `i32`, `l` an `i64`.
const FUNCTIONS: &str = "args_get:ii args_sizes_get:ii clock_res_get:ii clock_time_get:ili environ_get:ii \
    environ_sizes_get:ii fd_advise:illi fd_allocate:ill fd_close:i fd_datasync:i fd_fdstat_get:ii \
    fd_fdstat_set_flags:ii fd_fdstat_set_rights:ill fd_filestat_get:ii fd_filestat_set_size:il \
    fd_filestat_set_times:illi fd_pread:iiili fd_prestat_dir_name:iii fd_prestat_get:ii fd_pwrite:iiili \
    fd_read:iiii fd_readdir:iiili fd_renumber:ii fd_seek:ilii fd_sync:i fd_tell:ii fd_write:iiii \
    path_create_directory:iii path_filestat_get:iiiii path_filestat_set_times:iiiilli path_link:iiiiiii \
    path_open:iiiiillii path_readlink:iiiiii path_remove_directory:iii path_rename:iiiiii \
    path_symlink:iiiii path_unlink_file:iii poll_oneoff:iiii proc_exit:i proc_raise:i random_get:ii \
    sched_yield: sock_accept:iii sock_recv:iiiiii sock_send:iiiii sock_shutdown:ii \
    stead_use_host_clock:i";
const WASI: &str = "wasi_snapshot_preview1";
/// The error of all functions on files and sockets.
const BAD_DESCRIPTOR: u8 = 8;
/// The import by which the two templates differ.
const READ_COLLECTION: &str =
    r#"(import "stead:entity/host@0.1.0" "read-collection" (func (param i32 i32 i32 i32 i32)))"#;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let (mut adapter, mut placeholder) = (include_str!("preview1.wat").to_owned(), String::new());
    for (name, parameters) in FUNCTIONS.split(' ').filter_map(|function| function.split_once(':')) {
        let parameters = parameters.replace('i', " i32").replace('l', " i64");
        let signature = format!(
            "(param{parameters}) (result {})",
            if name == "proc_exit" { "" } else { "i32" }
        );
        if !adapter.contains(&format!("(func ${name} ")) {
            adapter += &format!("(func ${name} {signature} (i32.const {BAD_DESCRIPTOR}))");
        }
        // `rename_duplicates` in `src/lib.rs` uses the second name.
        for export in [name.to_owned(), format!("{name}_2")] {
            adapter += &format!("(export {export:?} (func ${name}))");
            placeholder += &format!("(import {WASI:?} {export:?} (func {signature}))");
        }
    }
    placeholder += include_str!("placeholder.wat");

    let directory = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(directory.join("template.wasm"), template(&placeholder, &adapter)?)?;
    let reader = template(&format!("{READ_COLLECTION}{placeholder}"), &adapter)?;
    Ok(std::fs::write(directory.join("template_with_collections.wasm"), reader)?)
}

/// Returns a component that imports only what its two modules import.
fn template(placeholder: &str, adapter: &str) -> Result<Vec<u8>, Box<dyn Error>> {
    let mut resolve = Resolve::default();
    let mut module = |text: &str, name: &str, wit: &str| -> Result<Vec<u8>, Box<dyn Error>> {
        let (package, mut module) = (resolve.push_str(name, wit)?, wat::parse_str(text)?);
        let world = resolve.select_world(&[package], None)?;
        embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8)?;
        Ok(module)
    };
    let placeholder = module(placeholder, "entity.wit", include_str!("wit/entity.wit"))?;
    let adapter = module(adapter, "adapter.wit", include_str!("wit/adapter.wit"))?;
    let template = ComponentEncoder::default()
        .validate(true)
        .module(&placeholder)?
        .adapter(WASI, &adapter)?
        .encode()?;
    Ok(template)
}
