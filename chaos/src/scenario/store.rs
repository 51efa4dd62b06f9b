//! Breaks a fleet whose journals are in a store: its gateways are lost or freeze.

use std::time::Duration;

use harness::{clock::Moment, error::Result, report::Bar};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Options, world::World};
use crate::{
    arrivals::{delays, longest_pause, most_within, overtakings},
    bed::forwarding::{DESTINATION, KEYS, Setup, forwarder, unordered},
    figures::{Figures, float},
};

pub const PAUSE_AFTER_LOSS: &str =
    "longest pause of delivery after a gateway is lost with its disk";
const PAUSE_AFTER_FREEZE: &str = "longest pause of delivery after a gateway freezes";
const PAUSE_AFTER_RETURN: &str = "longest pause of delivery after the gateway is back";

const GATEWAYS: usize = 3;

/// As with a cloud's store in the same region. A takeover makes a dozen requests in a row.
const STORE_ROUND_TRIP: Duration = Duration::from_millis(30);

/// The Destination's limit, in requests a second.
pub(super) const RATE: usize = 100;

/// Events a second for each gateway. Together they leave two thirds of [`RATE`] for the backlog of a pause.
pub(super) const STEADY: u32 = 10;

/// Events that a gateway gets within a second before its fault. They exceed [`RATE`], so some wait in its journal.
const BURST: u32 = 250;

/// Indexes of the Ingestors. Only `ring-store` has both.
const ORDERED: usize = 0;
const UNORDERED: usize = 1;

/// Time after which every gateway would have adopted a journal: 10 s without a renewal, and 5 s to the next list.
pub(super) const PAST_ADOPTION: Duration = Duration::from_secs(15);

/// Time in which a woken gateway writes the requests that it was about to write when it froze.
const WAKES_WITHIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Loss,
    Freeze,
}

fn alternating(pairs: usize) -> Vec<Fault> {
    [Fault::Loss, Fault::Freeze].repeat(pairs)
}

impl World {
    /// Starts a fleet whose Destination has a rate limit, with an ordered Ingestor and these further ones.
    async fn start_limited(
        options: &Options,
        name: &str,
        setup: Setup,
        more: &[Value],
    ) -> Result<Self> {
        let entry = json!({ "name": DESTINATION, "key": "body.key", "ordered": true });
        let mut ingestors = vec![forwarder("events", json!({ "destinations": [entry] }))];
        ingestors.extend_from_slice(more);
        let world = Self::start(options, name, setup, &ingestors).await?;
        let limit = json!({ "http": { "rateLimit": { "rate": RATE } } });
        world.forwarding.change_destination(limit).await?;
        Ok(world)
    }

    /// Waits until delivery has caught up, and notes its longest pause since `from`. Returns whether it has.
    async fn measure_pause(&mut self, what: &str, from: Moment) -> bool {
        let has_caught_up = self.catches_up().await;
        let pause = {
            let received = self.forwarding.receiver.received.lock();
            longest_pause(&received.request_times, from, Moment::now())
        };
        self.figures.add_time(what, pause);
        self.figures.note(format!("{what}: {pause:.1?}"));
        has_caught_up
    }

    /// Destroys or freezes a gateway that has a backlog, and brings it back. Returns whether delivery went on.
    async fn lose(&mut self, gateway: usize, freezes: bool) -> Result<bool> {
        let burst = self.forwarding.send_to(gateway, &self.ledger, BURST)?;
        sleep(Duration::from_secs(1)).await;
        let (what, lost_at) = if freezes {
            (
                PAUSE_AFTER_FREEZE,
                self.forwarding.gateway(gateway)?.pause()?,
            )
        } else {
            (PAUSE_AFTER_LOSS, self.forwarding.destroy(gateway)?)
        };
        let ((), went_on) = tokio::join!(burst.stop(), self.measure_pause(what, lost_at));

        let back_at = Moment::now();
        if freezes {
            self.forwarding.gateway(gateway)?.resume()?;
            self.late_repeats_excused
                .push(back_at..back_at.after(WAKES_WITHIN));
        } else {
            self.forwarding.restart(gateway).await?;
        }
        if !went_on {
            return Ok(false);
        }
        if self.forwarding.status(gateway).await?.store.is_some() {
            self.forwarding.until_available(gateway).await?;
        }
        Ok(self.measure_pause(PAUSE_AFTER_RETURN, back_at).await)
    }

    /// Starts the load, and destroys or freezes one gateway after the other, until delivery doesn't go on.
    async fn lose_in_turn(&mut self, faults: &[Fault]) -> Result<()> {
        // A fleet without a store has no link.
        if let Ok(link) = self.forwarding.link() {
            link.set_round_trip(STORE_ROUND_TRIP);
        }
        self.start_loads(STEADY)?;
        self.catches_up().await;
        for (round, fault) in faults.iter().enumerate() {
            let gateway = round % GATEWAYS;
            let freezes = *fault == Fault::Freeze;
            let fault = if freezes { "freezes" } else { "is lost" };
            self.figures
                .note(format!("{round}: gateway-{gateway} {fault}"));
            if !self.lose(gateway, freezes).await? {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn check_order(&mut self) {
        let (ledger, received) = (self.ledger.lock(), self.forwarding.receiver.received.lock());
        let is_leftover = |number: &u64| {
            let arrival = received.arrivals.get(number);
            let mut spans = self.leftovers_arrive.iter();
            arrival.is_some_and(|it| spans.any(|span| span.contains(&it.first_at)))
        };
        let ordered = ledger.since(0).filter(|(_, it)| it.target == ORDERED);
        let groups: [Vec<_>; 2] = ordered.partition(|(number, _)| is_leftover(number)).into();
        let verdicts = groups.into_iter().flat_map(|events| {
            overtakings(
                events.into_iter(),
                &received,
                KEYS,
                &self.late_repeats_excused,
            )
        });
        let overtakings: Vec<_> = verdicts.flatten().collect();
        let what = "events that overtake an earlier one of their key";
        self.figures.add_count(what, overtakings.len());
        self.figures.require(what, "", Bar::max(0.0));
        for example in overtakings.iter().take(5) {
            self.figures.note(example);
        }
    }

    pub(super) fn check_order_and_rate(&mut self) {
        self.check_order();
        let received = self.forwarding.receiver.received.lock();
        // Requests reach the receiver after different delays, so the check spans several periods. Each local and each
        // stored journal may have one more.
        let allowed = 5 * RATE * 102 / 100 + 2 * GATEWAYS;
        let what = "most requests within five seconds, with `rate: 100`";
        let most = most_within(&received.request_times, Duration::from_secs(5));
        self.figures.add_count(what, most);
        self.figures.require(what, "", Bar::max(float(allowed)));
    }
}

pub(super) async fn gateway_loss(options: &Options) -> Result<Figures> {
    let setup = Setup {
        has_store: !options.too_strong,
        ..Setup::default()
    };
    let world = World::start_limited(options, "gateway-loss", setup, &[]).await?;
    measure_pauses(world, &alternating(options.pick(10, 1)), Bar::max(20_000.0)).await
}

pub(super) async fn gateway_loss_with_ring(options: &Options) -> Result<Figures> {
    let setup = Setup {
        has_ring: true,
        ..Setup::default()
    };
    let world = World::start_limited(options, "ring-loss", setup, &[]).await?;
    // For ten minutes after a freeze, a gateway gives no permits. So a freeze is each one's last fault.
    let mut faults = vec![Fault::Loss; options.pick(9, 1)];
    faults.extend([Fault::Freeze].repeat(options.pick(GATEWAYS, 1)));
    measure_pauses(world, &faults, Bar::max(6_000.0).and_p50(5_000.0)).await
}

/// All events are ordered, so the receiver gets none while a journal has no holder.
async fn measure_pauses(mut world: World, faults: &[Fault], goal: Bar) -> Result<Figures> {
    world.lose_in_turn(faults).await?;
    for what in [PAUSE_AFTER_LOSS, PAUSE_AFTER_FREEZE, PAUSE_AFTER_RETURN] {
        world.figures.goal(what, "ms", goal);
    }
    world.finish().await;
    world.check_order_and_rate();
    Ok(world.figures)
}

pub(super) async fn with_ring(options: &Options) -> Result<Figures> {
    let setup = Setup {
        has_ring: true,
        ..Setup::default()
    };
    let more = [forwarder("unordered", unordered())];
    let mut world = World::start_limited(options, "ring-store", setup, &more).await?;
    world.start_loads(STEADY)?;
    world.check_ring_is_used().await?;
    world.lose_in_turn(&alternating(options.pick(3, 1))).await?;
    world.check_ring_is_used().await?;
    for (target, kind) in [(ORDERED, "ordered"), (UNORDERED, "unordered")] {
        let what = format!("delay of an {kind} event while gateways are lost or freeze");
        let (ledger, received) = (
            world.ledger.lock(),
            world.forwarding.receiver.received.lock(),
        );
        let events = ledger.since(0).filter(|(_, it)| it.target == target);
        world.figures.add(&what, delays(events, &received));
        world.figures.goal(&what, "ms", Bar::NONE);
    }

    // The senders of the lost gateways were refused.
    world.ledger.lock().rejections.clear();
    world.lose_volume_in_outage().await?;

    world.forwarding.fleet.until_ring_is_complete().await?;
    world
        .repeat_at_all(UNORDERED, options.pick(500, 100), "after the faults")
        .await?;
    world.finish().await;
    world.check_order_and_rate();
    Ok(world.figures)
}
