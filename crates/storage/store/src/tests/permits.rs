//! Simulates the rules of permits alone: one head, its holder and two peers. Any message can be lost or late, and time
//! can pass between any two steps, which the keepers on their one thread never allow.
#![expect(clippy::disallowed_methods, reason = "tasks end with their runtime")]

use std::{
    future::pending,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{
    permits::{Permit, PermitRules, PermitSender, ProcessId, Receipt},
    planted,
};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{
    fleet::Fleet,
    network::Store,
    ring::{PROBE_EVERY, PROBE_TIMEOUT},
    simulation::{paused, seeds},
};
use crate::{
    Lease,
    head::{Head, RENEW_EVERY, Watch},
    permits::ReceivedPermits,
    pulse::Pulse,
};

const HOLDER: ProcessId = 0;
const PEERS: usize = 2;
const TICK: Duration = Duration::from_millis(100);

#[derive(Debug)]
struct Holder(Lease);

impl PermitRules for Holder {
    fn issue(&self, watcher: ProcessId) -> Vec<Permit> {
        self.0.issue_permit(watcher).into_iter().collect()
    }

    fn note_receipt(&self, watcher: ProcessId, sent_at: Instant, receipt: &Receipt) {
        self.0.note_receipt(watcher, sent_at, receipt);
    }

    fn accept(&self, _: ProcessId, _: &[Permit]) -> Receipt {
        Receipt::Ignored
    }

    fn note_restart(&self, _: ProcessId) {}
}

#[derive(Default)]
struct Peer {
    process: ProcessId,
    permits: ReceivedPermits,
    is_stopping: bool,
    /// The holder's list of addresses lacks it.
    is_unlisted: bool,
    loses_probes: bool,
    loses_answers: bool,
    answers_late: bool,
}

struct World {
    /// Serves only as the clock, the dice and the judge.
    store: Arc<Store>,
    head: Mutex<Head>,
    holder: Holder,
    peers: [Mutex<Peer>; PEERS],
}

impl World {
    fn now(&self) -> Instant {
        self.store.clock.instant()
    }

    /// Takes seconds in so many cases of 100.
    async fn travel(&self, percent_slow: u64) {
        let is_slow = self.store.below(100) < percent_slow;
        sleep(self.store.millis(1, if is_slow { 7_000 } else { 40 })).await;
    }

    fn write_if(&self, previous: &Head, next: &Head) -> bool {
        let mut head = self.head.lock();
        let holds = *head == *previous;
        if holds {
            *head = next.clone();
        }
        holds
    }

    /// Only planted mistakes do this.
    fn forget(&self, watcher: ProcessId) {
        self.holder
            .note_receipt(watcher, self.now(), &Receipt::Resigned);
    }

    async fn renew(&self) {
        let lease = &self.holder.0;
        let mut stored = self.head.lock().clone();
        loop {
            let began_at = self.now();
            let gives_permits = self.store.below(20) > 0;
            let revoking = lease.revoking_beat(stored.beat, gives_permits);
            if revoking.is_some() && planted!(WatcherForgottenBeforeWrite) {
                self.peers
                    .iter()
                    .for_each(|it| self.forget(it.lock().process));
            }
            let beat = revoking.unwrap_or(stored.beat + 1);
            let next = Head {
                beat,
                ..stored.clone()
            };
            self.travel(50).await;
            if !self.write_if(&stored, &next) {
                // The lease runs on, as if the refusal were lost.
                return;
            }
            self.travel(5).await;
            lease.renew(began_at);
            lease.note_stored(&next, gives_permits);
            stored = next;
            while self.now() < began_at + RENEW_EVERY && lease.revoking_beat(beat, true).is_none() {
                sleep(TICK).await;
            }
        }
    }

    async fn probe(self: &Arc<Self>, index: usize) {
        let mut sender = PermitSender::new(HOLDER);
        loop {
            sleep(PROBE_EVERY).await;
            if self.peers[index].lock().is_unlisted {
                if planted!(WatcherForgottenWithAddress) {
                    self.forget(self.peers[index].lock().process);
                }
                sender = PermitSender::new(HOLDER);
                continue;
            }
            let mut sent_at = self.now();
            let probe = sender.next_probe(&self.holder);
            if planted!(WatcherRecordedOnAnswer) {
                self.forget(probe.watcher);
            }
            let exchange =
                tokio::spawn(Arc::clone(self).answer(index, probe.watcher, probe.permits));
            // The ring waits longer while events get their responses.
            let Ok(answer) =
                timeout(PROBE_TIMEOUT * (1 + self.store.below(3) as u32), exchange).await
            else {
                sender.note_failure();
                continue;
            };
            let (process, receipt) = answer.unwrap();
            if planted!(WatcherRecordedOnAnswer) {
                self.holder.issue(process);
            }
            if planted!(ConfirmationCountsFromAnswer) {
                sent_at = self.now();
            }
            sender.note_answer(&self.holder, process, sent_at, &receipt);
        }
    }

    async fn answer(
        self: Arc<Self>,
        index: usize,
        watcher: ProcessId,
        mut permits: Vec<Permit>,
    ) -> (ProcessId, Receipt) {
        let peer = &self.peers[index];
        self.travel(5).await;
        if peer.lock().loses_probes {
            return pending().await;
        }
        let answer = {
            let peer = &mut *peer.lock();
            permits.retain(|_| watcher == peer.process);
            (
                peer.process,
                peer.permits
                    .accept(HOLDER, &permits, peer.is_stopping, self.now()),
            )
        };
        let percent_slow = if peer.lock().answers_late { 80 } else { 5 };
        self.travel(percent_slow).await;
        if peer.lock().loses_answers {
            return pending().await;
        }
        answer
    }

    async fn watch(&self, peer: &Mutex<Peer>) {
        let mut watch = Watch::new(self.now());
        loop {
            sleep(TICK).await;
            let head = self.head.lock().clone();
            self.travel(0).await;
            watch.note_read(self.now());
            let usable_at = peer.lock().permits.usable_at(&head, &watch, self.now());
            if usable_at.is_none_or(|at| self.now() < at) {
                continue;
            }
            sleep(self.store.millis(0, 1_500) * self.store.below(2) as u32).await;
            if peer
                .lock()
                .permits
                .claim(&head, &watch, self.now())
                .is_none()
            {
                continue;
            }
            if planted!(ClaimEndsWithTenure) {
                peer.lock().permits = ReceivedPermits::default();
            }
            // The write arrives even if its process has ended.
            self.travel(30).await;
            let taken = head
                .clone()
                .taken_by("peer", "next".to_owned(), String::new());
            self.write_if(&head, &taken);
        }
    }

    /// Each fault lasts about as long as a permit needs to become usable, since the races lie there.
    async fn disturb(&self) {
        loop {
            sleep(self.store.millis(1_000, 4_000)).await;
            let peer = &self.peers[self.store.below(PEERS as u64) as usize];
            match self.store.below(5) {
                0 => peer.lock().is_unlisted = true,
                1 => peer.lock().loses_answers = true,
                2 => peer.lock().answers_late = true,
                _ => peer.lock().loses_probes = true,
            }
            sleep(self.store.millis(2_500, 5_000)).await;
            let mut peer = peer.lock();
            let earlier = std::mem::take(&mut *peer);
            if earlier.is_stopping || self.store.below(10) == 0 {
                peer.process = earlier.process + PEERS as u64;
            } else {
                peer.process = earlier.process;
                peer.permits = earlier.permits;
                peer.is_stopping = self.store.below(4) == 0;
            }
        }
    }

    /// Returns whether the head was taken.
    async fn judge(&self) -> Result<bool, String> {
        let is_taken = || self.head.lock().epoch > 0;
        let deadline = self.now() + Duration::from_mins(1);
        while !is_taken() && self.now() < deadline {
            sleep(TICK).await;
        }
        for _ in 0..80 {
            if is_taken() && self.holder.0.is_valid() {
                return Err("two leases of one journal are valid together".to_owned());
            }
            sleep(TICK).await;
        }
        Ok(is_taken())
    }
}

/// Returns whether a peer has taken the head.
pub(super) async fn simulate(seed: u64) -> Result<bool, String> {
    let store = Fleet::new(seed).store;
    let world = Arc::new(World {
        head: Mutex::default(),
        holder: Holder(Lease::new(Pulse::new(Arc::clone(&store.clock)))),
        peers: [1, 2].map(|process| {
            Mutex::new(Peer {
                process,
                ..Peer::default()
            })
        }),
        store,
    });
    let actors = futures::future::join4(
        world.renew(),
        world.disturb(),
        join_all((0..PEERS).map(|index| world.probe(index))),
        join_all(world.peers.iter().map(|peer| world.watch(peer))),
    );
    tokio::select! {
        biased;
        verdict = world.judge() => verdict,
        _ = actors => unreachable!("probes never end"),
    }
}

#[test]
fn no_head_is_taken_during_its_lease() {
    // A history takes milliseconds, so each seed stands for several.
    let histories = seeds(1).flat_map(|seed| 4 * seed..4 * (seed + 1));
    let is_taken = |history: &u64| {
        paused(simulate(*history))
            .unwrap_or_else(|rule| panic!("{rule}: ZEN_STORE_SEED={}", history / 4))
    };
    assert!(
        histories.filter(is_taken).count() > 0,
        "no permit was ever used"
    );
}
