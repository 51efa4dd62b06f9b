//! Packs the content of objects before it is encrypted, and unpacks it. It does no I/O.
//!
//! ```text
//!  data │ plain length (4 bytes) │ codec (1)
//! ```
//!
//! The two fields come last, so that content which doesn't shrink needs no copy.
//!
//! No compressor may search content that has events: the object's size would tell whether one event resembles another.

mod sequences;

use bytes::{Bytes, BytesMut};

pub(crate) use self::sequences::Sequences;
use crate::objects::MAX_OBJECT_BYTES;

const RAW: u8 = 0;
const LZ4: u8 = 1;
pub(crate) const TRAILER_BYTES: usize = 5;

/// Says whether a holder compresses bodies and checkpoints, and leaves the repeats in commits out. It reads both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Uncompressed,
    Lz4,
}

impl Encoding {
    pub(crate) const fn of(compresses: bool) -> Self {
        if compresses {
            Self::Lz4
        } else {
            Self::Uncompressed
        }
    }
}

/// Returns all of `plain` as one block of LZ4, with its trailer. `None`: it doesn't shrink.
pub(crate) fn compress_whole(plain: &[u8]) -> Option<Vec<u8>> {
    let mut out = lz4_flex::block::compress(plain);
    let shrinks = out.len() < plain.len();
    out.extend_from_slice(&trailer(plain.len(), LZ4));
    shrinks.then_some(out)
}

fn trailer(plain_len: usize, codec: u8) -> [u8; TRAILER_BYTES] {
    let [a, b, c, d] = u32::try_from(plain_len).unwrap_or(u32::MAX).to_le_bytes();
    [a, b, c, d, codec]
}

/// The authenticated content of an object, which may still be compressed.
pub(crate) struct Packed {
    data: Bytes,
    codec: u8,
    pub(crate) plain_len: usize,
}

impl Packed {
    /// Takes content without a trailer.
    pub(crate) const fn raw(content: Bytes) -> Self {
        Self {
            plain_len: content.len(),
            data: content,
            codec: RAW,
        }
    }

    pub(crate) fn parse(content: Bytes) -> Option<Self> {
        let (data, [length @ .., codec]) = content.split_last_chunk::<TRAILER_BYTES>()?;
        let plain_len = u32::from_le_bytes(*length);
        (u64::from(plain_len) <= MAX_OBJECT_BYTES).then(|| Self {
            data: content.slice_ref(data),
            codec: *codec,
            plain_len: plain_len as usize,
        })
    }

    pub(crate) fn unpack(self, name: &str) -> Result<Bytes, String> {
        self.unpack_into(name, &mut BytesMut::new())
    }

    /// Like [`Packed::unpack`], but takes the memory from the capacity of `spare`.
    pub(crate) fn unpack_into(self, name: &str, spare: &mut BytesMut) -> Result<Bytes, String> {
        if self.codec == RAW && self.data.len() == self.plain_len {
            return Ok(self.data);
        }
        spare.resize(self.plain_len, 0);
        self.unpack_with(name, spare)?;
        Ok(spare.split().freeze())
    }

    /// Returns the content. If that is compressed, `buffer` gets it, and needs room for `plain_len` bytes.
    pub(crate) fn unpack_with<'a>(
        &'a self,
        name: &str,
        buffer: &'a mut [u8],
    ) -> Result<&'a [u8], String> {
        let plain = match self.codec {
            RAW => Some(&*self.data),
            LZ4 => {
                let written = lz4_flex::block::decompress_into(&self.data, buffer);
                let filled: &'a [u8] = buffer;
                written.ok().and_then(|len| filled.get(..len))
            }
            _ => None,
        };
        let plain = plain.filter(|it| it.len() == self.plain_len);
        plain.ok_or_else(|| format!("{name} can't be decompressed"))
    }
}
