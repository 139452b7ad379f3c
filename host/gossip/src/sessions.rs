//! Replay protection for encrypted datagrams, without clocks.
//!
//! Each process has a random session id. A datagram has the session ids of sender and receiver, and a sequence number.
//! The receiver accepts each number of a sender once. So no process accepts a replayed datagram, not even after a restart.
//!
//! At first, a sender doesn't know the receiver's session id. The receiver then responds with a *challenge*: a datagram
//! that has the same sequence number and no packet. The sender learns the id from it, and sends the packet again.
//!
//! An attacker who relays challenges can divert one of a sender's latest packets to another node, once. That is no worse than
//! two nodes that swap their addresses, which gossip must tolerate anyway.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
};

use stead_auth::{Cipher, KeyPurpose, Secret};

/// The limit of remembered senders, and of remembered receivers.
const SESSIONS_MAX: usize = 4_096;
/// How many of the latest packets can be sent again after a challenge.
const RECENT_PACKETS_MAX: usize = 128;

type SessionId = [u8; 8];

/// The sessions of one process with all other processes.
pub(crate) struct Sessions {
    cipher: Cipher,
    own: SessionId,
    last_sequence: u64,
    receivers: BTreeMap<SocketAddr, SessionId>,
    senders: BTreeMap<SessionId, ReplayWindow>,
    recent: VecDeque<SentPacket>,
}

/// What to do with a datagram.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// Handle this packet.
    Packet(Vec<u8>),
    /// Send this datagram: a challenge, or the response to a challenge.
    Send(SocketAddr, Vec<u8>),
    /// Drop the datagram: it was received before, or is too old.
    Replayed,
    /// Drop the datagram: its sender lacks the secret.
    Unauthenticated,
}

struct SentPacket {
    sequence: u64,
    to: SocketAddr,
    packet: Vec<u8>,
}

/// Which of a sender's latest sequence numbers were received, as in IPsec.
#[derive(Default)]
struct ReplayWindow {
    highest: u64,
    /// Bit `n` stands for the number `highest - n`.
    received: u128,
}

impl Sessions {
    /// How much longer a datagram is than its packet.
    pub(crate) const OVERHEAD_BYTES: usize =
        Cipher::OVERHEAD_BYTES + 2 * size_of::<SessionId>() + size_of::<u64>();

    pub(crate) fn new(secret: &Secret) -> Self {
        Self {
            cipher: Cipher::new(secret, KeyPurpose::Gossip),
            own: rand::random(),
            last_sequence: 0,
            receivers: BTreeMap::new(),
            senders: BTreeMap::new(),
            recent: VecDeque::new(),
        }
    }

    /// Returns the datagram for a packet.
    pub(crate) fn send(&mut self, to: SocketAddr, packet: Vec<u8>) -> Vec<u8> {
        self.last_sequence += 1;
        let receiver = self.receivers.get(&to).copied().unwrap_or_default();
        let datagram = self.encode(receiver, self.last_sequence, &packet);
        self.recent.push_front(SentPacket { sequence: self.last_sequence, to, packet });
        self.recent.truncate(RECENT_PACKETS_MAX);
        datagram
    }

    pub(crate) fn receive(&mut self, from: SocketAddr, datagram: &[u8]) -> Received {
        let decrypted = self.cipher.decrypt("", datagram);
        let Some((sender, receiver, sequence, packet)) = decrypted.as_deref().and_then(decode)
        else {
            return Received::Unauthenticated;
        };
        if self.senders.len() >= SESSIONS_MAX {
            // No earlier datagram is valid for the new id.
            self.own = rand::random();
            self.senders.clear();
        }
        let is_challenge = packet.is_empty();
        match (receiver == self.own, is_challenge) {
            (true, false) if self.senders.entry(sender).or_default().insert(sequence) => {
                Received::Packet(packet.to_vec())
            }
            (true, true) => self.send_again(sender, sequence),
            (false, false) => Received::Send(from, self.encode(sender, sequence, &[])),
            (true, false) | (false, true) => Received::Replayed,
        }
    }

    fn send_again(&mut self, receiver: SessionId, sequence: u64) -> Received {
        let position = self.recent.iter().position(|sent| sent.sequence == sequence);
        let Some(sent) = position.and_then(|position| self.recent.remove(position)) else {
            return Received::Replayed;
        };
        if self.receivers.len() >= SESSIONS_MAX {
            self.receivers.clear();
        }
        self.receivers.insert(sent.to, receiver);
        Received::Send(sent.to, self.encode(receiver, sequence, &sent.packet))
    }

    fn encode(&self, receiver: SessionId, sequence: u64, packet: &[u8]) -> Vec<u8> {
        self.cipher.encrypt("", [&self.own, &receiver, &sequence.to_be_bytes(), packet].concat())
    }
}

fn decode(bytes: &[u8]) -> Option<(SessionId, SessionId, u64, &[u8])> {
    let (sender, rest) = bytes.split_first_chunk()?;
    let (receiver, rest) = rest.split_first_chunk()?;
    let (sequence, packet) = rest.split_first_chunk()?;
    Some((*sender, *receiver, u64::from_be_bytes(*sequence), packet))
}

impl ReplayWindow {
    /// Returns whether the number is new.
    fn insert(&mut self, sequence: u64) -> bool {
        let shift = |bits: u128, by: u64| bits.unbounded_shl(by.try_into().unwrap_or(u32::MAX));
        self.received = shift(self.received, sequence.saturating_sub(self.highest));
        self.highest = self.highest.max(sequence);
        let before = self.received;
        self.received |= shift(1, self.highest - sequence);
        self.received != before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: SocketAddr =
        SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

    fn process(letter: &str) -> Sessions {
        Sessions::new(&letter.repeat(32).parse().expect("a secret"))
    }

    fn response(receiver: &mut Sessions, datagram: &[u8]) -> Vec<u8> {
        match receiver.receive(ADDRESS, datagram) {
            Received::Send(_, response) => response,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn replayed_datagram_is_refused_by_every_process() {
        let (mut sender, mut receiver, mut restarted) = (process("a"), process("a"), process("a"));
        let challenge = response(&mut receiver, &sender.send(ADDRESS, vec![1]));
        let datagram = response(&mut sender, &challenge);
        assert_eq!(datagram.len(), 1 + Sessions::OVERHEAD_BYTES);
        assert_eq!(receiver.receive(ADDRESS, &datagram), Received::Packet(vec![1]));
        assert_eq!(receiver.receive(ADDRESS, &datagram), Received::Replayed);
        assert_eq!(sender.receive(ADDRESS, &challenge), Received::Replayed);
        assert_eq!(
            sender.receive(ADDRESS, &response(&mut restarted, &datagram)),
            Received::Replayed
        );
        assert_eq!(
            receiver.receive(ADDRESS, &sender.send(ADDRESS, vec![2])),
            Received::Packet(vec![2])
        );
    }

    #[test]
    fn changed_or_foreign_datagram_is_refused() {
        let (datagram, mut receiver) = (process("a").send(ADDRESS, vec![1]), process("a"));
        assert_eq!(process("b").receive(ADDRESS, &datagram), Received::Unauthenticated);
        for position in 0..datagram.len() {
            let changed: Vec<u8> =
                (0..).zip(&datagram).map(|(at, byte)| byte ^ u8::from(at == position)).collect();
            assert_eq!(receiver.receive(ADDRESS, &changed), Received::Unauthenticated);
            assert_eq!(
                receiver.receive(ADDRESS, datagram.split_at(position).0),
                Received::Unauthenticated
            );
        }
    }

    #[test]
    fn window_accepts_reordered_numbers_once() {
        let mut window = ReplayWindow::default();
        let numbers = [3, 1, 3, 1, 2, 200, 72, 73, 73, u64::MAX, 201];
        let accepted: Vec<_> =
            numbers.into_iter().filter(|number| window.insert(*number)).collect();
        assert_eq!(accepted, [3, 1, 2, 200, 73, u64::MAX]);
    }
}
