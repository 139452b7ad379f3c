//! A service that asks for a delay gets no request meanwhile.

use std::sync::Arc;

use stead_egress::{AttemptError, Egress, EgressOptions};
use stead_model::{HttpRequest, Manifest};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

#[tokio::test]
async fn url_gets_no_request_until_the_delay_is_over() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let service = tokio::spawn(async move {
        for status in ["429 Too Many Requests\r\nretry-after: 600", "200 OK"] {
            let mut stream = BufReader::new(listener.accept().await.expect("a client").0);
            while stream.read_line(&mut String::new()).await.expect("a line") > 2 {}
            let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n");
            stream.write_all(response.as_bytes()).await.expect("sent");
        }
    });
    let options = EgressOptions { allows_loopback: true, ..EgressOptions::default() };
    let egress = Egress::new(options, Arc::new(|_| false));
    let http_hosts = vec!["127.0.0.1".into()];
    let manifest = Manifest { http_hosts, ..Manifest::new("order".parse().expect("a type")) };
    let send = async |path: &str| {
        let json = format!(r#"{{"url": "http://{address}/{path}"}}"#);
        egress.send(&HttpRequest::parse(json.as_bytes()).expect("a request"), &manifest).await
    };
    for _ in 0..10 {
        let reason = "status 429, with Retry-After of 600 s".into();
        assert_eq!(send("limited").await, Err(AttemptError::Failed(reason)));
    }
    assert!(matches!(send("other").await, Ok(Ok(_))));
    service.await.expect("two requests were served");
}
