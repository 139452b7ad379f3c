//! Reads and writes frames on a connection.

use std::{collections::VecDeque, io, io::IoSlice};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::Notify,
};

use crate::{
    DisconnectReason, ReadHalf, WriteHalf,
    compression::{BLOCK_BYTES_MAX, BlockError, Compressor, Decompressor},
    delayed_read::DelayedRead,
    frame::{Frame, FrameError, HEADER_BYTES, Header},
    link::Link,
    liveness::TrafficMeter,
};

/// The free space that each read gets. Also the most memory that a length alone can make this
/// node allocate.
const READ_BYTES: usize = 64 << 10;
/// Received payloads below this size are copied. Otherwise a small payload that is kept would
/// keep its whole read buffer in memory.
const READ_COPY_BYTES_MAX: usize = 16 << 10;
/// The bytes that are read or compressed before other tasks get a turn.
const TURN_BYTES: usize = 256 << 10;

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
    #[error(transparent)]
    Block(#[from] BlockError),
}

impl From<ReadError> for DisconnectReason {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Closed => Self::Closed,
            ReadError::Truncated | ReadError::Io(_) => Self::Io(error.to_string()),
            ReadError::Frame(_) | ReadError::Block(_) => Self::ProtocolError(error.to_string()),
        }
    }
}

pub(crate) struct FrameReader<'a> {
    read: ReadHalf,
    buffer: BytesMut,
    /// The header of the frame whose payload is being read.
    header: Option<Header>,
    payload_max: u32,
    /// `None` if the connection is not compressed.
    decompressor: Option<Decompressor>,
    meter: &'a TrafficMeter,
    link: &'a Link,
    read_in_turn: usize,
}

impl<'a> FrameReader<'a> {
    pub(crate) fn new(
        read: ReadHalf,
        payload_max: u32,
        meter: &'a TrafficMeter,
        link: &'a Link,
    ) -> Self {
        let read = match link.delay {
            Some(delay) => Box::new(DelayedRead::new(read, delay)),
            None => read,
        };
        let (buffer, decompressor) =
            (BytesMut::new(), link.is_compressed.then(Decompressor::default));
        Self { read, buffer, header: None, payload_max, decompressor, meter, link, read_in_turn: 0 }
    }

    /// Reads the next frame. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Frame, ReadError> {
        loop {
            if let Some(frame) = self.parse()? {
                return Ok(frame);
            }
            if self.read_in_turn >= TURN_BYTES {
                // Reading and writing share a task: a peer that sends without a pause must not
                // keep this node from responding.
                self.read_in_turn = 0;
                tokio::task::yield_now().await;
            }
            let count = self.fill_buffer().await?;
            self.link.counters.received.add_plain(count);
            self.read_in_turn += count;
        }
    }

    /// Appends some bytes of frames to the buffer, and returns their number.
    async fn fill_buffer(&mut self) -> Result<usize, ReadError> {
        let Self { read, buffer, meter, link, .. } = self;
        let is_between_frames = buffer.is_empty() && self.header.is_none();
        let end = |is_complete| if is_complete { ReadError::Closed } else { ReadError::Truncated };
        let Some(decompressor) = &mut self.decompressor else {
            let payload_bytes = self.header.map_or(0, |header| header.payload_bytes());
            let missing = payload_bytes.saturating_sub(buffer.len());
            // The buffer at most doubles: a peer can't make this node allocate memory by
            // announcing a large payload.
            let space = missing.clamp(READ_BYTES, buffer.len().max(READ_BYTES));
            return match receive(read, buffer, space, meter, link).await? {
                0 => Err(end(is_between_frames)),
                count => Ok(count),
            };
        };
        loop {
            if let Some(count) = decompressor.decode(buffer)? {
                return Ok(count);
            }
            if receive(read, &mut decompressor.input, READ_BYTES, meter, link).await? == 0 {
                return Err(end(is_between_frames && decompressor.input.is_empty()));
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

/// Reads from a connection into a buffer, which grows by `space` if it is nearly full. Returns the number
/// of bytes, which is zero at the end.
async fn receive(
    read: &mut ReadHalf,
    buffer: &mut BytesMut,
    space: usize,
    meter: &TrafficMeter,
    link: &Link,
) -> io::Result<usize> {
    if buffer.capacity() - buffer.len() < READ_BYTES / 4 {
        buffer.reserve(space);
    }
    let result = read.read_buf(buffer).await;
    link.wait_while_blocked().await;
    let count = match result {
        // A process that has ended sends no `close_notify` of TLS. The frames show whether something is missing.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
        count => count?,
    };
    meter.add_received(count);
    link.counters.received.add_wire(count);
    Ok(count)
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
    /// `None` if the connection is not compressed.
    compressor: Option<Compressor>,
    meter: &'a TrafficMeter,
    link: &'a Link,
}

impl<'a> FrameWriter<'a> {
    pub(crate) fn new(write: WriteHalf, meter: &'a TrafficMeter, link: &'a Link) -> Self {
        let batch = WriteBatch::new(write.is_write_vectored() && !link.is_compressed);
        Self { write, batch, compressor: link.is_compressed.then(Compressor::default), meter, link }
    }

    /// Sends the outbox's frames until the outbox is finished or the connection breaks.
    pub(crate) async fn run(&mut self, outbox: &impl Outbox) -> DisconnectReason {
        let mut frames = Vec::new();
        loop {
            match outbox.take(&mut frames) {
                Taken::Frames => {
                    if let Err(error) = self.write(&mut frames).await {
                        if let Some(delay) = self.link.delay {
                            // A distant peer's reset arrives after its last responses.
                            tokio::time::sleep(delay.round_trip()).await;
                        }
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
        self.link.wait_while_blocked().await;
        self.meter.set_sending(true);
        let Self { write, batch, meter, link, .. } = self;
        link.counters.sent.add_plain(batch.remaining());
        match &mut self.compressor {
            None => send(write, batch, meter, link).await?,
            Some(compressor) => {
                let mut in_turn = 0;
                while let Some(plain) = batch.chunk().chunks(BLOCK_BYTES_MAX).next() {
                    let count = plain.len();
                    send(write, &mut compressor.encode(plain), meter, link).await?;
                    batch.advance(count);
                    in_turn += count;
                    if in_turn >= TURN_BYTES {
                        // The pings of all connections share this thread.
                        in_turn = 0;
                        tokio::task::yield_now().await;
                    }
                }
            }
        }
        write.flush().await?;
        meter.set_sending(false);
        Ok(())
    }
}

/// Writes all of `bytes` to a connection.
async fn send(
    write: &mut WriteHalf,
    bytes: &mut impl Buf,
    meter: &TrafficMeter,
    link: &Link,
) -> io::Result<()> {
    while bytes.has_remaining() {
        let count = write.write_buf(bytes).await?;
        if count == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        meter.add_sent(count);
        link.counters.sent.add_wire(count);
    }
    Ok(())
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

    fn compress(frames: &[Frame]) -> Vec<u8> {
        let (bytes, mut compressor) = (encode(frames), Compressor::default());
        bytes.chunks(BLOCK_BYTES_MAX).flat_map(|plain| compressor.encode(plain).to_vec()).collect()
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
        let sizes = [1, 7, 23, 24, 25, 4_096, 1 << 20].into_iter();
        for (size, is_compressed) in sizes.flat_map(|size| [(size, false), (size, true)]) {
            let bytes = if is_compressed { compress(&frames) } else { encode(&frames) };
            let (mut write, read) = tokio::io::duplex(64 << 10);
            let writer = tokio::spawn(async move {
                for piece in bytes.chunks(size) {
                    write.write_all(piece).await.expect("written");
                }
            });
            let (meter, link) = (TrafficMeter::default(), Link::for_test(is_compressed));
            let mut reader = FrameReader::new(Box::new(read), 1 << 20, &meter, &link);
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
            let (meter, link) = (TrafficMeter::default(), Link::for_test(false));
            let mut reader = FrameReader::new(read, 1 << 20, &meter, &link);
            assert!(matches!(reader.next().await, Err(ReadError::Truncated)), "{length} bytes");
        }
    }

    #[tokio::test]
    async fn only_the_blocks_of_the_next_frame_are_expanded() {
        let mut bytes = compress(&requests(&[100_000; 50]));
        assert!(bytes.len() < READ_BYTES, "one read has all frames");
        bytes.pop();
        let (meter, link) = (TrafficMeter::default(), Link::for_test(true));
        let mut reader = FrameReader::new(Box::new(io::Cursor::new(bytes)), 1 << 20, &meter, &link);
        for _ in 0..49 {
            reader.next().await.expect("a frame");
            assert!(reader.buffer.len() < BLOCK_BYTES_MAX);
        }
        assert!(matches!(reader.next().await, Err(ReadError::Truncated)));
    }

    #[tokio::test]
    async fn announced_length_allocates_no_memory() {
        let payload = Bytes::from(vec![0; 100 << 20]);
        let (header, payload) = Frame::Request { id: 1, payload }.encode();
        let bytes = [&header[..], &payload[..1_000]].concat();
        let (meter, link) = (TrafficMeter::default(), Link::for_test(false));
        let mut reader =
            FrameReader::new(Box::new(std::io::Cursor::new(bytes)), 200 << 20, &meter, &link);
        assert!(matches!(reader.next().await, Err(ReadError::Truncated)));
        assert!(reader.buffer.capacity() <= 4 * READ_BYTES, "{}", reader.buffer.capacity());
    }
}
