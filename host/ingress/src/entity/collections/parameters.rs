//! The query string of a request to a collection, and what all such requests have in common.

use std::{num::NonZeroU64, sync::Arc};

use http::{HeaderMap, Uri};
use stead_api::CollectionCall;
use stead_model::{Consistency, EntityType};

use super::CONTEXT;
use crate::{
    entity::{Ingress, headers, target::truncate},
    problem::Problem,
    query_pairs,
};

/// The parameters that each request takes.
const COMMON: [&str; 2] = ["consistency", "context"];

/// The parameters of a request.
#[derive(Default)]
pub struct Parameters {
    consistency: Option<Consistency>,
    /// Replaces the header for clients that can't set one.
    context: Option<String>,
    pub prefix: Option<String>,
    pub after: Option<Arc<str>>,
    pub limit: Option<NonZeroU64>,
    pub field: Option<String>,
    pub ttl_ms: Option<NonZeroU64>,
}

impl Parameters {
    /// Parses the query string. `own` names the parameters that the request takes besides the common ones.
    pub fn parse(uri: &Uri, own: &[&str]) -> Result<Self, Problem> {
        let mut parameters = Self::default();
        for (name, value) in query_pairs::parse(uri.query().unwrap_or_default())? {
            let name = name.as_str();
            let is_repeated = match name {
                "consistency" => parameters.consistency.replace(consistency(&value)?).is_some(),
                "context" => parameters.context.replace(value).is_some(),
                _ if !own.contains(&name) => return Err(unknown(name, own)),
                "prefix" => parameters.prefix.replace(value).is_some(),
                "after" => parameters.after.replace(value.into()).is_some(),
                "limit" => parameters.limit.replace(number(name, &value)?).is_some(),
                "field" => parameters.field.replace(value).is_some(),
                "ttl-ms" => parameters.ttl_ms.replace(number(name, &value)?).is_some(),
                _ => return Err(unknown(name, own)),
            };
            if is_repeated {
                return Err(malformed(format!("the parameter {name} is given more than once")));
            }
        }
        Ok(parameters)
    }

    /// The part of the request that doesn't depend on its method.
    pub fn call(
        &self,
        ingress: &Ingress,
        collection: &EntityType,
        headers: &HeaderMap,
    ) -> Result<CollectionCall, Problem> {
        let context = match (context_in(headers)?, self.context.as_deref()) {
            (Some(_), Some(_)) => {
                let detail = "give either the header Stead-Context or the parameter context";
                return Err(malformed(detail.into()));
            }
            (header, parameter) => header.or(parameter).filter(|context| !context.is_empty()),
        };
        Ok(CollectionCall {
            collection: collection.clone(),
            context: context.map(str::to_owned),
            consistency: self.consistency,
            timeout: headers::timeout(headers, ingress.options.requests.deadline_ms_max)?,
        })
    }
}

fn context_in(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let mut values = headers.get_all(CONTEXT).iter();
    match (values.next().map(|value| value.to_str()), values.next()) {
        (None, _) => Ok(None),
        (Some(Ok(context)), None) => Ok(Some(context)),
        (Some(_), _) => Err(Problem::bad_request(
            "malformed-header",
            "Stead-Context: send the header of the latest response once, and unchanged",
        )),
    }
}

fn consistency(text: &str) -> Result<Consistency, Problem> {
    match text {
        "local" => Ok(Consistency::Local),
        "two" => Ok(Consistency::Two),
        "majority" => Ok(Consistency::Majority),
        _ => Err(malformed(format!(
            "consistency is local, two or majority, not {:?}",
            truncate(text)
        ))),
    }
}

fn number(name: &str, text: &str) -> Result<NonZeroU64, Problem> {
    text.parse().map_err(|_| {
        malformed(format!("{name} is a whole number, at least 1, not {:?}", truncate(text)))
    })
}

fn unknown(name: &str, own: &[&str]) -> Problem {
    let known = [own, &COMMON].concat().join(", ");
    malformed(format!("this request has no parameter {:?}; it has {known}", truncate(name)))
}

fn malformed(detail: String) -> Problem {
    Problem::bad_request("malformed-argument", detail)
}
