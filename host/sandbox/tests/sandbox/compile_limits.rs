//! Small components that would take much time or memory to compile.

use std::time::{Duration, Instant};

use stead_sandbox::{Compiler, LoadError, LoadLimits, Sandbox, SandboxOptions};
use wasm_encoder::{
    BlockType, CodeSection, Component, ComponentExportKind, ComponentExportSection,
    ComponentInstanceSection, Function, FunctionSection, Instruction, Module, ModuleSection,
    NestedComponentSection, TypeSection, ValType,
};

use crate::fixture::{TestGuest, child_compiler, faulty_bytes, limits, options};

/// A component with these modules that exports the contract's interface.
fn entity_with(modules: &[Module]) -> Vec<u8> {
    let mut component = Component::new();
    for module in modules {
        component.section(&ModuleSection(module));
    }
    let mut instances = ComponentInstanceSection::new();
    instances.export_items(Vec::<(&str, ComponentExportKind, u32)>::new());
    component.section(&instances);
    let mut exports = ComponentExportSection::new();
    exports.export("stead:entity/guest@0.1.0", ComponentExportKind::Instance, 0, None);
    component.section(&exports);
    component.finish()
}

fn module_with(functions: u32, body: &Function) -> Module {
    let mut types = TypeSection::new();
    types.ty().function([ValType::I64], [ValType::I64]);
    let mut declared = FunctionSection::new();
    let mut code = CodeSection::new();
    for _ in 0..functions {
        declared.function(0);
        code.function(body);
    }
    let mut module = Module::new();
    module.section(&types).section(&declared).section(&code);
    module
}

/// A function that repeats a few instructions.
fn long_function(times: usize) -> Function {
    let mut function = Function::new([(200, ValType::I64)]);
    for time in 0..times {
        let (from, to) = (time as u32 % 200, (time as u32 * 7 + 3) % 200);
        function
            .instruction(&Instruction::LocalGet(from))
            .instruction(&Instruction::LocalGet(to))
            .instruction(&Instruction::I64Mul)
            .instruction(&Instruction::LocalTee(to))
            .instruction(&Instruction::I64Eqz)
            .instruction(&Instruction::If(BlockType::Empty))
            .instruction(&Instruction::LocalGet(to))
            .instruction(&Instruction::LocalSet(from))
            .instruction(&Instruction::End);
    }
    function.instruction(&Instruction::LocalGet(0)).instruction(&Instruction::End);
    function
}

fn empty_function() -> Function {
    let mut function = Function::new([]);
    function.instruction(&Instruction::LocalGet(0)).instruction(&Instruction::End);
    function
}

fn load_error(bytes: &[u8], compiler: Compiler, load: LoadLimits) -> LoadError {
    let options = SandboxOptions { compiler, load, ..options(limits()) };
    let sandbox = Sandbox::new(options).expect("a sandbox");
    sandbox.load(bytes).expect_err("the component is rejected")
}

/// Asserts that the inspection rejects a component, before the compiler starts.
fn assert_too_complex(bytes: &[u8], words: &str) {
    let unused = Compiler::Child(std::sync::Arc::new(|| panic!("the compiler was started")));
    match load_error(bytes, unused, LoadLimits::default()) {
        LoadError::TooComplex(text) => assert!(text.contains(words), "{text}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn component_with_too_many_functions_is_rejected() {
    let bytes = entity_with(&[module_with(300_000, &empty_function())]);
    assert_too_complex(&bytes, "300000 functions");
    // The limit applies to all modules together.
    let module = module_with(70_000, &empty_function());
    assert_too_complex(&entity_with(&[module.clone(), module.clone(), module]), "functions");
}

#[test]
fn component_with_too_large_function_is_rejected() {
    let bytes = entity_with(&[module_with(1, &long_function(200_000))]);
    assert_too_complex(&bytes, "bytes in one function");
}

#[test]
fn component_with_too_many_locals_is_rejected() {
    let mut body = Function::new([(50_000, ValType::I64)]);
    body.instruction(&Instruction::LocalGet(0)).instruction(&Instruction::End);
    let bytes = entity_with(&[module_with(1_000, &body)]);
    assert!(bytes.len() < 20_000);
    assert_too_complex(&bytes, "local variables");
}

#[test]
fn component_with_too_deep_nesting_is_rejected() {
    let mut component = Component::new();
    for _ in 0..5_000 {
        let mut outer = Component::new();
        outer.section(&NestedComponentSection(&component));
        component = outer;
    }
    assert_too_complex(&component.finish(), "levels of nesting");
}

#[test]
fn component_with_too_many_modules_is_rejected() {
    let bytes = entity_with(&vec![Module::new(); 5_000]);
    assert_too_complex(&bytes, "modules");
}

/// A component within all limits of the inspection that still takes long to compile.
fn slow_bomb() -> Vec<u8> {
    entity_with(&[module_with(60, &long_function(40_000))])
}

#[test]
fn slow_compiler_process_is_killed_at_the_timeout() {
    // This compiler waits, so no limit on processor time ends it. Unless it is killed, it leaves a file.
    const SCRIPT: &str = r#"for _ in $(seq 1200); do sleep 0.1; done; touch "$0""#;
    let directory = tempfile::tempdir().expect("a directory");
    let finished = directory.path().join("finished");
    let argument = finished.clone();
    let compiler = Compiler::Child(std::sync::Arc::new(move || {
        let mut command = std::process::Command::new("/bin/sh");
        command.args(["-c", SCRIPT]).arg(&argument);
        command
    }));
    let load = LoadLimits { compile_ms_max: 300, ..LoadLimits::default() };
    let component = entity_with(&[module_with(1, &empty_function())]);
    assert_eq!(load_error(&component, compiler, load), LoadError::CompileTimeout(300));
    assert!(!finished.exists(), "the compiler ran to its end");
    let begin = Instant::now();
    // The children of concurrent tests are zombies only for a moment. A child that this test leaves
    // behind stays one.
    while zombies() > 0 {
        assert!(begin.elapsed() < Duration::from_secs(60), "a zombie process remains");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn zombies() -> usize {
    let own = std::process::id().to_string();
    let tasks = format!("/proc/{own}/task");
    let of_task = |task: std::path::PathBuf| {
        let listed = std::fs::read_to_string(task.join("children")).unwrap_or_default();
        let worker = |pid: &&str| {
            std::fs::read_to_string(format!("/proc/{pid}/stat"))
                .is_ok_and(|stat| stat.contains(" Z "))
        };
        listed.split_whitespace().filter(worker).count()
    };
    std::fs::read_dir(tasks)
        .expect("this is Linux")
        .map(|task| of_task(task.expect("a task").path()))
        .sum()
}

#[test]
fn compilation_above_the_memory_limit_fails() {
    let load = LoadLimits { compile_memory_bytes_max: 192 << 20, ..LoadLimits::default() };
    let error = load_error(&slow_bomb(), child_compiler(), load);
    assert!(matches!(error, LoadError::CompileMemory(_)), "{error:?}");
    assert!(!error.is_host_error());
}

/// The component is not to blame: it may compile when the host has freed memory.
#[test]
fn compiler_yields_to_a_host_that_is_short_of_memory() {
    let load = LoadLimits { host_and_compiler_bytes_max: 1 << 20, ..LoadLimits::default() };
    let error = load_error(&slow_bomb(), child_compiler(), load);
    assert!(error.is_host_error() && error.to_string().contains("memory.total"), "{error:?}");
}

#[test]
fn slow_compilation_in_process_blocks_only_others() {
    // The faulty guest compiles within this time even on a busy machine.
    let load = LoadLimits { compile_ms_max: 1_500, ..LoadLimits::default() };
    let options = SandboxOptions { load, cache_dir: None, ..options(limits()) };
    let sandbox = Sandbox::new(options).expect("a sandbox");
    let small = entity_with(&[module_with(2, &long_function(40_000))]);
    assert_eq!(sandbox.load(&small).err(), Some(LoadError::CompileTimeout(1_500)));
    // Other compilations wait until this one ends.
    let begin = Instant::now();
    loop {
        match sandbox.load(&faulty_bytes()) {
            Ok(component) => {
                assert_eq!(TestGuest::from_component(&component, "a").add(1), "1");
                return;
            }
            Err(LoadError::CompilerBusy | LoadError::CompileTimeout(_)) => {}
            Err(other) => panic!("{other:?}"),
        }
        assert!(begin.elapsed() < Duration::from_secs(300), "the compilation never ended");
    }
}

#[test]
fn broken_compiler_process_is_a_host_error() {
    let missing = Compiler::Child(std::sync::Arc::new(|| {
        std::process::Command::new("/nowhere/stead-compile-worker")
    }));
    let fresh = entity_with(&[module_with(3, &empty_function())]);
    let error = load_error(&fresh, missing, LoadLimits::default());
    assert!(error.is_host_error());
    assert!(error.to_string().contains("/nowhere/stead-compile-worker"), "{error}");

    let silent = Compiler::Child(std::sync::Arc::new(|| std::process::Command::new("true")));
    assert!(load_error(&fresh, silent, LoadLimits::default()).is_host_error());
    let nonsense = Compiler::Child(std::sync::Arc::new(|| std::process::Command::new("yes")));
    assert!(load_error(&fresh, nonsense, LoadLimits::default()).is_host_error());
}
