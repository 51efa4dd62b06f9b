//! Makes pseudo-random choices for tests (splitmix64). A seed gives the same choices on every machine and version.

use std::sync::Arc;

use crate::IngestorUid;

#[derive(Clone, Debug)]
pub struct Seeded(u64);

impl Seeded {
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns 64 pseudo-random bits.
    pub const fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a random UID in the form that API servers use.
    pub fn uid(&mut self) -> IngestorUid {
        let uid = uuid::Uuid::from_u64_pair(self.bits(), self.bits());
        IngestorUid(Arc::from(uid.to_string()))
    }

    /// Returns a pseudo-random number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.bits().checked_rem(bound).unwrap_or(0)
    }

    /// Returns a pseudo-random index below `len`, or 0 if `len` is 0.
    pub fn index(&mut self, len: usize) -> usize {
        let bound = u64::try_from(len).unwrap_or(u64::MAX);
        usize::try_from(self.below(bound)).unwrap_or(0)
    }

    /// Returns `len` pseudo-random letters, which a journal stores at their full size.
    pub fn text(&mut self, len: usize) -> String {
        let letters: Vec<_> = ('a'..='z').chain('A'..='Z').collect();
        let letter = || letters.get(self.index(letters.len())).copied();
        std::iter::from_fn(letter).take(len).collect()
    }

    /// Returns true with a probability of `percent` percent.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}
