//! Finds objects by their labels, so that a list with a label selector decodes no others.
//!
//! Each alert's write lists the Observations with its id, among up to 100,000 findings.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::Deserialize;

/// Stands for a label with its value. Two labels may share a hash, so the selector still has to judge each object.
type LabelHash = u32;

/// The key of each object, once for each of its labels.
#[derive(Clone, Debug, Default)]
pub(super) struct LabelIndex(BTreeSet<(LabelHash, Arc<str>)>);

#[derive(Default, Deserialize)]
struct Labelled {
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
struct Metadata {
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

fn hash_of(label: &str, value: &str) -> LabelHash {
    crc32c::crc32c_append(crc32c::crc32c(label.as_bytes()), value.as_bytes())
}

fn hashes_in(json: Option<&[u8]>) -> BTreeSet<LabelHash> {
    // The store accepts only texts as values of labels, so this never fails.
    let object = json.and_then(|it| serde_json::from_slice::<Labelled>(it).ok());
    let labels = object.unwrap_or_default().metadata.labels;
    let hashes = labels.iter().map(|(label, value)| hash_of(label, value));
    hashes.collect()
}

impl LabelIndex {
    /// Takes an object's JSON before and after a change. `None`: it doesn't exist then.
    pub(super) fn update(&mut self, key: &Arc<str>, before: Option<&[u8]>, after: Option<&[u8]>) {
        let (before, after) = (hashes_in(before), hashes_in(after));
        for hash in before.difference(&after) {
            self.0.remove(&(*hash, Arc::clone(key)));
        }
        for hash in after.difference(&before) {
            self.0.insert((*hash, Arc::clone(key)));
        }
    }

    /// Returns the sorted keys from `start` on whose objects may have the label with one of `values`.
    pub(super) fn keys<'s>(
        &'s self,
        label: &str,
        values: &[String],
        start: &str,
    ) -> impl Iterator<Item = &'s str> + use<'s> {
        let with_value = |value: &String| {
            let hash = hash_of(label, value);
            let entries = self.0.range((hash, Arc::<str>::from(start))..);
            let entries = entries.take_while(move |(other, _)| *other == hash);
            entries.map(|(_, key)| &**key).peekable()
        };
        let mut lists: Vec<_> = values.iter().map(with_value).collect();
        std::iter::from_fn(move || {
            let least = lists.iter_mut().filter_map(|it| it.peek().copied()).min()?;
            for list in &mut lists {
                list.next_if_eq(&least);
            }
            Some(least)
        })
    }
}
