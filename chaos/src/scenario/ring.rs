//! Repeats deliveries at all gateways of a ring, and then kills, freezes and retires its members under load.

use std::time::Duration;

use harness::{clock::Moment, error::Result, process::flag, report::Bar};
use serde_json::json;
use tokio::time::sleep;

use super::{
    Options,
    world::{SHUTDOWN_DELAY, World},
};
use crate::{
    bed::forwarding::{DESTINATION, Setup, forwarder, unordered},
    command,
    figures::Figures,
};

const GATEWAYS: usize = 3;

/// What distinguishes the Ingestors, in their order.
const CASES: [&str; 2] = ["without `response.after`", "with `response.after`"];

/// Time that a kubelet takes to restart a dead container.
const KILLED_FOR: Duration = Duration::from_secs(2);

/// A sender's timeout, so that a request which waits for the frozen gateway counts as refused.
const FROZEN_FOR: Duration = Duration::from_secs(10);

pub(super) async fn ring(options: &Options) -> Result<Figures> {
    let setup = Setup {
        gateways: GATEWAYS,
        has_store: false,
        has_ring: !options.too_strong,
        flags: vec![SHUTDOWN_DELAY.to_owned()],
        ..Setup::default()
    };
    let mut awaited = forwarder("awaited", unordered());
    awaited["spec"]["source"]["webhook"]["response"] = json!({ "after": DESTINATION });
    let ingestors = [forwarder("events", unordered()), awaited];
    let mut world = World::start(options, "ring", setup, &ingestors).await?;
    if options.too_strong {
        repeat_deliveries(&mut world, options).await?;
        return Ok(world.figures);
    }
    world.forwarding.fleet.until_ring_is_complete().await?;
    repeat_deliveries(&mut world, options).await?;

    let (rate, first) = (options.pick(100, 20), world.ledger.lock().sent());
    for round in 0..options.pick(20, 2) {
        world.start_loads(rate)?;
        break_member(&mut world, round).await?;
    }
    report_waits(&mut world, first);

    world.start_loads(rate)?;
    retire_last(&mut world, options).await?;
    world.finish().await;
    world.check_none_refused("a gateway retires");
    Ok(world.figures)
}

async fn repeat_deliveries(world: &mut World, options: &Options) -> Result<()> {
    for (target, case) in CASES.into_iter().enumerate() {
        world
            .repeat_at_all(target, options.pick(10_000, 300), case)
            .await?;
    }
    Ok(())
}

/// Kills or freezes a gateway, and waits until it is a member again. Its own senders leave first, so that every
/// refusal is another gateway's. It still owns a third of the others' events.
async fn break_member(world: &mut World, round: usize) -> Result<()> {
    let (number, freezes) = (round % GATEWAYS, round % 2 == 1);
    let fault = if freezes { "freezes" } else { "is killed" };
    let step = format!("{round}: gateway-{number} {fault}");
    world.leave_balancer(number).await;
    // Otherwise each fault would come just after the answers to the last requests.
    sleep(Duration::from_millis(rand::random_range(0..100))).await;
    world.figures.note(&step);
    let fallbacks_before = world.forwarding.fleet.ring_events("fallback").await?;
    let gateway = world.forwarding.gateway(number)?;
    if freezes {
        gateway.pause()?;
        sleep(FROZEN_FOR).await;
        gateway.resume()?;
        let fallbacks = world.forwarding.fleet.ring_events("fallback").await?;
        let missed = (fallbacks == fallbacks_before).then(|| step.clone());
        world.figures.check("each freeze hits a hand-over", missed);
    } else {
        gateway.kill()?;
        sleep(KILLED_FOR).await;
        world.forwarding.restart(number).await?;
    }
    world.forwarding.fleet.until_ring_is_complete().await?;
    world.check_none_refused(&step);
    Ok(())
}

fn report_waits(world: &mut World, first: u64) {
    let ledger = world.ledger.lock();
    for (target, case) in CASES.into_iter().enumerate() {
        let what = format!("a sender's wait while another gateway is killed or freezes, {case}");
        let events = ledger.since(first).filter(|(_, it)| it.target == target);
        let waits = events.filter_map(|(_, it)| it.wait_millis());
        world.figures.add(&what, waits);
        world.figures.goal(&what, "ms", Bar::NONE);
    }
}

/// Retires a gateway while the others keep their load. Then deletes its volume, so whatever it has kept is lost.
async fn retire_last(world: &mut World, options: &Options) -> Result<()> {
    let last = GATEWAYS - 1;
    let (flags, began_at) = (
        [flag("data-dir", &world.forwarding.volume(last))],
        Moment::now(),
    );
    let retiring = command::run(&options.binary, "retire --timeout=1m", &flags);
    let (retired, ()) = tokio::join!(retiring, world.leave_balancer(last));
    let failure = retired.err().map(|error| error.chain());
    world.figures.check("`retire` finishes under load", failure);
    let what = format!("time that `retire` takes under load, with `{SHUTDOWN_DELAY}`");
    world.figures.add_time(&what, began_at.elapsed());
    world.figures.goal(&what, "ms", Bar::NONE);
    world.forwarding.destroy(last)?;
    world.catches_up().await;
    Ok(())
}
