//! Checks what must hold for entries, however they were grouped and whatever has happened to the fleet.

use std::collections::{BTreeMap, BTreeSet};

use crate::simulation::{
    Verdict,
    cluster::{ORDERS, SHARED},
    ledger::{Ledger, Sent},
    require,
};

/// No scene destroys two volumes with one entry, so nothing excuses a loss.
fn is_lost(entry: &Sent) -> bool {
    let lacks_subscriber = entry.ingestor == SHARED && entry.moody_arrivals.is_empty();
    entry.acknowledged_at.is_some() && (entry.arrivals.is_empty() || lacks_subscriber)
}

fn has_two_ids(entry: &Sent) -> bool {
    let ingestors: BTreeSet<_> = entry.webhook_ids.iter().map(|(it, _)| it).collect();
    entry.webhook_ids.len() > ingestors.len()
}

/// The fleet must have come to rest.
pub(super) fn verdict(ledger: &Ledger) -> Verdict {
    ledger.require(0, "an acknowledged entry is lost", |it| !is_lost(it))?;
    ledger.require(0, "an entry arrives with two ids", |it| !has_two_ids(it))?;
    ledger.require(0, "an entry arrives with another body", |it| !it.is_altered)?;
    let ids = || ledger.0.iter().flat_map(|it| &it.webhook_ids);
    let are_distinct = ids().collect::<BTreeSet<_>>().len() == ids().count();
    require(are_distinct, "two entries arrive with one id")?;
    require_order(ledger)?;
    require_order(&ledger.of_moody()).map_err(|rule| format!("for a subscriber, {rule}"))
}

/// A sender numbers its entries in their order. Only first arrivals count: a retry at another gateway arrives again,
/// and may do so behind newer entries.
fn require_order(ledger: &Ledger) -> Verdict {
    let mut predecessors = BTreeMap::<usize, (usize, &Sent)>::new();
    let entries = ledger.0.iter().enumerate();
    for (number, entry) in entries.filter(|(_, it)| it.ingestor == ORDERS) {
        let predecessor = predecessors.insert(entry.customer, (number, entry));
        if let Some((earlier_number, earlier)) = predecessor
            && let Some(arrived_at) = entry.arrivals.first()
            && earlier.arrivals.first().is_none_or(|at| at >= arrived_at)
        {
            return Err(format!(
                "an ordered entry is overtaken: {earlier_number}, {earlier:?}, by {number}, {entry:?}"
            ));
        }
    }
    Ok(())
}

/// Checks that a service which keeps the last state of each key ends with the right one. The ledger must have only
/// ordered entries.
pub(super) fn require_keys_end_with_newest(ledger: &Ledger) -> Verdict {
    let newest: BTreeMap<_, _> = ledger.0.iter().map(|it| (it.customer, it)).collect();
    ledger.require(0, "a key ends with an older entry", |it| {
        it.arrivals.last() <= newest[&it.customer].arrivals.last()
    })
}

pub(super) fn summary(ledger: &Ledger) -> String {
    let count = |counts: fn(&Sent) -> bool| ledger.0.iter().filter(|it| counts(it)).count();
    format!(
        "of {} entries, {} are lost, {} have two ids, and {} have arrived again",
        ledger.0.len(),
        count(is_lost),
        count(has_two_ids),
        count(|it| it.arrivals.len() > 1),
    )
}

#[test]
fn a_repeat_may_follow_a_newer_entry_but_a_first_arrival_may_not() {
    let entry = |arrivals: &[u64]| Sent {
        ingestor: ORDERS.to_owned(),
        arrivals: Vec::from_iter(arrivals.iter().copied().map(std::time::Duration::from_secs)),
        ..Sent::default()
    };
    let holds = |first| verdict(&Ledger(vec![entry(first), entry(&[5])])).is_ok();
    assert_eq!([&[4, 6][..], &[6], &[]].map(holds), [true, false, false]);
}
