;; What a module may import of the contract, and what it must export. `build.rs` adds the imports of WASI, and
;; `read-collection` in one template.
;; There are no post-return functions: a module frees the results of a call during its next call.

(import "stead:entity/host@0.1.0" "now" (func (result i64)))
(import "stead:entity/host@0.1.0" "random" (func (param i32 i32)))
(import "stead:entity/host@0.1.0" "entity-type" (func (param i32)))
(import "stead:entity/host@0.1.0" "command-sender" (func (param i32)))
(import "stead:entity/host@0.1.0" "caller-subject" (func (param i32)))
(import "stead:entity/host@0.1.0" "caller-claims" (func (param i32)))
(import "stead:entity/host@0.1.0" "log" (func (param i32 i32 i32)))
(import "stead:entity/host@0.1.0" "begin-apply" (func))
(import "stead:entity/host@0.1.0" "abort" (func (param i32 i32)))
(import "[export]stead:entity/guest@0.1.0" "[resource-new]entity" (func (param i32) (result i32)))

(memory (export "memory") 1)
(func (export "_initialize"))
(func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#describe") (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[constructor]entity") (param i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[dtor]entity") (param i32))
(func (export "stead:entity/guest@0.1.0#[static]entity.restore") (param i32 i32 i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[method]entity.handle") (param i32 i32 i32 i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[method]entity.query") (param i32 i32 i32 i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[method]entity.apply") (param i32 i32 i32) (result i32) unreachable)
(func (export "stead:entity/guest@0.1.0#[method]entity.snapshot") (param i32) (result i32) unreachable)
