//! Truncates the `details` of an Observation if they are too large.

use std::{collections::BTreeMap, io};

use cel::{AsJson, json_len};
use serde_json::{Map, Value as Json, json};
use sha2::{Digest as _, Sha256};

/// Name of the entry that marks truncated `details`. It has the size and hash of the whole.
pub(super) const MARKER: &str = "zenTruncated";

/// Bytes that are reserved for the entry that an Observation gets if its `details` were too large. The entry has
/// the hash and size of all details, and the names of up to sixteen that were left out, with 63 characters each.
const MARKER_BYTES: usize = 2_048;

/// Maximum number of omitted names that this entry lists.
const MARKER_NAMES: usize = 16;

/// Returns the `details` of an Observation as they are stored. If they have more than `max_bytes` bytes as JSON, only
/// the smallest entries are kept, and the entry [`MARKER`] has the size and SHA-256 of the whole. Entries that are left
/// out are never built, since they may be of any size.
#[must_use]
pub(super) fn fit_to_limit(
    details: &BTreeMap<&str, AsJson<'_>>,
    max_bytes: usize,
) -> Map<String, Json> {
    let whole_bytes = json_len(details);
    if whole_bytes <= max_bytes {
        let entries = details.iter();
        return entries
            .map(|(name, value)| ((*name).to_owned(), value.to_value()))
            .collect();
    }
    // An upper bound: escaping makes a name at most 6 times as long, and quotes, colon and comma take 4 bytes.
    let size = |name: &str, value: &AsJson<'_>| json_len(value) + 6 * name.len() + 4;
    let mut sized: Vec<_> = details
        .iter()
        .map(|(name, value)| (size(name, value), *name, value))
        .collect();
    sized.sort_by_key(|(size, name, _)| (*size, *name));
    let mut bytes_left = max_bytes.saturating_sub(MARKER_BYTES);
    let mut kept = Map::new();
    let mut missing = Vec::new();
    for (size, name, value) in sized {
        match bytes_left.checked_sub(size) {
            Some(remaining) => {
                bytes_left = remaining;
                kept.insert(name.to_owned(), value.to_value());
            }
            None => missing.push(name),
        }
    }
    missing.sort_unstable();
    let count = missing.len();
    missing.truncate(MARKER_NAMES);
    kept.insert(
        MARKER.to_owned(),
        json!({ "sha256": sha256_hex(details), "bytes": whole_bytes, "missing": count, "names": missing }),
    );
    kept
}

/// Returns the SHA-256 of the details' JSON text, without building the text.
fn sha256_hex(details: &BTreeMap<&str, AsJson<'_>>) -> String {
    let mut hasher = Hasher(Sha256::new());
    // This can't fail: all keys are texts, and the hasher takes everything.
    drop(serde_json::to_writer(&mut hasher, details));
    base::text::hex(&hasher.0.finalize())
}

struct Hasher(Sha256);

impl io::Write for Hasher {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use api::limits::DETAILS_BYTES;

    fn fit_to_limit(details: Map<String, Json>, max_bytes: usize) -> Map<String, Json> {
        let to_value = |json: &Json| cel::from_json(&json.to_string(), 9, 99).unwrap();
        let values: Vec<_> = details.values().map(to_value).collect();
        let as_json = |value| AsJson::new(value, &mut cel::Budget::for_output()).unwrap();
        let names = details.keys().map(String::as_str);
        super::fit_to_limit(&names.zip(values.iter().map(as_json)).collect(), max_bytes)
    }

    #[test]
    fn large_entries_are_dropped_and_named() {
        let details = json!({ "log": "x".repeat(70_000), "user": "root" });
        let digest = Sha256::digest(details.to_string());
        let hex = base::text::hex(&digest);
        let Json::Object(details) = details else {
            panic!()
        };
        let cut = fit_to_limit(details, DETAILS_BYTES);
        assert_eq!(cut["user"], "root");
        assert!(!cut.contains_key("log"));
        assert_eq!(cut[MARKER]["names"], json!(["log"]));
        assert_eq!(
            cut[MARKER]["bytes"],
            70_000 + r#"{"log":"","user":"root"}"#.len()
        );
        assert_eq!(cut[MARKER]["sha256"], hex);
    }

    proptest! {
        #[test]
        fn stored_details_fit(
            entries in prop::collection::btree_map("[a-zA-Z0-9\"\u{1}]{1,63}", 0_usize..40_000, 0..64),
        ) {
            let details: Map<String, Json> = entries
                .iter()
                .map(|(name, size)| (name.clone(), Json::String("\n".repeat(*size / 2))))
                .collect();
            let whole = Json::Object(details.clone()).to_string().len();
            let cut = fit_to_limit(details.clone(), DETAILS_BYTES);
            prop_assert!(Json::Object(cut.clone()).to_string().len() <= DETAILS_BYTES);
            prop_assert_eq!(whole <= DETAILS_BYTES, cut == details);
        }
    }
}
