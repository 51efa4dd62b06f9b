//! Plays one kind of fault or load while the bank sends small events, and checks the rules that hold for it.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::future::{join_all, select_all};
use tokio::time::{Instant, sleep};

use super::{
    Verdict,
    cluster::{Access, BANK, BOT, HOOK, ORDERS, SHOP},
    fleet::{Fleet, LOCAL_ANSWERS, until},
    ledger::Sent,
    network::upload_time,
    pod::{PODS, Pod, journal_name},
    require,
    ring_faults::cut_then_freeze,
    traffic::{SMALL, ServiceState, event_id, path},
};
use admin::{
    history::{Outcome, Selection},
    sessions::Scope,
    undelivered::{ChangeRequest, ChangeResult, ListRequest},
};
use journal::wal::COMMIT_SHARE_BYTES;

/// Each body is stored twice: for the Destination, and for the history.
const COPIES: usize = 2;

/// With its copies it is more than a namespace's share of a commit.
const LARGE_BODY: usize = 5 << 19;

/// Large for the ring, which still takes it.
const BURST_BODY: usize = 500_000;

/// Enough for a sender's own commit, the one before it, and the way through the ring.
const CALM_WAIT: Duration = Duration::from_millis(500);

/// The 3 s of a stall, and a probe of the ring that has just missed its beginning.
const STALL_WAIT: Duration = Duration::from_millis(3_300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Episode {
    SlowPuts,
    /// Every write takes most of a second, while senders wait for a reply.
    SlowStore,
    Burst,
    LargeBodies,
    /// The store hangs, for all gateways or for one.
    Outage,
    Freeze,
    /// A gateway is lost with its disk, and replaced.
    Loss,
    Restart,
    /// A journal is adopted by a gateway that lacks the API server, or whose watch lags.
    StaleCatalog,
    ManyHistories,
    /// A team cancels its backlog, and retries it.
    Commands,
    RingFaults,
}

/// The rules of an episode. In every one, an acknowledged event arrives.
struct Rules {
    /// A second copy adds one. `None`: a process fails, which repeats the requests that it had open.
    max_arrivals: Option<usize>,
    /// Holds for the bank's senders, none of whom may be refused then.
    max_wait: Option<Duration>,
    may_store_locally: bool,
}

impl Episode {
    pub(super) const ALL: [Self; 12] = [
        Self::SlowPuts,
        Self::SlowStore,
        Self::Burst,
        Self::LargeBodies,
        Self::Outage,
        Self::Freeze,
        Self::Loss,
        Self::Restart,
        Self::StaleCatalog,
        Self::ManyHistories,
        Self::Commands,
        Self::RingFaults,
    ];

    fn rules(self) -> Rules {
        let (max_arrivals, max_wait) = match self {
            Self::SlowPuts | Self::ManyHistories | Self::Commands => (Some(1), Some(CALM_WAIT)),
            // The commit that is under way, and the sender's own. Each has the shop's share, and its history's.
            Self::Burst => {
                let full_commit = upload_time(COMMIT_SHARE_BYTES + COPIES * BURST_BODY + (2 << 20));
                (Some(1), Some(2 * full_commit + CALM_WAIT))
            }
            Self::LargeBodies => (Some(1), Some(upload_time(COPIES * LARGE_BODY) + CALM_WAIT)),
            Self::Outage => (Some(2), Some(STALL_WAIT)),
            Self::SlowStore | Self::Restart => (Some(1), None),
            Self::Freeze | Self::Loss | Self::StaleCatalog | Self::RingFaults => (None, None),
        };
        Rules {
            max_arrivals,
            max_wait,
            may_store_locally: self == Self::Outage,
        }
    }

    pub(super) async fn play(self, fleet: &Arc<Fleet>) -> Verdict {
        let (rules, first, local_before) =
            (self.rules(), fleet.next_number(), fleet.local_events());
        let answers_before = fleet.local_answers(&LOCAL_ANSWERS);
        // The ring recognises a repeat only while its members stay the same.
        let repeats = rules.max_arrivals == Some(1) && self != Self::Restart;
        // Without them, a journal can be idle when a fault begins.
        let sends_orders = fleet.random.below(2) == 0;
        let acting = async {
            sleep(fleet.random.millis(500, 2_500)).await;
            self.act(fleet, fleet.random.index(PODS)).await
        };
        tokio::select! {
            biased;
            verdict = Box::pin(acting) => verdict?,
            never = fleet.send_steadily(&[HOOK], repeats) => never,
            // The ring leaves ordered events where they arrive, so it recognises no repeat.
            never = fleet.send_steadily(&[ORDERS], false), if sends_orders => never,
        }
        fleet.settle().await?;
        // A replaced gateway takes its count with it.
        let has_stored_locally = fleet.local_events() > local_before;
        let has_passed_gate = fleet.local_answers(&LOCAL_ANSWERS) > answers_before;
        let ledger = fleet.ledger.lock();
        ledger.verdict()?;
        if let Some(max) = rules.max_arrivals {
            ledger.require(first, "an event arrives more often than it may", |it| {
                it.arrivals.len() <= max + it.keepers.len()
            })?;
        }
        require(
            rules.may_store_locally || !has_stored_locally,
            "an event goes to a local journal while the store works",
        )?;
        require(
            rules.may_store_locally || !has_passed_gate,
            "an event passes the gate while the store works",
        )?;
        ledger.require(
            first,
            "an event gets more second copies than it may",
            |it| it.copy_calls <= usize::from(rules.may_store_locally),
        )?;
        if let Some(max) = rules.max_wait {
            ledger.require(first, "an event is refused", |it| {
                it.acknowledged_at.is_some() && it.refusal.is_none()
            })?;
            ledger.require(first, "a sender waits too long", |it| {
                it.team != BANK || it.waited <= max
            })?;
        }
        Ok(())
    }

    async fn act(self, fleet: &Arc<Fleet>, index: usize) -> Verdict {
        match self {
            Self::SlowPuts => slow_puts(fleet).await,
            Self::SlowStore => slow_store(fleet).await,
            Self::Burst => send_at_once(fleet, index, 40, BURST_BODY).await,
            Self::LargeBodies => send_at_once(fleet, index, 4, LARGE_BODY).await,
            Self::Outage => outage(fleet, index).await,
            Self::Freeze => freeze(fleet, index).await,
            Self::Loss => loss(fleet, index).await,
            Self::Restart => restart(fleet, index).await,
            Self::StaleCatalog => stale_catalog(fleet, index).await,
            Self::ManyHistories => many_histories(fleet).await,
            Self::Commands => commands(fleet, index).await,
            Self::RingFaults => cut_then_freeze(fleet, index).await,
        }
    }
}

async fn slow_puts(fleet: &Arc<Fleet>) -> Verdict {
    for pod in fleet.pods() {
        let slow_put = |_| {
            let object = ["/commit-", "/commit-", "heads/"][fleet.random.index(3)];
            (object, fleet.random.below(2) == 0)
        };
        pod.store.slow_puts.lock().extend((0..2).map(slow_put));
    }
    let are_over = || {
        fleet
            .pods()
            .iter()
            .all(|it| it.store.slow_puts.lock().is_empty())
    };
    until(60, "a gateway writes nothing", are_over).await?;
    sleep(Duration::from_secs(2)).await;
    Ok(())
}

async fn slow_store(fleet: &Arc<Fleet>) -> Verdict {
    let pods = fleet.pods();
    let set_delay = |delay| {
        pods.iter()
            .for_each(|it| *it.store.put_delay.lock() = delay)
    };
    fleet.world().cluster.create_ingestor(BANK, BOT);
    sleep(Duration::from_secs(1)).await;
    set_delay(fleet.random.millis(500, 900));
    for pod in &pods {
        join_all((0..3).map(|_| fleet.send(Arc::clone(pod), (BANK, BOT), SMALL))).await;
    }
    set_delay(Duration::ZERO);
    // The gateways repeat a slow commit early only once most of their last ones were quick.
    sleep(Duration::from_secs(8)).await;
    fleet.world().cluster.delete_ingestor(BANK, BOT);
    let is_answered = |it: &Sent| it.ingestor != BOT || it.acknowledged_at.is_some();
    fleet
        .ledger
        .lock()
        .require(0, "a slow store refuses a command", is_answered)
}

async fn send_at_once(fleet: &Arc<Fleet>, index: usize, count: usize, bytes: usize) -> Verdict {
    let first = fleet.next_number();
    let senders = (0..count).map(|_| fleet.send(fleet.pod(index), (SHOP, HOOK), bytes));
    let (_, earliest, others) = select_all(senders).await;
    let (found, unsearched) = search(fleet, SHOP, first + earliest).await;
    require(
        found == 1 || unsearched > 0,
        "a late history denies an event",
    )?;
    join_all(others).await;
    // The history moves them afterwards.
    sleep(Duration::from_secs(4)).await;
    Ok(())
}

async fn outage(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    let mut pods = fleet.pods();
    if fleet.random.below(3) == 0 {
        pods = vec![fleet.pod(index)];
    }
    let set_down = |is_down| {
        pods.iter()
            .for_each(|it| it.store.is_down.send_modify(|it| *it = is_down))
    };
    set_down(true);
    for _ in 0..3 + fleet.random.below(40) {
        sleep(Duration::from_millis(400)).await;
        require(
            pods.iter().all(|it| it.is_ready()),
            "a gateway is unready in an outage",
        )?;
    }
    set_down(false);
    Ok(())
}

async fn freeze(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    let pod = fleet.pod(index);
    let before = fleet.send(Arc::clone(&pod), (SHOP, HOOK), 2 << 20);
    sleep(fleet.random.millis(0, 300)).await;
    pod.freeze();
    sleep(fleet.random.millis(2_000, 20_000)).await;
    pod.thaw();
    // Senders that have kept their connection don't ask the load balancer. The ring takes no such body.
    let first = fleet.next_number();
    let mut senders = vec![
        before,
        fleet.send(Arc::clone(&pod), (SHOP, HOOK), (1 << 20) + 1),
    ];
    for _ in 0..10 {
        senders.push(fleet.send(Arc::clone(&pod), (SHOP, HOOK), SMALL));
        sleep(Duration::from_millis(100)).await;
        require(
            !pod.choice.accepts_locally(),
            "a gateway offers its local journal while the store works",
        )?;
    }
    join_all(senders).await;
    let ledger = fleet.ledger.lock();
    let refused = ledger.0[first..].iter().find_map(|it| it.refusal.as_ref());
    refused.map_or(Ok(()), |why| {
        Err(format!("a woken gateway refuses an event: {why}"))
    })
}

/// Stops a gateway for good, when its receivers have refused some events.
async fn lose(fleet: &Arc<Fleet>, index: usize, ingestors: &[&str]) {
    fleet.set_services(ServiceState::Down);
    // The ring takes no such body, so these are in this gateway's journal.
    let send = |it| fleet.send(fleet.pod(index), (SHOP, it), (1 << 20) + 1);
    join_all(ingestors.iter().copied().map(send)).await;
    fleet.pod(index).freeze();
    fleet.set_services(ServiceState::Up);
}

async fn loss(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    lose(fleet, index, &[HOOK]).await;
    sleep(fleet.random.millis(0, 18_000)).await;
    fleet.replace(index).await;
    sleep(Duration::from_secs(5)).await;
    Ok(())
}

async fn restart(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    fleet.pod(index).terminate().await;
    sleep(fleet.random.millis(0, 4_000)).await;
    fleet.replace(index).await;
    sleep(Duration::from_secs(5)).await;
    Ok(())
}

async fn stale_catalog(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    let others = [1, 2].map(|it| fleet.pod((index + it) % PODS));
    let set_access = |access| {
        others
            .iter()
            .for_each(|it| it.api.access.send_modify(|it| *it = access))
    };
    let lists = || {
        others
            .iter()
            .map(|it| it.api.lists.load(Relaxed))
            .sum::<usize>()
    };
    set_access([Access::Down, Access::WatchesLag][fleet.random.index(2)]);
    fleet.world().cluster.create_ingestor(SHOP, "new");
    let is_served = || fleet.pod(index).gateway.serves(&path(SHOP, "new"));
    until(5, "a new Ingestor isn't served", is_served).await?;
    let (known, lists_before) = (fleet.next_number(), lists());
    lose(fleet, index, &[HOOK, "new"]).await;
    let arrivals = |number: usize| fleet.ledger.lock().0[number].arrivals.len();
    until(25, "an adopted journal sends nothing", || {
        arrivals(known) > 0
    })
    .await?;
    sleep(Duration::from_secs(6)).await;
    require(lists() == lists_before, "an adoption lists objects")?;
    require(
        arrivals(known + 1) == 0,
        "the events of an unseen Ingestor don't wait",
    )?;
    let problem = || {
        let mut open = others.iter().flat_map(|it| it.stored.open_journals());
        open.find(|it| it.name == journal_name(index))?
            .handle
            .problem()
    };
    require(
        problem().is_some(),
        "nothing shows that an Ingestor is unseen",
    )?;
    set_access(Access::Works);
    until(15, "an Ingestor stays unseen", || {
        arrivals(known + 1) > 0 && problem().is_none()
    })
    .await?;
    // Deleted while the gateway is away, so that its successor finds it only in the journal.
    fleet.world().cluster.delete_ingestor(SHOP, "new");
    fleet.replace(index).await;
    Ok(())
}

async fn many_histories(fleet: &Arc<Fleet>) -> Verdict {
    let names: Vec<_> = (0..40).map(|number| format!("hook-{number}")).collect();
    let cluster = &fleet.world().cluster;
    names
        .iter()
        .for_each(|it| cluster.create_ingestor(SHOP, it));
    let serves_all = |pod: &Arc<Pod>| names.iter().all(|it| pod.gateway.serves(&path(SHOP, it)));
    until(5, "new Ingestors aren't served", || {
        fleet.pods().iter().all(serves_all)
    })
    .await?;
    for _ in 0..2 {
        let senders = names.iter().flat_map(|it| [it; PODS]);
        join_all(senders.map(|it| fleet.send(fleet.pod(0), (SHOP, it), SMALL))).await;
        let number = fleet.new_event(BANK, HOOK);
        fleet.post(&fleet.pod(0), number, SMALL).await;
        let began_at = Instant::now();
        let is_found = search(fleet, BANK, number).await == (1, 0);
        let is_current = began_at.elapsed() < CALM_WAIT;
        require(
            is_found && is_current,
            "one team's Ingestors make another's history late",
        )?;
    }
    names
        .iter()
        .for_each(|it| cluster.delete_ingestor(SHOP, it));
    Ok(())
}

/// Returns in how many histories an event is, and how many events they haven't searched.
async fn search(fleet: &Fleet, team: &str, number: usize) -> (usize, u64) {
    let selection = Selection {
        ingestor: format!("{team}/{HOOK}"),
        contains: Some(event_id(number)),
        ..Selection::default()
    };
    let histories: Vec<_> = fleet
        .pods()
        .iter()
        .map(|it| it.own_journal().handle.history().unwrap())
        .collect();
    let answers = join_all(histories.iter().map(|it| it.search(&selection, None, None))).await;
    let answers = answers.into_iter().map(Result::unwrap);
    answers.fold((0, 0), |(found, unsearched), it| {
        (found + it.events.len(), unsearched + it.progress.unsearched)
    })
}

async fn commands(fleet: &Arc<Fleet>, index: usize) -> Verdict {
    fleet.set_services(ServiceState::Down);
    join_all((0..150).map(|_| fleet.send(fleet.pod(index), (SHOP, HOOK), SMALL))).await;
    let journal = fleet.pod(index).own_journal();
    let history = journal.handle.history().unwrap();
    let letters = journal.dead_letters();
    let (client, level) = (
        fleet.world().cluster.client(&Arc::default()),
        api::session::Level::Resend,
    );
    let scope = Scope::read(&client, SHOP, "developer", level)
        .await
        .unwrap()
        .unwrap();
    let events = history::Undelivered::new(&history, &letters, &scope);
    for outcome in [Outcome::Waiting, Outcome::Failed] {
        let mut request = ListRequest::default();
        request.selection.outcome = Some(outcome);
        let listed = events.list(&request).await.unwrap().events.into_iter();
        let ids: Vec<_> = listed
            .flat_map(|it| it.deliveries)
            .filter_map(|it| it.id)
            .collect();
        require(ids.len() > 10, "few events are listed")?;
        let (request, began_at) = (
            ChangeRequest {
                ids,
                ..ChangeRequest::default()
            },
            Instant::now(),
        );
        let answer = match outcome {
            Outcome::Waiting => events.cancel(&request).await,
            _ => events.retry(&request).await,
        };
        let done = answer
            .unwrap()
            .results
            .into_iter()
            .filter(|it| *it == ChangeResult::Done);
        let is_quick = done.count() == request.ids.len() && began_at.elapsed() < CALM_WAIT;
        require(is_quick, "a command waits for one commit after another")?;
    }
    fleet.set_services(ServiceState::Up);
    Ok(())
}
