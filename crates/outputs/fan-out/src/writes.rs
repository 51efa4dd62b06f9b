//! Divides a subscriber's records of one event into writes that the journal takes. It does no I/O.

use base::{Event, Headers, unpacked};
use decide::forward::records::{EventRecords, adjacent_copies};
use journal::fan_out::Group;

/// Returns one write, and in front of it one for each copy of a large event that doesn't fit into it.
#[must_use]
pub fn writes_of(records: EventRecords<impl Headers>) -> Vec<Group> {
    let mut copies = records.copies;
    let body_bytes = copies.first().map_or(0, |it| it.body.len());
    let apart = copies.len().saturating_sub(adjacent_copies(body_bytes));
    let alone = |copy| Group {
        copies: Vec::new(),
        // With the key, a refusal of a later write doesn't repeat this one.
        event: Event {
            key: records.own.key,
            ..unpacked(&copy)
        },
        is_filtered: false,
    };
    let mut writes: Vec<_> = copies.drain(..apart).map(alone).collect();
    writes.push(Group {
        copies,
        event: unpacked(&records.own),
        is_filtered: records.is_filtered,
    });
    writes
}
