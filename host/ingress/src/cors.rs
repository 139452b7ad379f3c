//! Cross-origin resource sharing, as the Fetch standard defines it: lets the pages of allowed origins read responses.

use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode,
    header::{
        ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS,
        ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
        ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD,
        ORIGIN, VARY,
    },
};

/// How long a browser may reuse the result of a preflight. The origin of each request is checked all the same.
const PREFLIGHT_LIFETIME_S: u32 = 7_200;

/// What a response needs for browsers and their caches.
pub enum Cors {
    /// Nothing.
    Unused,
    /// The request has no origin, but a cache could give its response to a request that has one.
    Cacheable,
    /// The request comes from a page of this allowed origin.
    Allowed(HeaderValue),
}

impl Cors {
    /// `request` has passed [`origin::check`](crate::origin::check).
    pub fn of<B>(request: &Request<B>, has_allowed_hosts: bool) -> Self {
        if !has_allowed_hosts {
            return Self::Unused;
        }
        match request.headers().get(ORIGIN) {
            // A copy, so that the connection's read buffer can be used again.
            Some(origin) => {
                HeaderValue::from_bytes(origin.as_bytes()).map_or(Self::Unused, Self::Allowed)
            }
            None if request.method().is_safe() => Self::Cacheable,
            None => Self::Unused,
        }
    }

    /// The response to a preflight. It allows any method and header, so that the page can read the request's own error.
    pub fn preflight<B>(&self, request: &Request<B>) -> Option<Response<()>> {
        if !matches!(self, Self::Allowed(_)) || request.method() != Method::OPTIONS {
            return None;
        }
        let method = request.headers().get(ACCESS_CONTROL_REQUEST_METHOD)?;
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(ACCESS_CONTROL_ALLOW_METHODS, method.clone());
        for names in request.headers().get_all(ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.append(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
        headers.insert(ACCESS_CONTROL_MAX_AGE, PREFLIGHT_LIFETIME_S.into());
        Some(response)
    }

    /// Adds the headers to a response.
    pub fn add_headers(self, headers: &mut HeaderMap) {
        match self {
            Self::Unused => return,
            Self::Cacheable => {}
            Self::Allowed(origin) => {
                // With credentials, such as the cookies of a gateway, `*` would expose nothing.
                let names: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
                if let Ok(names) = HeaderValue::try_from(names.join(", ")) {
                    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, names);
                }
                headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
                headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
            }
        }
        headers.append(VARY, HeaderValue::from_static("origin"));
    }
}
