//! Plans `resend --to`, which copies events from the history for another Destination. It does no I/O.

use super::{Batch, LeftOut, Plan};
use crate::verbs::change::Verb;
use admin::{
    history::{Delivery, KeptRequest, Outcome},
    undelivered::senders_id,
    wire::LetterName,
};

impl Plan {
    /// Adds an event that has only its deliveries to the chosen Destination. Returns whether `receiver` gets a copy.
    pub(super) fn add_for(
        &mut self,
        receiver: &str,
        journal: usize,
        event: &KeptRequest,
        id: Option<&str>,
    ) -> bool {
        let is_meant = |it: &&Delivery| self.only.is_empty() || self.only.contains(&it.outcome);
        let Some(delivery) = event.deliveries.iter().find(is_meant) else {
            return false;
        };
        // The copy can't arrive twice at the chosen Destination, so an id takes an event in any state.
        let is_chosen = id.is_some() || !self.only.is_empty() || delivery.outcome == Outcome::Sent;
        let is_in_history = event.id.parse::<LetterName>().is_err();
        let refusal = if !is_chosen {
            Some(LeftOut::NotDelivered)
        } else if !is_in_history || !self.is_resendable(event, receiver) {
            Some(LeftOut::NotCopyable)
        } else {
            self.refuse_cancelled(event, delivery)
        };
        if let Some(why) = refusal.or_else(|| self.claim_history(journal, event, receiver)) {
            *self.left_out.entry(why).or_default() += 1;
            return false;
        }
        let batch = Batch {
            event: id.map(|_| (event.accepted_at, senders_id(&event.event_id).to_owned())),
            destination: delivery.destination.clone(),
            journal,
            history_of: Some(event.ingestor.clone()),
        };
        // Without its id, the waiting event or the dead letter stays as it is.
        let delivery = Delivery {
            id: None,
            ..delivery.clone()
        };
        self.choose(Verb::Resend, batch, event, &delivery);
        true
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(ingestor: &str, outcome: &str) -> KeptRequest {
        let event = json!({
            "id": "0000000a/9", "ingestor": ingestor, "gateway": "g", "eventId": "stripe/evt_1",
            "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2,
            "deliveries": [{ "destination": "live", "outcome": outcome, "id": "0000000a/2/0" }],
        });
        serde_json::from_value(event).unwrap()
    }

    fn plan(only: &[Outcome]) -> Plan {
        Plan {
            other_receiver: Some("staging".to_owned()),
            resendable: [("stripe".to_owned(), "staging".to_owned())].into(),
            only: only.to_vec(),
            ..Plan::default()
        }
    }

    #[test]
    fn a_filter_takes_delivered_events_a_flag_its_own_and_an_id_any() {
        for (only, id, expected) in [
            (&[][..], None, "sent"),
            (&[Outcome::Failed], None, "failed"),
            (&[], Some("evt_1"), "sent waiting failed skipped"),
        ] {
            let is_copied = |outcome: &&str| {
                let (mut plan, event) = (plan(only), event("shop/stripe", outcome));
                let is_changed = plan.add(Verb::Resend, 0, &event, id);
                let ids = Vec::from_iter(plan.batches.into_values().flatten());
                assert_eq!(ids, Vec::from_iter(is_changed.then_some(event.id)));
                is_changed
            };
            let outcomes = ["sent", "waiting", "failed", "skipped"].into_iter();
            assert_eq!(
                Vec::from_iter(outcomes.filter(is_copied)).join(" "),
                expected
            );
        }
    }

    #[test]
    fn a_second_copy_and_an_ingestor_without_the_entry_are_left_out() {
        let mut plan = plan(&[]);
        for (journal, ingestor) in [(0, "shop/stripe"), (1, "shop/stripe"), (0, "shop/other")] {
            plan.add(Verb::Resend, journal, &event(ingestor, "sent"), None);
        }
        assert_eq!(plan.count(), 1);
        assert_eq!(
            Vec::from_iter(plan.left_out),
            [(LeftOut::Duplicate, 1), (LeftOut::NotCopyable, 1)]
        );
    }
}
