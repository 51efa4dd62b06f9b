//! Keeps `ordered` and `whenFull` in the text of a queue's spec, so that they outlast the queue's Ingestor.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use api::{decision::QueueSpec, ingestor::Forward};

/// Earlier releases ignore these fields, and a spec with the defaults has the text that they write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct StoredPolicy {
    #[serde(skip_serializing_if = "Not::not")]
    pub ordered: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub drops_oldest: bool,
}

impl StoredPolicy {
    #[must_use]
    pub fn of(entry: &Forward) -> Self {
        Self {
            ordered: entry.ordered,
            drops_oldest: entry.drops_oldest(),
        }
    }

    #[must_use]
    pub fn in_spec(text: &str) -> Self {
        serde_json::from_str(text).unwrap_or_default()
    }

    pub(super) fn spec_text(self, spec: &QueueSpec) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct SpecWithPolicy<'a> {
            #[serde(flatten)]
            spec: &'a QueueSpec,
            #[serde(flatten)]
            policy: StoredPolicy,
        }
        serde_json::to_string(&SpecWithPolicy { spec, policy: self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forward::CompiledQueue;

    #[test]
    fn earlier_releases_read_the_text_and_write_that_of_the_defaults() {
        let earlier = r#"{"ingestor":{"uid":"u","namespace":"shop","namespaceUid":"n","name":"hook"},"forward":{"destination":"billing"}}"#;
        let plain = CompiledQueue::from_stored(earlier).unwrap();
        assert_eq!(plain.text, earlier);

        let policy = StoredPolicy {
            ordered: true,
            drops_oldest: false,
        };
        let ordered = plain.clone().with_policy(policy).unwrap();
        assert_eq!(StoredPolicy::in_spec(&ordered.text), policy);
        assert_eq!(
            serde_json::from_str::<QueueSpec>(&ordered.text).unwrap(),
            *plain.spec()
        );
        assert_eq!(CompiledQueue::from_stored(&ordered.text), Some(ordered));
    }
}
