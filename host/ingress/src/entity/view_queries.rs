//! Queries that views define, at `/views/{view}/{query}?PARAMETER=VALUE`.
//!
//! A client that accepts server-sent events follows the query: it gets the rows again after each change.

use std::sync::Arc;

use futures::StreamExt;
use http::{Method, Request, Response, StatusCode};
use stead_api::{LiveQuery, ViewQuery};
use stead_model::{ViewName, ViewNameError};

use super::{Ingress, access::SharedData, ingress_body::IngressBody, target};
use crate::{
    bearer_token,
    problem::Problem,
    query_pairs, read_your_writes,
    server_sent_events::{self, ServerSentEvent},
    service_errors, view_response,
};

/// The prefix of the paths.
const PREFIX: &str = "/views/";

/// The view and the query that a path names. `None` if it is another path.
pub fn query_path(path: &str) -> Option<Result<(ViewName, String), Problem>> {
    Some(parse_path(path.strip_prefix(PREFIX)?))
}

fn parse_path(rest: &str) -> Result<(ViewName, String), Problem> {
    let Some((view, query)) = rest.split_once('/').filter(|(_, query)| !query.contains('/')) else {
        let detail = "the path is /views/VIEW/QUERY";
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail));
    };
    let view = target::decode("the view", view)?.parse().map_err(|error: ViewNameError| {
        Problem::bad_request("malformed-path", error.to_string())
    })?;
    Ok((view, target::decode("the query", query)?.into_owned()))
}

/// Responds with the rows of the query that a path names.
pub async fn run<B>(
    ingress: &Arc<Ingress>,
    request: &Request<B>,
    path: Result<(ViewName, String), Problem>,
) -> Result<Response<IngressBody>, Problem> {
    let (view, name) = path?;
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let detail = "a view is queried with GET";
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
            .allow("GET, HEAD"));
    }
    SharedData::View(view.clone())
        .authorize(ingress, bearer_token::find(request.headers()))
        .await?;
    let arguments = query_pairs::parse(request.uri().query().unwrap_or_default())?;
    let after = read_your_writes::entities(request.headers())?;
    if server_sent_events::is_accepted(request.headers()) && request.method() == Method::GET {
        if !after.is_empty() {
            let detail = "Stead-After: a query that is followed gets the latest events by itself";
            return Err(Problem::bad_request("malformed-header", detail));
        }
        let query = LiveQuery { view: view.clone(), name, arguments };
        let response = follow(ingress, request.headers(), query).await?;
        return Ok(view_response::mark_ignored(&*ingress.service, &view, response));
    }
    let query = ViewQuery::Named { name, arguments };
    let rows = ingress.service.query_view(view.clone(), query, after).await;
    let response =
        IngressBody::response("application/json", rows.map_err(service_errors::view_problem)?);
    Ok(view_response::mark_ignored(&*ingress.service, &view, response))
}

async fn follow(
    ingress: &Arc<Ingress>,
    headers: &http::HeaderMap,
    query: LiveQuery,
) -> Result<Response<IngressBody>, Problem> {
    let permit = server_sent_events::follower_permit(&ingress.followers, "queries")?;
    let data = SharedData::View(query.view.clone());
    let rows = ingress.service.follow_view(query).await.map_err(service_errors::view_problem)?;
    let rows = rows.map(move |rows| {
        // Held until the client leaves.
        let _ = &permit;
        rows.map(|rows| ServerSentEvent { data: Some(rows), ..Default::default() })
            .map_err(service_errors::view_problem)
    });
    let response = server_sent_events::response(
        data.while_authorized(ingress, headers, rows),
        ingress.phase.clone(),
    );
    Ok(response.map(IngressBody::Streamed))
}
