//! The thread that owns the clients of one connection.

use std::sync::mpsc;

use tokio::sync::{Semaphore, oneshot};

use crate::error::{Error, Result};

/// Bounds the threads. Those of dropped connections live on while their clients wait for a broker.
static THREADS: Semaphore = Semaphore::const_new(8);

type Call<T> = Box<dyn FnOnce(&mut T) + Send>;

/// A value on a thread of its own. The thread also drops the value, because closing a client can take minutes.
pub struct ClientThread<T> {
    calls: mpsc::Sender<Call<T>>,
    ended: oneshot::Receiver<()>,
}

impl<T: 'static> ClientThread<T> {
    /// Starts a thread, and creates the value there.
    pub async fn start(create: impl FnOnce() -> Result<T> + Send + 'static) -> Result<Self> {
        let permit = THREADS.acquire().await.map_err(|_| panicked())?;
        let (calls, waiting_calls) = mpsc::channel::<Call<T>>();
        let (report_creation, creation) = oneshot::channel();
        let (report_end, ended) = oneshot::channel();
        let run = move || {
            let _until_the_value_is_dropped = (permit, report_end);
            match create() {
                Ok(mut value) => {
                    _ = report_creation.send(Ok(()));
                    waiting_calls.into_iter().for_each(|call| call(&mut value));
                }
                Err(error) => _ = report_creation.send(Err(error)),
            }
        };
        std::thread::Builder::new().name("kafka-client".into()).spawn(run).map_err(|error| {
            Error::transient(format!("could not start a thread for Kafka's client: {error}"))
        })?;
        creation.await.map_err(|_| panicked())??;
        Ok(Self { calls, ended })
    }

    /// Runs a function on the thread.
    pub async fn call<R: Send + 'static>(
        &mut self,
        function: impl FnOnce(&mut T) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        let (reply, result) = oneshot::channel();
        let call: Call<T> = Box::new(move |value| _ = reply.send(function(value)));
        self.calls.send(call).map_err(|_| panicked())?;
        result.await.map_err(|_| panicked())?
    }

    /// Waits until the thread has dropped the value. Later calls fail.
    pub async fn close(&mut self) {
        self.calls = mpsc::channel().0;
        _ = (&mut self.ended).await;
    }
}

fn panicked() -> Error {
    Error::fatal("the thread of Kafka's client has panicked")
}
