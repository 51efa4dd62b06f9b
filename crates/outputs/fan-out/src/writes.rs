//! Divides a subscriber's records of one event into writes that the journal takes. It does no I/O.

use base::{Event, Group};
use decide::forward::records::adjacent_copies;

/// Returns one write, and in front of it one for each copy of a large event that doesn't fit into it.
#[must_use]
pub fn writes_of(mut group: Group) -> Vec<Group> {
    let body_bytes = group.copies.first().map_or(0, |it| it.body.len());
    let apart = group
        .copies
        .len()
        .saturating_sub(adjacent_copies(body_bytes));
    // With the key, a refusal of a later write doesn't repeat this one.
    let key = group.event.key;
    let alone = |copy| Group {
        withheld: group.withheld.clone(),
        ..Group::new(Vec::new(), Event { key, ..copy })
    };
    let mut writes: Vec<_> = group.copies.drain(..apart).map(alone).collect();
    writes.push(group);
    writes
}
