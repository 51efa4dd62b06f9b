//! Keeps the incidents of clusters apart that share a service in PagerDuty.

use sha2::{Digest as _, Sha256};

/// Bytes of the hash that stands for a cluster. Among a thousand clusters, two share one with odds of 2 in a billion.
const HASH_BYTES: usize = 6;

/// What stands for the cluster in the keys of its incidents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyPrefix {
    /// The cluster's name, which begins every key.
    Name(String),
    /// A hash for a cluster without a name. It begins only default keys: the user's may be meant to join clusters.
    Hash(String),
}

impl KeyPrefix {
    /// Returns the prefix of a cluster without a name, by the UID of its namespace `kube-system`.
    #[must_use]
    pub fn of_uid(uid: &str) -> Self {
        Self::Hash(short_hash(uid, HASH_BYTES))
    }

    pub(super) fn before_own_key(&self, key: String) -> String {
        match self {
            Self::Name(name) => format!("{name}/{key}"),
            Self::Hash(_) => key,
        }
    }

    pub(super) fn before_default_key(&self, key: &str) -> String {
        let (Self::Name(prefix) | Self::Hash(prefix)) = self;
        format!("{prefix}/{key}")
    }
}

/// Returns the first bytes of a text's SHA-256 in hexadecimal.
pub(super) fn short_hash(text: &str, bytes: usize) -> String {
    base::text::hex_of_first(bytes, &Sha256::digest(text))
}
