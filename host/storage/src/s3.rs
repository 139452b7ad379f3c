//! The client of S3-compatible storage. It uses the HTTP client that the rest of Stead uses.

use std::{
    error::Error,
    fmt,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use http_body_util::{BodyExt as _, Limited};
use object_store::{
    ClientConfigKey, ClientOptions, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
        HttpResponse, HttpService,
    },
};
use stead_auth::{HttpClientOptions, Proxies};

/// The most attempts to reach a server that has never responded. Its address is probably wrong.
const FIRST_ATTEMPTS_MAX: usize = 5;
/// The largest object that is read from S3. It is larger than the largest component.
pub const OBJECT_BYTES_MAX: usize = 2 << 30;
/// The defaults that differ from those of `object_store`.
const DEFAULTS: [(ClientConfigKey, &str); 2] =
    [(ClientConfigKey::AllowHttp, "true"), (ClientConfigKey::Timeout, "120s")];
/// The options that [`S3Connector`] applies.
const SUPPORTED: [ClientConfigKey; 6] = [
    ClientConfigKey::AllowHttp,
    ClientConfigKey::ConnectTimeout,
    ClientConfigKey::ProxyExcludes,
    ClientConfigKey::ProxyUrl,
    ClientConfigKey::Timeout,
    ClientConfigKey::UserAgent,
];

/// Opens a bucket, with the settings in the variables `AWS_…`.
pub(crate) fn open(bucket: &str, retry_timeout: Duration) -> object_store::Result<AmazonS3> {
    let mut builder = AmazonS3Builder::from_env();
    for (key, value) in DEFAULTS {
        if std::env::var_os(variable(key)).is_none() {
            builder = builder.with_config(AmazonS3ConfigKey::Client(key), value);
        }
    }
    let retry = RetryConfig { max_retries: 1_000, retry_timeout, ..RetryConfig::default() };
    builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(S3Connector).build()
}

/// The variables that are set, and that `object_store` defines for its own HTTP client only.
pub(crate) fn ignored_variables() -> Vec<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let is_ignored = |name: &String| {
        let key = name.to_ascii_lowercase().parse();
        name.starts_with("AWS_")
            && matches!(key, Ok(AmazonS3ConfigKey::Client(key)) if !SUPPORTED.contains(&key))
    };
    names.filter(is_ignored).collect()
}

fn variable(key: ClientConfigKey) -> String {
    format!("AWS_{}", key.as_ref().to_ascii_uppercase())
}

/// Creates the clients for the storage and for credentials.
#[derive(Debug)]
struct S3Connector;

impl HttpConnector for S3Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let value = |key| options.get_config_value(&key).unwrap_or_default();
        let invalid = |key, expected: &str| object_store::Error::Generic {
            store: "S3",
            source: format!("{} must be {expected}, not {:?}", variable(key), value(key)).into(),
        };
        let duration = |key| {
            humantime::parse_duration(&value(key))
                .map_err(|_| invalid(key, "a duration such as 30s"))
        };
        let allows_http = match value(ClientConfigKey::AllowHttp).to_ascii_lowercase().as_str() {
            "true" | "1" | "on" | "yes" | "y" | "" => true,
            "false" | "0" | "off" | "no" | "n" => false,
            _ => return Err(invalid(ClientConfigKey::AllowHttp, "true or false")),
        };
        let proxies = match value(ClientConfigKey::ProxyUrl).as_str() {
            "" => Proxies::from_environment(),
            url => {
                Proxies::for_service("AWS_PROXY_URL", url, &value(ClientConfigKey::ProxyExcludes))
            }
        };
        let connect_timeout = duration(ClientConfigKey::ConnectTimeout)?;
        let client = HttpClientOptions { connect_timeout, proxies, ..HttpClientOptions::new(true) };
        Ok(HttpClient::new(S3Client {
            client: stead_auth::HttpClient::new(client),
            allows_http,
            timeout: duration(ClientConfigKey::Timeout)?,
            user_agent: options.get_config_value(&ClientConfigKey::UserAgent),
            has_responded: AtomicBool::new(false),
            failures: AtomicUsize::new(0),
        }))
    }
}

struct S3Client {
    client: stead_auth::HttpClient<HttpRequestBody>,
    allows_http: bool,
    timeout: Duration,
    user_agent: Option<String>,
    has_responded: AtomicBool,
    /// The attempts without a response.
    failures: AtomicUsize,
}

impl fmt::Debug for S3Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Client").finish_non_exhaustive()
    }
}

impl S3Client {
    async fn exchange(
        &self,
        mut request: HttpRequest,
    ) -> Result<HttpResponse, Box<dyn Error + Send + Sync>> {
        if let Some(user_agent) = &self.user_agent {
            request.headers_mut().insert("user-agent", user_agent.parse()?);
        }
        let (head, body) = self.client.request(request).await?.into_parts();
        self.has_responded.store(true, Ordering::Relaxed);
        Ok(HttpResponse::from_parts(
            head,
            Limited::new(body, OBJECT_BYTES_MAX).collect().await?.to_bytes().into(),
        ))
    }

    /// Counts a failure. `object_store` repeats the request, unless the kind is `Unknown`.
    fn failure(&self, error: &(dyn Error + 'static)) -> HttpError {
        let failures = self.failures.fetch_add(1, Ordering::Relaxed) + 1;
        // A repetition does no harm. A repeated conditional write may find the object of its first attempt.
        let is_repeated =
            self.has_responded.load(Ordering::Relaxed) || failures < FIRST_ATTEMPTS_MAX;
        let kind = if is_repeated { HttpErrorKind::Request } else { HttpErrorKind::Unknown };
        let causes = std::iter::successors(Some(error), |&error| error.source());
        HttpError::new_boxed(
            kind,
            causes.map(ToString::to_string).collect::<Vec<_>>().join(": ").into(),
        )
    }
}

#[async_trait::async_trait]
impl HttpService for S3Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !self.allows_http && request.uri().scheme_str() != Some("https") {
            let reason = "the URL is not https; AWS_ALLOW_HTTP=true allows that for the storage";
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, reason.into()));
        }
        match tokio::time::timeout(self.timeout, self.exchange(request)).await {
            Ok(response) => response.map_err(|error| self.failure(&*error)),
            Err(elapsed) => Err(self.failure(&elapsed)),
        }
    }
}
