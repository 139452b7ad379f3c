//! Fails if the bindings of the Rust SDK don't fit the contract. With `STEAD_GOLDEN=make`, writes them.
//!
//! This is a build script, so that it shares the generator with the macros of the other guests.

use wit_bindgen_core::{Files, WorldGenerator as _, wit_parser::Resolve};

const BINDINGS: &str = "../../../guest-sdk/rust/src/guest/bindings.rs";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={BINDINGS}");
    let (mut resolve, mut files) = (Resolve::default(), Files::default());
    let package = resolve.push_str("entity.wit", include_str!("../../../wit/entity.wit"))?;
    let world = resolve.select_world(&[package], None)?;
    let options = wit_bindgen_rust::Opts {
        format: true,
        pub_export_macro: true,
        export_macro_name: Some("export_component".into()),
        default_bindings_module: Some("stead_sdk::__private::bindings".into()),
        ..Default::default()
    };
    options.build().generate(&mut resolve, world, &mut files)?;
    let (_, generated) = files.iter().next().ok_or("no file was generated")?;
    if std::env::var("STEAD_GOLDEN").is_ok_and(|mode| mode == "make") {
        std::fs::write(BINDINGS, generated)?;
    }
    assert!(
        std::fs::read(BINDINGS)? == generated,
        "the bindings are outdated: build again with STEAD_GOLDEN=make"
    );
    Ok(())
}
