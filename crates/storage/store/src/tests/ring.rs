//! Carries probes between the keepers of a simulated fleet, as the ring does.
#![expect(clippy::disallowed_methods, reason = "tasks end with their runtime")]

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
    time::Duration,
};

use base::permits::{PermitProbe, PermitSender, ProcessId, Receipt};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{fleet::Pod, network::Link};
use crate::Keeper;

pub(super) const PROBE_EVERY: Duration = Duration::from_millis(500);
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
const ADDRESSES: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Permits {
    Used,
    /// It answers probes, but neither gives nor takes permits.
    Ignored,
}

#[derive(Clone)]
struct Member {
    address: usize,
    process: ProcessId,
    permits: Permits,
    keeper: Keeper,
    link: Link,
}

#[derive(Default)]
pub(super) struct Ring {
    /// A gateway gets the address of its predecessor, even if that still runs.
    members: Mutex<BTreeMap<usize, Member>>,
    /// Messages from the first address to the second are lost.
    pub(super) cuts: Mutex<BTreeSet<(usize, usize)>>,
    /// The gateway at the first address doesn't know the second.
    pub(super) unlisted: Mutex<BTreeSet<(usize, usize)>>,
}

impl Ring {
    pub(super) fn join(self: &Arc<Self>, address: usize, pod: &Pod, permits: Permits) {
        let member = Member {
            address,
            process: pod.gateway.link.store.below(u64::MAX),
            permits,
            keeper: pod.keeper.clone(),
            link: pod.gateway.link.clone(),
        };
        for other in (0..ADDRESSES).filter(|it| *it != address && permits == Permits::Used) {
            pod.gateway
                .spawn(Arc::clone(self).probe(member.clone(), other));
        }
        self.members.lock().insert(address, member);
    }

    pub(super) fn cut_all(&self) {
        let from = |from| (0..ADDRESSES).map(move |to| (from, to));
        self.cuts.lock().extend((0..ADDRESSES).flat_map(from));
    }

    pub(super) fn mend(&self) {
        self.cuts.lock().clear();
        self.unlisted.lock().clear();
    }

    async fn probe(self: Arc<Self>, own: Member, address: usize) {
        let mut sender = PermitSender::new(own.process);
        loop {
            sleep(PROBE_EVERY).await;
            own.link.awake().await;
            if self.unlisted.lock().contains(&(own.address, address)) {
                sender = PermitSender::new(own.process);
                continue;
            }
            let sent_at = own.link.store.clock.instant();
            let probe = sender.next_probe(&own.keeper);
            // In a task, since a probe also arrives after its timeout.
            let exchange = tokio::spawn(Arc::clone(&self).answer(own.address, address, probe));
            let answer = timeout(PROBE_TIMEOUT, exchange).await;
            own.link.awake().await;
            match answer.ok().and_then(Result::unwrap) {
                Some((process, receipt)) => {
                    sender.note_answer(&own.keeper, process, sent_at, &receipt)
                }
                None => sender.note_failure(),
            }
        }
    }

    /// `None`: the connection is refused.
    async fn answer(
        self: Arc<Self>,
        from: usize,
        to: usize,
        probe: PermitProbe,
    ) -> Option<(ProcessId, Receipt)> {
        let peer = self.members.lock().get(&to).cloned();
        let peer = peer.filter(|it| !it.link.trouble.lock().is_dead)?;
        self.carry(&peer.link, from, to).await;
        peer.link.awake().await;
        let receipt = match peer.permits {
            Permits::Used => probe.answer(peer.process, &peer.keeper),
            Permits::Ignored => Receipt::Ignored,
        };
        self.carry(&peer.link, to, from).await;
        Some((peer.process, receipt))
    }

    async fn carry(&self, link: &Link, from: usize, to: usize) {
        if self.cuts.lock().contains(&(from, to)) {
            return pending().await;
        }
        let is_late = link.store.weather.lock().is_rough && link.store.below(100) < 2;
        sleep(link.store.millis(1, if is_late { 6_000 } else { 5 })).await;
    }
}
