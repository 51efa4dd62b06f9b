//! Keeps `ordered`, `whenFull` and `placement` in the text of a queue's spec, so that they outlast the queue's Ingestor.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use api::{
    decision::QueueSpec,
    ingestor::{Forward, Placement},
};

/// Stands in [`StoredPolicy::regions`] for a `placement` that names none.
const ALL_REGIONS: &str = "*";

/// Earlier releases ignore these fields, and a spec with the defaults has the text that they write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StoredPolicy {
    #[serde(skip_serializing_if = "Not::not")]
    pub ordered: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub drops_oldest: bool,
    /// The regions to which a recovery may move the queue's events. With `copies: 2`, they are there already.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<String>,
}

impl StoredPolicy {
    #[must_use]
    pub fn of(entry: &Forward, placement: Option<&Placement>) -> Self {
        let regions = Self::regions_of(placement);
        Self {
            ordered: entry.ordered,
            drops_oldest: entry.drops_oldest(),
            regions,
        }
    }

    /// Returns the value of [`StoredPolicy::regions`] for an Ingestor with this `placement`.
    #[must_use]
    pub fn regions_of(placement: Option<&Placement>) -> Vec<String> {
        match placement.filter(|it| it.copies == 1) {
            None => Vec::new(),
            Some(placement) if placement.regions.is_empty() => vec![ALL_REGIONS.to_owned()],
            Some(placement) => placement.regions.clone(),
        }
    }

    /// Returns the regions that both lists allow.
    #[must_use]
    pub fn common_regions(one: Vec<String>, other: Vec<String>) -> Vec<String> {
        match () {
            () if one == [ALL_REGIONS] => other,
            () if other == [ALL_REGIONS] => one,
            () => one.into_iter().filter(|it| other.contains(it)).collect(),
        }
    }

    #[must_use]
    pub fn allows(&self, region: &str) -> bool {
        let mut regions = self.regions.iter();
        regions.any(|it| it == region || it == ALL_REGIONS)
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
            regions: vec!["eu".to_owned()],
        };
        let ordered = plain.clone().with_policy(policy.clone()).unwrap();
        assert_eq!(StoredPolicy::in_spec(&ordered.text), policy);
        assert_eq!(
            serde_json::from_str::<QueueSpec>(&ordered.text).unwrap(),
            *plain.spec()
        );
        assert_eq!(CompiledQueue::from_stored(&ordered.text), Some(ordered));
    }
}
