//! Derives the id of a batch's entry from its content. Journals and receivers remember such ids, so they never change.
//!
//! The id has the first 16 bytes of the SHA-256 of the entry in this form: no white space between values, the members
//! of objects sorted by name, and names and scalars as the sender wrote them. For usual entries, Python computes it so:
//!
//! ```python
//! text = json.dumps(entry, sort_keys=True, separators=(",", ":"))
//! print("field/entry-" + hashlib.sha256(text.encode()).hexdigest()[:32])
//! ```

use std::{fmt, ops::Range, sync::Arc};

use serde::{
    Deserialize as _,
    de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

use base::text::hex_of_first;
use decide::names::ENTRY_ID_PREFIX;
use verify::sign::payload_digest;

const ID_BYTES: usize = 16;

/// Lists and objects within so many others count as they are written. This bounds the stack.
const MAX_DEPTH: usize = 64;

/// An object with more members keeps their order. This bounds the memory for sorting.
const MAX_SORTED_MEMBERS: usize = 4_096;

/// `entry` is valid JSON. Its own members with an `ignored` name don't count.
pub(super) fn entry_id(entry: &str, ignored: &[String]) -> Arc<str> {
    let mut writer = CanonicalWriter {
        unread: entry,
        ignored,
        depth: 0,
        text: Vec::with_capacity(entry.len() + 1),
    };
    let written = writer.deserialize(&mut serde_json::Deserializer::from_str(entry));
    let digest = payload_digest(written.map_or(entry.as_bytes(), |()| &writer.text));
    [ENTRY_ID_PREFIX, &hex_of_first(ID_BYTES, &digest.0)]
        .concat()
        .into()
}

/// Writes a value in the form that is hashed, in one pass of the parser.
struct CanonicalWriter<'a> {
    /// The parser gives a value either as it is written or in its parts, and must be told which beforehand. This
    /// follows its position, and so shows what comes next.
    unread: &'a str,
    ignored: &'a [String],
    depth: usize,
    text: Vec<u8>,
}

/// The name of a member without its quotes, and the member's place in the text, with its comma.
type Member<'a> = (&'a str, Range<usize>);

impl CanonicalWriter<'_> {
    /// Moves to the next name or value, and returns its first byte.
    fn peek(&mut self) -> Option<u8> {
        let is_between = |it| matches!(it, ' ' | '\t' | '\r' | '\n' | ',' | ':' | ']' | '}');
        self.unread = self.unread.trim_start_matches(is_between);
        self.unread.bytes().next()
    }

    fn copy(&mut self, bytes: usize) {
        let (read, unread) = self.unread.split_at_checked(bytes).unwrap_or_default();
        self.text.extend_from_slice(read.as_bytes());
        self.unread = unread;
    }

    fn open(&mut self) {
        self.depth += 1;
        self.copy(1);
    }

    fn close(&mut self, bracket: u8) {
        self.depth -= 1;
        self.text.pop_if(|last| *last == b',');
        self.text.push(bracket);
    }

    fn is_ignored(&self, quoted_name: &str) -> bool {
        let is_listed = |name: &str| self.ignored.iter().any(|it| it == name);
        if self.depth > 1 {
            false
        } else if quoted_name.contains('\\') {
            serde_json::from_str::<String>(quoted_name).is_ok_and(|it| is_listed(&it))
        } else {
            is_listed(unquoted(quoted_name))
        }
    }

    /// `members` are the end of the text, from `start` on. Those with equal names keep their order.
    fn sort(&mut self, start: usize, mut members: Vec<Member<'_>>) {
        if members.len() > MAX_SORTED_MEMBERS || members.is_sorted_by_key(|(name, _)| *name) {
            return;
        }
        members.sort_by_key(|(name, _)| *name);
        let unsorted = self.text.split_off(start);
        for (_, place) in members {
            let member = unsorted.get(place.start - start..place.end - start);
            self.text.extend_from_slice(member.unwrap_or_default());
        }
    }
}

fn unquoted(name: &str) -> &str {
    name.get(1..name.len().saturating_sub(1)).unwrap_or(name)
}

impl<'de> DeserializeSeed<'de> for &mut CanonicalWriter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        if matches!(self.peek(), Some(b'{' | b'[')) && self.depth < MAX_DEPTH {
            return parser.deserialize_any(self);
        }
        self.copy(<&RawValue>::deserialize(parser)?.get().len());
        Ok(())
    }
}

impl<'de> Visitor<'de> for &mut CanonicalWriter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or an object")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.open();
        while list.next_element_seed(&mut *self)?.is_some() {
            self.text.push(b',');
        }
        self.close(b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        self.open();
        let (first_at, mut members) = (self.text.len(), Vec::new());
        while let Some(name) = object.next_key::<&RawValue>()?.map(RawValue::get) {
            let start = self.text.len();
            self.peek();
            self.copy(name.len());
            self.text.push(b':');
            object.next_value_seed(&mut *self)?;
            self.text.push(b',');
            if self.is_ignored(name) {
                self.text.truncate(start);
            } else if members.len() <= MAX_SORTED_MEMBERS {
                members.push((unquoted(name), start..self.text.len()));
            }
        }
        self.sort(first_at, members);
        self.close(b'}');
        Ok(())
    }
}
