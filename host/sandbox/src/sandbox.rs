//! The sandbox: turns a component's bytes into a loaded component.

use std::{
    fmt,
    io::{self, Read},
    path::Path,
    sync::Arc,
};

use sha2::{Digest, Sha256};
use stead_model::{ComponentHash, Description, Effect, EntityType, GuestLimits};
use wasmtime::component::{Component, HasSelf, Linker, types::ComponentItem};

use crate::{
    address_space::{MemoryReservation, address_space_bytes, instances_max, mappings_max},
    artifact::OwnCode,
    bindings::{EntityType as World, EntityTypePre},
    cache::Cache,
    compile::LimitedCompiler,
    component::{LinkedComponent, LoadedComponent},
    contract::{HOST_INTERFACE, READ_COLLECTION},
    convert,
    deadlines::Ticker,
    engine::EngineSettings,
    fault::SandboxFault,
    inspection::inspect,
    instance_store::InstanceStore,
    load_error::LoadError,
    memory_budget::MemoryBudget,
    options::SandboxOptions,
    phase::Phase,
    runtime::{InstanceLimit, Runtime},
    store_data::{SandboxContext, StoreData},
    wasi,
};

/// Loads components. A node has one sandbox. Loaded components and their instances may outlive it.
pub struct Sandbox {
    runtime: Arc<Runtime>,
    linker: Linker<StoreData>,
    compiler: LimitedCompiler,
    cache: Option<Cache>,
    options: SandboxOptions,
}

/// A sandbox could not be created.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// wasmtime doesn't support the limits on this machine.
    #[error("the WebAssembly engine could not be created: {0:#}")]
    Engine(wasmtime::Error),
    /// The system could not start the thread for deadlines.
    #[error("the thread for deadlines could not be started: {0}")]
    Thread(io::Error),
    /// The compile cache could not be opened.
    #[error("the compile cache could not be opened: {0}")]
    Cache(io::Error),
}

impl Sandbox {
    /// Creates the engine and opens the compile cache.
    ///
    /// # Errors
    /// If this machine doesn't support the limits, or if the cache can't be opened.
    pub fn new(options: SandboxOptions) -> Result<Self, SandboxError> {
        let address_space_bytes = address_space_bytes();
        let engine_settings =
            EngineSettings::new(&options.limits, MemoryReservation::within(address_space_bytes));
        let engine = engine_settings.engine().map_err(SandboxError::Engine)?;
        let ticker = Ticker::start(engine.weak()).map_err(SandboxError::Thread)?;
        let mut linker = Linker::new(&engine);
        wasi::add_to_linker(&mut linker).map_err(SandboxError::Engine)?;
        World::add_to_linker::<_, HasSelf<StoreData>>(&mut linker, |data| data)
            .map_err(SandboxError::Engine)?;
        let cache = options
            .cache_dir
            .as_deref()
            .map(|dir| Cache::open(dir, options.cache_bytes_max, &engine))
            .transpose()
            .map_err(SandboxError::Cache)?;
        let context = Arc::new(SandboxContext {
            limits: options.limits.clone(),
            memory: Arc::new(MemoryBudget::new(options.memory_bytes_max)),
            clock: Arc::clone(&options.clock),
            randomness: Arc::clone(&options.randomness),
            collections: options.collections.clone(),
        });
        Ok(Self {
            compiler: LimitedCompiler::new(
                options.compiler.clone(),
                engine_settings,
                options.load.clone(),
            ),
            runtime: Arc::new(Runtime {
                engine,
                context,
                ticker,
                instance_limit: InstanceLimit::new(
                    options.instances_max.min(instances_max(address_space_bytes, mappings_max())),
                ),
            }),
            linker,
            cache,
            options,
        })
    }

    /// The limits on guest calls.
    #[must_use]
    pub fn limits(&self) -> &GuestLimits {
        &self.options.limits
    }

    /// Loads a component from a file. A file that is too large isn't read.
    ///
    /// # Errors
    /// As [`Self::load`], or if the file can't be read.
    pub fn load_file(&self, path: &Path) -> Result<LoadedComponent, LoadError> {
        let max = self.options.load.component_bytes_max;
        let unreadable = |error: io::Error| LoadError::Host(format!("{}: {error}", path.display()));
        let file = std::fs::File::open(path).map_err(unreadable)?;
        let bytes = file.metadata().map_err(unreadable)?.len();
        if bytes > max as u64 {
            return Err(LoadError::TooLarge { bytes, max });
        }
        let mut component = Vec::new();
        file.take(max as u64 + 1).read_to_end(&mut component).map_err(unreadable)?;
        self.load(&component)
    }

    /// Inspects a component, compiles it or takes its code from the cache, and gets its
    /// description. This blocks the thread during the compilation.
    ///
    /// # Errors
    /// If the component is invalid, or if the host fails; see [`LoadError`].
    pub fn load(&self, component: &[u8]) -> Result<LoadedComponent, LoadError> {
        let max = self.options.load.component_bytes_max;
        if component.len() > max {
            return Err(LoadError::TooLarge { bytes: component.len() as u64, max });
        }
        inspect(component, &self.options.load)?;
        let hash = ComponentHash(Sha256::digest(component).into());
        let compiled = self.compile(hash, component)?;
        let machine_code_bytes = {
            let range = compiled.image_range();
            range.end as usize - range.start as usize
        };
        let mismatch = |error: wasmtime::Error| LoadError::Mismatch(format!("{error:#}"));
        let pre = self.linker.instantiate_pre(&compiled).map_err(mismatch)?;
        let linked = LinkedComponent {
            runtime: Arc::clone(&self.runtime),
            pre: EntityTypePre::new(pre).map_err(mismatch)?,
            component_bytes: component.len(),
            machine_code_bytes,
            reads_collections: imports_function(&compiled, HOST_INTERFACE, READ_COLLECTION),
        };
        let description = describe(&linked)?;
        check_effects(&description)?;
        Ok(LoadedComponent::new(hash, description, linked))
    }

    /// Gets the component's code from the cache or the compiler.
    fn compile(&self, hash: ComponentHash, component: &[u8]) -> Result<Component, LoadError> {
        if let Some(cached) = self.cached(hash) {
            return Ok(cached);
        }
        let _lock = self.cache.as_ref().and_then(|cache| cache.lock(hash));
        // Another thread or node may have compiled it meanwhile.
        if let Some(cached) = self.cached(hash) {
            return Ok(cached);
        }
        let code = OwnCode::compiled(self.compiler.compile(component)?);
        let compiled = code.component(&self.runtime.engine).map_err(|error| {
            LoadError::Host(format!("the compiled code is unusable: {error:#}"))
        })?;
        if let Some(cache) = &self.cache {
            cache.put(hash, &code);
        }
        Ok(compiled)
    }

    fn cached(&self, hash: ComponentHash) -> Option<Component> {
        let code = self.cache.as_ref()?.get(hash)?;
        let component = code.component(&self.runtime.engine);
        component
            .inspect_err(|error| {
                tracing::warn!(%hash, error = %format!("{error:#}"), "cached code is unusable; compiling the component again");
            })
            .ok()
    }
}

fn imports_function(component: &Component, interface: &str, function: &str) -> bool {
    let (engine, component_type) = (component.engine(), component.component_type());
    component_type.imports(engine).any(|(name, import)| match import.ty {
        ComponentItem::ComponentInstance(instance) if name == interface => {
            instance.get_export(engine, function).is_some()
        }
        _ => false,
    })
}

fn check_effects(description: &Description) -> Result<(), LoadError> {
    let kinds = description.effects.iter().map(String::as_str);
    let unsupported: Vec<&str> = kinds.filter(|kind| !Effect::kinds().contains(kind)).collect();
    if unsupported.is_empty() {
        return Ok(());
    }
    let supported = Effect::kinds().join(", ");
    Err(LoadError::UnsupportedEffects { unsupported: unsupported.join(", "), supported })
}

/// Gets a component's description: twice from one instance, and once from another. If the results
/// differ, they would also differ between nodes and after restarts.
fn describe(component: &LinkedComponent) -> Result<Description, LoadError> {
    let entity_type = EntityType::new("undeployed").expect("a valid name");
    let error = |fault| match fault {
        SandboxFault::Host(reason) => LoadError::Host(reason),
        fault => LoadError::DescribeFault(fault),
    };
    let start = || InstanceStore::new(component, &entity_type).map_err(error);
    let describe = |store: &mut InstanceStore| {
        store
            .call(Phase::Describe, None, |guest, store| guest.call_describe(store))
            .map(convert::description)
            .map_err(error)
    };
    let mut first = start()?;
    let description = describe(&mut first)?;
    if description != describe(&mut first)? || description != describe(&mut start()?)? {
        return Err(LoadError::DescriptionChanges);
    }
    description.check().map_err(LoadError::DescriptionInvalid)?;
    Ok(description)
}

impl fmt::Debug for Sandbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sandbox").field("limits", &self.options.limits).finish_non_exhaustive()
    }
}
