//! Decodes packets in bounded memory, also those that exceed the limit.
//!
//! A client can tell the broker its limit. But then the broker drops larger messages in silence.

use bytes::{Buf as _, Bytes, BytesMut};
use rumqttc::{Error, Packet, Publish, QoS};

/// Bounds a packet that is decoded whole.
pub const PACKET_BYTES_MAX: u32 = 4 << 20;
/// The size of the fixed header in a packet above the limit.
const FIXED_HEADER_BYTES: usize = 5;
/// The upper half of a PUBLISH packet's first byte.
const PUBLISH_TYPE: u8 = 3;

/// What the broker has sent.
#[derive(Debug, PartialEq, Eq)]
pub enum Incoming {
    /// A whole packet.
    Packet(Packet),
    /// A message without its payload and properties, and the size of its packet.
    Oversized(Publish, usize),
}

/// The bytes that have arrived and are not decoded yet.
#[derive(Default)]
pub struct Decoder {
    /// The connection appends to this buffer.
    pub buffer: BytesMut,
    /// The rest of an oversized packet.
    bytes_to_skip: usize,
}

impl Decoder {
    /// Returns `None` if more bytes are needed.
    pub fn next(&mut self) -> Result<Option<Incoming>, Error> {
        let skipped = self.bytes_to_skip.min(self.buffer.len());
        self.buffer.advance(skipped);
        self.bytes_to_skip -= skipped;
        match Packet::read(&mut self.buffer, Some(PACKET_BYTES_MAX)) {
            Ok(packet) => Ok(Some(Incoming::Packet(packet))),
            Err(Error::InsufficientBytes(_)) => Ok(None),
            Err(Error::PayloadSizeLimitExceeded { pkt_size, .. })
                if self.buffer.first().is_some_and(|byte| byte >> 4 == PUBLISH_TYPE) =>
            {
                let publish = topic_and_id(&self.buffer);
                self.bytes_to_skip = if publish.is_some() { pkt_size } else { 0 };
                Ok(publish.map(|publish| Incoming::Oversized(publish, pkt_size)))
            }
            Err(error) => Err(error),
        }
    }
}

/// Reads the start of an oversized PUBLISH packet, once that has arrived.
fn topic_and_id(packet: &[u8]) -> Option<Publish> {
    let has_id = packet.first()? & 0b0110 != 0;
    let mut rest = packet.get(FIXED_HEADER_BYTES..)?;
    let length = rest.try_get_u16().ok()?;
    let (topic, mut rest) = rest.split_at_checked(length.into())?;
    let (qos, pkid) =
        if has_id { (QoS::AtLeastOnce, rest.try_get_u16().ok()?) } else { (QoS::AtMostOnce, 0) };
    Some(Publish { qos, pkid, topic: Bytes::copy_from_slice(topic), ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_message_is_skipped_in_little_memory() {
        let publish = |pkid, bytes| Publish {
            pkid,
            ..Publish::new("a/b", QoS::AtLeastOnce, vec![7; bytes], None)
        };
        let mut wire = BytesMut::new();
        let size = publish(1, PACKET_BYTES_MAX as usize).write(&mut wire).unwrap();
        publish(2, 10).write(&mut wire).unwrap();
        let (start, rest) = wire.split_at(20);
        let (mut decoder, mut decoded) = (Decoder::default(), Vec::new());
        for piece in start.chunks(1).chain(rest.chunks(1000)) {
            decoder.buffer.extend_from_slice(piece);
            decoded.extend(std::iter::from_fn(|| decoder.next().unwrap()));
            assert!(decoder.buffer.len() < 100);
        }
        let small = Incoming::Packet(Packet::Publish(publish(2, 10)));
        assert_eq!(decoded, [Incoming::Oversized(publish(1, 0), size), small]);
    }
}
