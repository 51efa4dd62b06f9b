//! Has all that only journals of formats 1 and 2 need. It does no I/O.
//!
//! A takeover raises the head to format 3 with the write that takes it, and rewrites nothing else. So a head of format
//! 3 may name an older checkpoint with its commits, also after a crash, and any checkpoint may name older blocks.
//!
//! | format | differs from the next |
//! |---|---|
//! | 1 | Objects have [`FRAMING_1`]. Blocks have a SHA-256 as their fingerprint, and no `storedBytes`. No id files |
//! | 2 | Checkpoints carry no ends, and bodies are plain |
//!
//! What a format merely lacks needs no reader.

use bytes::Bytes;

use crate::{
    compression::Packed,
    fingerprint::sha256,
    format::{FORMAT, StoredBlock},
    head::Head,
    keys::{Framing, Keys, OVERHEAD_BYTES},
};

pub(crate) const OLDEST_FORMAT: u8 = 1;

/// The content is never compressed, and has no trailer.
pub(crate) const FRAMING_1: Framing = Framing {
    first_byte: 1,
    authenticates_first_byte: false,
    parse: |content| Some(Packed::raw(content)),
};

pub(crate) const fn is_of_format_1(block: &StoredBlock) -> bool {
    block.stored_bytes.is_none()
}

/// Returns the size of the object of a block of format 1.
pub(crate) const fn object_bytes(plain_bytes: u64) -> u64 {
    plain_bytes + OVERHEAD_BYTES
}

/// Compares content with the fingerprint of a block of format 1.
pub(crate) fn has_fingerprint(content: &[u8], fingerprint: &str) -> bool {
    sha256(content) == fingerprint
}

/// Returns the object for a lost block of format 1. Checkpoints imply its size, and one of another size would be
/// downloaded and compared in each round of upkeep.
pub(crate) fn encrypt_lost_block(keys: &Keys, name: &str, plain: &[u8]) -> Result<Bytes, String> {
    keys.encrypt_as_it_is(name, plain, FRAMING_1)
}

/// Returns whether a restore may need the block in front of an append to the history. It does if 0.7.0 takes a journal
/// that isn't raised yet.
pub(crate) const fn may_append_to_blocks(head: &Head) -> bool {
    head.format < FORMAT
}
