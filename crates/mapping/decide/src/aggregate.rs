//! Adds items of events to an aggregated Observation, which counts them. This code does no I/O.
//!
//! `count`, `firstSeen`, `lastSeen` and `applied` are written together by compare-and-swap. What `applied` covers is
//! counted already, so an item counts once through crashes and hand-overs. It covers by position: items of one journal
//! and one name are added in order, and none is skipped before its outcome is committed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use api::{ObservationSpec, observation::Applied};
use base::RecordId;

/// Identifies an item: an event, or one of the parts into which the Ingestor's `explode` has split it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ItemId {
    pub record: RecordId,
    /// Index of the item in its event; 0 if the event wasn't split.
    pub index: u32,
}

impl std::fmt::Display for ItemId {
    /// Writes the id as `journal/position/index`, the form of the annotation `zen.io/record`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.record, self.index)
    }
}

impl ItemId {
    fn position_and_index(self) -> (i64, i64) {
        // Positions stay below 2^52.
        let position = i64::try_from(self.record.position.0).unwrap_or(i64::MAX);
        (position, i64::from(self.index))
    }
}

/// Returns whether an aggregated Observation has already counted `item`. `last_counted` is its `spec.applied`: for each
/// journal, the position and index of the last item that it has counted.
#[must_use]
pub fn covers(last_counted: &[Applied], item: ItemId) -> bool {
    let journal_id = item.record.log.to_string();
    last_counted
        .iter()
        .filter(|entry| entry.log == journal_id)
        .any(|entry| (entry.position, entry.index) >= item.position_and_index())
}

/// Returns whether `item` comes before the item that created an aggregated Observation, within the same split event:
/// `j/7/0` precedes `j/7/2` (journal/position/index). Items are written in order, so the API server has refused `item`.
/// The Observation doesn't count it, although [`covers`] says so.
#[must_use]
pub fn precedes_creator(item: ItemId, created_by: &str) -> bool {
    let Some((record, index)) = created_by.rsplit_once('/') else {
        return false;
    };
    let index = index.parse::<u32>().ok();
    record == item.record.to_string() && index.is_some_and(|index| index > item.index)
}

/// Merges `items` into an aggregated Observation's spec. Raises `count`, widens `firstSeen` and `lastSeen`, and
/// advances `applied` (the last counted item of each journal). No item may have been counted before.
#[must_use]
pub fn add<'a>(
    mut aggregate: ObservationSpec,
    items: impl IntoIterator<Item = (ItemId, &'a ObservationSpec)>,
) -> ObservationSpec {
    for (id, spec) in items {
        aggregate.count = aggregate.count.saturating_add(spec.count);
        aggregate.first_seen = earlier(aggregate.first_seen, spec.first_seen.as_ref());
        aggregate.last_seen = later(aggregate.last_seen, spec.last_seen.as_ref());
        mark_applied(&mut aggregate.applied, id);
    }
    aggregate
}

/// Advances the entry for `item`'s journal in `applied`, the list of the last counted item from each journal.
fn mark_applied(applied: &mut Vec<Applied>, item: ItemId) {
    let log = item.record.log.to_string();
    let (position, index) = item.position_and_index();
    match applied.iter_mut().find(|entry| entry.log == log) {
        Some(entry) if (entry.position, entry.index) < (position, index) => {
            entry.position = position;
            entry.index = index;
        }
        Some(_) => {}
        None => applied.push(Applied {
            log,
            position,
            index,
        }),
    }
}

fn earlier(one: Option<Time>, other: Option<&Time>) -> Option<Time> {
    match (one, other) {
        (Some(one), Some(other)) => Some(if other.0 < one.0 { other.clone() } else { one }),
        (one, other) => one.or_else(|| other.cloned()),
    }
}

fn later(one: Option<Time>, other: Option<&Time>) -> Option<Time> {
    match (one, other) {
        (Some(one), Some(other)) => Some(if other.0 > one.0 { other.clone() } else { one }),
        (one, other) => one.or_else(|| other.cloned()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use base::{LogId, Position};

    fn id(log: u32, position: u64, index: u32) -> ItemId {
        let record = RecordId {
            log: LogId(log),
            position: Position(position),
        };
        ItemId { record, index }
    }

    fn alone(id: ItemId, second: u32) -> ObservationSpec {
        let seen = format!("2026-01-01T00:00:{:02}Z", second % 60);
        serde_json::from_value(json!({
            "source": "s", "category": "security", "severity": "low", "eventType": "x",
            "detectedAt": seen, "count": 1, "firstSeen": seen, "lastSeen": seen,
            "applied": [{
                "log": id.record.log.to_string(), "position": id.record.position.0, "index": id.index,
            }],
        }))
        .unwrap()
    }

    #[test]
    fn only_later_item_of_same_record_is_behind() {
        let item = id(7, 12, 3);
        assert!(precedes_creator(item, "00000007/12/4"));
        for made_by in [
            "00000007/12/3",
            "00000007/12/2",
            "00000007/13/4",
            "00000008/12/4",
            "",
            "x",
        ] {
            assert!(!precedes_creator(item, made_by), "{made_by}");
        }
    }

    #[test]
    fn items_of_two_logs_add_up() {
        let (a, b, c) = (id(1, 5, 0), id(1, 7, 2), id(2, 3, 0));
        let (later, earliest) = (alone(b, 30), alone(c, 10));
        let sum = add(alone(a, 20), [(b, &later), (c, &earliest)]);
        assert_eq!(sum.count, 3);
        assert_eq!(sum.first_seen, earliest.first_seen);
        assert_eq!(sum.last_seen, later.last_seen);
        assert!(covers(&sum.applied, a) && covers(&sum.applied, b) && covers(&sum.applied, c));
        assert!(!covers(&sum.applied, id(1, 7, 3)) && !covers(&sum.applied, id(1, 8, 0)));
        assert!(!covers(&sum.applied, id(3, 0, 0)));
    }

    proptest! {
        /// An aggregate's count and times don't depend on how events are batched, or on repeated writes.
        #[test]
        fn sum_is_independent_of_batches_and_repeats(
            steps in prop::collection::vec((0_u64..3, 0_u32..3, 0_u32..60), 1..40),
            cuts in prop::collection::vec(1_usize..6, 40),
            again in prop::collection::vec(0_usize..8, 40),
        ) {
            let mut place = (0, 0);
            let items: Vec<_> = steps.iter().map(|(position, index, second)| {
                place = if *position == 0 { (place.0, place.1 + index + 1) } else { (place.0 + position, *index) };
                let id = id(9, place.0, place.1);
                (id, alone(id, *second))
            }).collect();
            let mut whole = items[0].1.clone();
            whole = add(whole, items[1..].iter().map(|(id, spec)| (*id, spec)));

            let mut object: Option<ObservationSpec> = None;
            let (mut from, mut turn) = (0, 0);
            while from < items.len() {
                let to = (from + cuts[turn % cuts.len()]).min(items.len());
                let begin = from.saturating_sub(again[turn % again.len()]);
                let open: Vec<_> = items[begin..to].iter().filter(|(id, _)| {
                    object.as_ref().is_none_or(|spec| !covers(&spec.applied, *id))
                }).collect();
                object = Some(match object {
                    Some(spec) => add(spec, open.iter().map(|(id, spec)| (*id, spec))),
                    None => add(open[0].1.clone(), open[1..].iter().map(|(id, spec)| (*id, spec))),
                });
                (from, turn) = (to, turn + 1);
            }
            prop_assert_eq!(object.unwrap(), whole);
        }
    }
}
