//! HTTP requests to a node. A request without any response fails the test; the test
//! judges the response itself.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use stead_api::{ClusterStatus, EntityStatus, NodeStatus};

use crate::{
    client::{Client, Response},
    node::Node,
};

/// The time within which an expected change must happen.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a node may compile a component.
const COMPILE_TIMEOUT: Duration = Duration::from_secs(660);
/// The position before the first event of a feed.
pub const FEED_START: &str = "0-0-0";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const JSON: (&str, &str) = ("content-type", "application/json");

impl Node {
    /// Sends any request to the ingress.
    pub async fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Response {
        self.client.send(method, self.ingress, path, headers, body).await.expect("a response")
    }

    /// Sends JSON with POST to the ingress.
    pub async fn post(&self, path: &str, body: &Value) -> Response {
        self.request(Method::POST, path, &[JSON], body.to_string()).await
    }

    /// Sends a command with a JSON argument.
    pub async fn call(&self, address: &str, command: &str, body: &Value) -> Response {
        self.post(&format!("/entities/{address}/{command}"), body).await
    }

    /// Sends a command with a JSON argument under an idempotency key.
    pub async fn call_with_key(
        &self,
        address: &str,
        command: &str,
        key: &str,
        body: &Value,
    ) -> Response {
        let path = format!("/entities/{address}/{command}");
        let headers = [JSON, ("idempotency-key", key)];
        self.request(Method::POST, &path, &headers, body.to_string()).await
    }

    /// Sends a command with a text argument, which guests without the SDK take.
    pub async fn call_with_text(&self, address: &str, command: &str, text: &str) -> Response {
        let path = format!("/entities/{address}/{command}");
        let headers = [("content-type", "text/plain")];
        self.request(Method::POST, &path, &headers, text.to_owned()).await
    }

    /// Sends a GET request to the ingress.
    pub async fn get(&self, path: &str) -> Response {
        self.request(Method::GET, path, &[], "").await
    }

    /// Sends a GET request to the ingress; the response must be JSON with status 200.
    pub async fn get_json(&self, path: &str) -> Value {
        let response = self.get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        response.json()
    }

    /// Sends any request to the admin API. The body is JSON; `null` means no body.
    pub async fn admin_request(&self, method: Method, path: &str, body: &Value) -> Response {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.client.send(method, self.admin, path, &[JSON], body).await.expect("a response")
    }

    /// Sends a GET request to the admin API.
    pub async fn admin_get(&self, path: &str) -> Response {
        self.client.get(self.admin, path).await.expect("a response")
    }

    /// Sends a GET request to the admin API; the response must be JSON with status 200.
    pub async fn admin_get_json(&self, path: &str) -> Value {
        let response = self.admin_get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        response.json()
    }

    /// Uploads a component.
    pub async fn upload(&self, component: impl Into<Bytes>) -> Response {
        // A language runtime takes a while to compile.
        let client = Client::new(COMPILE_TIMEOUT);
        let sent = client.send(Method::POST, self.admin, "/components", &[], component).await;
        sent.expect("a response")
    }

    /// Uploads a component and deploys it under a manifest.
    ///
    /// # Panics
    /// If the node refuses either.
    pub async fn deploy_bytes(&self, component: impl Into<Bytes>, manifest: &Value) -> Value {
        let uploaded = self.upload(component).await;
        assert_eq!(uploaded.status, 201, "{}", uploaded.text());
        let entity_type = manifest["type"].as_str().expect("a manifest with a type");
        let body = json!({"component": uploaded.json()["component"], "manifest": manifest});
        let path = format!("/types/{entity_type}");
        let deployed = self.admin_request(Method::PUT, &path, &body).await;
        assert_eq!(deployed.status, 200, "{}", deployed.text());
        deployed.json()
    }

    /// As [`Self::deploy_bytes`], with the component's file.
    ///
    /// # Panics
    /// As [`Self::deploy_bytes`], and if the file can't be read.
    pub async fn deploy(&self, component: &Path, manifest: &Value) -> Value {
        self.deploy_bytes(std::fs::read(component).expect("a component"), manifest).await
    }

    /// Deploys a view.
    ///
    /// # Panics
    /// If the node refuses it.
    pub async fn deploy_view(&self, name: &str, sql: &str) {
        let path = format!("/views/{name}");
        let response = self.client.send(Method::PUT, self.admin, &path, &[], sql.to_owned()).await;
        let response = response.expect("a response");
        assert_eq!(response.status, 200, "{}", response.text());
    }

    /// The node's status.
    pub async fn status(&self) -> NodeStatus {
        serde_json::from_value(self.admin_get_json("/status").await).expect("a node status")
    }

    /// The status of an entity.
    pub async fn entity_status(&self, address: &str) -> EntityStatus {
        let status = self.admin_get_json(&format!("/entities/{address}")).await;
        serde_json::from_value(status).expect("an entity status")
    }

    /// The node's report on its cluster.
    ///
    /// # Errors
    /// If the node doesn't respond.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, String> {
        let response = self.client.get(self.admin, "/cluster").await?;
        serde_json::from_slice(&response.body)
            .map_err(|error| format!("{error}: {}", response.text()))
    }

    /// Whether the node reports that it is ready.
    pub async fn is_ready(&self) -> bool {
        let response = self.client.get(self.admin, "/readyz").await;
        response.is_ok_and(|response| response.status == 200)
    }

    /// The events of an entity.
    ///
    /// # Panics
    /// If they can't be read.
    pub async fn events(&self, address: &str) -> Vec<Value> {
        let mut events: Vec<Value> = Vec::new();
        loop {
            let from = events.len() + 1;
            let path = format!("/entities/{address}/events?from={from}&limit=1000");
            let page = self.admin_get_json(&path).await;
            let page = page["events"].as_array().expect("a list of events");
            if page.is_empty() {
                return events;
            }
            events.extend(page.iter().cloned());
        }
    }

    /// Reads the events of a type in a partition's feed, from a position to the end. Advances the position.
    ///
    /// # Panics
    /// If the node refuses a request.
    pub async fn read_feed(
        &self,
        partition: u16,
        entity_type: &str,
        position: &mut String,
        mut add: impl FnMut(&Value),
    ) {
        loop {
            let query = format!("types={entity_type}&limit=1000&after={position}");
            let page =
                self.admin_get_json(&format!("/partitions/{partition}/events?{query}")).await;
            page["events"].as_array().expect("a list").iter().for_each(&mut add);
            *position = page["position"].as_str().expect("a position").to_owned();
            if page["is-last"] == true {
                return;
            }
        }
    }

    /// Polls a condition until it holds.
    ///
    /// # Panics
    /// If it doesn't hold within 30 seconds. `what` names the condition in the message.
    pub async fn wait_until<F>(&self, what: &str, mut condition: impl FnMut() -> F)
    where
        F: Future<Output = bool>,
    {
        let deadline = Instant::now() + TIMEOUT;
        while !condition().await {
            assert!(
                Instant::now() < deadline,
                "not within {TIMEOUT:?}: {what}\n{}",
                self.log_tail()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
