//! The plan of a load test: what is sent, where to, and for how long.

use std::{fmt::Display, net::SocketAddr, num::NonZeroU32, time::Duration};

use crate::Template;

/// The command or query that is sent.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The path before and after the number of the entity: `/entities/cart/bench-`, `/add-item`.
    pub path: (String, String),
    /// `POST` or `GET`.
    pub method: &'static str,
    /// The body, if there is one.
    pub body: Option<Template>,
    /// The content type of the body.
    pub content_type: String,
    /// A further header, with its name and value.
    pub header: Option<(&'static str, String)>,
}

/// The server.
#[derive(Debug, Clone)]
pub struct Target {
    /// The resolved address.
    pub address: SocketAddr,
    /// Host and port for the `Host` header.
    pub authority: String,
}

/// The plan of a load test.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Where the requests go.
    pub target: Target,
    /// What each request does.
    pub operation: Operation,
    /// The number of clients, each with connections of its own.
    pub clients: usize,
    /// The requests per second of all clients together. `None` sends as many as the server answers.
    pub rate: Option<NonZeroU32>,
    /// The number of threads that run the clients.
    pub threads: usize,
    /// The number of entities.
    pub entities: u64,
    /// The measured time.
    pub duration: Duration,
    /// The time before measuring starts.
    pub warmup: Duration,
    /// Send requests to the leaders that responses name, instead of having them forwarded.
    pub use_leaders: bool,
}

impl Plan {
    /// Whether requests may go to the leader that a response named. A loopback address is another
    /// machine's unless the server is on this machine.
    pub fn accepts_leader(&self, leader: SocketAddr) -> bool {
        let is_reachable = !leader.ip().is_loopback() || self.target.address.ip().is_loopback();
        self.use_leaders && is_reachable
    }
}

impl Operation {
    /// Writes an HTTP request for an entity to `output`. `body` is a buffer to reuse.
    pub fn write(
        &self,
        output: &mut Vec<u8>,
        body: &mut Vec<u8>,
        authority: &dyn Display,
        number: u64,
        entity: u64,
    ) {
        use std::io::Write as _;
        output.clear();
        let (before, after) = &self.path;
        // Writing to a vector never fails.
        let _ = write!(
            output,
            "{} {before}{entity}{after} HTTP/1.1\r\nhost: {authority}\r\n",
            self.method
        );
        if let Some((name, value)) = &self.header {
            let _ = write!(output, "{name}: {value}\r\n");
        }
        match &self.body {
            Some(template) => {
                body.clear();
                template.write(body, number, entity);
                let _ = write!(
                    output,
                    "content-type: {}\r\ncontent-length: {}\r\n\r\n",
                    self.content_type,
                    body.len()
                );
                output.extend_from_slice(body);
            }
            None if self.method == "GET" => output.extend_from_slice(b"\r\n"),
            None => output.extend_from_slice(b"content-length: 0\r\n\r\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(method: &'static str, body: Option<&str>) -> String {
        let operation = Operation {
            path: ("/entities/cart/bench-".into(), "/add".into()),
            method,
            body: body.map(Template::new),
            content_type: "application/json".into(),
            header: None,
        };
        let (mut request, mut body) = (b"an earlier request".to_vec(), Vec::new());
        operation.write(&mut request, &mut body, &"a:1", 3, 9);
        String::from_utf8(request).expect("text")
    }

    #[test]
    fn request_has_head_and_body() {
        assert_eq!(
            written("POST", Some("[{{number}}]")),
            "POST /entities/cart/bench-9/add HTTP/1.1\r\nhost: a:1\r\ncontent-type: application/json\r\ncontent-length: 3\r\n\r\n[3]"
        );
        assert_eq!(
            written("GET", None),
            "GET /entities/cart/bench-9/add HTTP/1.1\r\nhost: a:1\r\n\r\n"
        );
        assert!(written("POST", None).ends_with("content-length: 0\r\n\r\n"));
    }
}
