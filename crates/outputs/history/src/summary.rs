//! Defines summaries, which say what a search may skip in some closed files (ADR 0036). It does no I/O.
//!
//! A summary can be deleted at any time. It names candidates, and never decides if an event matches.

mod build;
mod task;

use bytes::Bytes;
use prost::Message;
use sha2::{Digest as _, Sha256};

pub(crate) use self::build::{Job, failed_in};
use admin::undelivered::senders_id;

/// Sizes that tests lower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// Size of the files of events from which they get a summary.
    pub(crate) covered_bytes: u64,
    pub(crate) stripe_bytes: u64,
    pub(crate) hash_mask: u32,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            covered_bytes: 16 << 20,
            stripe_bytes: 256 << 10,
            hash_mask: u32::MAX,
        }
    }
}

pub(crate) type Hash = [u8; 4];

/// With the folder's salt, no sender can choose ids that make all stripes candidates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hasher {
    salt: u64,
    mask: u32,
}

impl Hasher {
    pub(crate) const fn new(salt: u64, shape: Shape) -> Self {
        Self {
            salt,
            mask: shape.hash_mask,
        }
    }

    pub(crate) fn of(self, text: &str) -> Hash {
        let digest = Sha256::new()
            .chain_update(self.salt.to_be_bytes())
            .chain_update(text)
            .finalize();
        let first = digest.first_chunk().copied().unwrap_or_default();
        (u32::from_be_bytes(first) & self.mask).to_be_bytes()
    }

    pub(crate) fn of_event_id(self, event_id: &str) -> Hash {
        self.of(senders_id(event_id))
    }
}

/// A sorted set, which is searched as it lies in the file.
#[derive(Clone, Message)]
pub(crate) struct Hashes {
    #[prost(bytes = "bytes", tag = "1")]
    sorted: Bytes,
}

impl Hashes {
    pub(crate) fn as_slice(&self) -> &[Hash] {
        self.sorted.as_chunks().0
    }

    pub(crate) fn contains(&self, hash: Hash) -> bool {
        self.as_slice().binary_search(&hash).is_ok()
    }

    pub(crate) fn intersects(&self, other: &Self) -> bool {
        if self.sorted.len() > other.sorted.len() {
            return other.intersects(self);
        }
        self.as_slice().iter().any(|it| other.contains(*it))
    }
}

impl FromIterator<Hash> for Hashes {
    fn from_iter<T: IntoIterator<Item = Hash>>(hashes: T) -> Self {
        let mut hashes = Vec::from_iter(hashes);
        hashes.sort_unstable_by_key(|it| u32::from_be_bytes(*it));
        hashes.dedup();
        Self {
            sorted: hashes.into_flattened().into(),
        }
    }
}

#[derive(Clone, Message)]
pub(crate) struct Summary {
    #[prost(message, repeated, tag = "1")]
    pub(crate) files: Vec<FileSummary>,
}

#[derive(Clone, Message)]
pub(crate) struct FileSummary {
    /// The first position, the size and the number of events that the file had.
    #[prost(uint64, tag = "1")]
    pub(crate) position: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) len: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) count: u64,
    /// Empty: the file lacks events, which each search must find and report.
    #[prost(message, repeated, tag = "4")]
    pub(crate) stripes: Vec<Stripe>,
    #[prost(message, required, tag = "5")]
    pub(crate) attempts: AttemptHints,
}

/// Neighbouring entries of a file. Only `end` is exclusive.
#[derive(Clone, Message)]
pub(crate) struct Stripe {
    #[prost(uint64, tag = "1")]
    pub(crate) start: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) end: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) count: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) first_position: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) last_position: u64,
    #[prost(int64, tag = "6")]
    pub(crate) earliest: i64,
    #[prost(int64, tag = "7")]
    pub(crate) latest: i64,
    /// Of senders' ids, request ids, first `webhook-id`s and types.
    #[prost(message, required, tag = "8")]
    pub(crate) hashes: Hashes,
}

/// Candidates among the first `len` bytes of a companion. Their events may be in a neighbouring file.
#[derive(Clone, Message)]
pub(crate) struct AttemptHints {
    #[prost(uint64, tag = "1")]
    pub(crate) len: u64,
    #[prost(message, required, tag = "2")]
    pub(crate) other_webhook_ids: Hashes,
    /// Of the senders' ids of events that may have failed.
    #[prost(message, required, tag = "3")]
    pub(crate) failed: Hashes,
}

impl Summary {
    pub(crate) fn to_file(&self) -> Vec<u8> {
        let mut content = self.encode_to_vec();
        content.extend(crc32c::crc32c(&content).to_be_bytes());
        content
    }

    pub(crate) fn from_file(mut content: Bytes) -> Option<Self> {
        let checksum = content.split_off(content.len().checked_sub(size_of::<u32>())?);
        let is_whole = *checksum == crc32c::crc32c(&content).to_be_bytes();
        let summary = is_whole.then(|| Self::decode(content).ok())??;
        let is_possible = summary.files.iter().all(FileSummary::has_possible_stripes);
        is_possible.then_some(summary)
    }
}

impl FileSummary {
    /// Returns whether the stripes follow each other within the file. A search takes memory for all that they name.
    fn has_possible_stripes(&self) -> bool {
        let end_of = |previous_end: u64, stripe: &Stripe| {
            let bytes = stripe.end.checked_sub(stripe.start)?;
            let is_possible = previous_end <= stripe.start
                && stripe.count <= bytes
                && stripe.last_position < u64::MAX;
            is_possible.then_some(stripe.end)
        };
        let end = self.stripes.iter().try_fold(0, end_of);
        end.is_some_and(|end| end <= self.len)
    }
}
