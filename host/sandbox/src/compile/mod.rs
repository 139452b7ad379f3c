//! Compilation with limits on time and memory.
//!
//! A compiler can't be interrupted, but a process can. So a node compiles in a child process. The
//! child limits its own processor time and has a low priority. The parent kills the child at the
//! timeout, or when the child has too much memory.
//!
//! Tests and tools can compile on a thread of their own process instead. At the timeout the caller
//! gets an error, but the compilation goes on, and no other compilation starts before it ends.

mod child_process;
mod compile_lock;
mod in_process;
#[cfg(target_os = "linux")]
mod isolation;
mod memory_monitor;
mod worker;

use std::{sync::Arc, time::Duration};

pub use worker::compile_worker_main;

use self::compile_lock::CompileLock;
use crate::{
    engine::EngineSettings,
    load_error::LoadError,
    options::{Compiler, LoadLimits},
};

/// Compiles one component at a time, within the limits.
pub(crate) struct LimitedCompiler {
    compiler: Compiler,
    engine_settings: EngineSettings,
    limits: LoadLimits,
    lock: Arc<CompileLock>,
}

impl LimitedCompiler {
    pub(crate) fn new(
        compiler: Compiler,
        engine_settings: EngineSettings,
        limits: LoadLimits,
    ) -> Self {
        Self { compiler, engine_settings, limits, lock: Arc::default() }
    }

    /// Compiles a component to machine code.
    pub(crate) fn compile(&self, component: &[u8]) -> Result<Vec<u8>, LoadError> {
        let timeout = Duration::from_millis(self.limits.compile_ms_max);
        let guard = self.lock.acquire(timeout).ok_or(LoadError::CompilerBusy)?;
        match &self.compiler {
            Compiler::InProcess => {
                in_process::compile(component.to_vec(), &self.engine_settings, &self.limits, guard)
            }
            Compiler::Child(command) => {
                child_process::compile(component, command(), &self.engine_settings, &self.limits)
            }
        }
    }
}
