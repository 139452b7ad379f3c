//! Tests of single commands that name a producer, and of the producers in the admin API.

use serde_json::json;
use stead_api::CallError;
use stead_ingress::{AdminOptions, IngressOptions};
use stead_model::{ProducerName, ProducerSequence};

use crate::support::{FakeService, Response, Server, get, send};

const NAME: (&str, &str) = ("stead-producer", "kafka/orders");

async fn checkout(service: &FakeService, headers: &[(&str, &str)]) -> Response {
    let server = Server::ingress(service, IngressOptions::default()).await;
    send(server.address, "POST", "/entities/cart/1/checkout", headers, b"").await
}

#[tokio::test]
async fn command_names_its_producer_in_headers() {
    let service = FakeService::new();
    let new = checkout(&service, &[NAME, ("stead-producer-sequence", "17.3")]).await;
    assert_eq!((new.header("stead-sequence"), new.header("stead-duplicate")), (Some("3"), None));
    let expected = (&ProducerName::stored(NAME.1), ProducerSequence(17, 3));
    assert_eq!(service.command_calls()[0].0.producer(), Some(expected));
    let old = checkout(&service, &[NAME, ("stead-producer-sequence", "0")]).await;
    assert_eq!((old.status, old.header("stead-duplicate")), (204, Some("true")));
}

#[tokio::test]
async fn incomplete_or_contradictory_headers_are_refused() {
    let (service, number) = (FakeService::new(), ("stead-producer-sequence", "1"));
    for headers in [
        &[NAME][..],
        &[number],
        &[NAME, number, number],
        &[NAME, ("stead-producer-sequence", "-1")],
        &[("stead-producer", "p@scope"), number],
        &[NAME, number, ("idempotency-key", "k")],
        &[NAME, number, ("prefer", "respond-async")],
    ] {
        checkout(&service, headers).await.problem(400, "malformed-producer");
    }
    assert_eq!(service.commands(), []);
}

#[tokio::test]
async fn limit_of_producers_gets_507() {
    let service = FakeService::failing(CallError::TooManyProducers(4_096));
    let response = checkout(&service, &[NAME, ("stead-producer-sequence", "1")]).await;
    let problem = response.problem(507, "too-many-producers");
    assert!(problem["detail"].as_str().unwrap().contains("stead producers"), "{problem}");
}

#[tokio::test]
async fn operators_list_producers_in_pages_and_delete_them() {
    let server = Server::admin(&FakeService::new(), AdminOptions::default()).await;
    let first = get(server.address, "/producers").await.json();
    let expected = json!({"name": "p0000", "sequence": [17, 3], "partitions": 2, "created-at": 1, "updated-at": 2});
    assert_eq!((&first["producers"][0], &first["next"]), (&expected, &json!("p0999")));
    let last = get(server.address, "/producers?after=p0999").await.json();
    assert_eq!((last["producers"].as_array().unwrap().len(), &last["next"]), (500, &json!(null)));
    let delete = |path| send(server.address, "DELETE", path, &[], b"");
    assert_eq!(delete("/producers/kafka%2Forders").await.status, 204);
    delete("/producers/other").await.problem(404, "unknown-producer");
}
