//! A secret, such as `cluster.secret`, and the keys that are derived from it.

use std::{fmt, str::FromStr};

use ring::hmac;

/// Anyone who reaches a node can test guesses offline, so a password isn't enough.
const LENGTH_MIN: usize = 32;

/// One secret, or two during a rotation. The first secret is used, and both are accepted.
#[derive(Clone, PartialEq, Eq, PartialOrd)]
pub struct Secret {
    primary: String,
    secondary: Option<String>,
}

/// What a key is for. The key for one purpose reveals nothing about the other keys.
#[derive(Debug, Clone, Copy)]
pub enum KeyPurpose {
    /// TLS between nodes.
    Transport,
    /// The encryption of gossip.
    Gossip,
    /// The signatures of operators' tokens.
    OperatorTokens,
    /// The encryption of backups.
    Backup,
}

/// The text is not a valid secret.
#[derive(Debug, thiserror::Error)]
#[error(
    "expected a secret of at least {LENGTH_MIN} characters, or two with a comma between them; `openssl rand -hex 32` creates one"
)]
pub struct InvalidSecret;

impl Secret {
    /// The key for signing and encrypting.
    #[must_use]
    pub fn primary_key(&self, purpose: KeyPurpose) -> [u8; 32] {
        derive_key(&self.primary, purpose)
    }

    /// The keys for verifying and decrypting, beginning with the primary key.
    pub fn accepted_keys(&self, purpose: KeyPurpose) -> impl Iterator<Item = [u8; 32]> {
        self.secrets().map(move |secret| derive_key(secret, purpose))
    }

    /// Returns the text from which the secret is parsed.
    #[must_use]
    pub fn expose(&self) -> String {
        self.secrets().collect::<Vec<_>>().join(",")
    }

    fn secrets(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.primary.as_str()).chain(self.secondary.as_deref())
    }
}

impl FromStr for Secret {
    type Err = InvalidSecret;

    fn from_str(text: &str) -> Result<Self, InvalidSecret> {
        let mut secrets = text.split(',').map(|secret| secret.trim().to_owned());
        let parsed =
            Self { primary: secrets.next().ok_or(InvalidSecret)?, secondary: secrets.next() };
        let is_valid =
            secrets.next().is_none() && parsed.secrets().all(|secret| secret.len() >= LENGTH_MIN);
        is_valid.then_some(parsed).ok_or(InvalidSecret)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").finish_non_exhaustive()
    }
}

/// HKDF-Extract, with the purpose as the salt.
fn derive_key(secret: &str, purpose: KeyPurpose) -> [u8; 32] {
    let salt = match purpose {
        KeyPurpose::Transport => "stead transport",
        KeyPurpose::Gossip => "stead gossip",
        KeyPurpose::Backup => "stead backup",
        KeyPurpose::OperatorTokens => "stead operator tokens",
    };
    let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, salt.as_bytes()), secret.as_bytes());
    key.as_ref().try_into().expect("SHA-256 has 32 bytes")
}
