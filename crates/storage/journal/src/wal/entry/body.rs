//! Compresses the body of an event with LZ4, for all of its entries. It does no I/O.
//!
//! Each body is compressed alone. A dictionary would let the size of one tenant's entry tell of another's payload.

use bytes::Bytes;

use base::planted;

/// Smaller bodies gain too little for the time.
const MIN_PLAIN_BYTES: usize = 2 * 1_024;

/// A request to a service reserves so much memory anyway. It also bounds what decompressing any entry allocates.
const MAX_PLAIN_BYTES: usize = 128 * 1_024;

/// A body is stored compressed only if that saves one in so many of its bytes.
const MIN_SAVING_DIVISOR: usize = 8;

/// A body as an entry has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::wal) struct StoredBody {
    pub(in crate::wal) bytes: Bytes,
    /// Number of bytes by which the plain body is longer. 0: `bytes` are plain.
    pub(in crate::wal) saved_bytes: u32,
}

impl StoredBody {
    pub(in crate::wal) fn plain(body: &Bytes) -> Self {
        Self {
            bytes: body.clone(),
            saved_bytes: 0,
        }
    }

    /// Returns the compressed body, or the plain one if that doesn't pay.
    pub(in crate::wal) fn smallest(body: &Bytes) -> Self {
        if !has_compressible_size(body.len()) {
            return Self::plain(body);
        }
        let compressed = lz4_flex::block::compress(body);
        match worthwhile_saving(body.len(), compressed.len()) {
            Some(saved_bytes) => Self {
                bytes: compressed.into(),
                saved_bytes: saved_bytes + u32::from(planted!(BodyHasWrongLength)),
            },
            None => Self::plain(body),
        }
    }
}

fn has_compressible_size(plain_len: usize) -> bool {
    (MIN_PLAIN_BYTES..=MAX_PLAIN_BYTES).contains(&plain_len)
}

/// Returns the bytes that a compression saves, which are never 0. `None`: an entry must have this body plain.
pub(super) fn worthwhile_saving(plain_len: usize, compressed_len: usize) -> Option<u32> {
    let saved = plain_len.checked_sub(compressed_len)?;
    let pays = has_compressible_size(plain_len) && saved >= plain_len / MIN_SAVING_DIVISOR;
    u32::try_from(saved).ok().filter(|_| pays)
}

/// `None`: the bytes are damaged, or don't give a body of the stated and allowed length.
pub(super) fn decompress(compressed: &[u8], saved_bytes: u32) -> Option<Bytes> {
    let len = compressed.len().checked_add(saved_bytes as usize)?;
    if len > MAX_PLAIN_BYTES {
        return None;
    }
    let mut plain = vec![0; len];
    let written = lz4_flex::block::decompress_into(compressed, &mut plain).ok()?;
    (written == len).then(|| plain.into())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(len: usize) -> Bytes {
        Vec::from_iter(b"{\"id\":1},".iter().copied().cycle().take(len)).into()
    }

    #[test]
    fn only_bodies_from_2_to_128_kib_that_shrink_are_compressed() {
        let is_compressed = |body: Bytes| StoredBody::smallest(&body).saved_bytes > 0;
        let sizes = [2_047, 2_048, 131_072, 131_073];
        assert_eq!(
            sizes.map(text).map(is_compressed),
            [false, true, true, false]
        );
        let mut random = base::testing::seeded::Seeded::new(1);
        let noise = Vec::from_iter((0..8_000).map(|_| random.bits() as u8));
        assert!(is_compressed([&noise[..], &[0; 2_000]].concat().into()));
        assert!(!is_compressed([&noise[..], &[0; 1_000]].concat().into()));
    }

    #[test]
    fn a_body_must_have_its_stated_length() {
        let StoredBody { bytes, saved_bytes } = StoredBody::smallest(&text(5_000));
        assert_eq!(decompress(&bytes, saved_bytes), Some(text(5_000)));
        for wrong in [saved_bytes - 1, saved_bytes + 1, u32::MAX] {
            assert_eq!(decompress(&bytes, wrong), None, "{wrong}");
        }
    }

    #[test]
    fn an_oversized_body_is_refused_although_it_is_valid() {
        let plain = text(MAX_PLAIN_BYTES + 1);
        let compressed = lz4_flex::block::compress(&plain);
        let saved_bytes = (plain.len() - compressed.len()) as u32;
        assert_eq!(decompress(&compressed, saved_bytes), None);
    }

    proptest! {
        #[test]
        fn any_bytes_give_the_stated_length_or_nothing(bytes: Vec<u8>, saved in 0_u32..1_000) {
            let len = decompress(&bytes, saved).map(|it| it.len());
            prop_assert!(len.is_none_or(|it| it == bytes.len() + saved as usize));
        }
    }
}
