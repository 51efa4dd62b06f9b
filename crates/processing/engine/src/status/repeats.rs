//! Computes the part of an Ingestor's status that counts dropped repeats, by the rules for refusals. It does no I/O.

use super::{
    StatusInputs,
    refused::{SHOWN_FOR_SECS, truncate_chars, unix_seconds},
    saturating_i64, to_timestamp,
};
use api::ingestor::{DroppedRepeats, REPEAT_ID};
use base::Millis;
use reports::facts::RepeatCounts;

pub(super) fn dropped_repeats(inputs: &StatusInputs<'_>) -> Option<DroppedRepeats> {
    let reported = inputs.facts.map(|facts| facts.dropped_repeats.clone());
    let stored = inputs.ingestor.status.as_ref();
    let stored = stored.and_then(|status| status.dropped_repeats.clone());
    merge(
        &reported.unwrap_or_default(),
        stored,
        inputs.whole,
        inputs.now,
    )
}

/// The last repeat outlives its gateway. The counts may fall only if all gateways have reported (`is_complete`).
fn merge(
    reported: &RepeatCounts,
    stored: Option<DroppedRepeats>,
    is_complete: bool,
    now: Millis,
) -> Option<DroppedRepeats> {
    if stored.is_none() && reported.last_at.is_none() {
        return None;
    }
    let mut repeats = stored.unwrap_or_default();
    if let Some(time) = reported.last_at.map(to_timestamp)
        && time.as_second() >= unix_seconds(&repeats.last_time)
    {
        repeats.last_time = time.to_string();
        repeats.last_id = truncate_chars(&reported.last_id, REPEAT_ID);
    }
    let count = saturating_i64(reported.count);
    if is_complete || count > repeats.count {
        repeats.count = count;
        repeats.with_other_body = saturating_i64(reported.with_other_body);
    }
    let age = now.0.div_euclid(1_000) - unix_seconds(&repeats.last_time);
    (age < SHOWN_FOR_SECS).then_some(repeats)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_repeat_outlives_its_gateway_for_a_week() {
        let (none, now) = (RepeatCounts::default(), Millis(0));
        assert_eq!(merge(&none, None, true, now), None);
        let mut three = none.clone();
        (three.count, three.last_id, three.last_at) = (3, "evt_0".to_owned(), Some(now));
        let stored = merge(&three, None, true, now);
        assert_eq!(stored.as_ref().unwrap().count, 3);
        assert_eq!(merge(&none, stored.clone(), false, now), stored);
        let restarted = merge(&none, stored.clone(), true, now).unwrap();
        assert_eq!((restarted.count, &*restarted.last_id), (0, "evt_0"));
        assert_eq!(
            merge(&three, stored, true, Millis(SHOWN_FOR_SECS * 1_000)),
            None
        );
    }
}
