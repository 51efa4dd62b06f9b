//! Plays what people do to a fleet, between faults. The fleet gets no rest between two steps, so each meets the
//! backlog, the dead letters and the manifests that the earlier ones have left.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{BANK, HOOK, MOODY, ORDERS, SERVICE, SHARED, SHOP, STEADY, UNKEPT, VALID_WHEN},
    commands::{self, Incomplete},
    fleet::{Fleet, until},
    ledger::{Ledger, Sent},
    payloads::require_gone,
    pod::{MAX_PODS, Pod},
    repeats::Repeats,
    require,
    traffic::{ServiceState, address_of},
};
use journal::port::Endpoints as _;

const INGESTORS: [&str; 3] = [HOOK, ORDERS, UNKEPT];

const ADMISSION_TAKES: Duration = Duration::from_secs(4);
const WHEN_WITH_TYPO: &str = "headers['content-type'] = 'text/plain'";

/// Number of times that a person runs `erase`, as it advises. A cache that it names goes within seconds.
const ERASE_ATTEMPTS: usize = 5;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(super) enum Step: name {
        /// The services fail until the next `Retry`, so events wait.
        ServicesFail,
        /// They reject some events until then, which become dead letters.
        ServicesReject,
        /// The store hangs for so long that events go to the local journals.
        Outage,
        /// Any one volume is destroyed during such an outage, or soon after it.
        LoseVolume,
        /// Nothing happens for so long that those move into the store.
        Calm,
        /// The store refuses deletions, until an erasure has failed for that.
        DeletionsFail,
        PowerCut,
        Restart,
        /// The ordered entry gets a `when` that doesn't compile.
        Typo,
        Revert,
        /// An Ingestor is deleted, and created again.
        Prune,
        ScaleUp,
        ScaleDown,
        Retry,
        Erase,
        /// The cluster is lost, and a new one recovers its events.
        Recover,
        /// All is mended, and the time of `purgeWithin` passes.
        Age,
        /// From now on, all events come for a publisher with two subscribers.
        Share,
        /// One of those is deleted, or created again.
        TeamToggles,
        /// The owner admits another namespace instead, until the next `Revert`.
        OwnerSlips,
    }
}

/// Plays the steps, mends what they have broken, and checks the ledger.
pub(super) async fn play(fleet: &Arc<Fleet>, steps: &[Step]) -> Verdict {
    let mut repeats = Repeats::after(&fleet.ledger.lock());
    let mut timeline = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        tracing::info!(?step, "a step begins");
        let began_at = fleet.elapsed();
        timeline.push((began_at, *step));
        let verdict = Box::pin(step.play(fleet, &mut repeats)).await;
        verdict.map_err(|rule| format!("{rule}, at step {index} ({})", step.name()))?;
        match step {
            Step::Outage | Step::LoseVolume => repeats.note_outage(began_at..fleet.elapsed()),
            Step::PowerCut => repeats.note_crash(began_at..fleet.elapsed()),
            // Only the loss of the cluster is a fault, and the recovery is none.
            Step::Recover => repeats.note_lost_cluster(began_at),
            _ => {}
        }
    }
    mend(fleet).await?;
    require_erased_gone(fleet).await?;
    let verdict = judge(&fleet.ledger.lock(), &repeats);
    verdict.map_err(|rule| format!("{rule}. The steps began at {timeline:?}"))
}

fn judge(ledger: &Ledger, repeats: &Repeats) -> Verdict {
    ledger.verdict()?;
    repeats.verdict(ledger)?;
    let of_moody = ledger.of_moody();
    let verdict = of_moody.verdict().and_then(|()| repeats.verdict(&of_moody));
    verdict.map_err(|rule| format!("for a subscriber, {rule}"))
}

fn shares(fleet: &Fleet) -> bool {
    fleet.world().cluster.has_ingestor(SHARED)
}

fn revert(fleet: &Fleet) {
    let cluster = &fleet.world().cluster;
    cluster.set_when_of_orders(VALID_WHEN);
    if shares(fleet) {
        cluster.admit_only(BANK);
    }
}

async fn bring_team_back(fleet: &Fleet) {
    let cluster = &fleet.world().cluster;
    if shares(fleet) && !cluster.has_ingestor(MOODY) {
        cluster.create_ingestor(BANK, MOODY);
        sleep(ADMISSION_TAKES).await;
    }
}

impl Step {
    /// Those that need no `Share`.
    pub(super) const OF_WEBHOOKS: &[Self] = Self::ALL.split_at(Self::Share as usize).0;

    async fn play(self, fleet: &Arc<Fleet>, repeats: &mut Repeats) -> Verdict {
        // New events would overtake recovered ones, as the manual says, and would keep a fleet from resting.
        if matches!(self, Self::Recover | Self::Age) {
            return self.act(fleet, repeats).await;
        }
        let ingestors = if shares(fleet) {
            &[SHARED][..]
        } else {
            &INGESTORS
        };
        let acting = async {
            self.act(fleet, repeats).await?;
            sleep(fleet.random.millis(500, 4_000)).await;
            Ok(())
        };
        tokio::select! {
            biased;
            verdict = acting => verdict,
            never = fleet.send_steadily(ingestors, false) => never,
        }
    }

    async fn act(self, fleet: &Arc<Fleet>, repeats: &mut Repeats) -> Verdict {
        let cluster = &fleet.world().cluster;
        let count = fleet.pods().len();
        let index = fleet.random.index(count);
        let pod = fleet.pod(index);
        match self {
            Self::ServicesFail => fleet.set_services(ServiceState::Down),
            Self::ServicesReject => fleet.set_services(ServiceState::Picky),
            Self::Outage => outage(fleet).await,
            Self::LoseVolume => lose_volume(fleet, index, repeats).await,
            Self::Calm => sleep(fleet.random.millis(7_000, 14_000)).await,
            Self::DeletionsFail => refuse_deletions(fleet, true),
            Self::PowerCut => {
                pod.freeze();
                sleep(fleet.random.millis(0, 14_000)).await;
                fleet.start_again(index, pod.volume.after_power_cut()).await;
            }
            Self::Restart => {
                pod.terminate().await;
                fleet.start_again(index, pod.volume.clone()).await;
            }
            Self::Typo => cluster.set_when_of_orders(WHEN_WITH_TYPO),
            Self::Revert => revert(fleet),
            Self::Share => {
                cluster.share(&[STEADY, MOODY]);
                sleep(ADMISSION_TAKES).await;
            }
            Self::TeamToggles if cluster.has_ingestor(MOODY) => {
                cluster.delete_ingestor(BANK, MOODY)
            }
            Self::TeamToggles => bring_team_back(fleet).await,
            Self::OwnerSlips => cluster.admit_only(SHOP),
            Self::Prune => {
                let name = INGESTORS[fleet.random.index(INGESTORS.len())];
                cluster.delete_ingestor(BANK, name);
                sleep(fleet.random.millis(0, 5_000)).await;
                cluster.create_ingestor(BANK, name);
            }
            Self::ScaleUp if count < MAX_PODS => fleet.add_pod().await,
            Self::ScaleDown if count > 2 => scale_down(fleet).await?,
            Self::ScaleUp | Self::ScaleDown => {}
            Self::Retry => retry(fleet).await?,
            Self::Erase => erase(fleet).await?,
            Self::Recover => recover(fleet).await?,
            Self::Age => age(fleet).await?,
        }
        Ok(())
    }
}

async fn outage(fleet: &Fleet) {
    fleet.set_store_down(true);
    sleep(fleet.random.millis(4_000, 12_000)).await;
    fleet.set_store_down(false);
}

/// The store returns before the loss, before the replacement, or after both.
async fn lose_volume(fleet: &Fleet, index: usize, repeats: &mut Repeats) {
    let losing = async {
        sleep(fleet.random.millis(3_000, 14_000)).await;
        let lost_at = fleet.elapsed();
        fleet.destroy_volumes(&[index]);
        sleep(fleet.random.millis(0, 6_000)).await;
        fleet.replace(index).await;
        repeats.note_crash(lost_at..fleet.elapsed());
    };
    tokio::join!(biased; outage(fleet), losing);
}

fn refuse_deletions(fleet: &Fleet, refuses: bool) {
    for pod in fleet.pods() {
        pod.store.refuses_deletions.store(refuses, Relaxed);
    }
}

async fn until_all_are_served(fleet: &Fleet) -> Verdict {
    until(40, "a journal stays unserved", || {
        fleet.serves_all_journals()
    })
    .await
}

/// Ordered events, dead letters and those of deleted Ingestors stay in a local journal. Their gateway is started again,
/// as the alert about them advises.
async fn scale_down(fleet: &Fleet) -> Verdict {
    until_all_are_served(fleet).await?;
    let index = fleet.pods().len() - 1;
    let pod = fleet.pod(index);
    pod.terminate().await;
    for name in [HOOK, UNKEPT] {
        let uid = fleet.world().cluster.uid("ingestors", BANK, name).unwrap();
        let waiting = pod.local.wal.tally(&uid.forward_queue(SERVICE)).backlog;
        require(waiting == 0, "a scale-down strands unordered events")?;
    }
    if pod.stored.status().local_waiting == 0 {
        fleet.remove_pod();
    } else {
        fleet.start_again(index, pod.volume.clone()).await;
    }
    Ok(())
}

async fn retry(fleet: &Fleet) -> Verdict {
    fleet.set_services(ServiceState::Up);
    until_all_are_served(fleet).await?;
    let retried = commands::retry(fleet).await;
    retried.map_err(|Incomplete(why)| format!("a retry fails: {why}"))
}

pub(super) async fn mend(fleet: &Fleet) -> Verdict {
    revert(fleet);
    bring_team_back(fleet).await;
    refuse_deletions(fleet, false);
    // A rejection that was under way during the first retry leaves a dead letter.
    for _ in 0..2 {
        retry(fleet).await?;
        fleet.settle().await?;
    }
    let has_no_problem = |pod: &Arc<Pod>| pod.stored.status().problem.is_none();
    until(10, "`check` fails although the store works", || {
        fleet.pods().iter().all(has_no_problem)
    })
    .await
}

/// Erases the events of the oldest customer, and searches for their bytes as soon as the command reports success.
pub(super) async fn erase(fleet: &Fleet) -> Verdict {
    let customer = fleet.oldest_customer.fetch_add(1, Relaxed);
    until_all_are_served(fleet).await?;
    // The customer's last requests get their response.
    sleep(Duration::from_secs(2)).await;
    let note = |change: &dyn Fn(&mut Sent)| {
        let events = &mut fleet.ledger.lock().0;
        events
            .iter_mut()
            .filter(|it| it.team == BANK && it.customer == customer)
            .for_each(change);
    };
    note(&|it| it.may_be_lost = true);
    let mut failures = Vec::new();
    while let Err(Incomplete(why)) = commands::erase(fleet, &address_of(customer)).await {
        failures.push(why);
        require(
            failures.len() < ERASE_ATTEMPTS,
            &format!("an erasure keeps failing: {failures:?}"),
        )?;
        refuse_deletions(fleet, false);
        sleep(Duration::from_secs(2)).await;
    }
    note(&|it| it.erased_at = Some(fleet.elapsed()));
    require_erased_gone(fleet).await
}

pub(super) async fn require_erased_gone(fleet: &Fleet) -> Verdict {
    require_gone(fleet, "an erased payload stays", |it| {
        it.erased_at.is_some()
    })
    .await
}

async fn recover(fleet: &Fleet) -> Verdict {
    let pods = fleet.pods().into_iter();
    for pod in pods.filter(|it| it.stored.status().local_waiting > 0) {
        for number in pod.volume.local_payloads() {
            fleet.ledger.lock().0[number].may_be_lost = true;
        }
    }
    commands::note_withheld(fleet).await;
    let has_shared = shares(fleet);
    fleet.replace_cluster().await?;
    let pod = fleet.ready_pod().unwrap();
    if has_shared {
        // The first recovery precedes one team's manifests.
        fleet.world().cluster.share(&[STEADY]);
        sleep(ADMISSION_TAKES).await;
        commands::recover(&pod, Some(MOODY)).await?;
        bring_team_back(fleet).await;
    }
    commands::recover(&pod, None).await
}

async fn age(fleet: &Fleet) -> Verdict {
    mend(fleet).await?;
    sleep(fleet.world().config.purge.within).await;
    // A retried dead letter keeps its payload until it expires.
    let has_no_history = |it: &Sent| it.ingestor == UNKEPT && !it.was_rejected;
    require_gone(fleet, "a delivered payload isn't purged", has_no_history).await
}
