//! Takes the store away from a ring of gateways, whose 2xx then needs the event delivered or on two volumes.

use std::{ops::Range, time::Duration};

use cluster::store::Link;
use harness::{clock::Moment, error::Result, report::Bar};
use http::StatusCode;
use tokio::time::sleep;

use super::{
    Options,
    store::{PAST_ADOPTION, STEADY},
    world::{ARRIVED_WITHIN, World},
};
use crate::{
    arrivals::{longest_pause, overdue_among},
    bed::forwarding::{Setup, forwarder, unordered},
    figures::{Figures, float},
};

pub const SENDERS_WAIT: &str = "a sender's wait while the store is away";
const WAIT_ONCE_KNOWN: &str = "a sender's wait once all gateways know of the outage";
const ARRIVE_TWICE: &str = "events that arrive twice, against those sent during an outage";
const TWICE_ONCE_KNOWN: &str = "the same, only of the events sent once all gateways know of it";

const GATEWAYS: usize = 3;

/// Events a second for each gateway, so that the fleet gets 200.
const RATE: u32 = 67;

/// Time for which a lone gateway gets events. At [`STEADY`], that makes 30.
const ALONE_FOR: Duration = Duration::from_secs(3);

/// The values of `result` in `zen_fabric_gateway_local_answers_total`.
const LOCAL_ANSWERS: [&str; 4] = ["finished", "copied", "refused", "exempt"];

/// The events that were sent during one outage, by their numbers.
struct Outage {
    /// Sent before the last gateway knew of it.
    early: Range<u64>,
    known: Range<u64>,
}

impl World {
    /// Takes the store away for a time, and waits until all gateways have their journals again.
    async fn pass_outage(&mut self, begin: fn(&Link), length: Duration) -> Result<Outage> {
        let (began_at, first) = (Moment::now(), self.ledger.lock().sent());
        begin(self.forwarding.link()?);
        self.forwarding.until_outage_is_known().await?;
        let (known_after, first_known) = (began_at.elapsed(), self.ledger.lock().sent());
        self.figures
            .note(format!("all gateways know after {known_after:.1?}"));
        sleep(length.saturating_sub(known_after)).await;
        let pause = {
            let received = self.forwarding.receiver.received.lock();
            longest_pause(&received.request_times, began_at, Moment::now())
        };
        let stalled = (pause > length / 2).then(|| format!("none for {pause:?}"));
        self.figures.check("new events arrive meanwhile", stalled);

        let end = self.ledger.lock().sent();
        self.forwarding.link()?.mend();
        for gateway in 0..GATEWAYS {
            self.forwarding.until_available(gateway).await?;
        }
        Ok(Outage {
            early: first..first_known,
            known: first_known..end,
        })
    }

    /// Returns how many of these events have arrived more than once.
    fn repeated(&self, numbers: &Range<u64>) -> usize {
        let received = self.forwarding.receiver.received.lock();
        let repeated = received.arrivals.iter().filter(|(_, it)| it.times > 1);
        repeated
            .filter(|(number, _)| numbers.contains(number))
            .count()
    }

    /// Adds the figures of an outage. It also repeats events from before it, whose deliveries the store hadn't
    /// recorded. So all repeats count from `first` on, which is where the last call has ended. Returns the next `first`.
    fn measure_outage(&mut self, outage: &Outage, first: u64) -> u64 {
        let Outage { early, known } = outage;
        let end = self.ledger.lock().sent();
        let [all, of_early, of_known] = [&(first..end), early, known].map(|it| self.repeated(it));
        let sent = (early.start..known.end).count();
        self.figures.note(format!(
            "{sent} events were sent in it, and {all} arrive twice: {of_early} of the {} before it was known, and {of_known} of the {} after that",
            early.clone().count(),
            known.clone().count()
        ));
        self.figures
            .add(ARRIVE_TWICE, [100.0 * float(all) / float(sent.max(1))]);
        let sent = known.clone().count();
        self.figures.add(
            TWICE_ONCE_KNOWN,
            [100.0 * float(of_known) / float(sent.max(1))],
        );
        let ledger = self.ledger.lock();
        let events = ledger
            .since(known.start)
            .take_while(|(number, _)| known.contains(number));
        let waits = events.filter_map(|(_, it)| it.wait_millis());
        self.figures.add(WAIT_ONCE_KNOWN, waits);
        end
    }

    async fn report_local_answers(&mut self) -> Result<()> {
        for result in LOCAL_ANSWERS {
            let what = format!("answers for events that only a local journal had: `{result}`");
            let answers = self.forwarding.fleet.local_answers(result).await?;
            self.figures
                .add_count(&what, usize::try_from(answers).unwrap_or(usize::MAX));
            self.figures.goal(&what, "", Bar::NONE);
        }
        Ok(())
    }

    /// Takes the store and the receiver away under the running load, so that only second copies protect its events.
    /// Then destroys one gateway with its volume, and kills another. Ends with all of them back, and without a load.
    pub(super) async fn lose_volume_in_outage(&mut self) -> Result<()> {
        let (destroyed, killed, lone) = (0, 1, 2);
        self.figures
            .note("the receiver is down, and the store refuses");
        self.forwarding.receiver.kill();
        self.forwarding.link()?.refuse();
        sleep(PAST_ADOPTION).await;
        self.stop_loads().await;
        self.check_none_refused("the store refuses");

        let local = self.forwarding.local_waiting(destroyed).await?;
        self.figures.note(format!(
            "gateway-{destroyed} is lost with {local} local events, and gateway-{killed} is killed"
        ));
        let harmless = (local == 0).then(|| "it has none".to_owned());
        self.figures
            .check("the lost volume has local events", harmless);
        self.forwarding.destroy(destroyed)?;
        self.forwarding.gateway(killed)?.kill()?;
        let refused = self.check_lone_gateway_refuses(lone).await?;

        self.forwarding.link()?.mend();
        for gateway in [destroyed, killed] {
            self.forwarding.restart(gateway).await?;
        }
        for gateway in 0..GATEWAYS {
            self.forwarding.until_available(gateway).await?;
        }
        self.forwarding.receiver.restart()?;
        self.catches_up().await;
        let missing = overdue_among(
            refused.collect(),
            &[&self.forwarding.receiver],
            ARRIVED_WITHIN,
        )
        .await;
        self.figures
            .check("what a lone gateway has refused still arrives", missing);
        Ok(())
    }

    /// Returns the numbers of the events that it has sent to the gateway.
    async fn check_lone_gateway_refuses(&mut self, gateway: usize) -> Result<Range<u64>> {
        let first = self.ledger.lock().sent();
        let load = self.forwarding.send_to(gateway, &self.ledger, STEADY)?;
        sleep(ALONE_FOR).await;
        load.stop().await;
        let mut ledger = self.ledger.lock();
        let (sent, refusals) = (
            ledger.sent() - first,
            std::mem::take(&mut ledger.rejections),
        );
        let unavailable = refusals.get(&StatusCode::SERVICE_UNAVAILABLE.to_string());
        let wrong = (unavailable != Some(&sent)).then(|| format!("of {sent}: {refusals:?}"));
        self.figures.check(
            "a lone gateway answers 503 for what it can't deliver",
            wrong,
        );
        Ok(first..ledger.sent())
    }
}

pub(super) async fn store_away(options: &Options) -> Result<Figures> {
    let flags = options
        .too_strong
        .then(|| "--store-mode=require".to_owned());
    let setup = Setup {
        has_ring: true,
        flags: flags.into_iter().collect(),
        ..Setup::default()
    };
    let ingestors = [forwarder("events", unordered())];
    let mut world = World::start(options, "store-away", setup, &ingestors).await?;
    world.forwarding.fleet.until_ring_is_complete().await?;
    world.start_loads(RATE)?;
    // By then, the first gateway has listed the heads of the others.
    sleep(Duration::from_secs(6)).await;
    let epochs = world.forwarding.epochs().await?;
    let unknown = (epochs.len() != GATEWAYS).then(|| format!("{epochs:?}"));
    world.figures.check("each gateway has a journal", unknown);

    let first = world.ledger.lock().sent();
    let (length, mut first_unmeasured) = (Duration::from_secs(options.pick(60, 15)), 0);
    let faults: [(_, fn(&Link)); 2] = [("is silent", Link::silence), ("refuses", Link::refuse)];
    for (fault, begin) in faults {
        world
            .figures
            .note(format!("the store {fault} for {length:?}"));
        let outage = world.pass_outage(begin, length).await?;
        sleep(PAST_ADOPTION).await;
        let now = world.forwarding.epochs().await?;
        let changed = (now != epochs).then(|| format!("{epochs:?} became {now:?}"));
        world.figures.check("no epoch changes", changed);
        first_unmeasured = world.measure_outage(&outage, first_unmeasured);
    }
    world.finish().await;
    world.check_none_refused("the store is away");
    world.report_local_answers().await?;

    let ledger = world.ledger.lock();
    let waits = ledger.since(first);
    let waits = waits.filter_map(|(_, it)| it.wait_millis());
    world.figures.add(SENDERS_WAIT, waits);
    world.figures.goal(SENDERS_WAIT, "ms", Bar::max(4_000.0));
    drop(ledger);
    world.figures.goal(WAIT_ONCE_KNOWN, "ms", Bar::p99(1_000.0));
    // The writes that stall at its start succeed later, so this share depends on the outage's length.
    world.figures.goal(ARRIVE_TWICE, "%", Bar::NONE);
    world.figures.goal(TWICE_ONCE_KNOWN, "%", Bar::max(1.0));
    Ok(world.figures)
}
