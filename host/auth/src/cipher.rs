//! Authenticated encryption of messages, with ChaCha20-Poly1305.
//!
//! A message begins with a random salt, from which its own key is derived. Nonces of 96 bits would be too short to be
//! chosen at random by all nodes for years.

use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce},
    hkdf::{HKDF_SHA256, Prk},
};

use crate::secret::{KeyPurpose, Secret};

const SALT_BYTES: usize = 16;

/// Encrypts and decrypts with the keys of a [`Secret`].
pub struct Cipher {
    primary: Prk,
    accepted: Vec<Prk>,
}

impl Cipher {
    /// How much longer an encrypted message is.
    pub const OVERHEAD_BYTES: usize = SALT_BYTES + MAX_TAG_LEN;

    /// Derives the keys.
    #[must_use]
    pub fn new(secret: &Secret, purpose: KeyPurpose) -> Self {
        let key = |bytes: [u8; 32]| Prk::new_less_safe(HKDF_SHA256, &bytes);
        Self {
            primary: key(secret.primary_key(purpose)),
            accepted: secret.accepted_keys(purpose).map(key).collect(),
        }
    }

    /// Encrypts a message. It can be decrypted only with the same `context`.
    #[must_use]
    pub fn encrypt(&self, context: &str, mut bytes: Vec<u8>) -> Vec<u8> {
        let salt: [u8; SALT_BYTES] = rand::random();
        let (key, nonce) = message_key(&self.primary, &salt);
        key.seal_in_place_append_tag(nonce, Aad::from(context), &mut bytes)
            .expect("the limit is 256 GiB");
        [&salt, bytes.as_slice()].concat()
    }

    /// `None` if the message was changed, or not encrypted with an accepted secret.
    #[must_use]
    pub fn decrypt(&self, context: &str, message: &[u8]) -> Option<Vec<u8>> {
        let (salt, encrypted) = message.split_at_checked(SALT_BYTES)?;
        self.accepted.iter().find_map(|accepted| {
            let (key, nonce) = message_key(accepted, salt);
            key.open_in_place(nonce, Aad::from(context), &mut encrypted.to_vec())
                .ok()
                .map(|bytes| bytes.to_vec())
        })
    }
}

fn message_key(key: &Prk, salt: &[u8]) -> (LessSafeKey, Nonce) {
    let key = key.expand(&[salt], &CHACHA20_POLY1305).expect("a key is short").into();
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN]))
}
