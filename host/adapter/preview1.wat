;; WASI preview 1 for entities. `build.rs` exports these functions, and adds all others, which return an error.
;;
;; The standard adapter allocates memory in the module, which traps before Go's runtime has started. This adapter
;; needs only 12 bytes at address 16, where neither Go nor clang places data.

(import "env" "memory" (memory 0))
(import "stead:entity/host@0.1.0" "now" (func $now_ms (result i64)))
(import "stead:entity/host@0.1.0" "random" (func $random (param i32 i32)))
(import "wasi:cli/stdout@0.2.0" "get-stdout" (func $stdout (result i32)))
(import "wasi:cli/stderr@0.2.0" "get-stderr" (func $stderr (result i32)))
(import "wasi:io/streams@0.2.0" "[method]output-stream.blocking-write-and-flush" (func $write (param i32 i32 i32 i32)))
(import "wasi:io/streams@0.2.0" "[resource-drop]output-stream" (func $close (param i32)))

;; Go's runtime fails if this clock goes back, and the host's time goes back for each replay. So only sleeps advance it.
(global $monotonic_ns (mut i64) (i64.const 1))
;; Where the host writes random bytes.
(global $destination (mut i32) (i32.const 0))

(func (export "cabi_import_realloc") (param i32 i32 i32 i32) (result i32) (global.get $destination))

;; There are no arguments and no environment variables.
(func $args_get (param i32 i32) (result i32) (i32.const 0))
(func $environ_get (param i32 i32) (result i32) (i32.const 0))
(func $args_sizes_get (param $count i32) (param $bytes i32) (result i32)
  (i32.store (local.get $count) (i32.const 0))
  (i32.store (local.get $bytes) (i32.const 0))
  (i32.const 0))
(func $environ_sizes_get (param i32 i32) (result i32) (call $args_sizes_get (local.get 0) (local.get 1)))

(func $clock_res_get (param $clock i32) (param $result i32) (result i32)
  (i64.store (local.get $result) (i64.const 1_000_000))
  (i32.const 0))

;; If this flag is 0, the wall clock returns the fixed time of replays. `host_wasip1.go` in the Go SDK says why.
(global $uses_host_clock (mut i32) (i32.const 1))
(func $stead_use_host_clock (param i32) (result i32) (global.set $uses_host_clock (local.get 0)) (i32.const 0))
(func $wall_clock_ms (result i64)
  (if (result i64) (global.get $uses_host_clock) (then (call $now_ms)) (else (i64.const 1))))

;; Clock 0 is the wall clock.
(func $clock_time_get (param $clock i32) (param $precision i64) (param $result i32) (result i32)
  (i64.store (local.get $result)
    (if (result i64) (local.get $clock)
      (then (global.get $monotonic_ns))
      (else (i64.mul (call $wall_clock_ms) (i64.const 1_000_000)))))
  (i32.const 0))

(func $random_get (param $buffer i32) (param $length i32) (result i32)
  (global.set $destination (local.get $buffer))
  (call $random (local.get $length) (i32.const 16))
  (i32.const 0))

;; Writes up to 4 KiB of the first buffer that isn't empty. Callers repeat a partial write.
(func $fd_write (param $fd i32) (param $buffers i32) (param $count i32) (param $written i32) (result i32)
  (local $length i32) (local $stream i32)
  (if (i32.gt_u (i32.sub (local.get $fd) (i32.const 1)) (i32.const 1)) (then (return (i32.const 8))))
  (i32.store (local.get $written) (i32.const 0))
  (loop $search
    (if (i32.eqz (local.get $count)) (then (return (i32.const 0))))
    (local.set $length (i32.load offset=4 (local.get $buffers)))
    (if (i32.eqz (local.get $length)) (then
      (local.set $buffers (i32.add (local.get $buffers) (i32.const 8)))
      (local.set $count (i32.sub (local.get $count) (i32.const 1)))
      (br $search))))
  (if (i32.gt_u (local.get $length) (i32.const 4096)) (then (local.set $length (i32.const 4096))))
  (local.set $stream
    (if (result i32) (i32.eq (local.get $fd) (i32.const 1)) (then (call $stdout)) (else (call $stderr))))
  (call $write (local.get $stream) (i32.load (local.get $buffers)) (local.get $length) (i32.const 16))
  (call $close (local.get $stream))
  (i32.store (local.get $written) (local.get $length))
  (i32.const 0))

;; A sleep ends at once. Go sleeps before it prints a panic. Nothing else can be waited for.
(func $poll_oneoff (param $subscription i32) (param $event i32) (param $count i32) (param $ready i32) (result i32)
  (if (i32.load8_u offset=8 (local.get $subscription)) (then (return (i32.const 58))))
  (global.set $monotonic_ns (i64.add (global.get $monotonic_ns) (i64.load offset=24 (local.get $subscription))))
  (i64.store (local.get $event) (i64.load (local.get $subscription)))
  (i64.store offset=8 (local.get $event) (i64.const 0))
  (i32.store (local.get $ready) (i32.const 1))
  (i32.const 0))

(func $sched_yield (result i32) (i32.const 0))
(func $proc_exit (param i32) unreachable)
