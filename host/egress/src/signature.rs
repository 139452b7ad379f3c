//! Signs requests as [Standard Webhooks](https://www.standardwebhooks.com) defines it. So a service can check that
//! a request comes from this cluster, and is not an old one.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hmac::{Hmac, Mac};
use http::{HeaderMap, HeaderValue};
use sha2::Sha256;

/// The prefix of a secret. The key follows as base64.
const PREFIX: &str = "whsec_";
/// The shortest key, in bytes.
const KEY_BYTES_MIN: usize = 24;

/// The key of a signature.
pub struct SigningKey(Vec<u8>);

impl SigningKey {
    /// Reads the key from a secret. `None` if it is malformed.
    pub fn parse(secret: &str) -> Option<Self> {
        let key = STANDARD.decode(secret.trim().strip_prefix(PREFIX)?).ok()?;
        (key.len() >= KEY_BYTES_MIN).then_some(Self(key))
    }

    /// Adds the headers with the signature. `at_s` is the time in seconds since 1970.
    pub fn sign(&self, headers: &mut HeaderMap, id: &HeaderValue, at_s: u64, body: &[u8]) {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes any key size");
        mac.update(id.as_bytes());
        mac.update(format!(".{at_s}.").as_bytes());
        mac.update(body);
        let signature = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
        let signature = HeaderValue::try_from(signature).expect("base64 is valid in a header");
        headers.insert("webhook-id", id.clone());
        headers.insert("webhook-timestamp", at_s.into());
        headers.insert("webhook-signature", signature);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification's reference libraries.
    #[test]
    fn signature_is_that_of_the_specification() {
        let key = SigningKey::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").expect("a key");
        let mut headers = HeaderMap::new();
        let id = HeaderValue::from_static("msg_p5jXN8AQM9LWM0D4loKWxJek");
        key.sign(&mut headers, &id, 1_614_265_330, br#"{"test": 2432232314}"#);
        assert_eq!(headers["webhook-signature"], "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        assert_eq!(
            (&headers["webhook-id"], &headers["webhook-timestamp"]),
            (&id, &1_614_265_330.into())
        );
    }

    #[test]
    fn other_secrets_are_no_keys() {
        for secret in
            ["", "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_", "whsec_c2hvcnQ=", "whsec_%"]
        {
            assert!(SigningKey::parse(secret).is_none(), "{secret}");
        }
    }
}
