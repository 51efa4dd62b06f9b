//! Computes HMACs by all keys that are valid at the same time, and compares them with signatures.
//!
//! AWS-LC does the hashing. On a CPU without SHA instructions, its assembly is about twice as fast as portable code.

use std::fmt;

use aws_lc_rs::hmac::{self, Context, Key, Tag};
use subtle::ConstantTimeEq as _;

use api::ingestor::HmacAlgorithm;

/// HMAC keys, one for each secret, hashed in advance. The library wipes the keys when they are dropped.
pub(super) struct Keys(Vec<Key>);

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} secrets", self.0.len())
    }
}

impl Keys {
    pub(super) fn new<'a>(
        algorithm: HmacAlgorithm,
        secrets: impl IntoIterator<Item = &'a [u8]>,
    ) -> Self {
        let secrets = secrets.into_iter();
        Self(secrets.map(|secret| new_key(algorithm, secret)).collect())
    }

    pub(super) const fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns each key's HMAC of a signed text, which is given in `pieces`, to compare them with several signatures.
    pub(super) fn tags(&self, pieces: &[&[u8]]) -> Tags {
        Tags(self.0.iter().map(|key| tag(key, pieces)).collect())
    }

    /// Returns the HMAC of a provider's challenge by the key with this index.
    pub(super) fn hmac_with_key(&self, key_index: usize, challenge: &[u8]) -> Option<Tag> {
        self.0.get(key_index).map(|key| tag(key, &[challenge]))
    }

    /// Returns whether one of the signatures is one key's HMAC of a signed text, which is given in `pieces`.
    pub(super) fn verifies<S: AsRef<[u8]>>(&self, pieces: &[&[u8]], signatures: &[S]) -> bool {
        self.0.iter().any(|key| {
            let tag = tag(key, pieces);
            let mut signatures = signatures.iter();
            signatures.any(|signature| constant_time_eq(tag.as_ref(), signature.as_ref()))
        })
    }
}

/// HMACs of one signed text, one by each key.
pub(super) struct Tags(Vec<Tag>);

impl Tags {
    pub(super) fn contains(&self, signature: &[u8]) -> bool {
        self.position(signature).is_some()
    }

    /// Returns the index of the key whose HMAC equals this signature. `None`: there is none.
    pub(super) fn position(&self, signature: &[u8]) -> Option<usize> {
        let mut tags = self.0.iter();
        tags.position(|tag| constant_time_eq(tag.as_ref(), signature))
    }
}

/// Returns the HMAC of a text by one key. `pieces` are the parts of the text.
pub(super) fn mac(algorithm: HmacAlgorithm, key: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
    tag_by(algorithm, key, pieces).as_ref().to_vec()
}

/// Returns the HMAC as [`mac`] does, without an allocation.
pub(super) fn tag_by(algorithm: HmacAlgorithm, key: &[u8], pieces: &[&[u8]]) -> Tag {
    tag(&new_key(algorithm, key), pieces)
}

fn new_key(algorithm: HmacAlgorithm, secret: &[u8]) -> Key {
    let algorithm = match algorithm {
        HmacAlgorithm::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        HmacAlgorithm::Sha256 => hmac::HMAC_SHA256,
        HmacAlgorithm::Sha512 => hmac::HMAC_SHA512,
    };
    Key::new(algorithm, secret)
}

fn tag(key: &Key, pieces: &[&[u8]]) -> Tag {
    let mut context = Context::with_key(key);
    for piece in pieces {
        context.update(piece);
    }
    context.sign()
}

/// Compares two texts in constant time, so that the time doesn't reveal where they differ.
pub(super) fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    bool::from(one.ct_eq(other))
}
