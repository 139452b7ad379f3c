//! The connections to one API of the nodes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use http::HeaderValue;
use stead_client::{Batch, Client, LineOutcome, LineTarget, Problem};
use stead_config::{NodeUrl, Token};
use stead_terminal::{CliError, ExitCode};

use crate::{
    config::Secret,
    error::{Error, ErrorKind, Result},
    retry::Retry,
};

/// Uses one URL until a request fails, and then the next. It follows no redirect.
#[derive(Clone)]
pub struct Nodes {
    clients: Arc<[Client]>,
    turn: Arc<AtomicUsize>,
    token: Option<Secret>,
}

impl Nodes {
    /// `urls` is not empty.
    pub fn new(urls: &[NodeUrl], token: Option<Secret>, timeout: Duration) -> Self {
        let clients = urls.iter().map(|url| Client::new(url.clone(), timeout, "[stead]")).collect();
        Self { clients, turn: Arc::default(), token }
    }

    /// The client of the present URL. The token is read now, so that a renewed one takes effect.
    pub fn client(&self) -> Result<Client> {
        let index = self.turn.load(Ordering::Relaxed) % self.clients.len();
        let client = self.clients.get(index).expect("the index is below the length");
        Ok(client.clone().with_token(self.token.as_ref().map(read_token).transpose()?))
    }

    /// Turns to the next URL.
    pub fn rotate(&self) {
        self.turn.fetch_add(1, Ordering::Relaxed);
    }

    /// Calls until there is no transient error. With `retry` it does so for ever, and otherwise once for each URL.
    pub async fn call<T, F: Future<Output = Result<T>>>(
        &self,
        mut retry: Option<&mut Retry>,
        call: impl Fn(Client) -> F,
    ) -> Result<T> {
        let mut urls_left = self.clients.len();
        loop {
            let error = match call(self.client()?).await {
                Err(error) if error.kind == ErrorKind::Transient => error,
                result => return result,
            };
            self.rotate();
            urls_left = urls_left.saturating_sub(1);
            match &mut retry {
                Some(retry) => retry.pause(&error).await,
                None if urls_left == 0 => return Err(error),
                None => {}
            }
        }
    }

    /// Sends the next request of a batch, until a line has an outcome.
    pub async fn send(
        &self,
        batch: &mut Batch,
        retry: &mut Retry,
    ) -> Result<Vec<(usize, LineOutcome)>> {
        loop {
            match batch.send(&self.client()?).await.map_err(request_error) {
                Err(error) if error.kind == ErrorKind::Transient => {
                    self.rotate();
                    retry.pause(&error).await;
                }
                result => return result,
            }
        }
    }

    /// Asks whether the ingress would take a line for this target. Returns the problem if it would not.
    pub async fn probe(
        &self,
        target: LineTarget<'_>,
        retry: Option<&mut Retry>,
    ) -> Result<Option<Problem>> {
        self.call(retry, |client| async move {
            stead_client::probe(&client, target).await.map_err(request_error)
        })
        .await
    }
}

/// Only a wrong name or token stops the connector. Any other failure may be that of one node or of a proxy.
fn request_error(error: CliError) -> Error {
    match error.exit_code {
        ExitCode::Unauthorized | ExitCode::NotFound | ExitCode::Usage => error.into(),
        _ => Error::transient(error.message),
    }
}

/// The line's target was found at the start. If it is unknown now, a node may be starting.
pub fn line_error(error: CliError) -> Error {
    match error.exit_code {
        ExitCode::NotFound => Error::transient(error.message),
        _ => request_error(error),
    }
}

fn read_token(secret: &Secret) -> Result<Token> {
    let mut header = HeaderValue::try_from(format!("Bearer {}", secret.read()?.trim()))
        .map_err(|_| Error::config("a token in [stead] has control characters"))?;
    header.set_sensitive(true);
    Ok(Token(header))
}
