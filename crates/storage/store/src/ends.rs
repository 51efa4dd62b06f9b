//! Tracks the *end* of a history's file, and decides which files *settle*. It does no I/O.
//!
//! An end is what was appended behind a file's blocks. Each checkpoint carries all ends anew, in a few
//! shared objects. A file that settles gets blocks for its end, which cost a request each, but only once.

use std::{cmp::Reverse, ops::Range};

/// Rent of an end for one checkpoint, beside its size. It makes even a tiny one settle some day.
const BASE_RENT: u64 = 4 << 10;

/// Most files that settle for their rent alone at one checkpoint. After a takeover, thousands have the same rent, and
/// each takes a request and a descriptor.
const MAX_SETTLED_FOR_RENT: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct End {
    len: u64,
    /// CRC32C of each piece. No descriptor stays open, so no sync could reveal a write that the kernel has lost.
    checksums: Vec<u32>,
    /// Bytes that checkpoints have spent on it. A takeover forgets them.
    rent: u64,
}

/// A part of an end that is at most as large as a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PieceOfEnd {
    /// Its place in the file.
    pub(crate) bytes: Range<u64>,
    checksum: u32,
}

impl PieceOfEnd {
    pub(crate) const fn len(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    pub(crate) fn matches(&self, content: &[u8]) -> bool {
        crc32c::crc32c(content) == self.checksum
    }
}

impl End {
    pub(crate) const fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn append(&mut self, mut bytes: &[u8], block_bytes: u64) {
        while !bytes.is_empty() {
            let used = self.len % block_bytes;
            if used == 0 {
                self.checksums.push(0);
            }
            let room = usize::try_from(block_bytes - used).unwrap_or(usize::MAX);
            let (fitting, rest) = bytes.split_at(room.min(bytes.len()));
            if let Some(checksum) = self.checksums.last_mut() {
                *checksum = crc32c::crc32c_append(*checksum, fitting);
            }
            self.len += fitting.len() as u64;
            bytes = rest;
        }
    }

    /// The end begins at the offset `start` of its file.
    pub(crate) fn pieces(&self, start: u64, block_bytes: u64) -> Vec<PieceOfEnd> {
        let piece = |(checksum, index): (&u32, u64)| PieceOfEnd {
            bytes: start + index * block_bytes..start + self.len.min((index + 1) * block_bytes),
            checksum: *checksum,
        };
        self.checksums.iter().zip(0..).map(piece).collect()
    }

    /// Adds the rent for one more checkpoint, and returns the sum.
    pub(crate) const fn charge_rent(&mut self) -> u64 {
        self.rent += self.len + BASE_RENT;
        self.rent
    }
}

/// A file that has an end.
pub(crate) struct Candidate<File> {
    pub(crate) file: File,
    pub(crate) end_bytes: u64,
    pub(crate) rent: u64,
}

/// Says when files settle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndLimits {
    /// Rent at which blocks are cheaper than carrying the end further.
    pub(crate) rent: u64,
    /// Size of all ends of a journal, which a takeover downloads and uploads.
    pub(crate) total_bytes: u64,
}

impl EndLimits {
    /// A takeover or a stop has no time for the downloads that settling may need. Only repeated crashes, each of which
    /// adds to the ends, are worth them.
    pub(crate) const fn in_a_hurry(self) -> Self {
        Self {
            rent: u64::MAX,
            total_bytes: 2 * self.total_bytes,
        }
    }

    /// Returns the files that settle: those with the highest rent, until the others are within both limits.
    pub(crate) fn choose<File>(self, mut candidates: Vec<Candidate<File>>) -> Vec<File> {
        candidates.sort_by_key(|it| Reverse(it.rent));
        let mut carried_bytes: u64 = candidates.iter().map(|it| it.end_bytes).sum();
        let mut settling = Vec::new();
        for candidate in candidates {
            let is_due = candidate.rent >= self.rent && settling.len() < MAX_SETTLED_FOR_RENT;
            if !is_due && carried_bytes <= self.total_bytes {
                break;
            }
            carried_bytes -= candidate.end_bytes;
            settling.push(candidate.file);
        }
        settling
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: EndLimits = EndLimits {
        rent: 1_000,
        total_bytes: 100,
    };

    /// Each file is given by the size of its end and its rent, and is named by its index.
    fn settling(limits: EndLimits, files: &[(u64, u64)]) -> Vec<usize> {
        let candidate = |(file, &(end_bytes, rent))| Candidate {
            file,
            end_bytes,
            rent,
        };
        limits.choose(files.iter().enumerate().map(candidate).collect())
    }

    #[test]
    fn the_highest_rents_settle_until_the_rest_fits() {
        assert!(settling(LIMITS, &[(50, 999), (50, 10)]).is_empty());
        assert_eq!(settling(LIMITS, &[(1, 10), (1, 1_000)]), [1]);
        assert_eq!(settling(LIMITS, &[(90, 10), (20, 30), (20, 20)]), [1, 2]);
    }

    #[test]
    fn equal_rents_settle_over_several_checkpoints() {
        let limits = EndLimits {
            total_bytes: 5_000,
            ..LIMITS
        };
        let settled = settling(limits, &[(1, 1_000); 1_000]);
        assert_eq!(settled.len(), MAX_SETTLED_FOR_RENT);
    }

    #[test]
    fn a_takeover_settles_only_above_twice_the_limit() {
        let limits = LIMITS.in_a_hurry();
        assert!(settling(limits, &[(200, 5_000)]).is_empty());
        assert_eq!(settling(limits, &[(150, 5_000), (51, 10)]), [0]);
    }

    #[test]
    fn pieces_recognize_their_bytes_however_those_were_appended() {
        let content = Vec::from_iter(0..25_u8);
        for step in 1..=content.len() {
            let mut end = End::default();
            content.chunks(step).for_each(|it| end.append(it, 10));
            let pieces = end.pieces(7, 10);
            let places = Vec::from_iter(pieces.iter().map(|it| it.bytes.clone()));
            assert_eq!(places, [7..17, 17..27, 27..32]);
            for (piece, bytes) in pieces.iter().zip(content.chunks(10)) {
                assert!(piece.matches(bytes) && !piece.matches(&vec![0; bytes.len()]));
            }
        }
    }
}
