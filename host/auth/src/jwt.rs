//! JSON Web Tokens, with `jsonwebtoken`. It uses the cryptography of `ring`, which TLS needs anyway.

use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, EncodingKey, Header, Validation,
    crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils},
    errors::ErrorKind,
    signature::{Error as SignatureError, Signer, Verifier},
};
use ring::{
    hmac,
    signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm},
};
use serde::{Serialize, de::DeserializeOwned};

/// Why a token is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token can't be parsed.
    #[error("the token is not a JWT with a supported algorithm")]
    Malformed,
    /// No known key has signed the token.
    #[error("the token is not signed by a known key")]
    Signature,
    /// The token's time is over.
    #[error("the token has expired")]
    Expired,
    /// The claim with this name is not as required.
    #[error("the token's claim {0} is missing or not accepted")]
    Claim(String),
    /// The token could not be checked. It may be valid.
    #[error("the keys of the token's issuer can't be loaded; the node's log has the reason")]
    KeysUnavailable,
}

/// Returns the claims of a valid token that one of the keys has signed.
pub(crate) fn verify<'a, T: DeserializeOwned>(
    token: &str,
    keys: impl IntoIterator<Item = &'a DecodingKey>,
    validation: &Validation,
) -> Result<T, TokenError> {
    install_provider();
    for key in keys {
        return Err(
            match jsonwebtoken::decode(token, key, validation).map_err(|error| error.into_kind()) {
                Ok(token) => return Ok(token.claims),
                Err(ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm) => continue,
                Err(ErrorKind::ExpiredSignature) => TokenError::Expired,
                Err(ErrorKind::InvalidIssuer) => TokenError::Claim("iss".into()),
                Err(ErrorKind::InvalidAudience) => TokenError::Claim("aud".into()),
                Err(ErrorKind::ImmatureSignature) => TokenError::Claim("nbf".into()),
                Err(ErrorKind::MissingRequiredClaim(name)) => TokenError::Claim(name),
                Err(_) => TokenError::Malformed,
            },
        );
    }
    Err(TokenError::Signature)
}

/// Creates a token with the algorithm HS256.
pub(crate) fn sign(claims: &impl Serialize, key: &[u8; 32]) -> String {
    install_provider();
    let token = EncodingKey::from_secret(key)
        .and_then(|key| jsonwebtoken::encode(&Header::new(Algorithm::HS256), claims, &key));
    token.expect("key and claims are valid")
}

fn install_provider() {
    static PROVIDER: CryptoProvider = CryptoProvider {
        signer_factory: |_, key| {
            Ok(Box::new(HmacSigner(hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()))))
        },
        verifier_factory: |algorithm, key| {
            Ok(Box::new(RingVerifier { algorithm: *algorithm, key: key.clone() }))
        },
        key_utils: KeyUtils::new_unimplemented(),
    };
    // Fails if the provider is installed already.
    let _ = PROVIDER.install_default();
}

struct HmacSigner(hmac::Key);

impl Signer<Vec<u8>> for HmacSigner {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, SignatureError> {
        Ok(hmac::sign(&self.0, message).as_ref().to_vec())
    }
}

impl JwtSigner for HmacSigner {
    fn algorithm(&self) -> Algorithm {
        Algorithm::HS256
    }
}

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), SignatureError> {
        let is_valid = match self.key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                // Some providers write a leading zero, which ring refuses.
                let key = RsaPublicKeyComponents {
                    n: n.strip_prefix(&[0]).unwrap_or(n),
                    e: e.as_slice(),
                };
                rsa_parameters(self.algorithm)
                    .is_some_and(|parameters| key.verify(parameters, message, signed).is_ok())
            }
            DecodingKeyKind::SecretOrDer(key) => {
                let verifies = |curve: &'static dyn VerificationAlgorithm| {
                    UnparsedPublicKey::new(curve, key).verify(message, signed).is_ok()
                };
                // The token chooses the algorithm. A public key must never serve as the secret of an HMAC.
                match (self.key.family(), self.algorithm) {
                    (AlgorithmFamily::Hmac, Algorithm::HS256) => {
                        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), message, signed)
                            .is_ok()
                    }
                    (AlgorithmFamily::Ec, Algorithm::ES256) => {
                        verifies(&signature::ECDSA_P256_SHA256_FIXED)
                    }
                    (AlgorithmFamily::Ec, Algorithm::ES384) => {
                        verifies(&signature::ECDSA_P384_SHA384_FIXED)
                    }
                    (AlgorithmFamily::Ed, Algorithm::EdDSA) => verifies(&signature::ED25519),
                    _ => false,
                }
            }
        };
        is_valid.then_some(()).ok_or_else(SignatureError::new)
    }
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

fn rsa_parameters(algorithm: Algorithm) -> Option<&'static signature::RsaParameters> {
    Some(match algorithm {
        Algorithm::RS256 => &signature::RSA_PKCS1_2048_8192_SHA256,
        Algorithm::RS384 => &signature::RSA_PKCS1_2048_8192_SHA384,
        Algorithm::RS512 => &signature::RSA_PKCS1_2048_8192_SHA512,
        Algorithm::PS256 => &signature::RSA_PSS_2048_8192_SHA256,
        Algorithm::PS384 => &signature::RSA_PSS_2048_8192_SHA384,
        Algorithm::PS512 => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}
