//! Shuts the readiness gate `journal` while the journal has no room for events, or the gateway lacks its store.
//!
//! A gateway that would answer every event with 503 is not ready, so that a balancer sends them to another. It is ready
//! again before it is half empty, but only with enough room that its readiness doesn't flap.

use std::{sync::Arc, time::Duration};

use crate::Environment;
use config::Bytes;
use journal::{Stats, port::Log as _, wal::Wal};

/// Interval at which the process checks whether the journal has room: shorter than that of readiness probes.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The journal counts as full when less than this part of its size limit is free: 1/1,024. At 8 GiB this is 8 MiB,
/// which a busy gateway fills within the seconds that a load balancer takes to send elsewhere.
const FULL_DIVISOR: u64 = 1_024;

/// A full journal counts as ready again when this part of its size limit is free: 1/32.
const ROOM_DIVISOR: u64 = 32;

/// Keeps the gate shut while the journal has no room for a record of the largest size, or `other_reason` gives one.
pub(super) fn fail_while_refusing(
    journal: Arc<Wal>,
    other_reason: impl Fn() -> Option<String> + Send + 'static,
    environment: &Environment,
) {
    let gate = environment.readiness.gate(gateway::JOURNAL);
    let largest_record = environment.config.largest_record();
    let mut was_full = false;
    let mut update = move || {
        let why_full = refusal_reason(&journal.stats(), largest_record, was_full);
        was_full = why_full.is_some();
        match why_full.or_else(&other_reason) {
            Some(why) => gate.shut(why),
            None => gate.open(),
        }
    };
    update();
    environment
        .tasks
        .spawn_until_stopped("journal room", async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                update();
            }
        });
}

/// Returns why the journal may refuse events, for example because it is almost full; `None` if it has room for
/// every event. `was_full` says whether it had no room at the last check: it then needs more free space to count as
/// having room again.
fn refusal_reason(stats: &Stats, largest_record: Bytes, was_full: bool) -> Option<String> {
    if let Some(why) = &stats.unavailable {
        return Some(format!("{why}; senders get 503"));
    }
    let limit = stats.limit_bytes;
    let min_room = if was_full {
        (limit / ROOM_DIVISOR).max(2 * largest_record.0)
    } else {
        (limit / FULL_DIVISOR).max(largest_record.0)
    };
    (stats.room_bytes < min_room).then(|| {
        format!(
            "it is full (limit {}): senders get 503 until cores have processed some of the {} waiting events",
            Bytes(limit),
            stats.backlog
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_journal_needs_headroom_to_be_ready() {
        const MIB: u64 = 1_024 * 1_024;
        let with_room = |room_bytes| Stats {
            room_bytes,
            limit_bytes: 1_024 * MIB,
            backlog: 7,
            ..Stats::default()
        };
        for (room, was_full, refused) in [
            (2 * MIB, false, false),
            (MIB - 1, false, true),
            (2 * MIB, true, true),
            (32 * MIB, true, false),
        ] {
            let why = refusal_reason(&with_room(room), Bytes(1_024), was_full);
            assert_eq!(why.is_some(), refused, "{room} {was_full}: {why:?}");
        }
        assert!(refusal_reason(&with_room(2 * MIB), Bytes(3 * MIB), false).is_some());
        let reason = refusal_reason(&with_room(0), Bytes(1_024), false).unwrap();
        assert!(reason.contains("1GiB"), "{reason}");
        assert!(reason.contains("7 waiting events"), "{reason}");
    }

    #[test]
    fn a_disk_that_fails_is_named() {
        let stats = Stats {
            room_bytes: u64::MAX,
            unavailable: Some("the journal's disk has no room".to_owned()),
            ..Stats::default()
        };
        let reason = refusal_reason(&stats, Bytes(1_024), false).unwrap();
        assert_eq!(reason, "the journal's disk has no room; senders get 503");
    }
}
