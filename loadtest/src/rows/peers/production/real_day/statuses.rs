//! Waits until the cores have written the statuses that a start causes. With many Ingestors that takes minutes, and
//! more CPU than the events.

use std::time::Duration;

use harness::{
    clock::Moment,
    error::{Error, Result},
    objects::{DESTINATIONS, INGESTORS, Objects, condition, is_ready},
};
use serde_json::Value;

use super::teams;

/// Time for which nothing may change. It is longer than the 5 s between two writes of an Ingestor's counts.
const QUIET_FOR: Duration = Duration::from_secs(8);

const SETTLED_WITHIN: Duration = Duration::from_mins(20);

/// The parts of a status that cores write without delay. Mere counts are left out, since they are written for ever.
#[derive(Debug, PartialEq, Eq)]
struct Milestones {
    is_ready: bool,
    journals_with_events: usize,
    has_sent: bool,
}

impl Milestones {
    /// Reads an Ingestor or a Destination. `None`: it has no status yet.
    fn of(object: &Value) -> Option<Self> {
        condition(object, "Ready")?;
        let is_positive = |count: &Value| count.as_u64().is_some_and(|it| it > 0);
        let status = &object["status"];
        let journals = status["journals"].as_array().into_iter().flatten();
        let queues = status["destinations"].as_array().into_iter().flatten();
        Some(Self {
            is_ready: is_ready(object),
            journals_with_events: journals
                .filter(|it| is_positive(&it["counters"]["accepted"]))
                .count(),
            has_sent: queues.chain([status]).any(|it| is_positive(&it["sent"])),
        })
    }
}

fn have_settled(before: &[Option<Milestones>], after: &[Option<Milestones>]) -> bool {
    let has_sent = |it: &Option<Milestones>| it.as_ref().is_some_and(|it| it.has_sent);
    after.iter().all(has_sent) && before == after
}

async fn read_all(api: &Objects) -> Result<Vec<Option<Milestones>>> {
    let mut all = Vec::new();
    for namespace in teams::namespaces() {
        for kind in [INGESTORS, DESTINATIONS] {
            let objects = api.in_namespace(&namespace).list(kind).await?;
            all.extend(objects.iter().map(Milestones::of));
        }
    }
    Ok(all)
}

/// Each Ingestor must have delivered an event, and the fleet must be at rest.
pub(super) async fn until_settled(api: &Objects) -> Result<()> {
    let start = Moment::now();
    let mut before = read_all(api).await?;
    while start.elapsed() < SETTLED_WITHIN {
        tokio::time::sleep(QUIET_FOR).await;
        let after = read_all(api).await?;
        if have_settled(&before, &after) {
            return Ok(());
        }
        before = after;
    }
    Err(Error::new(format!(
        "wait until the statuses have settled: not within {SETTLED_WITHIN:?}"
    )))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ingestor(accepted: &[u64], sent: u64) -> [Option<Milestones>; 1] {
        let journal = |count| json!({ "counters": { "accepted": count } });
        let status = json!({
            "conditions": [{ "type": "Ready", "status": "True" }],
            "journals": accepted.iter().map(journal).collect::<Vec<_>>(),
            "destinations": [{ "sent": sent }],
        });
        [Milestones::of(&json!({ "status": status }))]
    }

    #[test]
    fn only_a_first_event_in_a_journal_is_a_change() {
        assert!(have_settled(&ingestor(&[1, 1], 2), &ingestor(&[5, 4], 9)));
        assert!(!have_settled(&ingestor(&[1, 0], 1), &ingestor(&[1, 1], 2)));
    }

    #[test]
    fn a_status_that_is_missing_or_shows_no_delivery_has_not_settled() {
        let missing = [Milestones::of(&json!({}))];
        assert!(!have_settled(&missing, &missing));
        assert!(!have_settled(&ingestor(&[1], 0), &ingestor(&[1], 0)));
    }
}
