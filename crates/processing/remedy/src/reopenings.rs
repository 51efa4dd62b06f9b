//! Tells a finding's reopening from its later updates and renewals, which still have the reopening's time.

use std::collections::BTreeSet;

use api::Observation;
use base::Millis;

use crate::cause::reopened_at;

/// Number of reopenings that a rule remembers, each with about 100 bytes. The oldest give way. If one then comes
/// again, the rule counts it twice, but acts once, since the name of its remediation or Job is taken.
const MAX_REMEMBERED: usize = 10_000;

/// The reopenings after a rule's `status.handledUntil` that it has handled, with the UIDs of their findings.
#[derive(Debug, Default)]
pub struct Reopenings(BTreeSet<(Millis, String)>);

fn key(observation: &Observation) -> Option<(Millis, String)> {
    reopened_at(observation).zip(observation.metadata.uid.clone())
}

impl Reopenings {
    /// Returns whether a changed Observation brings a reopening that the rule has yet to handle.
    #[must_use]
    pub fn is_new(&self, observation: &Observation, handled_until: Millis) -> bool {
        key(observation).is_some_and(|key| key.0 > handled_until && !self.0.contains(&key))
    }

    /// Notes that the rule handles an Observation. Returns false if it has handled this reopening already.
    pub fn note(&mut self, observation: &Observation, handled_until: Millis) -> bool {
        while let Some((oldest, _)) = self.0.first()
            && (*oldest <= handled_until || self.0.len() >= MAX_REMEMBERED)
        {
            self.0.pop_first();
        }
        key(observation).is_none_or(|key| self.0.insert(key))
    }
}

#[cfg(test)]
mod tests {
    use api::annotations::REOPENED_AT;
    use serde_json::json;

    use super::*;

    fn finding(state: &str, reopened_second: Option<u8>) -> Observation {
        let time = |second| format!("1970-01-01T00:00:{second:02}Z");
        let annotations = reopened_second.map(|it| json!({ REOPENED_AT: time(it) }));
        let spec = json!({
            "source": "trivy", "category": "security", "severity": "high", "eventType": "vulnerability",
            "detectedAt": time(0), "lifecycle": { "id": "a", "state": state, "openedAt": time(0) },
        });
        let metadata = json!({ "uid": "u", "annotations": annotations });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    #[test]
    fn each_reopening_is_new_once_and_no_other_change_is() {
        let (mut reopenings, start) = (Reopenings::default(), Millis(0));
        let reopened = finding("Open", Some(10));
        assert!(!reopenings.is_new(&finding("Open", None), start));
        assert!(!reopenings.is_new(&finding("Fixed", Some(10)), start));
        assert!(reopenings.is_new(&reopened, start) && reopenings.note(&reopened, start));
        assert!(!reopenings.is_new(&reopened, start) && !reopenings.note(&reopened, start));

        let (again, later) = (finding("Open", Some(30)), Millis(20_000));
        assert!(reopenings.is_new(&again, later) && reopenings.note(&again, later));
        assert_eq!(reopenings.0.len(), 1);
        assert!(!reopenings.is_new(&reopened, later));
    }
}
