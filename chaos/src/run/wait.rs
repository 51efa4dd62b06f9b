//! Waits until the gateways and cores of a chaos scenario work normally again, so that the next measurement can begin.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use base::BUCKETS;
use coordination::records::MemberState;
use harness::{
    clock::Moment,
    error::{Error, Result},
    ledger::Dedup,
    objects::eventually,
    process::Node,
};

use super::Run;

/// Longest wait until the cores work on every Ingestor after a start, a move or an outage. Measured times have
/// their own limits.
const SETTLED_WITHIN: Duration = Duration::from_mins(3);

/// Period without a change of the ShardMap after which a scenario assumes that no bucket is about to move. Cores
/// report their loads every 30 s, and the leader checks as often whether buckets should move.
const CALM: Duration = Duration::from_secs(65);

/// Longest wait until the ShardMap stops changing. New cores balance their load in one or two rounds.
const CALM_WITHIN: Duration = Duration::from_mins(5);

/// Interval between two checks whether the cores work on every Ingestor.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time without a new Observation after which an Ingestor counts as idle.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// Time that a kubelet takes to restart a dead container.
const RESTART_AFTER: Duration = Duration::from_secs(2);

/// Pause between two faults of a scenario. In it, renewals of Leases and other consequences of the last fault finish.
const PAUSE_BETWEEN_FAULTS: Duration = Duration::from_secs(1);

impl Run {
    /// Waits until the ShardMap lists every running core as Active, these cores own all buckets, no bucket moves,
    /// and every Ingestor gets new Observations.
    pub async fn until_settled(&mut self) -> Result<()> {
        let start = Moment::now();
        loop {
            self.restart_exited()?;
            let Some(why) = self.why_unsettled() else {
                return self.sleep(PAUSE_BETWEEN_FAULTS).await;
            };
            if start.elapsed() > SETTLED_WITHIN {
                return Err(Error::new(format!(
                    "wait until the fleet works: not within {SETTLED_WITHIN:?}, {why}"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Restarts a core after the delay of a kubelet, and waits until the cores work on every Ingestor.
    pub async fn restart(&mut self, index: usize) -> Result<()> {
        self.sleep(RESTART_AFTER).await?;
        self.fleet.core(index)?.start()?;
        self.until_settled().await
    }

    /// Waits until a core owns an Ingestor whose events are measured. A fault of an idle core would show nothing.
    pub async fn until_it_owns_ingestors(&mut self, core: usize) -> Result<()> {
        let pod = self.fleet.core(core)?.name().to_owned();
        eventually(
            &format!("{pod} owns an Ingestor"),
            SETTLED_WITHIN,
            async || {
                let map = self.map()?;
                let measured = self.targets.iter().filter(|it| it.dedup == Dedup::PerEvent);
                let mut grants = measured.filter_map(|target| map.grants.get(&target.bucket()));
                Ok(map.moves.is_empty() && grants.any(|grant| *grant.owner.pod.0 == *pod))
            },
        )
        .await
    }

    /// Waits until the ShardMap has not changed for a little over a minute (`CALM`). The leader then sees no reason
    /// to move buckets for a better balance of load, so if buckets move later, the scenario's faults are the cause.
    pub async fn until_calm(&mut self) -> Result<()> {
        let start = Moment::now();
        loop {
            self.sleep(Duration::from_secs(1)).await?;
            let newest = self.history.lock().maps().map(|(at, _)| at).max();
            if newest.is_some_and(|newest| newest.elapsed() > CALM) {
                return Ok(());
            }
            if start.elapsed() > CALM_WITHIN {
                return Err(Error::new(format!(
                    "wait until nothing moves for {CALM:?}: not within {CALM_WITHIN:?}"
                )));
            }
        }
    }

    /// Returns why the fleet does not yet work normally; `None` if it does.
    fn why_unsettled(&self) -> Option<String> {
        let history = self.history.lock();
        let Some(map) = history.map() else {
            return Some("there is no ShardMap".to_owned());
        };
        let cores = self.fleet.cores.iter();
        let running = cores.filter(|core| core.should_run());
        let running: BTreeSet<&str> = running.map(Node::name).collect();
        let active = map.members.iter();
        let active = active.filter(|(_, member)| member.state == MemberState::Active);
        let active: BTreeMap<&str, u64> = active
            .map(|(pod, member)| (&*pod.0, member.incarnation))
            .collect();
        if !active.keys().eq(&running) {
            return Some(format!("Active are {active:?}, running are {running:?}"));
        }
        let owners = map.grants.values().map(|grant| &grant.owner);
        let placed = owners.filter(|it| active.get(&*it.pod.0) == Some(&it.incarnation));
        if placed.count() != usize::from(BUCKETS) || !map.moves.is_empty() {
            return Some(format!("{} buckets move", map.moves.len()));
        }
        let idle = self.targets.iter().find(|key| {
            let newest = history.newest(&key.name);
            key.dedup == Dedup::PerEvent
                && newest.is_none_or(|newest| newest.elapsed() > IDLE_AFTER)
        });
        idle.map(|key| format!("{} is not worked on", key.name))
    }
}
