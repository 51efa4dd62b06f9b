//! Keeps the beginning of a Destination's outage through a suspension or a restart. It does no I/O.
//!
//! Gateways report no outage meanwhile, and date the next one anew. But only a delivery or an empty queue ends it.

use super::saturating_i64;
use api::{IngestorStatus, ingestor::ForwardStatus};
use controllers::conditions::parse_time;
use reports::facts::IngestorState;

/// Returns the beginning of the outage in a stored entry, unless these counts show that it has ended.
fn unended_since<'a>(
    stored: Option<&'a IngestorStatus>,
    name: &str,
    sent: i64,
    backlog: i64,
) -> Option<&'a String> {
    let stored = stored?.destinations.iter().find(|it| it.name == name)?;
    let since = stored
        .behind_since
        .as_ref()
        .or(stored.was_behind_since.as_ref());
    since.filter(|_| backlog > 0 && sent <= stored.sent)
}

/// Gives the outages that gateways report the beginnings that the stored status knows.
pub(crate) fn backdate(mut facts: IngestorState, stored: Option<&IngestorStatus>) -> IngestorState {
    for queue in &mut facts.destinations {
        let (sent, backlog) = (saturating_i64(queue.sent), saturating_i64(queue.backlog));
        let earlier = unended_since(stored, &queue.name, sent, backlog);
        if let Some(earlier) = earlier.and_then(|it| parse_time(it)) {
            queue.behind_since = queue.behind_since.map(|since| since.min(earlier));
        }
    }
    facts
}

/// Sets `wasBehindSince` of entries whose counts include those of all journals.
pub(super) fn remember(entries: &mut [ForwardStatus], stored: Option<&IngestorStatus>) {
    for entry in entries {
        let since = unended_since(stored, &entry.name, entry.sent, entry.backlog);
        entry.was_behind_since = since.filter(|_| entry.behind_since.is_none()).cloned();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::{
        compute_status,
        tests::{ingestor, inputs},
    };
    use base::Millis;
    use reports::facts::ForwardState;

    /// Returns `behindSince` in seconds after each report of `sent`, `backlog` and that time.
    fn shown(reports: &[(u64, u64, Option<i64>)]) -> Vec<Option<i64>> {
        let mut ingestor = ingestor(&json!({ "output": { "destinations": [{ "name": "a" }] } }));
        let show = |&(sent, backlog, since): &(u64, u64, Option<i64>)| {
            let queue = ForwardState {
                name: "a".to_owned(),
                sent,
                backlog,
                behind_since: since.map(|second| Millis(second * 1_000)),
                ..ForwardState::default()
            };
            let facts = IngestorState {
                destinations: vec![queue],
                ..IngestorState::default()
            };
            let facts = backdate(facts, ingestor.status.as_ref());
            let status = compute_status(&inputs(&ingestor, Some(&facts)));
            let since = status.destinations[0].behind_since.clone();
            ingestor.status = Some(status);
            Some(parse_time(&since?)?.0 / 1_000)
        };
        reports.iter().map(show).collect()
    }

    #[test]
    fn only_a_delivery_or_an_empty_queue_ends_an_outage() {
        for (sent, backlog, since) in [(3, 9, 100), (4, 9, 900), (3, 0, 900)] {
            let (failing, resumed) = ((3, 1, Some(100)), (sent, 9, Some(900)));
            let suspended = [(3, 5, None), (sent, backlog, None)];
            assert_eq!(
                shown(&[failing, suspended[0], suspended[1], resumed, resumed]),
                [Some(100), None, None, Some(since), Some(since)]
            );
        }
    }

    #[test]
    fn the_suspension_of_a_working_receiver_is_no_part_of_a_later_outage() {
        assert_eq!(shown(&[(3, 5, None), (3, 5, Some(900))]), [None, Some(900)]);
    }
}
