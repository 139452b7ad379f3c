//! Reads and writes frames on a connection.

use std::{collections::VecDeque, io, io::IoSlice};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::Notify,
};

use crate::{
    DisconnectReason, ReadHalf, WriteHalf,
    frame::{Frame, FrameError, HEADER_BYTES, Header},
    liveness::TrafficMeter,
};

/// The free space that each read gets. Also the most memory that a length alone can make this
/// node allocate.
const READ_BYTES: usize = 64 << 10;
/// Received payloads below this size are copied. Otherwise a small payload that is kept would
/// keep its whole read buffer in memory.
const READ_COPY_BYTES_MAX: usize = 16 << 10;
/// The bytes that are read before other tasks get a turn.
const READ_TURN_BYTES: usize = 256 << 10;

/// Why no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("the connection was closed")]
    Closed,
    #[error("the connection was closed in the middle of a frame")]
    Truncated,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
}

impl From<ReadError> for DisconnectReason {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Closed => Self::Closed,
            ReadError::Truncated | ReadError::Io(_) => Self::Io(error.to_string()),
            ReadError::Frame(error) => Self::ProtocolError(error.to_string()),
        }
    }
}

pub(crate) struct FrameReader<'a> {
    read: ReadHalf,
    buffer: BytesMut,
    /// The header of the frame whose payload is being read.
    header: Option<Header>,
    payload_max: u32,
    meter: &'a TrafficMeter,
    read_in_turn: usize,
}

impl<'a> FrameReader<'a> {
    pub(crate) fn new(read: ReadHalf, payload_max: u32, meter: &'a TrafficMeter) -> Self {
        Self { read, buffer: BytesMut::new(), header: None, payload_max, meter, read_in_turn: 0 }
    }

    /// Reads the next frame. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Frame, ReadError> {
        loop {
            if let Some(frame) = self.parse()? {
                return Ok(frame);
            }
            if self.read_in_turn >= READ_TURN_BYTES {
                // Reading and writing share a task: a peer that sends without a pause must not
                // keep this node from responding.
                self.read_in_turn = 0;
                tokio::task::yield_now().await;
            }
            let payload_bytes = self.header.map_or(0, |header| header.payload_bytes());
            let missing = payload_bytes.saturating_sub(self.buffer.len());
            // The buffer at most doubles: a peer can't make this node allocate memory by
            // announcing a large payload.
            let space = missing.clamp(READ_BYTES, self.buffer.len().max(READ_BYTES));
            if self.buffer.capacity() - self.buffer.len() < space.min(READ_BYTES / 4) {
                self.buffer.reserve(space);
            }
            let count = match self.read.read_buf(&mut self.buffer).await {
                // A process that has ended sends no `close_notify` of TLS. The frames show whether something is missing.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
                count => count?,
            };
            self.meter.add_received(count);
            self.read_in_turn += count;
            if count == 0 {
                let is_complete = self.buffer.is_empty() && self.header.is_none();
                return Err(if is_complete { ReadError::Closed } else { ReadError::Truncated });
            }
        }
    }

    fn parse(&mut self) -> Result<Option<Frame>, FrameError> {
        let header = match self.header {
            Some(header) => header,
            None => {
                let Some(bytes) = self.buffer.first_chunk::<HEADER_BYTES>() else {
                    return Ok(None);
                };
                let header = Header::decode(bytes, self.payload_max)?;
                self.buffer.advance(HEADER_BYTES);
                *self.header.insert(header)
            }
        };
        let length = header.payload_bytes();
        let Some(payload) = self.buffer.get(..length) else {
            return Ok(None);
        };
        let payload = if length < READ_COPY_BYTES_MAX {
            let copied = Bytes::copy_from_slice(payload);
            self.buffer.advance(length);
            copied
        } else {
            self.buffer.split_to(length).freeze()
        };
        self.header = None;
        header.into_frame(payload).map(Some)
    }
}

/// The source of the frames that a connection sends.
pub(crate) trait Outbox {
    /// Moves the frames to send next into `frames`.
    fn take(&self, frames: &mut Vec<Frame>) -> Taken;

    /// Notified when [`Self::take`] may return something new.
    fn changed(&self) -> &Notify;
}

/// The result of [`Outbox::take`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    Nothing,
    Frames,
    /// The connection has nothing left to do and can be closed.
    Finished,
}

pub(crate) struct FrameWriter<'a> {
    write: WriteHalf,
    batch: WriteBatch,
    meter: &'a TrafficMeter,
}

impl<'a> FrameWriter<'a> {
    pub(crate) fn new(write: WriteHalf, meter: &'a TrafficMeter) -> Self {
        let is_vectored = write.is_write_vectored();
        Self { write, batch: WriteBatch::new(is_vectored), meter }
    }

    /// Sends the outbox's frames until the outbox is finished or the connection breaks.
    pub(crate) async fn run(&mut self, outbox: &impl Outbox) -> DisconnectReason {
        let mut frames = Vec::new();
        loop {
            match outbox.take(&mut frames) {
                Taken::Frames => {
                    if let Err(error) = self.write(&mut frames).await {
                        return DisconnectReason::Io(error.to_string());
                    }
                }
                Taken::Nothing => {
                    outbox.changed().notified().await;
                    // Other tasks may add frames first. Then one write sends all of them.
                    tokio::task::yield_now().await;
                }
                Taken::Finished => {
                    let _ = self.write.shutdown().await;
                    return DisconnectReason::Stopped;
                }
            }
        }
    }

    async fn write(&mut self, frames: &mut Vec<Frame>) -> io::Result<()> {
        frames.drain(..).for_each(|frame| self.batch.push(frame));
        self.batch.seal();
        self.meter.set_sending(true);
        while self.batch.has_remaining() {
            let count = self.write.write_buf(&mut self.batch).await?;
            if count == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.meter.add_sent(count);
        }
        self.write.flush().await?;
        self.meter.set_sending(false);
        Ok(())
    }
}

/// Payloads up to this size are copied next to their headers, which is cheaper than a slice
/// of their own.
const WRITE_COPY_BYTES_MAX: usize = 4 << 10;
const WRITE_BUFFER_BYTES: usize = 16 << 10;

/// Encoded frames for one vectored write: small payloads share a buffer, large ones are not
/// copied.
#[derive(Debug)]
struct WriteBatch {
    buffer: BytesMut,
    chunks: VecDeque<Bytes>,
    remaining: usize,
    /// Whether the stream supports vectored writes. If not, all payloads are copied: a TLS
    /// record per header would cost more.
    is_vectored: bool,
}

impl WriteBatch {
    fn new(is_vectored: bool) -> Self {
        Self { buffer: BytesMut::new(), chunks: VecDeque::new(), remaining: 0, is_vectored }
    }

    fn push(&mut self, frame: Frame) {
        let (header, payload) = frame.encode();
        self.remaining += header.len() + payload.len();
        if self.buffer.capacity() - self.buffer.len() < header.len() {
            self.buffer.reserve(WRITE_BUFFER_BYTES);
        }
        self.buffer.put_slice(&header);
        if payload.len() <= WRITE_COPY_BYTES_MAX || !self.is_vectored {
            self.buffer.put_slice(&payload);
        } else {
            self.seal();
            self.chunks.push_back(payload);
        }
    }

    /// Makes all pushed frames readable.
    fn seal(&mut self) {
        if !self.buffer.is_empty() {
            self.chunks.push_back(self.buffer.split().freeze());
        }
    }
}

impl Buf for WriteBatch {
    fn remaining(&self) -> usize {
        self.remaining
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
            *slice = IoSlice::new(chunk);
            filled += 1;
        }
        filled
    }

    fn advance(&mut self, mut count: usize) {
        assert!(count <= self.remaining, "at most the whole batch is written");
        self.remaining -= count;
        while let Some(chunk) = self.chunks.front_mut() {
            if chunk.len() > count {
                chunk.advance(count);
                return;
            }
            count -= chunk.len();
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(sizes: &[usize]) -> Vec<Frame> {
        let request = |(&bytes, id)| Frame::Request { id, payload: vec![id as u8; bytes].into() };
        sizes.iter().zip(1..).map(request).collect()
    }

    fn encode(frames: &[Frame]) -> Vec<u8> {
        let encoded = frames.iter().cloned().map(Frame::encode);
        encoded.flat_map(|(header, payload)| [&header[..], &payload].concat()).collect()
    }

    #[test]
    fn batch_yields_all_frames_in_order() {
        let (small, large) = (WRITE_COPY_BYTES_MAX, WRITE_COPY_BYTES_MAX + 1);
        let frames = requests(&[0, 1, 100, small, large, 70_000, 3, 0, 50_000, 50_000]);
        for (is_vectored, step) in [(true, 1), (true, 777), (true, 1 << 20), (false, 5_000)] {
            let mut batch = WriteBatch::new(is_vectored);
            frames.iter().cloned().for_each(|frame| batch.push(frame));
            batch.seal();
            assert!(is_vectored || batch.chunk().len() == batch.remaining(), "one chunk");
            let mut written: Vec<u8> = Vec::new();
            while batch.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 4];
                let filled = batch.chunks_vectored(&mut slices);
                let bytes = slices.iter().take(filled).flat_map(|slice| slice.iter().copied());
                let before = written.len();
                written.extend(bytes.take(step));
                batch.advance(written.len() - before);
            }
            assert!(written == encode(&frames), "vectored {is_vectored}, step {step}");
        }
    }

    #[tokio::test]
    async fn frames_are_read_from_pieces_of_any_size() {
        let frames = requests(&[0, 1, 20_000, 300_000, 5]);
        for size in [1, 7, 23, 24, 25, 4_096, 1 << 20] {
            let bytes = encode(&frames);
            let (mut write, read) = tokio::io::duplex(64 << 10);
            let writer = tokio::spawn(async move {
                for piece in bytes.chunks(size) {
                    write.write_all(piece).await.expect("written");
                }
            });
            let meter = TrafficMeter::default();
            let mut reader = FrameReader::new(Box::new(read), 1 << 20, &meter);
            for frame in &frames {
                assert!(reader.next().await.expect("a frame") == *frame, "pieces of {size}");
            }
            assert!(matches!(reader.next().await, Err(ReadError::Closed)));
            writer.await.expect("no panic");
        }
    }

    #[tokio::test]
    async fn truncated_frame_is_an_error() {
        let bytes = encode(&requests(&[100]));
        for length in [1, 23, 24, 123] {
            let read = Box::new(std::io::Cursor::new(bytes[..length].to_vec()));
            let meter = TrafficMeter::default();
            let mut reader = FrameReader::new(read, 1 << 20, &meter);
            assert!(matches!(reader.next().await, Err(ReadError::Truncated)), "{length} bytes");
        }
    }

    #[tokio::test]
    async fn announced_length_allocates_no_memory() {
        let payload = Bytes::from(vec![0; 100 << 20]);
        let (header, payload) = Frame::Request { id: 1, payload }.encode();
        let bytes = [&header[..], &payload[..1_000]].concat();
        let meter = TrafficMeter::default();
        let mut reader = FrameReader::new(Box::new(std::io::Cursor::new(bytes)), 200 << 20, &meter);
        assert!(matches!(reader.next().await, Err(ReadError::Truncated)));
        assert!(reader.buffer.capacity() <= 4 * READ_BYTES, "{}", reader.buffer.capacity());
    }
}
