//! The public keys of an identity provider (JWKS), from a file or a URL.

use std::{
    error::Error,
    sync::Arc,
    time::{Duration, Instant},
};

use http_body_util::{BodyExt as _, Limited};
use jsonwebtoken::{
    AlgorithmFamily, DecodingKey,
    jwk::{Jwk, PublicKeyUse},
};
use tokio::sync::{Notify, watch};

use crate::{HttpClient, HttpClientOptions};

/// Older keys are loaded again in the background.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The least time between two loads. Anyone can send tokens with unknown keys.
const RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(2);
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
const KEYS_MAX: usize = 64;

type LoadError = Box<dyn Error + Send + Sync>;

pub(crate) struct PublicKey {
    pub id: Option<String>,
    pub key: DecodingKey,
}

/// A key set that a task keeps up to date. If a load fails, the earlier keys remain valid.
pub(crate) struct KeySet {
    state: watch::Receiver<LoadedKeys>,
    reload: Arc<Notify>,
}

#[derive(Default)]
struct LoadedKeys {
    keys: Option<Arc<[PublicKey]>>,
    attempted_at: Option<Instant>,
}

impl KeySet {
    /// Starts the task, which ends when the key set is dropped.
    pub fn start(source: &str) -> Self {
        let ((sender, state), reload) = (watch::channel(LoadedKeys::default()), Arc::default());
        tokio::spawn(refresh(source.to_owned(), sender, Arc::clone(&reload)));
        Self { state, reload }
    }

    /// The present keys. `None` if no load has succeeded yet.
    pub fn keys(&self) -> Option<Arc<[PublicKey]>> {
        self.state.borrow().keys.clone()
    }

    /// Waits for a load, unless the last load was recent.
    pub async fn reload(&self) {
        let mut state = self.state.clone();
        let attempted_at = state.borrow_and_update().attempted_at;
        if attempted_at.is_none_or(|at| at.elapsed() >= RELOAD_INTERVAL_MIN) {
            self.reload.notify_waiters();
            let _ = tokio::time::timeout(LOAD_TIMEOUT, state.changed()).await;
        }
    }
}

async fn refresh(source: String, state: watch::Sender<LoadedKeys>, reload: Arc<Notify>) {
    loop {
        let loaded = tokio::time::timeout(LOAD_TIMEOUT, load(&source))
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        let requested = reload.notified();
        state.send_modify(|state| {
            state.attempted_at = Some(Instant::now());
            match loaded {
                Ok(keys) => state.keys = Some(keys),
                Err(error) => tracing::warn!(source, error, "authentication.jwks can't be loaded"),
            }
        });
        tokio::select! {
            () = state.closed() => return,
            _ = tokio::time::timeout(REFRESH_INTERVAL, requested) => {}
        }
    }
}

async fn load(source: &str) -> Result<Arc<[PublicKey]>, LoadError> {
    let json =
        if source.starts_with('/') { read_file(source).await? } else { fetch(source).await? };
    let document: serde_json::Value =
        serde_json::from_str(&stead_model::text_encoding::decode_text(&json)?)?;
    let keys = document
        .get("keys")
        .and_then(|keys| keys.as_array())
        .ok_or("the document has no array `keys`")?;
    Ok(keys.iter().filter_map(public_key).take(KEYS_MAX).collect())
}

/// `None` for keys that can't verify signatures, and for symmetric keys, with which any reader could sign.
fn public_key(json: &serde_json::Value) -> Option<PublicKey> {
    let jwk: Jwk = serde_json::from_value(json.clone()).ok()?;
    let key =
        DecodingKey::from_jwk(&jwk).ok().filter(|key| key.family() != AlgorithmFamily::Hmac)?;
    matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature))
        .then_some(PublicKey { id: jwk.common.key_id, key })
}

async fn read_file(path: &str) -> Result<Vec<u8>, LoadError> {
    let metadata = tokio::fs::metadata(path).await?;
    if !metadata.is_file() || !(1..=DOCUMENT_BYTES_MAX as u64).contains(&metadata.len()) {
        return Err(format!("expected a file of 1 to {DOCUMENT_BYTES_MAX} bytes").into());
    }
    Ok(tokio::fs::read(path).await?)
}

async fn fetch(url: &str) -> Result<Vec<u8>, LoadError> {
    let options = HttpClientOptions::new(url.starts_with("https:"));
    let client = tokio::task::spawn_blocking(move || HttpClient::new(options)).await?;
    let response = client.request(http::Request::get(url).body(String::new())?).await?;
    if !response.status().is_success() {
        return Err(format!("the response has status {}", response.status()).into());
    }
    let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX);
    Ok(body.collect().await?.to_bytes().into())
}
