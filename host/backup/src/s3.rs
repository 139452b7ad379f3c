//! The client of S3-compatible storage. It uses the HTTP client that the rest of Stead uses.

use std::{error::Error, time::Duration};

use http_body_util::{BodyExt as _, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect},
    rt::TokioExecutor,
};
use object_store::{
    ClientOptions, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder},
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
        HttpResponse, HttpService,
    },
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const RETRIES_MAX: usize = 4;
/// Larger than the largest component.
pub(crate) const OBJECT_BYTES_MAX: usize = 2 << 30;

/// Opens a bucket, with the settings in the variables `AWS_…`.
pub(crate) fn open(bucket: &str) -> object_store::Result<AmazonS3> {
    let mut connector = connect::HttpConnector::new();
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    let client =
        Client::builder(TokioExecutor::new()).build(stead_auth::https_connector(connector, true));
    let retry = RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() };
    AmazonS3Builder::from_env()
        .with_bucket_name(bucket)
        .with_retry(retry)
        .with_http_connector(HyperClient(client))
        .build()
}

#[derive(Debug, Clone)]
struct HyperClient(Client<HttpsConnector<connect::HttpConnector>, HttpRequestBody>);

impl HyperClient {
    async fn exchange(
        &self,
        request: HttpRequest,
    ) -> Result<HttpResponse, Box<dyn Error + Send + Sync>> {
        let (head, body) = self.0.request(request).await?.into_parts();
        Ok(HttpResponse::from_parts(
            head,
            Limited::new(body, OBJECT_BYTES_MAX).collect().await?.to_bytes().into(),
        ))
    }
}

impl HttpConnector for HyperClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for HyperClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        match tokio::time::timeout(REQUEST_TIMEOUT, self.exchange(request)).await {
            // This kind is retried. All requests of a backup are idempotent.
            Ok(response) => {
                response.map_err(|error| HttpError::new_boxed(HttpErrorKind::Request, error))
            }
            Err(elapsed) => Err(HttpError::new(HttpErrorKind::Timeout, elapsed)),
        }
    }
}
