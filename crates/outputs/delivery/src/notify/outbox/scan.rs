//! Holds a chat message back while a scan's findings keep coming, since the next message may be an hour away.

use std::time::{Duration, Instant};

use super::{Batching, Outbox};
use crate::notify::Item;

/// Time without a finding after which a scan counts as over.
const QUIET_FOR: Duration = Duration::from_secs(10);

/// A message waits for at most this part of the Destination's `every`.
const PART_OF_PERIOD: u32 = 10;

/// The latest and the present end of the wait. `None`: the message has another Observation than findings.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ScanWait(Option<(Instant, Instant)>);

impl ScanWait {
    pub(super) fn until(self) -> Option<Instant> {
        self.0.map(|(latest, until)| until.min(latest))
    }
}

impl<P: Clone> Outbox<P> {
    /// Adds an Observation that has come at `now`.
    pub fn push_at(&mut self, item: Item, now: Instant) {
        if let Batching::Summary(every) = self.batching {
            let latest = if self.next_summary.is_empty() {
                Some(now + every / PART_OF_PERIOD)
            } else {
                self.scan.0.map(|(latest, _)| latest)
            };
            self.scan.0 = latest
                .filter(|_| item.is_finding())
                .map(|it| (it, now + QUIET_FOR));
        }
        self.push(item);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use base::time::{Clock as _, SystemClock};

    /// Returns the second at which the message is due, after findings and then an alert at these seconds.
    fn due_at(every: &str, findings: impl IntoIterator<Item = u64>, alert: Option<u64>) -> u64 {
        let spec = json!({ "slack": { "secretRef": { "name": "slack" } }, "every": every });
        let mut outbox = Outbox::<u64>::new(&serde_json::from_value(spec).unwrap());
        let start = SystemClock.instant();
        let findings = findings.into_iter().map(|second| (second, Some("48h")));
        for (second, period) in findings.chain(alert.map(|second| (second, None))) {
            let metadata = json!({ "annotations": { "zen.io/until-absent-for": period } });
            let body =
                json!({ "metadata": metadata, "spec": { "severity": "high", "eventType": "cve" } });
            outbox.push_at(
                Item::parse(body.to_string().into()).unwrap(),
                start + Duration::from_secs(second),
            );
        }
        (0..)
            .find(|second| outbox.is_due(start + Duration::from_secs(*second)))
            .unwrap()
    }

    #[test]
    fn findings_wait_for_the_end_of_their_scan_but_no_alert_does() {
        assert_eq!(due_at("1h", [0, 5, 12], None), 22);
        assert_eq!(due_at("1h", (0..400).step_by(5), None), 360);
        assert_eq!(due_at("10s", [0], None), 1);
        assert_eq!(due_at("1h", [0], Some(0)), 0);
    }
}
