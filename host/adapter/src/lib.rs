//! Turns a WASI preview 1 module into a component, so that Go, C and C++ need no tool besides their compiler.
//!
//! All such components differ only in their main module. So `build.rs` creates a component as a template, and
//! [`componentize`] replaces its main module. Only a second template imports `read-collection`, because a node without
//! collections refuses a component with that import.

#![forbid(unsafe_code)]

use std::collections::BTreeSet;

use wasm_encoder::{
    Component, ComponentSectionId, EntityType, ImportSection, Module, RawSection, SectionId,
};
use wasmparser::{
    BinaryReader, BinaryReaderError, ExportSectionReader, ImportSectionReader, TypeRef,
};

const TEMPLATE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/template.wasm"));
const TEMPLATE_WITH_COLLECTIONS: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/template_with_collections.wasm"));
/// The import for which a module needs the second template.
const READ_COLLECTION: (&str, &str) = ("stead:entity/host@0.1.0", "read-collection");
/// The exports by which a module is recognized.
const EXPORTS: [&str; 2] = ["stead:entity/guest@0.1.0#describe", "_initialize"];

/// Why a module can't become a component.
#[derive(Debug, thiserror::Error)]
pub enum AdapterError {
    /// The bytes are not a module.
    #[error("it is malformed: {0}")]
    Malformed(#[from] BinaryReaderError),
    /// The module was built without an SDK, or not as a library.
    #[error("it does not export {0}")]
    MissingExport(&'static str),
    /// The module imports a memory, table or global.
    #[error("its import {0:?} is not a function")]
    Import(String),
}

/// Returns the component with this main module. A node validates the component when it is deployed.
///
/// # Errors
/// If the module is not that of an entity type.
pub fn componentize(module: &[u8]) -> Result<Vec<u8>, AdapterError> {
    let (mut main, mut missing) = (Module::new(), EXPORTS.to_vec());
    let mut template = TEMPLATE;
    for section in sections(module)? {
        if section.id == SectionId::Export as u8 {
            for export in ExportSectionReader::new(BinaryReader::new(section.data, 0))? {
                let name = export?.name;
                missing.retain(|missing| *missing != name);
            }
        }
        if section.id == SectionId::Import as u8 {
            if reads_collections(section.data)? {
                template = TEMPLATE_WITH_COLLECTIONS;
            }
            main.section(&rename_duplicates(section.data)?);
        } else {
            main.section(&section);
        }
    }
    if let Some(name) = missing.first() {
        return Err(AdapterError::MissingExport(name));
    }
    let (mut component, mut main) = (Component::new(), Some(main.as_slice()));
    for RawSection { id, data } in sections(template)? {
        // The main module is the first one.
        let data = main.take_if(|_| id == ComponentSectionId::CoreModule as u8).unwrap_or(data);
        component.section(&RawSection { id, data });
    }
    Ok(component.finish())
}

/// The outermost sections of a module or component.
fn sections(binary: &[u8]) -> Result<Vec<RawSection<'_>>, BinaryReaderError> {
    let (mut reader, mut sections) = (BinaryReader::new(binary, 0), Vec::new());
    reader.read_bytes(Module::HEADER.len())?;
    while !reader.eof() {
        let (id, size) = (reader.read_u8()?, reader.read_var_u32()?);
        sections.push(RawSection { id, data: reader.read_bytes(size as usize)? });
    }
    Ok(sections)
}

fn reads_collections(import_section: &[u8]) -> Result<bool, BinaryReaderError> {
    for import in ImportSectionReader::new(BinaryReader::new(import_section, 0))?.into_imports() {
        let import = import?;
        if (import.module, import.name) == READ_COLLECTION {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Go imports some functions twice, which a component forbids. The adapter exports each function under a second name.
fn rename_duplicates(section: &[u8]) -> Result<ImportSection, AdapterError> {
    let (mut imports, mut seen) = (ImportSection::new(), BTreeSet::new());
    for import in ImportSectionReader::new(BinaryReader::new(section, 0))?.into_imports() {
        let import = import?;
        let TypeRef::Func(signature) = import.ty else {
            return Err(AdapterError::Import(import.name.into()));
        };
        let suffix = if seen.insert((import.module, import.name)) { "" } else { "_2" };
        imports.import(
            import.module,
            &format!("{}{suffix}", import.name),
            EntityType::Function(signature),
        );
    }
    Ok(imports)
}
