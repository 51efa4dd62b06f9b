//! Says in a Destination's condition for which journals its ordered events wait, and the ways out. It does no I/O.

use crate::{LOCAL_SUFFIX, replicas_including};
use api::destination::AwaitedJournal;
use resources::deadlines::ABANDON_AFTER;

/// `None`: no journal has held events up for long.
pub(super) fn describe(journals: &[AwaitedJournal]) -> Option<String> {
    let silent: Vec<_> = journals.iter().filter(|it| it.holds_events_up()).collect();
    let names: Vec<_> = silent.iter().map(|it| it.gateway.as_str()).collect();
    let mut ways: Vec<_> = silent.iter().map(|it| way_out(it)).collect();
    ways.dedup();
    let which = if silent.iter().all(|it| it.held_lanes.is_some()) {
        "the ordered events of some keys"
    } else {
        "ordered events"
    };
    let when = if silent.iter().all(|it| it.replaced) {
        String::new()
    } else {
        format!(
            ", at the earliest after {} minutes of silence",
            ABANDON_AFTER.as_secs() / 60
        )
    };
    Some(format!(
        "{which} wait for {}, which may have earlier ones: {}. If the events are lost, `zen-fabric abandon {}` ends the wait{when}. An entry's waitForGateway would end it by itself, at the price of the order",
        names.join(", "),
        ways.join("; "),
        names.first()?,
    ))
}

fn way_out(journal: &AwaitedJournal) -> String {
    let name = &journal.gateway;
    let pod = name.strip_suffix(LOCAL_SUFFIX).unwrap_or(name);
    if journal.replaced {
        format!("{pod} has come back with another journal, so reattach its old volume if you can")
    } else if journal.stored {
        "they go on when a gateway serves the journal from the store, and `zen-fabric check` says why none does. If you have turned the store off, turn it on again, and drain it".to_owned()
    } else if journal.log.is_none() {
        format!("this core can't reach {name}, so check the network and its policies")
    } else {
        let after_scale_down = replicas_including(pod).map_or_else(String::new, |replicas| {
            format!(" (after a scale-down, raise gateway.replicas or gateway.autoscaling.minReplicas to {replicas})")
        });
        format!("bring {pod} back with its volume{after_scale_down}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_journal_gets_its_way_out() {
        let local = AwaitedJournal {
            gateway: "gw-4-local".to_owned(),
            log: Some("000000ab".to_owned()),
            silent_since: Some("2026-01-01T00:00:00Z".to_owned()),
            ..AwaitedJournal::default()
        };
        let with = |change: fn(&mut AwaitedJournal)| {
            let mut journal = local.clone();
            change(&mut journal);
            describe(&[journal]).unwrap_or_default()
        };
        assert!(with(|_| {}).contains("bring gw-4 back with its volume"));
        assert!(with(|_| {}).contains("minReplicas to 5"));
        assert!(
            with(|_| {}).contains("abandon gw-4-local` ends the wait, at the earliest after 10")
        );
        assert!(with(|it| it.stored = true).contains("from the store"));
        assert!(with(|it| it.log = None).contains("can't reach"));
        assert!(!with(|it| it.replaced = true).contains("minutes"));
        assert!(with(|it| it.held_lanes = Some("1".into())).contains("of some keys"));
        assert_eq!(with(|it| it.given_up = true), "");
        assert_eq!(with(|it| it.silent_since = None), "");
    }
}
