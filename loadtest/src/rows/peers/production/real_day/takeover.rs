//! Kills a gateway under load, and measures the time until another one goes on with its deliveries.

use std::{path::Path, time::Duration};

use admin::journals::{JournalState, JournalStatus};
use base::time::{Clock as _, SystemClock};
use chaos::bed::forwarding::ForwardingFleet;
use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    objects::eventually,
};
use rustix::process::{Pid, Signal, kill_process};

use super::{
    connections_for,
    fleet::{AgedFleet, GATEWAYS},
};
use crate::{
    generator::{SendMode, Window},
    rig::TIMEOUT,
};

/// Time from a checkpoint of the victim to its kill. This is half a period at 200 events a second, so a takeover
/// replays the average number of commits.
const KILL_AFTER: Duration = Duration::from_secs(25);

/// Time for which the load goes on after a journal is adopted, so that its queues can open.
const RESUMES_WITHIN: Duration = Duration::from_secs(15);

/// Longer than the waits for a checkpoint and for the takeover. The load is stopped earlier.
const LOAD_SECONDS: u64 = 600;

/// Returns the time from the kill until the first of the victim's open deliveries is sent again.
pub(super) async fn measure(fleet: AgedFleet, rate: u32) -> Result<Duration> {
    let AgedFleet { running, rig, .. } = fleet;
    let (link, received) = (rig.forwarding.link()?, running.received);
    let journal = journal_id(&rig.forwarding.volume(GATEWAYS - 1))?;
    let victim = running
        .pids
        .last()
        .and_then(|it| Pid::from_raw(i32::try_from(*it).ok()?));
    let victim = victim.ok_or_else(|| Error::new("find the last gateway's process"))?;

    // The sender can't lose a gateway. The ring still hands the victim its share of the events.
    let mut sender = running.sender;
    sender.other_gateways.pop();
    sender.connections = connections_for(rate);
    let (first, start) = (sender.ledger.sent(), SystemClock.instant());
    let sending = sender.start(SendMode::Random(rate), Window::seconds(0, LOAD_SECONDS));
    let taking_over = async {
        let has_checkpoint = async || {
            let mut checkpoints = link.checkpoints().into_iter();
            Ok(checkpoints.any(|it| it.journal == journal && it.at > start))
        };
        eventually("the victim has a checkpoint", TIMEOUT, has_checkpoint).await?;
        tokio::time::sleep(KILL_AFTER).await;
        let killed = kill_process(victim, Signal::KILL).map_err(std::io::Error::from);
        killed.attempt("kill a gateway")?;
        let killed_at = Moment::now();
        until_adopted(&rig.forwarding).await?;
        tokio::time::sleep(RESUMES_WITHIN).await;
        Ok::<_, Error>(killed_at)
    };
    let killed_at = taking_over.await;
    let (sender, _) = sending.stop().await?;
    let killed_at = killed_at?;
    let received = received.lock();
    let events = sender.ledger.since(first).filter_map(|(number, event)| {
        let repeated_at = received.arrivals.get(&number)?.repeated_at.as_slice();
        Some((event.acknowledged?, repeated_at))
    });
    let resumed_at = first_repeat_after(killed_at, events);
    let resumed_at =
        resumed_at.ok_or_else(|| Error::new("time a takeover: no open delivery is sent again"))?;
    Ok(resumed_at.since(killed_at))
}

async fn until_adopted(fleet: &ForwardingFleet) -> Result<()> {
    let (start, is_adopted) = (Moment::now(), |it: &JournalStatus| {
        it.state == JournalState::Adopted
    });
    while start.elapsed() < TIMEOUT {
        // Seldom, because the questions take CPU from the takeover. They don't time it.
        tokio::time::sleep(Duration::from_secs(2)).await;
        for survivor in 0..GATEWAYS - 1 {
            let store = fleet.status(survivor).await?.store.unwrap_or_default();
            if store.journals.iter().any(is_adopted) {
                return Ok(());
            }
        }
    }
    Err(Error::new(format!(
        "wait until a journal is adopted: not within {TIMEOUT:?}"
    )))
}

/// Reads the id by which the store knows a gateway's own journal.
fn journal_id(volume: &Path) -> Result<String> {
    let attempt = format!("read the id of the journal in {}", volume.display());
    let journals = std::fs::read_dir(volume.join("store")).attempt(&attempt)?;
    let mut marks = journals.flatten().map(|it| it.path().join("journal/mark"));
    let mark = marks
        .find_map(|it| std::fs::read(it).ok())
        .unwrap_or_default();
    // The file has a checksum beside its JSON.
    let mark = String::from_utf8_lossy(&mark);
    let from_id = mark.split_once(r#""journalId":""#).map(|(_, rest)| rest);
    let id = from_id.and_then(|it| it.split('"').next());
    id.map(str::to_owned).ok_or_else(|| Error::new(attempt))
}

/// Returns the first repeat, after the kill, of an event that was acknowledged before it. Only the victim's journal has
/// those, while an event that was on its way to the victim may be in two. Each of the `events` has the time of its
/// acknowledgement, and those of its repeats.
fn first_repeat_after<'a>(
    killed_at: Moment,
    events: impl Iterator<Item = (Moment, &'a [Moment])>,
) -> Option<Moment> {
    events
        .filter(|(acknowledged_at, _)| *acknowledged_at < killed_at)
        .flat_map(|(_, repeated_at)| repeated_at.iter().copied())
        .filter(|at| *at > killed_at)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repeat_of_the_victims_own_events_ends_a_takeover() {
        let events: [(Moment, &[Moment]); 4] = [
            (Moment(10), &[Moment(20)]),
            (Moment(101), &[Moment(102)]),
            (Moment(98), &[Moment(160)]),
            (Moment(99), &[Moment(150)]),
        ];
        let first_of = |count| first_repeat_after(Moment(100), events.into_iter().take(count));
        assert_eq!(first_of(4), Some(Moment(150)));
        assert_eq!(first_of(2), None);
    }
}
