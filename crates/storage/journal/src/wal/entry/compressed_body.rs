//! Keeps a body together with its compression, so that it is compressed once for other gateways and for subscribers.

use bytes::Bytes;

use super::body::{StoredBody, decompress, worthwhile_saving};
use base::planted;

/// A plain body, and a block of LZ4 that is known to decompress to it and that an entry may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompressedBody {
    plain: Bytes,
    stored: StoredBody,
}

impl CompressedBody {
    /// `None`: a journal stores this body plain, because of its size or because it shrinks too little.
    #[must_use]
    pub fn of(plain: &Bytes) -> Option<Self> {
        let stored = StoredBody::smallest(plain);
        (stored.saved_bytes > 0).then(|| Self {
            plain: plain.clone(),
            stored,
        })
    }

    /// Decompresses a block, into at most 128 KiB. `None`: it is damaged, or [`Self::of`] gives none of these lengths.
    #[must_use]
    pub fn from_lz4(lz4: Bytes, plain_len: usize) -> Option<Self> {
        let saved_bytes = worthwhile_saving(plain_len, lz4.len())?;
        Some(Self {
            plain: decompress(&lz4, saved_bytes)?,
            stored: StoredBody {
                bytes: lz4,
                saved_bytes,
            },
        })
    }

    /// Pairs the body of an entry with what it was decompressed to. `None`: the entry has it plain.
    pub(super) fn of_entry(plain: &Bytes, stored: &[u8], saved_bytes: u32) -> Option<Self> {
        (saved_bytes > 0).then(|| Self {
            plain: plain.clone(),
            stored: StoredBody {
                bytes: Bytes::copy_from_slice(stored),
                saved_bytes,
            },
        })
    }

    #[must_use]
    pub const fn plain(&self) -> &Bytes {
        &self.plain
    }

    #[must_use]
    pub const fn lz4(&self) -> &Bytes {
        &self.stored.bytes
    }

    /// Returns what an entry stores for `body`. `None`: that is no clone of [`Self::plain`].
    pub(in crate::wal) fn stored_for(&self, body: &Bytes) -> Option<StoredBody> {
        if body.as_ptr_range() != self.plain.as_ptr_range() {
            return None;
        }
        if planted!(CarriedBodyLosesItsFlag) {
            return Some(StoredBody::plain(self.lz4()));
        }
        Some(self.stored.clone())
    }
}

#[cfg(test)]
mod tests {
    use base::testing::seeded::Seeded;

    use super::*;

    fn after_compression(plain: &[u8]) -> Option<CompressedBody> {
        CompressedBody::from_lz4(lz4_flex::block::compress(plain).into(), plain.len())
    }

    #[test]
    fn a_valid_block_is_taken_only_if_a_journal_would_have_made_it() {
        let mut random = Seeded::new(1);
        let noise = Vec::from_iter((0..8_000).map(|_| random.bits() as u8));
        let noise_with_zeros = |zeros| [&noise[..], &vec![0; zeros]].concat();
        for (plain, is_taken) in [
            (vec![b'x'; 2_047], false),
            (vec![b'x'; 2_048], true),
            (vec![b'x'; 131_072], true),
            (vec![b'x'; 131_073], false),
            (noise_with_zeros(0), false),
            (noise_with_zeros(1_000), false),
            (noise_with_zeros(2_000), true),
        ] {
            let received = after_compression(&plain);
            assert_eq!(received.is_some(), is_taken, "{} bytes", plain.len());
            assert_eq!(received, CompressedBody::of(&plain.into()));
        }
    }
}
