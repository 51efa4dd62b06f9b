//! Writes events that tell of the beginning or the end of something, such as an alert.
//!
//! Within a dedup window, an event is a duplicate only if it changes nothing: an alert that fires again after its end
//! is told again. Each transition has an Observation, whose name follows from the UID of the one before. A create
//! decides each step, so a core may end between any two calls.

use std::collections::BTreeMap;

use api::annotations::RECEIVED_AT;
use base::Millis;
use controllers::conditions::parse_time;
use decide::pipeline::DedupKind;
use ops::kube::failure::{Failure, Verb};

use super::{Writer, alerts::leave_to_sweep, item_outcome, object};
use crate::{
    queue::{ItemOutcome, PendingItem},
    verdict::{Verdict, verdict},
};

/// Maximum Observations for one alert in a window. Each event reads them all, so flapping must be bounded.
const MAX_TRANSITIONS: usize = 101;

impl Writer {
    /// Writes an event of an Ingestor with `dedup.requireBeginning`. An end is a duplicate unless its alert is open.
    pub(super) async fn write_unless_unmatched(
        &self,
        event: &PendingItem,
    ) -> Result<Vec<ItemOutcome>, Failure> {
        if let Some(id) = event.item.alert()
            && event.item.spec.ended == Some(true)
        {
            let listing = self.observations.required_series(&event.home.namespace, id);
            let series = self.call(Verb::List, listing).await?;
            if !series.needs(&object::observation(event, event.item.spec.clone())) {
                return Ok(vec![ItemOutcome::Deduplicated]);
            }
        }
        if matches!(event.item.dedup, DedupKind::Fingerprint { .. }) {
            return Ok(vec![self.write_transition(event).await?]);
        }
        self.create_with_unique_ids(event, std::slice::from_ref(event))
            .await
    }

    /// Writes an event that begins or ends an alert. The alert's Observations in one deduplication window form a chain,
    /// each named after the UID of the one before. This walks the chain, and appends the event if it is newer and
    /// changes `ended`. Otherwise the event is a duplicate.
    pub(super) async fn write_transition(
        &self,
        event: &PendingItem,
    ) -> Result<ItemOutcome, Failure> {
        let mut pending = event.clone();
        let mut changes_state = true;
        for _ in 0..MAX_TRANSITIONS {
            // Most events are duplicates, and a creation costs a list. So each step reads first.
            let (namespace, name) = (&*pending.home.namespace, pending.item.name.as_str());
            let read = self.observations.look(namespace, name);
            let stored = match self.call(Verb::Get, read).await {
                // 404: the chain ends here.
                Err(failure) if verdict(&failure) == Verdict::BeginAnew => {
                    if !changes_state {
                        break;
                    }
                    self.create(&pending, pending.item.spec.clone()).await?;
                    return Ok(ItemOutcome::Observed);
                }
                read => read?,
            };
            let annotations = &stored.metadata.annotations;
            if item_outcome(&pending, annotations) == ItemOutcome::Observed {
                // The earlier attempt may have ended before it marked the predecessor.
                if let Some(id) = pending.alert_id()
                    && let Err(failure) = self.settle(namespace, id).await
                    && !leave_to_sweep(&failure)
                {
                    return Err(failure);
                }
                return Ok(ItemOutcome::Observed);
            }
            changes_state = stored.spec.ended != pending.item.spec.ended;
            let is_stored_older =
                received_at(annotations).is_some_and(|at| at < pending.accepted_at);
            // A late event from another gateway must not undo a newer transition.
            if changes_state && !is_stored_older {
                break;
            }
            let Some(next) = object::with_next_name(&pending, &stored.metadata.uid) else {
                break;
            };
            pending = next;
        }
        Ok(ItemOutcome::Deduplicated)
    }
}

fn received_at(annotations: &BTreeMap<String, String>) -> Option<Millis> {
    parse_time(annotations.get(RECEIVED_AT)?)
}
