//! Compares every message with its golden file, in both directions. See
//! `tests/golden/README.md`.

use std::{fs, path::Path};

use bytes::{Bytes, BytesMut};
use stead_model::{ClusterId, NodeId};

use crate::{
    Channel, ProtocolVersions, Refusal, RefusalReason,
    compression::{Compressor, Decompressor},
    frame::{Failure, Frame, HEADER_BYTES, Header},
    handshake::{Hello, RegionInfo, Response, Welcome},
};

const CLUSTER: ClusterId = ClusterId(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff);
const CLIENT: NodeId = NodeId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
const SERVER: NodeId = NodeId(7);

fn golden(name: &str, encoded: &[u8]) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("STEAD_GOLDEN").is_some_and(|value| value == "make") && !path.exists() {
        fs::write(&path, encoded).expect("a new golden file");
    }
    let stored = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    assert_eq!(encoded, stored, "{name}: the format has changed; see tests/golden/README.md");
    stored
}

#[test]
fn frames_match_their_golden_files() {
    let payload = Bytes::from_static(b"payload");
    let no_response = |failure| Frame::NoResponse { id: 1, failure };
    let frames = [
        ("request", Frame::Request { id: 0x0102_0304_0506_0708, payload: payload.clone() }),
        ("response", Frame::Response { id: 300, payload }),
        ("no-response-dropped", no_response(Failure::Dropped)),
        ("no-response-too-large", no_response(Failure::TooLarge)),
        ("no-response-queue-full", no_response(Failure::QueueFull)),
        ("no-response-stopping", no_response(Failure::Stopping)),
        ("ping", Frame::Ping { stamp: 0 }),
        ("pong", Frame::Pong { stamp: 0 }),
        ("ping-stamp", Frame::Ping { stamp: 300 }),
        ("pong-stamp", Frame::Pong { stamp: 300 }),
        ("goodbye", Frame::Goodbye),
    ];
    for (name, frame) in frames {
        let (header, payload) = frame.clone().encode();
        let stored = golden(name, &[&header[..], &payload].concat());
        let (header, payload) = stored.split_first_chunk::<HEADER_BYTES>().expect("a header");
        let header = Header::decode(header, 100).expect("a valid header");
        assert_eq!(header.payload_bytes(), payload.len());
        assert_eq!(header.into_frame(Bytes::copy_from_slice(payload)), Ok(frame), "{name}");
    }
}

/// Tries every code, so a new channel, refusal, kind of frame or failure is found without a list.
#[test]
fn every_code_has_a_golden_meaning() {
    let mut lines: Vec<String> =
        Channel::ALL.map(|channel| format!("channel {} {channel:?}", channel.code())).into();
    for code in 0..=u8::MAX {
        let reason = RefusalReason::from_code(code);
        assert_eq!(reason.code(), code);
        if reason != RefusalReason::Unknown(code) {
            lines.push(format!("refusal {code} {reason:?}"));
        }
        lines.extend((0..=u8::MAX).filter_map(|failure| {
            let line = format!("frame {code} {failure} {:?}", empty_frame(code, failure)?);
            // A stamp of zero is no stamp.
            Some(line.replace(" { stamp: 0 }", ""))
        }));
    }
    stead_golden::check("tests/golden/codes.txt", &lines);
}

/// The frame that a header without a payload stands for, if its kind and failure are known.
fn empty_frame(kind: u8, failure: u8) -> Option<Frame> {
    let (mut header, payload) = Frame::Goodbye.encode();
    header[4..6].copy_from_slice(&[kind, failure]);
    let checksum = crc32c::crc32c(&header[..20]);
    header[20..].copy_from_slice(&checksum.to_le_bytes());
    Header::decode(&header, 0).ok()?.into_frame(payload).ok()
}

fn hello() -> Hello {
    Hello {
        protocol: ProtocolVersions { min: 1, max: 2 },
        cluster: CLUSTER,
        node: CLIENT,
        epoch: 1_700_000_000_000,
        server: SERVER,
        channel: Channel::Log.code(),
        connection: 3,
        payload_bytes_max: 1 << 20,
        info: RegionInfo::default(),
    }
}

fn info() -> RegionInfo {
    RegionInfo { region: "eu-west".parse().ok(), compresses: true }
}

fn welcome(info: RegionInfo) -> Response {
    Response::Welcome(Welcome {
        version: 1,
        cluster: CLUSTER,
        node: SERVER,
        epoch: 5,
        payload_bytes_max: 16 << 20,
        window_calls: 1_024,
        window_bytes: 64 << 20,
        info,
    })
}

#[tokio::test]
async fn handshakes_match_their_golden_files() {
    let stored = golden("hello", &hello().encode());
    assert_eq!(Hello::read(&mut &stored[..]).await.expect("a hello"), hello());

    let with_region = Hello { info: info(), ..hello() };
    let stored = golden("hello-region", &with_region.encode());
    assert_eq!(Hello::read(&mut &stored[..]).await.expect("a hello"), with_region);

    let refused = Response::Refused(Refusal {
        reason: RefusalReason::OtherCluster,
        cluster: CLUSTER,
        node: SERVER,
        message: "another cluster".to_owned(),
    });
    for (name, response) in [
        ("welcome", welcome(RegionInfo::default())),
        ("welcome-region", welcome(info())),
        ("refused", refused),
    ] {
        let stored = golden(name, &response.encode());
        assert_eq!(Response::read(&mut &stored[..]).await.expect(name), response);
    }
}

/// Older releases read the fields that they know, and ignore the rest of a body.
#[test]
fn regions_only_append_to_the_released_bodies() {
    let hellos = [hello(), Hello { info: info(), ..hello() }].map(|hello| hello.encode());
    let welcomes = [RegionInfo::default(), info()].map(|info| welcome(info).encode());
    for [released, extended] in [hellos, welcomes] {
        assert_eq!(extended[..12], released[..12]);
        assert_eq!(extended[18..], [&released[18..], b"\x07eu-west\x01"].concat());
    }
}

/// Only the decoding is fixed: another version of the library may choose other matches.
#[test]
fn golden_blocks_are_decoded() {
    let (short, long) = (b"short".to_vec(), b"compressible ".repeat(20));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/blocks");
    if !path.exists() {
        let blocks = [&short, &long].map(|plain| Compressor::default().encode(plain).to_vec());
        golden("blocks", &blocks.concat());
    }
    let (mut decompressor, mut output) = (Decompressor::default(), BytesMut::new());
    decompressor.input.extend_from_slice(&fs::read(path).expect("a golden file"));
    while decompressor.decode(&mut output).expect("a valid block").is_some() {}
    assert_eq!(output, [short, long].concat());
}

#[tokio::test]
async fn fields_of_later_versions_are_ignored() {
    for hello in [hello(), Hello { info: info(), ..hello() }] {
        check_later_fields(hello).await;
    }
}

async fn check_later_fields(hello: Hello) {
    let mut bytes = hello.encode();
    bytes.extend_from_slice(b"later");
    let length = u16::try_from(bytes.len() - 18).expect("short").to_le_bytes();
    bytes[12..14].copy_from_slice(&length);
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&bytes[..14]), &bytes[18..]);
    bytes[14..18].copy_from_slice(&checksum.to_le_bytes());
    assert_eq!(Hello::read(&mut &bytes[..]).await.expect("a hello"), hello);
}

#[tokio::test]
async fn every_flipped_bit_of_a_handshake_is_detected() {
    let bytes = hello().encode();
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(Hello::read(&mut &damaged[..]).await.is_err(), "bit {bit}");
    }
}

#[tokio::test]
async fn refusal_messages_are_short_and_printable() {
    let refusal = Refusal {
        reason: RefusalReason::Unknown(200),
        cluster: CLUSTER,
        node: SERVER,
        message: "\u{1b}[31mé\n".repeat(500),
    };
    let bytes = Response::Refused(refusal).encode();
    let response = Response::read(&mut &bytes[..]).await.expect("a refusal");
    let Response::Refused(read) = response else { panic!("{response:?}") };
    assert_eq!(read.reason, RefusalReason::Unknown(200));
    assert!(read.message.len() <= 512 && !read.message.contains(char::is_control));
}
