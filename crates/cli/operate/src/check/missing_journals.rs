//! Checks whether events wait in silent journals, or for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use kube::Client;

use super::Finding;
use crate::{
    absences::{Absence, Consequence, Statuses, server_time},
    journals::LOCAL_SUFFIX,
};

/// Silence after which `abandon` is recommended. Kubernetes can take 11 minutes to evict a Pod from a dead node and
/// detach its volume.
const RECOMMEND_AFTER: Duration = Duration::from_mins(15);

/// Maximum number of Destinations that a finding names.
const MAX_NAMED: usize = 3;

/// Returns no finding if the statuses can't be read: the check of the fleet says so.
pub async fn check(client: &Client) -> Vec<Finding> {
    let Ok(statuses) = Statuses::read(client).await else {
        return Vec::new();
    };
    let absences = statuses.without_drills().absences();
    if absences.is_empty() {
        return vec![Finding::passed("no events wait in missing gateways")];
    }
    judge(&absences, server_time(client).await)
}

fn judge(absences: &[Absence], now: Option<Timestamp>) -> Vec<Finding> {
    let mut by_gateway = BTreeMap::<_, Vec<_>>::new();
    for absence in absences {
        by_gateway
            .entry(&absence.gateway)
            .or_default()
            .push(absence);
    }
    let describe = |(gateway, all): (&String, Vec<&Absence>)| {
        let since = all.iter().map(|it| it.since).min()?;
        let (consequences, advice) = (consequences(&all), advice(gateway, &all, now)?);
        Some(Finding::failed(format!(
            "the journal of gateway {gateway} hasn't responded since {since}, and {consequences}. {advice}"
        )))
    };
    by_gateway.into_iter().filter_map(describe).collect()
}

fn consequences(absences: &[&Absence]) -> String {
    let (mut events, mut destinations) = (None, BTreeSet::new());
    for absence in absences {
        match &absence.consequence {
            Consequence::HasEvents(count) => {
                events = Some(count.saturating_add(events.unwrap_or(0)));
            }
            Consequence::HoldsUpOrder(destination) => {
                destinations.insert(destination.as_str());
            }
        }
    }
    let in_it = events.map(|it| format!("{it} accepted events wait in it, dead letters included"));
    let for_it = (!destinations.is_empty()).then(|| {
        let named = destinations.iter().copied().take(MAX_NAMED);
        let named = named.collect::<Vec<_>>().join(", ");
        let more = match destinations.len().saturating_sub(MAX_NAMED) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        format!("the ordered events for {named}{more} wait for it")
    });
    let both: Vec<_> = in_it.into_iter().chain(for_it).collect();
    both.join(", and ")
}

fn advice(gateway: &str, absences: &[&Absence], now: Option<Timestamp>) -> Option<String> {
    let is_local = gateway.ends_with(LOCAL_SUFFIX);
    let has_events = absences
        .iter()
        .any(|it| matches!(it.consequence, Consequence::HasEvents(_)));
    let copies = if is_local && has_events {
        "That is an upper bound of what is at risk, since other gateways deliver those that have a second copy. "
    } else {
        ""
    };
    // A stored journal is named like a gateway without a store.
    let is_stored = absences.iter().filter_map(|it| it.is_stored).max();
    let way_back = if absences.iter().all(|it| it.is_replaced) {
        "The gateway has come back with another journal. Reattach its old volume"
    } else if is_stored == Some(true) {
        "Its events are safe in the store. Let a gateway reach that, and adopt the journal"
    } else if is_local || is_stored.is_some() {
        "Bring the gateway back with its volume"
    } else {
        "If it is in a store, its events are safe until a gateway adopts it. Otherwise bring the gateway back"
    };
    let from = absences
        .iter()
        .map(|it| it.silent_for(RECOMMEND_AFTER))
        .min()?;
    Some(if from <= now.unwrap_or(Timestamp::MIN) {
        format!("{copies}{way_back}, or give its events up (zen-fabric abandon {gateway})")
    } else {
        format!("{copies}{way_back}. It may come back by itself, so give nothing up before {from}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_minute(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn absence(gateway: &str, consequence: Consequence) -> Absence {
        Absence {
            gateway: gateway.to_owned(),
            log: None,
            since: at_minute(0),
            is_replaced: false,
            is_stored: None,
            consequence,
        }
    }

    #[test]
    fn only_a_local_journal_surely_needs_its_volume() {
        let missing = ["gw-0", "gw-0-local"].map(|it| absence(it, Consequence::HasEvents(2)));
        let findings = judge(&missing, None);
        assert!(findings[0].text.contains("in a store, its events are safe"));
        assert!(!findings[0].text.contains("volume"));
        assert!(findings[1].text.contains("upper bound"));
        assert!(findings[1].text.contains("back with its volume"));
    }

    #[test]
    fn abandon_is_recommended_only_when_it_works() {
        for is_replaced in [false, true] {
            let absence = Absence {
                is_replaced,
                ..absence("gw-0", Consequence::HoldsUpOrder("a/billing".to_owned()))
            };
            for minute in 0..20 {
                let text = &judge(std::slice::from_ref(&absence), Some(at_minute(minute)))[0].text;
                assert!(text.contains("the ordered events for a/billing wait for it"));
                let is_recommended = text.contains("zen-fabric abandon gw-0");
                assert_eq!(is_recommended, is_replaced || minute >= 15, "{text}");
                assert!(!is_recommended || absence.abandonable_from() <= at_minute(minute));
            }
        }
    }
}
