//! Says which verbs would change a delivery, by making their plans. It does no I/O.

use super::Verb;
use crate::verbs::{
    filter::Filter,
    find::Finder,
    name_of,
    plan::{LeftOut, Plan},
};
use admin::history::{Delivery, KeptRequest, OBSERVATIONS, Outcome};

impl Finder {
    /// Returns whether the history of an event's Ingestor can queue a copy for a delivery's Destination.
    #[must_use]
    pub fn can_resend(&self, event: &KeptRequest, delivery: &Delivery) -> bool {
        let name = &delivery.destination;
        self.ingestors.iter().any(|it| {
            let is_own = it.has_history && it.name == name_of(&event.ingestor);
            is_own && (name == OBSERVATIONS || it.destinations.contains(name))
        })
    }
}

/// Returns the verbs that are for a delivery when its id names it, each with what keeps it from working now.
#[must_use]
pub fn verbs_for(
    event: &KeptRequest,
    delivery: &Delivery,
    can_resend: bool,
) -> Vec<(Verb, Option<String>)> {
    let alone = KeptRequest {
        id: event.id.clone(),
        ingestor: event.ingestor.clone(),
        gateway: String::new(),
        event_id: event.event_id.clone(),
        request_id: None,
        accepted_at: event.accepted_at,
        bytes: event.bytes,
        event_type: None,
        deliveries: vec![delivery.clone()],
        payload: None,
    };
    let id = delivery.id.as_ref().unwrap_or(&event.id);
    let pair = (name_of(&event.ingestor), &delivery.destination);
    let try_verb = |verb| {
        let mut plan = Plan::default();
        plan.resendable
            .extend(can_resend.then(|| (pair.0.to_owned(), pair.1.clone())));
        if plan.add(verb, 0, &alone, Some(id)) {
            // The level `events` gets a reason without its message.
            let cause = plan.on_hold.remove(id).map(|it| match &delivery.reason {
                Some(reason) if it.is_empty() => format!("no attempts are made: {reason}"),
                Some(_) | None => it,
            });
            return Some((verb, cause));
        }
        let why = LeftOut::NotResendable;
        let is_lacking = plan.left_out.contains_key(&why);
        is_lacking.then(|| (verb, Some(why.explanation().to_owned())))
    };
    Verb::ALL.into_iter().filter_map(try_verb).collect()
}

/// Returns the verbs for all undelivered events that a filter finds.
pub fn verbs_for_list(filter: &Filter) -> impl Iterator<Item = Verb> {
    let cancel = if filter.outcomes == [Outcome::Failed] {
        Verb::CancelFailed
    } else {
        Verb::Cancel
    };
    let fits = |verb: &Verb| {
        filter
            .outcomes
            .iter()
            .all(|it| verb.outcomes().contains(it))
    };
    [Verb::Retry, cancel].into_iter().filter(fits)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_delivery_is_offered_the_verbs_that_would_change_it() {
        let event = json!({
            "id": "0000000a/9", "ingestor": "shop/stripe", "gateway": "g", "eventId": "stripe/evt_1",
            "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2,
        });
        let event = serde_json::from_value(event).unwrap();
        let (copy, letter) = (Some("0000000a/1"), Some("0000000a/2/0"));
        for (outcome, id, reason, can_resend, expected) in [
            ("sent", None, None, true, "resend"),
            ("sent", None, None, false, "(resend)"),
            ("skipped", None, None, true, "resend"),
            ("waiting", copy, None, true, "retry cancel"),
            ("waiting", copy, Some("Disabled"), true, "(retry) cancel"),
            ("failed", letter, None, false, "retry cancelFailed"),
            ("failed", letter, Some("Skipped"), true, "retry"),
            ("failed", letter, Some("Expired"), true, "retry"),
            ("failed", None, None, true, "retry"),
        ] {
            let delivery =
                json!({ "destination": "d", "outcome": outcome, "id": id, "reason": reason });
            let verbs = verbs_for(
                &event,
                &serde_json::from_value(delivery).unwrap(),
                can_resend,
            );
            let words = verbs.into_iter().map(|(verb, obstacle)| match obstacle {
                Some(_) => format!("({})", verb.as_str()),
                None => verb.as_str().to_owned(),
            });
            let words = Vec::from_iter(words).join(" ");
            assert_eq!(words, expected, "{outcome} {id:?} {reason:?}");
        }
    }

    #[test]
    fn a_list_is_offered_the_verbs_of_its_outcomes() {
        let verbs = |outcomes: &[Outcome]| {
            let filter = Filter {
                outcomes: outcomes.to_vec(),
                ..Filter::default()
            };
            Vec::from_iter(verbs_for_list(&filter))
        };
        assert_eq!(verbs(&[]), [Verb::Retry, Verb::Cancel]);
        assert_eq!(verbs(&[Outcome::Failed]), [Verb::Retry, Verb::CancelFailed]);
        assert_eq!(verbs(&[Outcome::Sent]), []);
    }
}
