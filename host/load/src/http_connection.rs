//! A minimal HTTP/1.1 client connection.

use std::{io, net::SocketAddr};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

/// Bounds the parser.
const HEADERS_MAX: usize = 64;
/// Bounds the memory for one response.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// A keep-alive connection.
pub struct HttpConnection {
    stream: TcpStream,
    buffer: Vec<u8>,
    filled: usize,
}

/// What the load generator needs to know of a response. The body is read and dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    /// Whether the connection can be reused.
    pub keep_alive: bool,
    /// The address of the entity's leader, if the server forwarded the request.
    pub leader: Option<SocketAddr>,
}

/// The parsed head of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Head {
    response: Response,
    head_bytes: usize,
    body: Body,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Body {
    Length(usize),
    Chunked,
}

impl HttpConnection {
    /// Opens a connection.
    pub async fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: vec![0; 4096], filled: 0 })
    }

    /// Sends a request and reads the response.
    pub async fn exchange(&mut self, request: &[u8]) -> io::Result<Response> {
        self.stream.write_all(request).await?;
        let head = loop {
            self.fill().await?;
            if let Some(head) = parse_head(self.filled_bytes())? {
                break head;
            }
        };
        let end = match head.body {
            Body::Length(length) => {
                let end = head.head_bytes.saturating_add(length);
                while self.filled < end {
                    self.fill().await?;
                }
                end
            }
            Body::Chunked => loop {
                if let Some(end) = chunked_end(self.filled_bytes(), head.head_bytes)? {
                    break end;
                }
                self.fill().await?;
            },
        };
        if self.filled != end {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "data after the response"));
        }
        self.filled = 0;
        Ok(head.response)
    }

    fn filled_bytes(&self) -> &[u8] {
        self.buffer.get(..self.filled).unwrap_or_default()
    }

    async fn fill(&mut self) -> io::Result<()> {
        if self.filled == self.buffer.len() {
            if self.filled >= RESPONSE_BYTES_MAX {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the response is too long"));
            }
            self.buffer.resize(self.filled * 2, 0);
        }
        let room = self.buffer.get_mut(self.filled..).unwrap_or_default();
        match self.stream.read(room).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            count => {
                self.filled += count;
                Ok(())
            }
        }
    }
}

/// Parses the head of a response. Returns `None` if it is incomplete.
fn parse_head(bytes: &[u8]) -> io::Result<Option<Head>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let parsed = response
        .parse(bytes)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))?;
    let httparse::Status::Complete(head_bytes) = parsed else { return Ok(None) };
    let status = response.code.unwrap_or(0);
    let mut body = Body::Length(0);
    let mut keep_alive = response.version == Some(1);
    let mut leader = None;
    for header in response.headers.iter() {
        let value = std::str::from_utf8(header.value).unwrap_or("").trim();
        if header.name.eq_ignore_ascii_case("content-length") {
            let length = value.parse::<usize>().ok().filter(|length| *length <= RESPONSE_BYTES_MAX);
            body = Body::Length(length.ok_or(io::ErrorKind::InvalidData)?);
        } else if header.name.eq_ignore_ascii_case("transfer-encoding")
            && value.eq_ignore_ascii_case("chunked")
        {
            body = Body::Chunked;
        } else if header.name.eq_ignore_ascii_case("connection")
            && value.eq_ignore_ascii_case("close")
        {
            keep_alive = false;
        } else if header.name.eq_ignore_ascii_case("stead-leader") {
            leader = value.parse().ok();
        }
    }
    if status == 204 || status == 304 {
        body = Body::Length(0);
    }
    Ok(Some(Head { response: Response { status, keep_alive, leader }, head_bytes, body }))
}

/// The end of a chunked body that starts at `start`, or `None` if the body is incomplete.
fn chunked_end(bytes: &[u8], start: usize) -> io::Result<Option<usize>> {
    let mut at = start;
    let invalid = |_| io::Error::new(io::ErrorKind::InvalidData, "invalid chunk");
    loop {
        let rest = bytes.get(at..).unwrap_or_default();
        match httparse::parse_chunk_size(rest).map_err(invalid)? {
            httparse::Status::Partial => return Ok(None),
            // Requests don't accept trailers, so the body ends with an empty line.
            httparse::Status::Complete((line, 0)) => {
                let end = at + line + 2;
                return Ok((bytes.len() >= end).then_some(end));
            }
            httparse::Status::Complete((line, size)) => {
                let size = usize::try_from(size).unwrap_or(usize::MAX);
                at = at.saturating_add(line).saturating_add(size).saturating_add(2);
                if at > RESPONSE_BYTES_MAX {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        "the response is too long",
                    ));
                }
                if at > bytes.len() {
                    return Ok(None);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Sends one of these responses per request, in parts of `part_bytes`.
    async fn server(responses: &'static [&'static str], part_bytes: usize) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bound");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("accepted");
            for response in responses {
                let mut request = [0; 64];
                let _ = stream.read(&mut request).await;
                for part in response.as_bytes().chunks(part_bytes) {
                    stream.write_all(part).await.expect("written");
                    tokio::task::yield_now().await;
                }
            }
        });
        address
    }

    #[tokio::test]
    async fn responses_are_read_in_any_framing() {
        const RESPONSES: &[&str] = &[
            "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello",
            "HTTP/1.1 204 No Content\r\n\r\n",
            "HTTP/1.1 429 Too Many Requests\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n1\r\nd\r\n0\r\n\r\n",
            "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
        ];
        for part_bytes in [1, 7, 1000] {
            let mut connection =
                HttpConnection::open(server(RESPONSES, part_bytes).await).await.expect("open");
            let mut seen = Vec::new();
            for _ in RESPONSES {
                let response = connection.exchange(b"x").await.expect("a response");
                seen.push((response.status, response.keep_alive));
            }
            assert_eq!(seen, [(200, true), (204, true), (429, true), (503, false)], "{part_bytes}");
        }
    }

    #[tokio::test]
    async fn incomplete_or_invalid_response_is_an_error() {
        for responses in
            [&["HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhel"][..], &["nonsense\r\n\r\n"]]
        {
            let mut connection =
                HttpConnection::open(server(responses, 1000).await).await.expect("open");
            assert!(connection.exchange(b"x").await.is_err(), "{responses:?}");
        }
    }
}
