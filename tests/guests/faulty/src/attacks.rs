//! The attacks. Each has a name, some also a number: `NAME` or `NAME=NUMBER`. `read:COLLECTION/KEY` reads a key.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    hint::black_box,
    io::{Read, Write},
    time::Duration,
};

use crate::{Counter, exports::stead::entity::guest::Entity, stead::entity::host};

/// Runs an attack and returns its result.
pub fn run(name: &str) -> Vec<u8> {
    if let Some(address) = name.strip_prefix("read:") {
        let (collection, key) = address.split_once('/').expect("a collection and a key");
        return host::read_collection(collection, key).unwrap_or("none".into()).into_bytes();
    }
    let (name, number) = match name.split_once('=') {
        Some((name, number)) => (name, number.parse().expect("a number")),
        None => (name, 0_usize),
    };
    match name {
        "nothing" => Vec::new(),
        "loop" => loop_forever(),
        "recurse" => recurse(black_box(1)).to_string().into_bytes(),
        "bomb" => exhaust_memory(),
        "hoard" => leak_memory(number),
        "panic" => panic!("requested by a test"),
        "panic-long" => panic!("{}", "long ".repeat(100_000)),
        "trap" => trap(),
        "reply" => vec![b'x'; number],
        "sleep" => sleep(),
        "exit" => std::process::exit(7),
        "now" => host::now().to_string().into_bytes(),
        "now-twice" => format!("{} {}", host::now(), later(host::now)).into_bytes(),
        "random" => host::random(u32::try_from(number).expect("a length")),
        "entity-type" => host::entity_type().into_bytes(),
        "read-late" => {
            host::begin_apply();
            run("read:echo/a")
        }
        "read-loop" => loop {
            host::read_collection("echo", "a");
        },
        "wall-clock" => wall_clock(),
        "monotonic-clock" => format!("{:?}", std::time::Instant::now()).into_bytes(),
        "hash-map" => hash_map(),
        "hash-seed" => RandomState::new().hash_one(7).to_string().into_bytes(),
        "file" => outcome(std::fs::read("/etc/passwd").map(|_| ())),
        "file-write" => outcome(std::fs::write("/tmp/faulty", b"faulty")),
        "socket" => outcome(std::net::TcpStream::connect("127.0.0.1:80").map(|_| ())),
        "listen" => outcome(std::net::TcpListener::bind("127.0.0.1:0").map(|_| ())),
        "lookup" => outcome(std::net::TcpStream::connect("localhost:80").map(|_| ())),
        "handles" => handles(number),
        "stdin" => stdin(),
        "environment" => environment(),
        "thread" => outcome(std::thread::Builder::new().spawn(|| ()).map(|_| ())),
        "print" => print(number),
        "log" => log(number),
        "log-line" => host_log(&"y".repeat(number)),
        "print-forged" => {
            println!("first\x1b[31m red");
            Vec::new()
        }
        other => panic!("unknown attack {other}"),
    }
}

fn loop_forever() -> ! {
    let mut count = 0_u64;
    loop {
        count = black_box(count.wrapping_add(1));
    }
}

#[expect(unconditional_recursion, reason = "this is the attack")]
fn recurse(depth: u64) -> u64 {
    black_box(recurse(black_box(depth + 1)) + 1)
}

fn exhaust_memory() -> ! {
    let mut all = Vec::new();
    loop {
        all.push(black_box(vec![1_u8; 1 << 20]));
    }
}

/// Allocates memory and never frees it.
fn leak_memory(bytes: usize) -> Vec<u8> {
    black_box(vec![1_u8; bytes]).leak();
    Vec::new()
}

fn trap() -> ! {
    #[cfg(target_arch = "wasm32")]
    core::arch::wasm32::unreachable();
    #[cfg(not(target_arch = "wasm32"))]
    unreachable!("it runs only as a guest")
}

fn sleep() -> Vec<u8> {
    std::thread::sleep(Duration::from_secs(3_600));
    Vec::new()
}

fn later(now: fn() -> u64) -> u64 {
    for count in 0..1_000_000_u64 {
        black_box(count);
    }
    now()
}

fn wall_clock() -> Vec<u8> {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.expect("after 1970").as_millis().to_string().into_bytes()
}

fn hash_map() -> Vec<u8> {
    let map: HashMap<u32, u32> = (0..100).map(|n| (n, n)).collect();
    map.values().sum::<u32>().to_string().into_bytes()
}

/// Creates entities that the host didn't request, and never frees them.
fn handles(count: usize) -> Vec<u8> {
    for _ in 0..count {
        let made = Entity::new(Counter::new(String::new(), 0));
        std::mem::forget(made);
    }
    Vec::new()
}

fn outcome(result: std::io::Result<()>) -> Vec<u8> {
    match result {
        Ok(()) => b"done".to_vec(),
        Err(error) => format!("failed: {error}").into_bytes(),
    }
}

fn stdin() -> Vec<u8> {
    let mut all = Vec::new();
    match std::io::stdin().read_to_end(&mut all) {
        Ok(count) => count.to_string().into_bytes(),
        Err(error) => format!("failed: {error}").into_bytes(),
    }
}

fn environment() -> Vec<u8> {
    let (variables, arguments) = (std::env::vars().count(), std::env::args().count());
    format!("{variables} {arguments}").into_bytes()
}

fn print(lines: usize) -> Vec<u8> {
    for line in 0..lines {
        println!("line {line}");
        eprintln!("complaint {line}");
    }
    std::io::stdout().flush().expect("standard output takes all");
    Vec::new()
}

fn log(lines: usize) -> Vec<u8> {
    for line in 0..lines {
        host_log(&format!("logged {line}"));
    }
    Vec::new()
}

fn host_log(message: &str) -> Vec<u8> {
    host::log(host::Level::Info, message);
    Vec::new()
}
