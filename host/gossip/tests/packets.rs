//! The packet format, and invalid packets from the network.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

use std::{net::SocketAddr, path::Path, time::Duration};

use stead_gossip::{
    Action, BOOTSTRAP_BYTES_MAX, Config, HEADER_BYTES, IDENTIFY_BYTES, Identity, Input, Packet,
    PacketError, Superseded, Swim, Zone,
};
use stead_model::{ClusterId, NodeId, Random};

const CLUSTER: ClusterId = ClusterId(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);

fn address(node: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 8000 + node))
}

fn identity(node: u16) -> Identity {
    Identity {
        epoch: 1_700_000_000_000,
        node: NodeId(u128::from(node) << 64 | 7),
        gossip: address(node),
        peer: address(node),
        ingress: "[2001:db8::1]:8080".parse().expect("an address"),
        zone: Zone::new("zone-a").expect("a zone"),
    }
}

/// Runs three nodes for three seconds; the last one fails after two. Returns the first one, all
/// sent packets, and the time.
fn run_cluster() -> (Swim, Vec<Vec<u8>>, Duration) {
    let start = |node: u16| {
        let cluster = Some(CLUSTER);
        Swim::new(Config::default(), identity(node), cluster, node.into(), Duration::ZERO)
            .expect("a valid configuration")
    };
    let mut nodes = vec![start(0), start(1), start(2)];
    let (mut sent, mut now) = (Vec::new(), Duration::ZERO);
    let mut in_transit: Vec<(SocketAddr, SocketAddr, Vec<u8>)> = Vec::new();
    for step in 0..1_500 {
        now += Duration::from_millis(2);
        if step == 1_000 {
            nodes.truncate(2);
        }
        let arrived = std::mem::take(&mut in_transit);
        for (node, swim) in nodes.iter_mut().enumerate() {
            let own = address(node as u16);
            let mut actions = swim.handle(Input::Tick, now);
            if step == 0 {
                actions.extend(swim.handle(Input::Join { addresses: &[address(0)] }, now));
            }
            for (from, _, bytes) in arrived.iter().filter(|(_, to, _)| *to == own) {
                actions.extend(swim.handle(Input::Datagram { from: *from, bytes }, now));
            }
            for action in actions {
                if let Action::Send { to, bytes } = action {
                    sent.push(bytes.clone());
                    in_transit.push((own, to, bytes));
                }
            }
        }
    }
    let members = nodes[0].members();
    assert_eq!((members.alive().count(), members.members.len()), (1, 2));
    (nodes.swap_remove(0), sent, now)
}

/// Flips bits, truncates, overwrites and repeats bytes.
fn damage(random: &mut Random, bytes: &mut Vec<u8>) {
    for _ in 0..=random.below(3) {
        if bytes.is_empty() {
            return;
        }
        let at = random.below(bytes.len() as u64) as usize;
        match random.below(5) {
            0 | 1 => bytes[at] ^= 1 << random.below(8),
            2 => bytes.truncate(at),
            3 => bytes[at] = random.next_u64() as u8,
            _ => bytes.extend_from_within(at..),
        }
    }
}

/// Corrects the checksum, as an attacker would.
fn correct_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    if bytes.len() >= HEADER_BYTES {
        let sum = crc32c::crc32c(&bytes[4..HEADER_BYTES - 4]);
        let sum = crc32c::crc32c_append(sum, &bytes[HEADER_BYTES..]);
        bytes[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&sum.to_be_bytes());
    }
    bytes
}

#[test]
fn encoded_packets_decode_to_the_same_packets() {
    let body = b"a message of foca".as_slice();
    let superseded = Superseded { node: NodeId(9), epoch: 4, by_epoch: u64::MAX };
    for packet in [
        Packet::Swim { cluster: CLUSTER, body },
        Packet::IdentifyRequest { nonce: 77 },
        Packet::IdentifyResponse { cluster: None, nonce: u64::MAX, identity: identity(3) },
        Packet::IdentifyResponse { cluster: Some(CLUSTER), nonce: 0, identity: identity(3) },
        Packet::Superseded { cluster: CLUSTER, superseded },
        Packet::Bootstrap { body },
        Packet::Bootstrap { body: &[7; BOOTSTRAP_BYTES_MAX] },
    ] {
        assert_eq!(Packet::decode(&packet.encode()), Ok(packet.clone()));
    }
    for body in [&[][..], &[7; BOOTSTRAP_BYTES_MAX + 1]] {
        let invalid = Packet::Bootstrap { body }.encode();
        assert_eq!(Packet::decode(&invalid), Err(PacketError::Invalid));
    }
}

#[test]
fn every_flipped_bit_is_detected() {
    let identity = identity(3);
    let bytes = Packet::IdentifyResponse { cluster: Some(CLUSTER), nonce: 1, identity }.encode();
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        let decoded = Packet::decode(&damaged);
        let is_version = bit / 8 == 4;
        let is_version_error = matches!(decoded, Err(PacketError::Version(_)));
        assert!(decoded.is_err() && is_version_error == is_version, "bit {bit}: {decoded:?}");
    }
    for length in 0..bytes.len() {
        assert_eq!(Packet::decode(&bytes[..length]), Err(PacketError::Invalid));
    }
}

#[test]
fn trailing_bytes_are_refused() {
    let superseded = Superseded { node: NodeId(1), epoch: 1, by_epoch: 1 };
    for packet in [
        Packet::IdentifyRequest { nonce: 1 },
        Packet::IdentifyResponse { cluster: None, nonce: 1, identity: identity(1) },
        Packet::Superseded { cluster: CLUSTER, superseded },
    ] {
        let mut bytes = packet.encode();
        bytes.push(0);
        let decoded = Packet::decode(&correct_checksum(bytes)).err();
        assert_eq!(decoded, Some(PacketError::Invalid), "{packet:?}");
    }
    assert_eq!(Packet::IdentifyRequest { nonce: 1 }.encode().len(), IDENTIFY_BYTES);
}

#[test]
fn random_bytes_have_no_effect() {
    let (mut swim, _, now) = run_cluster();
    let before = swim.members();
    let mut random = Random::new(1);
    for _ in 0..50_000 {
        let mut bytes = vec![0; random.below(1_500) as usize];
        random.fill(&mut bytes);
        let input = Input::Datagram { from: address(9), bytes: &bytes };
        assert_eq!(swim.handle(input, now), []);
    }
    assert_eq!(swim.counters().dropped.invalid, 50_000);
    assert_eq!(swim.members(), before);
}

#[test]
fn damaged_packets_have_no_effect() {
    let (mut swim, sent, now) = run_cluster();
    let before = swim.members();
    let mut random = Random::new(2);
    for bytes in sent.iter().cycle().take(50_000) {
        let mut damaged = bytes.clone();
        damage(&mut random, &mut damaged);
        if damaged != *bytes {
            let actions = swim.handle(Input::Datagram { from: address(9), bytes: &damaged }, now);
            // A damaged version may be reported once.
            let sends = actions.iter().any(|action| matches!(action, Action::Send { .. }));
            assert!(!sends, "the checksum detects the damage");
        }
    }
    assert_eq!(swim.members().members, before.members);
}

/// Forged packets may change the membership. But nothing panics, foca's assertions included, and
/// memory stays bounded.
#[test]
fn forged_packets_cause_no_panic_and_bounded_memory() {
    let config = Config::default();
    for seed in 0..4 {
        let (mut swim, sent, mut now) = run_cluster();
        let mut random = Random::new(seed);
        for bytes in sent.iter().cycle().take(40_000) {
            let mut forged = bytes.clone();
            damage(&mut random, &mut forged);
            let bytes = correct_checksum(forged);
            now += Duration::from_micros(random.below(20_000));
            for action in swim.handle(Input::Datagram { from: address(9), bytes: &bytes }, now) {
                if let Action::Send { bytes, .. } = action {
                    assert!(bytes.len() <= config.packet_bytes_max);
                }
            }
        }
        assert!(swim.members().members.len() <= config.addresses_max);
        assert!(swim.timers() < 20 * config.addresses_max, "{}", swim.timers());
        assert!(swim.counters().dropped.invalid > 0);
    }
}

/// foca's messages are included: another version of foca must encode them in the same way.
#[test]
fn every_variant_has_golden_bytes() {
    let lines = [
        stead_golden::samples::<Identity>("Identity", &[]),
        stead_golden::samples::<Superseded>("Superseded", &[]),
        stead_golden::samples::<foca::Header<u8>>("Header", &[]),
        stead_golden::samples::<foca::Member<u8>>("Member", &[]),
    ];
    stead_golden::check("tests/golden/variants.txt", &lines.concat());
}

/// The golden file of a kind of packet. A new kind doesn't compile until it has one.
fn golden_name(packet: &Packet<'_>) -> &'static str {
    match packet {
        Packet::Swim { .. } => "swim",
        Packet::IdentifyRequest { .. } => "identify-request",
        Packet::IdentifyResponse { .. } => "identify-response",
        Packet::Superseded { .. } => "superseded",
        Packet::Bootstrap { .. } => "bootstrap",
    }
}

/// Compares each kind of packet, and each kind of foca's messages, with its golden file.
/// `STEAD_GOLDEN=make` writes the file of a new kind.
#[test]
fn packets_match_their_golden_files() {
    let (_, sent, _) = run_cluster();
    let superseded = Superseded { node: NodeId(9), epoch: 4, by_epoch: 300 };
    let identity_bytes = postcard::to_allocvec(&identity(0)).expect("encoded").len();
    let response =
        Packet::IdentifyResponse { cluster: Some(CLUSTER), nonce: 77, identity: identity(3) };
    let mut packets = vec![
        ("identify-request".to_owned(), Packet::IdentifyRequest { nonce: 77 }.encode()),
        ("identify-response".to_owned(), response.encode()),
        ("bootstrap".to_owned(), Packet::Bootstrap { body: b"message" }.encode()),
        ("superseded".to_owned(), Packet::Superseded { cluster: CLUSTER, superseded }.encode()),
    ];
    for bytes in sent {
        let Ok(Packet::Swim { body, .. }) = Packet::decode(&bytes) else { continue };
        // The kind of message follows two identities and an incarnation number.
        let name = format!("swim-{}", body[2 * identity_bytes + 1]);
        if packets.iter().all(|(known, _)| *known != name) {
            packets.push((name, bytes));
        }
    }
    for kind in [0, 1, 2, 6, 7, 8] {
        let name = format!("swim-{kind}");
        assert!(packets.iter().any(|(known, _)| *known == name), "{name} was not sent");
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    for (name, bytes) in packets {
        let path = folder.join(format!("{name}.bin"));
        if std::env::var_os("STEAD_GOLDEN").is_some_and(|value| value == "make") && !path.exists() {
            std::fs::write(&path, &bytes).expect("a new golden file");
        }
        let golden = std::fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        let packet = Packet::decode(&golden).unwrap_or_else(|e| panic!("{name}: {e}"));
        assert!(name.starts_with(golden_name(&packet)), "{name} is decoded as {packet:?}");
        assert_eq!(bytes, golden, "{name}: the format has changed");
    }
}
