//! Restores a journal from the objects of a store, in formats 1 to 3.
//!
//! The first part is the head. Each other part is an object: a byte, its name, a line end, and its content.
//!
//! | byte | the content is |
//! |---|---|
//! | `1` | encrypted in format 1 |
//! | `2` | encrypted in the framing of formats 2 and 3, with the trailer of raw content |
//! | `Z` | the same, but compressed |
//! | `T` | the same, with a trailer of its own |
//! | any other | the object itself |

use std::sync::Arc;

use ::store::testing::{MemoryCaches, MemoryStore, reading};
use bytes::Bytes;

const KEYS: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// Returns the content with the trailer of formats 2 and 3.
pub fn packed(plain: &[u8], is_compressed: bool) -> Vec<u8> {
    let mut content = if is_compressed {
        lz4_flex::block::compress(plain)
    } else {
        plain.to_vec()
    };
    content.extend(u32::try_from(plain.len()).unwrap().to_le_bytes());
    content.push(is_compressed.into());
    content
}

fn object(kind: u8, name: &str, content: &[u8]) -> Bytes {
    let encrypted = match kind {
        b'1' => reading::encrypt(KEYS, name, content, 1),
        b'2' | b'Z' => reading::encrypt(KEYS, name, &packed(content, kind == b'Z'), 2),
        b'T' => reading::encrypt(KEYS, name, content, 2),
        _ => Ok(Bytes::copy_from_slice(content)),
    };
    encrypted.unwrap()
}

pub fn run(input: &[u8]) {
    restored(input).ok();
}

/// # Errors
/// The objects are refused.
pub fn restored(input: &[u8]) -> Result<Arc<MemoryCaches>, String> {
    let (parts, store) = (crate::parts(input), MemoryStore::default());
    crate::block_on(async {
        for (kind, rest) in parts[1..].iter().filter_map(|it| it.split_first()) {
            let (name, content) = crate::first_line(rest);
            store.insert(&name, object(*kind, &name, content)).await?;
        }
        reading::restore(&store, KEYS, parts[0]).await
    })
}
