//! Truncates the `details` of an Observation if they are too large.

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
/// the smallest entries are kept, and the entry [`MARKER`] has the size and SHA-256 of the whole.
#[must_use]
pub(super) fn fit_to_limit(details: Map<String, Json>, max_bytes: usize) -> Map<String, Json> {
    let whole = Json::Object(details);
    let text = whole.to_string();
    let Json::Object(details) = whole else {
        return Map::new();
    };
    if text.len() <= max_bytes {
        return details;
    }
    // An upper bound: escaping makes a name at most 6 times as long, and quotes, colon and comma take 4 bytes.
    let size = |name: &str, value: &Json| value.to_string().len() + 6 * name.len() + 4;
    let mut sized: Vec<(usize, String, Json)> = details
        .into_iter()
        .map(|(name, value)| (size(&name, &value), name, value))
        .collect();
    sized.sort_by(|(a, one, _), (b, other, _)| a.cmp(b).then_with(|| one.cmp(other)));
    let mut bytes_left = max_bytes.saturating_sub(MARKER_BYTES);
    let mut kept = Map::new();
    let mut missing = Vec::new();
    for (size, name, value) in sized {
        match bytes_left.checked_sub(size) {
            Some(remaining) => {
                bytes_left = remaining;
                kept.insert(name, value);
            }
            None => missing.push(name),
        }
    }
    missing.sort();
    let count = missing.len();
    missing.truncate(MARKER_NAMES);
    let digest = Sha256::digest(text.as_bytes());
    let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    kept.insert(
        MARKER.to_owned(),
        json!({ "sha256": hex, "bytes": text.len(), "missing": count, "names": missing }),
    );
    kept
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use api::limits::DETAILS_BYTES;

    #[test]
    fn large_entries_are_dropped_and_named() {
        let details = json!({ "log": "x".repeat(70_000), "user": "root" });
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
        assert_eq!(cut[MARKER]["sha256"].as_str().unwrap().len(), 64);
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
