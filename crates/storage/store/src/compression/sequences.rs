//! Writes a block of LZ4 whose only matches are repeats that a writer has named. It searches nothing, and does no I/O.
//!
//! ```text
//!  sequence = token │ rest of the literals' length │ literals │ distance (2 bytes) │ rest of the match's length
//! ```
//!
//! The token has four bits for each length. The last sequence ends with its literals.

use std::iter;

use base::disk::Repeat;

use super::{LZ4, RAW, trailer};

/// LZ4 has no shorter match, and counts lengths from here.
const MIN_MATCH_BYTES: usize = 4;

/// A block must end with so many literals.
const LAST_LITERALS: usize = 5;

/// A match must begin at least so many bytes before the end of its block.
const LAST_MATCH_MARGIN: usize = 12;

/// Length from which the token's four bits are followed by further bytes.
const TOKEN_MAX: u8 = 15;

/// The repeats of a write are left out only if they are one in so many of its bytes. Literals cost one byte in 255, and
/// must be moved once more.
const MIN_SAVING_DIVISOR: usize = 64;

/// The state of a buffer that has whole sequences, and behind them the literals of the next one. So anybody may append
/// plain bytes to the buffer.
pub(crate) struct Sequences {
    /// Offset in the buffer at which those literals begin.
    literals_at: usize,
    /// Number of plain bytes for which the whole sequences stand.
    finished_bytes: usize,
}

/// Bytes of a write that were found equal to those at `distance` in front of them.
struct Match {
    at: usize,
    len: usize,
    distance: u16,
}

impl Match {
    /// `None`: the bytes differ, or LZ4 can't name them. Any write may be the last of its block, so the match keeps the
    /// rules for a block's end.
    fn verified(bytes: &[u8], repeat: &Repeat) -> Option<Self> {
        let (at, distance) = (repeat.at, u16::try_from(repeat.distance).ok()?);
        let original_at = at.checked_sub(repeat.distance)?;
        let left = bytes.len().checked_sub(at)?;
        let len = repeat.len.min(left.checked_sub(LAST_LITERALS)?);
        let is_allowed = distance > 0 && len >= MIN_MATCH_BYTES && left >= LAST_MATCH_MARGIN;
        let original = bytes.get(original_at..original_at + len)?;
        (is_allowed && bytes.get(at..at + len)? == original).then_some(Self { at, len, distance })
    }
}

impl Sequences {
    /// The content begins at this offset of the buffer.
    pub(crate) const fn beginning_at(offset: usize) -> Self {
        Self {
            literals_at: offset,
            finished_bytes: 0,
        }
    }

    pub(crate) const fn plain_len(&self, buffer: &[u8]) -> usize {
        self.finished_bytes + buffer.len() - self.literals_at
    }

    /// Appends `bytes`, with a match for each of their `repeats` that is true. No match reaches into an earlier call.
    pub(crate) fn append(&mut self, buffer: &mut Vec<u8>, bytes: &[u8], repeats: &[Repeat]) {
        let mut written = 0;
        for repeat in worthwhile(repeats, bytes.len()) {
            if let Some(found) = Match::verified(bytes, repeat)
                && let Some(literals) = bytes.get(written..found.at)
            {
                buffer.extend_from_slice(literals);
                self.end_sequence(buffer, &found);
                written = found.at + found.len;
            }
        }
        buffer.extend_from_slice(bytes.get(written..).unwrap_or_default());
    }

    /// Ends the content with its trailer. Without a match it is raw.
    pub(crate) fn finish(self, buffer: &mut Vec<u8>) {
        let plain_len = self.plain_len(buffer);
        let codec = if self.finished_bytes == 0 {
            RAW
        } else {
            self.insert_token(buffer, 0);
            LZ4
        };
        buffer.extend_from_slice(&trailer(plain_len, codec));
    }

    fn end_sequence(&mut self, buffer: &mut Vec<u8>, found: &Match) {
        self.finished_bytes = self.plain_len(buffer) + found.len;
        let (match_bits, rest_of_length) = split_length(found.len - MIN_MATCH_BYTES);
        self.insert_token(buffer, match_bits);
        buffer.extend_from_slice(&found.distance.to_le_bytes());
        buffer.extend(rest_of_length);
        self.literals_at = buffer.len();
    }

    /// Puts the token and the length in front of the literals, whose number is known only now.
    fn insert_token(&self, buffer: &mut Vec<u8>, match_bits: u8) {
        let at = self.literals_at;
        let (literal_bits, rest_of_length) = split_length(buffer.len() - at);
        let token = (literal_bits << 4) | match_bits;
        buffer.splice(at..at, iter::once(token).chain(rest_of_length));
    }
}

/// Returns all repeats of a write of `len` bytes, or none if those in reach save too little.
fn worthwhile(repeats: &[Repeat], len: usize) -> &[Repeat] {
    let is_in_reach = |it: &&Repeat| u16::try_from(it.distance).is_ok();
    let lengths = repeats.iter().filter(is_in_reach).map(|it| it.len);
    if lengths.fold(0, usize::saturating_add) < len / MIN_SAVING_DIVISOR {
        return &[];
    }
    repeats
}

/// Returns a length's four bits for the token, and the bytes that add up to its rest. Only the last is below 255.
fn split_length(length: usize) -> (u8, impl Iterator<Item = u8>) {
    let bits = u8::try_from(length).map_or(TOKEN_MAX, |it| it.min(TOKEN_MAX));
    let rest = length.checked_sub(usize::from(TOKEN_MAX));
    let full_bytes = iter::repeat_n(u8::MAX, rest.unwrap_or(0) / 255);
    let last_byte = rest.and_then(|it| u8::try_from(it % 255).ok());
    (bits, full_bytes.chain(last_byte))
}

#[cfg(test)]
mod tests {
    use base::testing::seeded::Seeded;

    use super::*;
    use crate::compression::{Packed, TRAILER_BYTES};

    /// The lengths around which the encoding changes, and the farthest distance.
    const EDGES: [usize; 9] = [0, 4, 12, 15, 19, 270, 274, 525, 65_535];

    fn length(random: &mut Seeded) -> usize {
        let edge = EDGES[random.index(EDGES.len())];
        (edge + random.index(5)).saturating_sub(2)
    }

    fn noise(random: &mut Seeded, len: usize) -> Vec<u8> {
        let words = iter::repeat_with(|| random.bits().to_le_bytes());
        let mut bytes = Vec::from_iter(words.take(len.div_ceil(8))).into_flattened();
        bytes.truncate(len);
        bytes
    }

    /// Returns a write whose repeats are mostly true. They may overlap their originals, and reach its end.
    fn write(random: &mut Seeded) -> (Vec<u8>, Vec<Repeat>) {
        let (mut bytes, mut repeats) = (Vec::new(), Vec::new());
        for _ in 0..random.index(4) {
            let literals = length(random).max(usize::from(bytes.is_empty()));
            bytes.extend(noise(random, literals));
            let at = bytes.len();
            let (distance, len) = (length(random).clamp(1, at), length(random));
            let original_at = at - distance;
            while bytes.len() < at + len {
                let missing = at + len - bytes.len();
                bytes.extend_from_within(original_at..bytes.len().min(original_at + missing));
            }
            repeats.push(Repeat { at, len, distance });
        }
        let literals = random.index(14);
        bytes.extend(noise(random, literals));
        if random.chance(20) && !bytes.is_empty() {
            let changed = random.index(bytes.len());
            bytes[changed] ^= 1;
        }
        if random.chance(20) {
            let place = random.index(repeats.len() + 1);
            let mut any = || [random.index(bytes.len() + 9), 0, usize::MAX][random.index(3)];
            let (at, len, distance) = (any(), any(), any());
            repeats.insert(place, Repeat { at, len, distance });
        }
        if random.chance(10) {
            repeats.extend_from_within(..);
        }
        (bytes, repeats)
    }

    fn packed(writes: &[(Vec<u8>, Vec<Repeat>)]) -> Vec<u8> {
        let (mut buffer, mut sequences) = (b"header".to_vec(), Sequences::beginning_at(6));
        for (bytes, repeats) in writes {
            sequences.append(&mut buffer, bytes, repeats);
        }
        sequences.finish(&mut buffer);
        buffer.strip_prefix(b"header").unwrap().to_vec()
    }

    fn take_length(block: &mut &[u8], bits: u8) -> usize {
        let (mut length, mut goes_on) = (usize::from(bits), bits == 15);
        while goes_on {
            let byte = *block.split_off_first().unwrap();
            (length, goes_on) = (length + usize::from(byte), byte == 255);
        }
        length
    }

    /// Returns the lengths of a block's last match and last literals. The library's decoder doesn't check them.
    fn end_of(mut block: &[u8]) -> (usize, usize) {
        let mut last_match = 0;
        loop {
            let token = *block.split_off_first().unwrap();
            let literals = take_length(&mut block, token >> 4);
            if block.len() == literals {
                return (last_match, literals);
            }
            block = &block[literals + 2..];
            last_match = take_length(&mut block, token & 15) + 4;
        }
    }

    #[test]
    fn any_writes_with_any_repeats_give_a_valid_block_that_the_library_decodes_to_them() {
        let mut compressed = 0;
        for seed in 0..2_000 {
            let random = &mut Seeded::new(seed);
            let writes = Vec::from_iter((0..random.index(4)).map(|_| write(random)));
            let plain = Vec::from_iter(writes.iter().map(|(bytes, _)| &bytes[..])).concat();
            let content = packed(&writes);
            if content.last() == Some(&LZ4) {
                compressed += 1;
                let (last_match, literals) = end_of(&content[..content.len() - TRAILER_BYTES]);
                assert!(literals >= 5 && last_match + literals >= 12, "seed {seed}");
            }
            let unpacked = Packed::parse(content.into()).unwrap().unpack("a commit");
            assert!(unpacked.is_ok_and(|it| it == plain), "seed {seed}");
        }
        assert!(compressed > 400, "{compressed}");
    }

    #[test]
    fn only_a_named_repeat_in_reach_that_pays_is_left_out() {
        let saved = |len: usize, distance: usize, is_named: bool| {
            let mut bytes = noise(&mut Seeded::new(1), distance);
            bytes.extend_from_within(..len);
            let repeat = Repeat {
                at: distance,
                len,
                distance,
            };
            let content = packed(&[(bytes, Vec::from_iter(is_named.then_some(repeat)))]);
            (distance + len + TRAILER_BYTES)
                .checked_sub(content.len())
                .unwrap()
        };
        assert!(saved(10_000, 10_000, true) > 9_900);
        assert!(saved(10_000, 65_535, true) > 9_600);
        assert_eq!(saved(10_000, 10_000, false), 0);
        assert_eq!(saved(10_000, 65_536, true), 0);
        assert_eq!(saved(100, 60_000, true), 0);
    }
}
