//! Keeps an event's headers in one buffer, so that copying, storing and reading them costs no allocation for each.

use std::{fmt, io::Write as _};

use bytes::Bytes;

/// The little-endian length in front of a packed name or value.
type Length = [u8; 4];

/// Names and values of headers in their order, each behind its length. That is a part of the journal's format, so the
/// headers of a stored event can be a slice of its entry.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PackedHeaders {
    count: usize,
    bytes: Bytes,
}

impl PackedHeaders {
    /// Packs names and values into a buffer without spare room.
    #[must_use]
    pub fn new(pairs: &[(impl AsRef<str>, impl AsRef<str>)]) -> Self {
        let pairs = pairs
            .iter()
            .map(|(name, value)| (name.as_ref(), value.as_ref()));
        let lengths = pairs.clone().map(|(name, value)| Self::len_of(name, value));
        let mut packer = HeaderPacker::with_capacity(lengths.sum());
        pairs.for_each(|(name, value)| packer.push(name, value));
        packer.finish()
    }

    /// Returns the number of bytes that one header takes.
    #[must_use]
    pub const fn len_of(name: &str, value: &str) -> usize {
        2 * size_of::<Length>() + name.len() + value.len()
    }

    /// Takes `count` headers from the start of `bytes`. `None`: there are fewer, or one isn't UTF-8.
    #[must_use]
    pub fn split_from(bytes: &mut Bytes, count: usize) -> Option<Self> {
        let mut rest = &**bytes;
        for _ in 0..count.checked_mul(2)? {
            str::from_utf8(take_text(&mut rest)?).ok()?;
        }
        let bytes = bytes.split_to(bytes.len() - rest.len());
        Some(Self { count, bytes })
    }

    /// Returns what [`PackedHeaders::split_from`] takes, without a copy.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        self.bytes.clone()
    }

    /// Returns a name or a value of these headers without a copy.
    #[must_use]
    pub fn share(&self, text: &[u8]) -> Bytes {
        self.bytes.slice_ref(text)
    }

    fn raw_pairs(&self) -> impl ExactSizeIterator<Item = (&[u8], &[u8])> {
        let mut rest = &*self.bytes;
        let mut next = move || take_text(&mut rest).unwrap_or_default();
        (0..self.count).map(move |_| (next(), next()))
    }

    pub fn pairs(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        let text = |bytes| str::from_utf8(bytes).unwrap_or_default();
        self.raw_pairs()
            .map(move |(name, value)| (text(name), text(value)))
    }

    /// Returns the value of the first header with this name.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<&str> {
        let (_, value) = self.raw_pairs().find(|(own, _)| *own == name.as_bytes())?;
        str::from_utf8(value).ok()
    }

    /// Returns the number of bytes that [`Self::pack_into`] appends.
    #[must_use]
    pub const fn packed_len(&self) -> usize {
        self.bytes.len()
    }

    pub fn pack_into(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bytes);
    }

    /// Returns these headers and some more.
    #[must_use]
    pub fn with<'a>(&'a self, more: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        self.pairs().chain(more).collect()
    }

    /// Returns these headers without those of one name.
    #[must_use]
    pub fn without(&self, name: &str) -> Self {
        self.pairs().filter(|(own, _)| *own != name).collect()
    }

    /// Returns a copy in a buffer of its own, which keeps no entry or request in memory.
    #[must_use]
    pub fn detached(&self) -> Self {
        Self {
            count: self.count,
            bytes: Bytes::copy_from_slice(&self.bytes),
        }
    }
}

impl<'a> FromIterator<(&'a str, &'a str)> for PackedHeaders {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(pairs: I) -> Self {
        let mut packer = HeaderPacker::with_capacity(USUAL_BYTES);
        for (name, value) in pairs {
            packer.push(name, value);
        }
        packer.finish()
    }
}

impl fmt::Debug for PackedHeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.pairs()).finish()
    }
}

/// Room for the headers of most requests.
const USUAL_BYTES: usize = 1_024;

/// Builds [`PackedHeaders`].
#[derive(Debug)]
pub struct HeaderPacker {
    count: usize,
    bytes: Vec<u8>,
}

impl HeaderPacker {
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        let bytes = Vec::with_capacity(bytes);
        Self { count: 0, bytes }
    }

    pub fn push(&mut self, name: &str, value: &str) {
        put_text(&mut self.bytes, name);
        put_text(&mut self.bytes, value);
        self.count += 1;
    }

    /// Adds a header whose value is formatted in place.
    pub fn push_formatted(&mut self, name: &str, value: impl fmt::Display) {
        self.push(name, "");
        let start = self.bytes.len();
        // A vector takes all that is written.
        write!(self.bytes, "{value}").ok();
        let (head, value) = self.bytes.split_at_mut(start);
        if let Some(length) = head.last_chunk_mut() {
            *length = length_of(value);
        }
    }

    #[must_use]
    pub fn finish(self) -> PackedHeaders {
        PackedHeaders {
            count: self.count,
            bytes: self.bytes.into(),
        }
    }
}

fn length_of(text: &[u8]) -> Length {
    u32::try_from(text.len()).unwrap_or(u32::MAX).to_le_bytes()
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(&length_of(text.as_bytes()));
    out.extend_from_slice(text.as_bytes());
}

fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
    let (text, rest) = rest.split_at_checked(length)?;
    *bytes = rest;
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAIRS: [(&str, &str); 4] = [("a", "1"), ("empty", ""), ("a", "2"), ("name", "Müller")];

    #[test]
    fn packed_headers_keep_order_and_repeats() {
        let packed = PackedHeaders::from_iter(PAIRS);
        assert_eq!(Vec::from_iter(packed.pairs()), PAIRS);
        let values = ["a", "empty", "1"].map(|name| packed.value(name));
        assert_eq!(values, [Some("1"), Some(""), None]);
        assert_eq!(packed, PackedHeaders::new(&PAIRS));
    }

    #[test]
    fn a_formatted_value_is_packed_like_a_text() {
        let mut packer = HeaderPacker::with_capacity(0);
        packer.push_formatted("a", format_args!("{}/ü", 300));
        packer.push("b", "2");
        let expected = PackedHeaders::from_iter([("a", "300/ü"), ("b", "2")]);
        assert_eq!(packer.finish(), expected);
    }

    #[test]
    fn only_whole_headers_in_utf8_are_read() {
        let mut stored = Vec::new();
        PackedHeaders::new(&PAIRS).pack_into(&mut stored);
        let read = |bytes: &[u8]| PackedHeaders::split_from(&mut bytes.to_vec().into(), 4);
        for end in 0..stored.len() {
            assert_eq!(read(&stored[..end]), None);
        }
        let mut entry = Bytes::from([&stored[..], b"body"].concat());
        let headers = PackedHeaders::split_from(&mut entry, 4);
        assert_eq!(headers, Some(PackedHeaders::from_iter(PAIRS)));
        assert_eq!(entry, "body");
        stored[4] = 0xFF;
        assert_eq!(read(&stored), None);
    }
}
