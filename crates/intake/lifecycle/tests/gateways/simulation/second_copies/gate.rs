//! Plays the scenes that decide which events need a second copy.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    super::{
        Verdict,
        cluster::{
            AUDIT, BANK, BOT, COMMAND, HOOK, ONCE, ORDERS, PAIR, SERVICE, SHARED, STEADY, UNKEPT,
        },
        fleet::{Fleet, LOCAL_ANSWERS, until},
        network::RingFault,
        pod::PODS,
        require,
        traffic::{SMALL, ServiceState},
    },
    EVENTS, NEWS_TAKE, begin_outage, create_ingestor, cut_off, judge, lose_and_judge,
    require_none_refused, require_of_all, send_many, send_one, sent, share,
};

/// Far less than the 0.7 s for which a gateway may wait for a delivery.
const QUICK: Duration = Duration::from_millis(200);

async fn send_for(fleet: &Arc<Fleet>, time: Duration, ingestors: &[&str]) {
    tokio::select! {
        biased;
        () = sleep(time) => {}
        never = fleet.send_steadily(ingestors, false) => never,
    }
    // The last senders get their responses.
    sleep(Duration::from_secs(1)).await;
}

fn require_answers(fleet: &Fleet, result: &str, count: usize) -> Verdict {
    let counts = [&[result][..], &LOCAL_ANSWERS].map(|it| fleet.local_answers(it));
    let rule = format!("{counts:?} are counted as {result} and in all, and not {count}");
    require(counts == [count as u64; 2], &rule)
}

fn require_no_copy(fleet: &Fleet) -> Verdict {
    require_of_all(fleet, "an event gets a needless copy", |it| {
        it.copy_calls == 0
    })
}

pub(super) async fn working_store(fleet: &Arc<Fleet>) -> Verdict {
    share(fleet).await;
    fleet.set_services(ServiceState::Down);
    send_for(fleet, Duration::from_secs(8), &[HOOK, ORDERS, SHARED]).await;
    require_none_refused(fleet)?;
    require_answers(fleet, "copied", 0)?;
    require_no_copy(fleet)?;
    judge(fleet).await
}

/// Ordered events stay in the local journals when the store returns, so they meet a later loss too.
pub(super) async fn loss(fleet: &Arc<Fleet>, is_after_outage: bool) -> Verdict {
    fleet.set_services(ServiceState::Down);
    begin_outage(fleet).await?;
    // From now on, each gateway knows that its queues fail.
    for ingestor in [HOOK, UNKEPT] {
        join_all((0..PODS).map(|index| send_one(fleet, index, ingestor))).await;
    }
    sleep(NEWS_TAKE).await;
    let first = fleet.next_number();
    send_for(fleet, Duration::from_secs(10), &[HOOK, ORDERS, UNKEPT]).await;
    require_none_refused(fleet)?;
    let were_counted = require_answers(fleet, "copied", fleet.next_number());
    if is_after_outage {
        fleet.set_store_down(false);
        sleep(fleet.random.millis(0, 20_000)).await;
    }
    lose_and_judge(fleet, &[fleet.random.index(PODS)]).await?;
    require_of_all(fleet, "an event has not one copy", |it| it.copy_calls == 1)?;
    let rule = "a sender waits for a delivery that can't come";
    let ledger = fleet.ledger.lock();
    ledger.require(first, rule, |it| it.waited < QUICK)?;
    were_counted
}

/// The Destination in `response.after` causes no copy anyway, so there is a second one.
pub(super) async fn reply(fleet: &Fleet) -> Verdict {
    let cluster = &fleet.world().cluster;
    cluster.create_ingestor(BANK, BOT);
    cluster.set_destinations(BOT, &[SERVICE, AUDIT]);
    run_commands(fleet, BOT).await
}

pub(super) async fn command(fleet: &Fleet) -> Verdict {
    create_ingestor(fleet, COMMAND).await;
    run_commands(fleet, COMMAND).await
}

pub(super) async fn subscribers_command(fleet: &Fleet) -> Verdict {
    share(fleet).await;
    fleet.world().cluster.set_destinations(STEADY, &[ONCE]);
    run_commands(fleet, SHARED).await
}

/// The last command comes when its gateway has no peer.
async fn run_commands(fleet: &Fleet, ingestor: &str) -> Verdict {
    fleet.set_services(ServiceState::Slow);
    begin_outage(fleet).await?;
    for index in 0..PODS {
        send_one(fleet, index, ingestor).await;
        sleep(NEWS_TAKE).await;
    }
    require_of_all(fleet, "a command runs twice, or never", |it| {
        it.is_command && it.arrivals.len() == 1
    })?;
    cut_off(fleet, &[1, 2], RingFault::Rejects);
    send_one(fleet, 0, ingestor).await;
    sleep(NEWS_TAKE).await;
    require_none_refused(fleet)?;
    require_answers(fleet, "exempt", PODS + 1)?;
    judge(fleet).await
}

pub(super) async fn quick_service(fleet: &Arc<Fleet>) -> Verdict {
    create_ingestor(fleet, PAIR).await;
    begin_outage(fleet).await?;
    send_for(fleet, Duration::from_secs(10), &[HOOK, UNKEPT, PAIR]).await;
    require_none_refused(fleet)?;
    require_no_copy(fleet)?;
    require_answers(fleet, "finished", fleet.next_number())?;
    require_of_all(fleet, "a sender waits after the delivery", |it| {
        it.waited < QUICK
    })?;
    lose_and_judge(fleet, &[fleet.random.index(PODS)]).await
}

/// Sends events to one gateway in an outage, and destroys its volume.
async fn send_and_lose(fleet: &Fleet, ingestor: &str, services: ServiceState) -> Verdict {
    fleet.set_services(services);
    begin_outage(fleet).await?;
    let index = fleet.random.index(PODS);
    send_many(fleet, index, ingestor).await;
    require_none_refused(fleet)?;
    lose_and_judge(fleet, &[index]).await
}

pub(super) async fn second_destination(fleet: &Fleet) -> Verdict {
    create_ingestor(fleet, PAIR).await;
    send_and_lose(fleet, PAIR, ServiceState::AuditHangs).await
}

pub(super) async fn dead_letters(fleet: &Fleet) -> Verdict {
    send_and_lose(fleet, HOOK, ServiceState::Picky).await
}

pub(super) async fn shared(fleet: &Fleet) -> Verdict {
    share(fleet).await;
    send_and_lose(fleet, SHARED, ServiceState::Down).await?;
    require_of_all(fleet, "a sender waits for a fan-out", |it| {
        it.waited < QUICK
    })
}

/// After a power cut, the gateway doesn't know what became of the first attempt.
pub(super) async fn repeat_after_refusal(fleet: &Fleet, has_power_cut: bool) -> Verdict {
    fleet.set_services(ServiceState::Down);
    begin_outage(fleet).await?;
    cut_off(fleet, &[1, 2], RingFault::Rejects);
    let number = send_one(fleet, 0, HOOK).await;
    let is_acknowledged = || sent(fleet, number).acknowledged_at.is_some();
    require(!is_acknowledged(), "a lone gateway promises")?;
    cut_off(fleet, &[], RingFault::Rejects);
    if has_power_cut {
        let pod = fleet.pod(0);
        pod.freeze();
        fleet.start_again(0, pod.volume.after_power_cut()).await;
        until(60, "a gateway stays unready", || fleet.pod(0).is_ready()).await?;
    }
    sleep(NEWS_TAKE).await;
    fleet.post(&fleet.pod(0), number, SMALL).await;
    require(is_acknowledged(), "a repeat is refused")?;
    lose_and_judge(fleet, &[0]).await
}

/// Repeats finished and copied events while others wait in their journal, during the outage and after it.
pub(super) async fn needless_repeats(fleet: &Fleet) -> Verdict {
    begin_outage(fleet).await?;
    let finished = send_many(fleet, 0, HOOK).await;
    fleet.set_services(ServiceState::Down);
    send_many(fleet, 0, HOOK).await;
    send_many(fleet, 0, ORDERS).await;
    for is_store_down in [true, false] {
        fleet.set_store_down(is_store_down);
        sleep(NEWS_TAKE).await;
        for number in 0..3 * EVENTS {
            fleet.post(&fleet.pod(0), number, SMALL).await;
            let copies = usize::from(!finished.contains(&number));
            let event = sent(fleet, number);
            let rule = format!("a repeat causes a needless copy: {number}, {event:?}");
            require(event.copy_calls == copies, &rule)?;
        }
    }
    require_none_refused(fleet)?;
    judge(fleet).await
}

pub(super) async fn lone_gateway(fleet: &Fleet) -> Verdict {
    for index in (1..PODS).rev() {
        fleet.pod(index).terminate().await;
        fleet.remove_pod();
    }
    fleet.settle().await?;
    begin_outage(fleet).await?;
    let quick = send_one(fleet, 0, HOOK).await;
    fleet.set_services(ServiceState::Down);
    for ingestor in [HOOK, ORDERS] {
        let event = sent(fleet, send_one(fleet, 0, ingestor).await);
        require(event.refusal.is_some(), "a lone gateway promises")?;
    }
    sleep(NEWS_TAKE).await;
    require(fleet.pod(0).is_ready(), "a lone gateway is unready")?;
    judge(fleet).await?;
    require_of_all(fleet, "a refusal discards an event", |it| {
        it.arrivals.len() == 1
    })?;
    let is_acknowledged = sent(fleet, quick).refusal.is_none();
    require(is_acknowledged, "a delivered event is refused")?;
    let counts = LOCAL_ANSWERS.map(|it| fleet.local_answers(&[it]));
    require(counts == [1, 0, 2, 0], "a refusal isn't counted")
}
