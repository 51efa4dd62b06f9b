//! Defines what the rows of all lists have in common: their size, their short texts, and how they are searched.

use kube::Resource;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use base::Millis;

/// Number of characters that a row keeps of a sender's text.
pub(super) const EXCERPT_CHARS: usize = 200;

/// Number of digits that a row keeps of an image's digest: as many as `docker images` shows.
const DIGEST_DIGITS: usize = 12;

/// The little that is kept of a listed object.
pub(super) trait Row: Sized + Send + Sync + 'static {
    type Kind: Resource<DynamicType = ()>;
    /// The fields of the object that are parsed.
    type Object: DeserializeOwned + Send;

    /// Number of objects in an answer of the API server. With the largest objects, they have about 32 MiB.
    const PAGE_OBJECTS: usize;

    fn new(object: Self::Object, now: Millis) -> Self;

    /// Returns the memory that the row holds outside of itself.
    fn heap_bytes(&self) -> usize;
}

/// Returns the memory of texts that each have an allocation.
pub(super) fn bytes_of<'a>(texts: impl IntoIterator<Item = &'a str>) -> usize {
    /// What an allocator adds to each text, roughly.
    const OVERHEAD: usize = 16;
    texts.into_iter().map(|text| text.len() + OVERHEAD).sum()
}

/// Texts in one allocation, which nearly halves a row's size.
pub(super) struct Texts<const N: usize> {
    /// A space follows each, so that no searched word spans two.
    joined: Box<str>,
    lengths: [u32; N],
}

impl<const N: usize> Texts<N> {
    pub(super) fn new(texts: [&str; N]) -> Self {
        Self {
            joined: texts.join(" ").into(),
            lengths: texts.map(|text| u32::try_from(text.len()).unwrap_or(u32::MAX)),
        }
    }

    pub(super) fn joined(&self) -> &str {
        &self.joined
    }

    pub(super) fn each(&self) -> [&str; N] {
        let mut start = 0;
        self.lengths.map(|length| {
            let end = start + length as usize;
            let text = self.joined.get(start..end);
            start = end + 1;
            text.unwrap_or_default()
        })
    }
}

/// The words of a search, in lower case.
pub(super) struct Words(Vec<String>);

impl Words {
    pub(super) fn of(search: &str) -> Self {
        Self(search.split_whitespace().map(str::to_lowercase).collect())
    }

    /// Returns whether `text` has each word, in upper or lower case.
    pub(super) fn are_in(&self, text: &str) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let text = text.to_lowercase();
        self.0.iter().all(|word| text.contains(word))
    }
}

/// The details of an Observation that rows show.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Details {
    id: Value,
    summary: Value,
    title: Value,
    message: Value,
    container: Value,
    image: Value,
    package: Value,
    target: Value,
}

impl Details {
    /// Returns what rows are grouped by: `details.id`, or else the type.
    pub(super) fn finding(&self, event_type: &str) -> String {
        let id = decide::text::clip(&as_text(&self.id), EXCERPT_CHARS);
        if id.is_empty() {
            event_type.to_owned()
        } else {
            id
        }
    }

    /// Returns the first text that isn't empty, in the order in which chat messages try them.
    pub(super) fn summary(&self) -> String {
        let texts = [&self.summary, &self.title, &self.message].into_iter();
        let first = texts.map(as_text).find(|text| !text.is_empty());
        first.unwrap_or_default()
    }

    /// Says where in its resource a finding is, which tells apart those with one id in one workload.
    pub(super) fn place(&self) -> String {
        let parts = [
            ("container", &self.container),
            ("image", &self.image),
            ("package", &self.package),
            ("in", &self.target),
        ];
        let parts = parts.into_iter().filter_map(|(label, detail)| {
            let text = detail.as_str().filter(|text| !text.is_empty())?;
            Some(format!("{label} {}", excerpt(text)))
        });
        parts.collect::<Vec<_>>().join(", ")
    }
}

/// Returns a detail as text, since a mapping may give it any type.
pub(super) fn as_text(detail: &Value) -> String {
    match detail {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            detail.to_string()
        }
    }
}

/// Returns the beginning of a text. Digests are shortened first, or one of them would fill half of it.
pub(super) fn excerpt(text: &str) -> String {
    const MARK: &str = "@sha256:";
    let mut parts = text.split(MARK);
    let mut short = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_hexdigit());
        let is_long = part.len() - rest.len() > DIGEST_DIGITS;
        match part.get(..DIGEST_DIGITS).filter(|_| is_long) {
            Some(digits) => short.extend([MARK, digits, "…", rest]),
            None => short.extend([MARK, part]),
        }
    }
    if let Some((end, _)) = short.char_indices().nth(EXCERPT_CHARS) {
        short.truncate(end);
        short.push('…');
    }
    short
}

/// Returns a remediation's message without the command that it ends with. That names no cluster, and the page has its own.
pub(super) fn without_command(message: &str) -> &str {
    match message.split_once("zen-fabric approve ") {
        Some(("", _)) => "it needs an approval",
        Some((before, _)) => before.trim_end_matches([':', ' ']),
        None => message,
    }
}
