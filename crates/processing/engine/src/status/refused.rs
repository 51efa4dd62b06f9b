//! Computes the part of an Ingestor's status that reports refused requests. It does no I/O.
//!
//! Gateways count since they were started. The status adds up how far each of their counters has risen, and remembers
//! the last request of each reason, so that an update of the fleet doesn't wipe out what somebody still looks for.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use super::{StatusInputs, saturating_i64, to_timestamp};
use api::ingestor::{
    CountedRefusals, REFUSAL_COUNTERS, REFUSALS, REFUSED_MESSAGE, RefusedRequests,
};
use base::Millis;
use reports::facts::RefusedRequests as GatewayRefusals;

/// How long a reason stays in the status after its last request. After a weekend it is still there.
pub(super) const SHOWN_FOR_SECS: i64 = 7 * 86_400;

/// After this time without a request, a reason causes another Kubernetes Event. API servers keep Events for an hour.
const EVENT_AGAIN_SECS: i64 = 3_600;

/// Number of counters that stay after their gateway has gone, so that they aren't added twice if it was only away.
const ABSENT_COUNTERS_KEPT: usize = 16;

/// Longest note of a Kubernetes Event, in characters; API servers take 1,024 bytes.
const MAX_NOTE_CHARS: usize = 500;

pub(super) fn refused_requests(inputs: &StatusInputs<'_>) -> Vec<RefusedRequests> {
    let reported = inputs.facts.map(|facts| facts.refused_requests.as_slice());
    let stored = inputs.ingestor.status.as_ref();
    let stored = stored.map(|status| status.refused_requests.as_slice());
    merge_refusals(
        reported.unwrap_or_default(),
        stored.unwrap_or_default(),
        inputs.whole,
        inputs.now,
    )
}

/// Merges the gateways' counts of refused requests (`reported`) with those in the status (`stored_entries`), by reason
/// and newest first. `is_complete`: all gateways have reported. No count falls, but old reasons expire.
pub(super) fn merge_refusals(
    reported: &[GatewayRefusals],
    stored_entries: &[RefusedRequests],
    is_complete: bool,
    now: Millis,
) -> Vec<RefusedRequests> {
    let mut entries: Vec<_> = reported.iter().map(to_status_entry).collect();
    for entry in &mut entries {
        let Some(stored) = stored_entries
            .iter()
            .find(|stored| stored.reason == entry.reason)
        else {
            continue;
        };
        let (count, counted) = add_counters(entry, stored, is_complete);
        // The stored request may be newer, if the gateway that refused it is gone.
        if unix_seconds(&stored.last_time) > unix_seconds(&entry.last_time) {
            entry.clone_from(stored);
        }
        (entry.count, entry.counted) = (count, counted);
    }
    let is_reported = |reason: &str| reported.iter().any(|entry| entry.reason == reason);
    let only_stored = stored_entries
        .iter()
        .filter(|stored| !is_reported(&stored.reason));
    entries.extend(only_stored.cloned());
    let now_secs = now.0.div_euclid(1_000);
    entries
        .retain(|entry| now_secs.saturating_sub(unix_seconds(&entry.last_time)) < SHOWN_FOR_SECS);
    // All times have the same format, so their text order is their time order.
    entries.sort_by(|a, b| (&b.last_time, &a.reason).cmp(&(&a.last_time, &b.reason)));
    entries.truncate(REFUSALS);
    entries
}

/// Returns the stored count plus the rise of each reported counter, and the counters that this includes.
fn add_counters(
    reported: &RefusedRequests,
    stored: &RefusedRequests,
    is_complete: bool,
) -> (i64, Vec<CountedRefusals>) {
    let mut counted = reported.counted.clone();
    // A core of 0.7.0 has stored the sum of the running gateways, without its parts.
    if stored.counted.is_empty() {
        counted.retain(|_| is_complete);
        return (stored.count.max(reported.count), counted);
    }
    let mut count = stored.count;
    for counter in &mut counted {
        let before = stored.counted.iter().find(|it| it.id == counter.id);
        let before = before.map_or(0, |it| it.count);
        counter.count = counter.count.max(before);
        count = count.saturating_add(counter.count - before);
    }
    let is_absent = |old: &&CountedRefusals| reported.counted.iter().all(|it| it.id != old.id);
    let kept = if is_complete {
        ABSENT_COUNTERS_KEPT
    } else {
        REFUSAL_COUNTERS
    };
    counted.extend(stored.counted.iter().filter(is_absent).take(kept).cloned());
    counted.truncate(REFUSAL_COUNTERS);
    (count, counted)
}

/// Returns the text of a Kubernetes Event about refused requests; `None`: there is nothing new. It lists the
/// reasons for which requests are refused now but weren't in the hour before, and describes the last request.
pub(crate) fn new_refusals_note(
    before: &[RefusedRequests],
    after: &[RefusedRequests],
) -> Option<String> {
    let is_new = |entry: &&RefusedRequests| {
        let stored = before.iter().find(|stored| stored.reason == entry.reason);
        let last_at = unix_seconds(&entry.last_time);
        let gap = stored.map(|stored| last_at - unix_seconds(&stored.last_time));
        entry.count > 0 && gap.is_none_or(|gap| gap >= EVENT_AGAIN_SECS)
    };
    let new: Vec<_> = after.iter().filter(is_new).collect();
    let latest = new.first()?;
    let (message, client, request_id) = (&latest.message, &latest.client, &latest.request_id);
    let reasons: Vec<_> = new.iter().map(|entry| entry.reason.as_str()).collect();
    let reasons = reasons.join(", ");
    let note = format!(
        "Requests are refused ({reasons}). The last one came from {client} and has the request id {request_id}: {message}"
    );
    Some(truncate_chars(&note, MAX_NOTE_CHARS))
}

fn to_status_entry(reported: &GatewayRefusals) -> RefusedRequests {
    let mut by_id = BTreeMap::<u64, u64>::new();
    for counter in &reported.counters {
        let sum = by_id.entry(counter.id).or_default();
        *sum = sum.saturating_add(counter.count);
    }
    let counted = by_id.into_iter().map(|(id, count)| CountedRefusals {
        id: format!("{id:x}"),
        count: saturating_i64(count),
    });
    RefusedRequests {
        counted: counted.take(REFUSAL_COUNTERS).collect(),
        reason: truncate_chars(&reported.reason, 64),
        count: saturating_i64(reported.count),
        last_time: to_timestamp(reported.last_at).to_string(),
        message: truncate_chars(&reported.detail, REFUSED_MESSAGE),
        client: truncate_chars(&reported.client, 64),
        request_id: truncate_chars(&reported.request_id, 64),
    }
}

/// Cuts a text to `max_chars` characters. A gateway of another release may write longer texts than the CRD allows.
pub(super) fn truncate_chars(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).collect()
}

pub(super) fn unix_seconds(time: &str) -> i64 {
    time.parse().map_or(0, Timestamp::as_second)
}

#[cfg(test)]
mod tests {
    use super::*;
    use reports::{
        facts::{IngestorState, RefusalCounter},
        totals,
    };

    fn reported(reason: &'static str, count: u64, at: i64) -> GatewayRefusals {
        GatewayRefusals {
            reason: reason.into(),
            count,
            last_at: Millis(at * 1_000),
            client: "192.0.2.1".into(),
            request_id: format!("id-{at}"),
            detail: "no".into(),
            counters: vec![RefusalCounter { id: 1, count }],
        }
    }

    /// Returns the status after reports of one reason, as each gateway's counter and its count.
    fn after(
        stored: &[RefusedRequests],
        counters: &[(u64, u64)],
        is_complete: bool,
    ) -> Vec<RefusedRequests> {
        let gateway = |&(id, count): &(u64, u64)| IngestorState {
            refused_requests: vec![GatewayRefusals {
                counters: vec![RefusalCounter { id, count }],
                ..reported("stale", count, 0)
            }],
            ..IngestorState::default()
        };
        let facts = totals::merge(counters.iter().map(gateway)).unwrap_or_default();
        merge_refusals(&facts.refused_requests, stored, is_complete, Millis(0))
    }

    #[test]
    fn each_refusal_counts_once_through_restarts_and_absences() {
        let mut status = Vec::new();
        for (counters, count) in [
            (&[(1, 60), (2, 40)][..], 100),
            (&[(2, 40), (1, 61)], 101),
            // The second gateway is away, and returns.
            (&[(1, 61)], 101),
            (&[(1, 61), (2, 42)], 103),
            // Both restart, and one soon has more than before.
            (&[], 103),
            (&[(3, 1), (4, 70)], 174),
        ] {
            status = after(&status, counters, true);
            assert_eq!(status[0].count, count, "{counters:?}");
            assert_eq!(after(&status, counters, true), status);
        }
        for id in 5..100 {
            status = after(&status, &[(id, 1)], true);
        }
        assert_eq!(
            (status[0].count, status[0].counted.len()),
            (269, 1 + ABSENT_COUNTERS_KEPT)
        );
    }

    #[test]
    fn a_count_of_0_7_0_is_neither_lost_nor_doubled() {
        let mut status = after(&[], &[(0, 60), (0, 40)], true);
        status[0].counted.clear();
        for (counters, is_complete, count) in [
            (&[(0, 60)][..], false, 100),
            (&[(0, 60), (0, 40)], true, 100),
            (&[(0, 60), (7, 2)], true, 102),
            (&[(7, 2), (8, 3)], true, 105),
        ] {
            status = after(&status, counters, is_complete);
            assert_eq!(status[0].count, count, "{counters:?}");
        }
    }

    /// Returns three fields of each entry: the reason, the number of requests, and the id of the last one.
    fn brief(all: &[RefusedRequests]) -> Vec<(&str, i64, &str)> {
        let all = all.iter();
        all.map(|entry| (&*entry.reason, entry.count, &*entry.request_id))
            .collect()
    }

    #[test]
    fn last_refusal_outlives_its_gateway() {
        let now = Millis(200_000);
        let all = [reported("stale", 2, 100), reported("bad_signature", 3, 150)];
        let first = merge_refusals(&all, &[], true, now);
        let both = [("bad_signature", 3, "id-150"), ("stale", 2, "id-100")];
        assert_eq!(brief(&first), both);
        assert_eq!(merge_refusals(&all, &first, true, now), first);
        let unsure = merge_refusals(&[reported("stale", 1, 90)], &first, false, now);
        assert_eq!(brief(&unsure), both, "a gateway isn't reached yet");
        let anew = merge_refusals(&[reported("stale", 4, 190)], &first, true, now);
        let with_latest_request = [("stale", 4, "id-190"), ("bad_signature", 3, "id-150")];
        assert_eq!(brief(&anew), with_latest_request);
        let after = Millis((150 + SHOWN_FOR_SECS) * 1_000);
        let week = merge_refusals(&[], &anew, true, after);
        assert_eq!(brief(&week), [("stale", 4, "id-190")]);
    }

    #[test]
    fn only_new_refusals_make_an_event() {
        let now = Millis(0);
        let status = |all: &[GatewayRefusals]| merge_refusals(all, &[], true, now);
        let first = status(&[reported("stale", 1, 100)]);
        let note = new_refusals_note(&[], &first).unwrap();
        let expected = "refused (stale). The last one came from 192.0.2.1";
        assert!(
            note.contains(expected) && note.contains("id-100: no"),
            "{note}"
        );
        let next_note = |reason, at| new_refusals_note(&first, &status(&[reported(reason, 9, at)]));
        assert_eq!(next_note("stale", 200), None);
        assert!(next_note("stale", 100 + EVENT_AGAIN_SECS).is_some());
        assert!(next_note("media_type", 101).unwrap().contains("media_type"));
    }

    #[test]
    fn long_refusal_is_truncated() {
        let long = GatewayRefusals {
            detail: "ä".repeat(9_000),
            ..reported("stale", u64::MAX, 1)
        };
        let all = merge_refusals(&[long], &[], true, Millis(0));
        assert_eq!(all[0].message.chars().count(), REFUSED_MESSAGE);
    }
}
