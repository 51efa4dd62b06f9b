//! Recognizes the plain content of a block, so that a cached one needn't be fetched. It does no I/O.

use aws_lc_rs::{
    aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest::{SHA256, digest},
};
use base::text::hex;
use serde::{Deserialize, Serialize};

use crate::older_formats;

/// Its texts are in hex.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Fingerprint {
    /// Only blocks of format 1 have it.
    Sha256(String),
    /// It takes far less CPU than a hash. No sender can aim at a collision: the key is random, serves one
    /// block, and is only in the encrypted checkpoint.
    Gmac { key: String, tag: String },
}

impl Fingerprint {
    /// `None`: the library for cryptography has failed.
    pub(crate) fn of(content: &[u8]) -> Option<Self> {
        let key: u128 = rand::random();
        Some(Self::Gmac {
            key: format!("{key:032x}"),
            tag: gmac(key, content)?,
        })
    }

    pub(crate) fn matches(&self, content: &[u8]) -> bool {
        match self {
            Self::Sha256(hash) => older_formats::has_fingerprint(content, hash),
            Self::Gmac { key, tag } => {
                let key = u128::from_str_radix(key, 16).ok();
                key.and_then(|key| gmac(key, content)).as_ref() == Some(tag)
            }
        }
    }
}

pub(crate) fn sha256(content: &[u8]) -> String {
    hex(digest(&SHA256, content).as_ref())
}

fn gmac(key: u128, content: &[u8]) -> Option<String> {
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key.to_be_bytes()).ok()?);
    let nonce = Nonce::assume_unique_for_key([0; 12]);
    let tag = key.seal_in_place_separate_tag(nonce, Aad::from(content), &mut []);
    Some(hex(tag.ok()?.as_ref()))
}
