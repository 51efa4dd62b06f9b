//! Adds up what a sweep sees: how much is open, and which series have wrong states. It does no I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
};

use prometheus::{IntGaugeVec, core::Collector as _};

use crate::metrics::set_gauge;
use api::{
    annotations::{ALERT_ID_LABEL, INGESTOR_UID, SUBJECT},
    observation::Severity,
};
use base::IngestorUid;
use decide::vocabulary::severity_word;
use resources::{observations::Aging, series::Rank};

/// Number of sources that the gauge names, each with up to five series. A mapping may take the source from its events.
const MAX_SOURCES: usize = 100;

/// Number of sources that are told apart while counting: about 2 MB.
const MAX_COUNTED_SOURCES: usize = 10_000;

/// Stands for all further sources. No source has this name.
const OTHER_SOURCES: &str = "(other)";

/// Number of series that one sweep corrects, with about 1 MB for their names. The next sweep finds the others.
const MAX_UNSETTLED: usize = 5_000;

/// The Observations that the selector [`api::observation::OPEN_SELECTOR`] lists, by source and severity.
#[derive(Debug, Default)]
pub(super) struct OpenCounts(BTreeMap<String, BTreeMap<Severity, u64>>);

impl OpenCounts {
    pub(super) fn add(&mut self, object: &Aging) {
        if !object.is_open() {
            return;
        }
        let source = object.spec.source.as_str();
        let fits = self.0.len() < MAX_COUNTED_SOURCES || self.0.contains_key(source);
        let source = if fits { source } else { OTHER_SOURCES };
        let counts = self.0.entry(source.to_owned()).or_default();
        *counts.entry(object.spec.severity).or_default() += 1;
    }

    /// Replaces the gauge's values one by one, so that a scrape never finds it empty.
    pub(super) fn publish(&self, gauge: &IntGaugeVec) {
        let mut sources: Vec<_> = self.0.iter().collect();
        sources.sort_by_cached_key(|(_, counts)| Reverse(counts.values().sum::<u64>()));
        let mut values = BTreeMap::<[&str; 2], u64>::new();
        for (place, (source, counts)) in sources.into_iter().enumerate() {
            let source = if place < MAX_SOURCES {
                source
            } else {
                OTHER_SOURCES
            };
            for (severity, count) in counts {
                *values
                    .entry([source, severity_word(*severity)])
                    .or_default() += count;
            }
        }
        for family in gauge.collect() {
            for series in family.get_metric() {
                // Labels come in the order of their names.
                if let [severity, source] = series.get_label()
                    && !values.contains_key(&[source.value(), severity.value()])
                {
                    drop(gauge.remove_label_values(&[source.value(), severity.value()]));
                }
            }
        }
        for (labels, count) in values {
            set_gauge(&gauge.with_label_values(&labels), count);
        }
    }
}

/// Finds the series in which an Observation is open although a later one exists, as a takeover during a write may
/// leave it, and those in which 0.7.0 has left one without a state. It keeps under 100 bytes for each of this core's.
#[derive(Debug, Default)]
pub(super) struct UnsettledSeries {
    /// By the hash of namespace and id: the last accepted Observation, and the first open one.
    ranks: HashMap<u64, (Rank, Option<Rank>)>,
    found: BTreeMap<(String, String), IngestorUid>,
}

impl UnsettledSeries {
    pub(super) fn add(&mut self, object: &Aging, is_ours: impl FnOnce(&IngestorUid) -> bool) {
        let Some(id) = object.label(ALERT_ID_LABEL).filter(|it| !it.is_empty()) else {
            return;
        };
        let has_state = object.spec.lifecycle.is_some();
        let is_member = !object.is_finding() && (has_state || object.spec.ended.is_some());
        if !is_member || self.found.len() >= MAX_UNSETTLED {
            return;
        }
        // An alarm is corrected by the core that raises it, and writes its Ingestor's status.
        let subject = || Some(object.annotation(SUBJECT)?.split_once('/')?.1);
        let owner = object.annotation(INGESTOR_UID).or_else(subject);
        let owner = IngestorUid(owner.unwrap_or(id).into());
        if !is_ours(&owner) {
            return;
        }
        let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
        let key = BuildHasherDefault::<DefaultHasher>::default().hash_one((namespace, id));
        let rank = Rank::of(&object.metadata, object.spec.ended);
        let (last, first_open) = self.ranks.entry(key).or_insert((rank, None));
        *last = rank.max(*last);
        let has_two_open = object.is_open() && first_open.is_some();
        if object.is_open() {
            first_open.get_or_insert(rank);
        }
        if !has_state || has_two_open || first_open.is_some_and(|open| open < *last) {
            self.found
                .insert((namespace.to_owned(), id.to_owned()), owner);
        }
    }

    /// Returns the namespace and the id of each, with the UID that determines its bucket.
    pub(super) fn into_found(self) -> BTreeMap<(String, String), IngestorUid> {
        self.found
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn alert(source: &str, second: u32, state: Option<&str>) -> Aging {
        let at = format!("1970-01-01T00:00:{second:02}Z");
        let lifecycle = state.map(|it| json!({ "id": source, "state": it, "openedAt": at }));
        let metadata = json!({ "creationTimestamp": at, "labels": { ALERT_ID_LABEL: source } });
        let spec =
            json!({ "source": source, "severity": "high", "ended": false, "lifecycle": lifecycle });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    #[test]
    fn the_gauge_has_all_that_is_open_in_few_series() {
        let gauge = crate::metrics::open_gauge().unwrap();
        let publish = |alerts: Vec<Aging>| {
            let mut open = OpenCounts::default();
            alerts.iter().for_each(|it| open.add(it));
            open.publish(&gauge);
            let family = gauge.collect().remove(0);
            let values = family
                .get_metric()
                .iter()
                .map(|it| it.get_gauge().get_value());
            (family.get_metric().len(), values.sum::<f64>())
        };
        let many = (0..150).map(|n| alert(&format!("s{n}"), 0, Some("Open")));
        assert_eq!(publish(many.collect()), (MAX_SOURCES + 1, 150.0));
        let few = [Some("Open"), Some("Resolved"), None].map(|it| alert("s1", 0, it));
        assert_eq!(publish(few.into()), (1, 1.0));
    }

    #[test]
    fn wrong_states_are_found_in_either_order() {
        let (open, replaced) = (Some("Open"), Some("Replaced"));
        for (first, second, is_wrong) in [
            (replaced, open, false),
            (replaced, replaced, false),
            (open, open, true),
            (open, replaced, true),
            (replaced, None, true),
        ] {
            let [first, second] = [alert("a", 1, first), alert("a", 2, second)];
            for (order, is_ours) in [
                ([&first, &second], true),
                ([&second, &first], true),
                ([&first, &second], false),
            ] {
                let mut unsettled = UnsettledSeries::default();
                order.iter().for_each(|it| unsettled.add(it, |_| is_ours));
                let is_found = !unsettled.into_found().is_empty();
                assert_eq!(is_found, is_wrong && is_ours, "{order:?}");
            }
        }
    }
}
