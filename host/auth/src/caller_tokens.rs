//! Verifies the tokens of an entity type's callers.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use jsonwebtoken::{Validation, get_current_timestamp};
use parking_lot::{Mutex, MutexGuard};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};
use stead_model::{Authentication, Principal, RequestId};

use crate::{
    jwt::{self, TokenError},
    key_set::KeySet,
};

/// How much the clocks of issuer and node may differ.
const CLOCK_SKEW_S: u64 = 30;
/// How long a token is accepted before its signature is verified again.
const CACHE_LIFETIME_S: u64 = 10;
/// The size of all cached tokens of a type.
const CACHE_BYTES_MAX: usize = 4 << 20;

/// Verifies tokens by the settings of one type.
pub struct CallerTokens {
    settings: Authentication,
    /// Loaded when the first token arrives.
    keys: OnceLock<KeySet>,
    cache: Mutex<TokenCache>,
}

/// A caller with a valid token.
#[derive(Debug, Clone)]
pub struct VerifiedCaller {
    /// What the entity learns about the caller.
    pub principal: Arc<Principal>,
    /// Whether the token has the type's `read-scope`.
    pub has_read_scope: bool,
    /// A hash of issuer and subject.
    identity: u128,
    expires_at_s: u64,
}

/// The tokens that were verified lately.
#[derive(Default)]
struct TokenCache {
    callers: HashMap<Box<str>, VerifiedCaller>,
    bytes: usize,
    created_at_s: u64,
}

impl CallerTokens {
    /// Loads nothing yet.
    #[must_use]
    pub fn new(settings: Authentication) -> Self {
        Self { settings, keys: OnceLock::new(), cache: Mutex::default() }
    }

    /// The settings from the type's manifest.
    pub fn settings(&self) -> &Authentication {
        &self.settings
    }

    /// Checks a token's signature, issuer, audience and times.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub async fn verify(&self, token: &str) -> Result<VerifiedCaller, TokenError> {
        let now_s = get_current_timestamp();
        if let Some(caller) =
            self.cache(now_s).callers.get(token).filter(|caller| now_s < caller.expires_at_s)
        {
            return Ok(caller.clone());
        }
        let keys = self.keys.get_or_init(|| KeySet::start(&self.settings.jwks));
        let claims = match self.claims(token, keys) {
            // The issuer may have a new key.
            Err(TokenError::Signature | TokenError::KeysUnavailable) => {
                Box::pin(keys.reload()).await;
                self.claims(token, keys)?
            }
            claims => claims?,
        };
        let caller = self.caller(claims)?;
        let mut cache = self.cache(now_s);
        if cache.bytes + token.len() <= CACHE_BYTES_MAX {
            cache.bytes += token.len();
            cache.callers.insert(token.into(), caller.clone());
        }
        Ok(caller)
    }

    fn cache(&self, now_s: u64) -> MutexGuard<'_, TokenCache> {
        let mut cache = self.cache.lock();
        if now_s.abs_diff(cache.created_at_s) >= CACHE_LIFETIME_S {
            *cache = TokenCache { created_at_s: now_s, ..TokenCache::default() };
        }
        cache
    }

    fn claims(&self, token: &str, keys: &KeySet) -> Result<Map<String, Value>, TokenError> {
        // No critical extension is supported.
        let header = jsonwebtoken::decode_header(token)
            .ok()
            .filter(|header| header.crit.is_none())
            .ok_or(TokenError::Malformed)?;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["iss", "sub", "exp"]);
        validation.set_issuer(&[&self.settings.issuer]);
        // `caller` checks the audience.
        validation.validate_aud = false;
        (validation.validate_nbf, validation.leeway) = (true, CLOCK_SKEW_S);
        let keys = keys.keys().ok_or(TokenError::KeysUnavailable)?;
        let candidates = keys
            .iter()
            .filter(|key| header.kid.is_none() || key.id.is_none() || key.id == header.kid);
        jwt::verify(token, candidates.map(|key| &key.key), &validation)
    }

    fn caller(&self, claims: Map<String, Value>) -> Result<VerifiedCaller, TokenError> {
        if !is_for_audience(&claims, &self.settings.audience) {
            return Err(TokenError::Claim("aud".into()));
        }
        let subject = claims.get("sub").and_then(Value::as_str).unwrap_or_default().to_owned();
        // An entity in C would see only the part before a null character.
        if subject.is_empty() || subject.contains(char::is_control) {
            return Err(TokenError::Claim("sub".into()));
        }
        let has_read_scope = scopes(&claims).any(|scope| scope == self.settings.read_scope);
        Ok(VerifiedCaller {
            has_read_scope,
            identity: hash(&format!("{subject}\n{}", self.settings.issuer)),
            expires_at_s: claims.get("exp").and_then(Value::as_u64).unwrap_or_default(),
            principal: Arc::new(Principal { subject, claims: Value::Object(claims).to_string() }),
        })
    }
}

impl VerifiedCaller {
    /// The id under which this caller's request is recorded. So no other caller can get the reply, or occupy the id.
    #[must_use]
    pub fn scoped_request_id(&self, id: &RequestId) -> RequestId {
        let scoped = hash(&format!("{:x} {id}", self.identity));
        match id.generated_at() {
            Some(time) => RequestId::generate(time, scoped),
            None => RequestId::Caller(format!("{scoped:032x}").into()),
        }
    }
}

/// The access tokens of Amazon Cognito have no `aud`. They name their app client, and `audience` lists the clients.
fn is_for_audience(claims: &Map<String, Value>, audience: &str) -> bool {
    if claims.contains_key("aud") {
        return texts(claims, "aud").any(|named| named == audience);
    }
    texts(claims, "token_use").eq(["access"])
        && texts(claims, "client_id")
            .any(|client| audience.split_whitespace().any(|id| id == client))
}

/// Providers differ in the name of the claim. Entra ID gives services `roles` in place of scopes. A token with
/// scopes is delegated: its roles are the user's, and were not granted to the client.
fn scopes(claims: &Map<String, Value>) -> impl Iterator<Item = &str> {
    let scopes = texts(claims, "scope").chain(texts(claims, "scp"));
    let is_delegated = claims.contains_key("scope") || claims.contains_key("scp");
    let roles = texts(claims, "roles").filter(move |_| !is_delegated);
    scopes.flat_map(str::split_whitespace).chain(roles)
}

/// The values of a claim that is a text, or an array of texts.
fn texts<'a>(
    claims: &'a Map<String, Value>,
    name: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let values = claims.get(name).into_iter();
    values
        .flat_map(|claim| claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice))
        .filter_map(Value::as_str)
}

fn hash(text: &str) -> u128 {
    u128::from_be_bytes(
        *digest(&SHA256, text.as_bytes()).as_ref().first_chunk().expect("SHA-256 has 32 bytes"),
    )
}
