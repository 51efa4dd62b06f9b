//! Sends events to several gateways that forward them, and counts what arrives.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use futures::{StreamExt as _, future::join_all};
use harness::{
    clock::Moment,
    error::Result,
    ledger::{Ledger, SharedLedger},
    report::Bar,
    sender::{HttpClient, Load},
};
use serde_json::Value;
use tokio::time::sleep;

use super::Options;
use crate::{
    arrivals::{overdue, report_lost_and_repeated},
    bed::{
        fleet::hooks_of,
        forwarding::{ForwardingFleet, KEYS, Setup, body},
    },
    figures::{Figures, float},
};

/// Longest wait for events: several times the 20 s in which a stored journal moves.
pub(super) const ARRIVED_WITHIN: Duration = Duration::from_secs(90);

/// Deliveries that [`World::repeat_at_all`] has under way: enough to share commits, too few to overload two CPUs.
const REPEATS_AT_ONCE: usize = 16;

/// Time for which a stopping gateway still gets requests, as from a load balancer.
const BALANCER_LAG: Duration = Duration::from_secs(2);

/// Flag with which a stopping gateway outlasts [`BALANCER_LAG`].
pub(super) const SHUTDOWN_DELAY: &str = "--shutdown-delay=5s";

/// A fleet with its senders.
pub(super) struct World {
    pub(super) forwarding: ForwardingFleet,
    pub(super) ledger: SharedLedger,
    pub(super) figures: Figures,
    /// The times in which the manual lets an ordered event arrive again after a newer one.
    pub(super) late_repeats_excused: Vec<Range<Moment>>,
    /// The times in which a region delivers what a recovery has left there. Those events keep only their own order.
    pub(super) leftovers_arrive: Vec<Range<Moment>>,
    /// Steady load of each gateway that has one, by its number.
    loads: BTreeMap<usize, Load>,
}

impl World {
    /// Starts a fleet with these Ingestors, which get a load's events in turn.
    pub(super) async fn start(
        options: &Options,
        name: &str,
        setup: Setup,
        ingestors: &[Value],
    ) -> Result<Self> {
        let (dir, figures) = (options.scratch.join(name), Figures::new(name));
        let starting = ForwardingFleet::start(&dir, options.binary.clone(), setup);
        let mut forwarding = Box::pin(starting).await?;
        let mut targets = Vec::new();
        for manifest in ingestors {
            targets.push(forwarding.create_from(manifest).await?);
        }
        Ok(Self {
            forwarding,
            ledger: SharedLedger::new(Ledger::new(targets).into()),
            figures,
            late_repeats_excused: Vec::new(),
            leftovers_arrive: Vec::new(),
            loads: BTreeMap::new(),
        })
    }

    /// Starts a steady load on each gateway that has none.
    pub(super) fn start_loads(&mut self, per_second: u32) -> Result<()> {
        let all = 0..self.forwarding.fleet.gateways().count();
        let idle: Vec<_> = all.filter(|it| !self.loads.contains_key(it)).collect();
        for gateway in idle {
            let load = self.forwarding.send_to(gateway, &self.ledger, per_second)?;
            self.loads.insert(gateway, load);
        }
        Ok(())
    }

    /// Stops a gateway's load after [`BALANCER_LAG`], and waits for the last answers.
    pub(super) async fn leave_balancer(&mut self, gateway: usize) {
        sleep(BALANCER_LAG).await;
        if let Some(load) = self.loads.remove(&gateway) {
            load.stop().await;
        }
    }

    pub(super) async fn stop_loads(&mut self) {
        join_all(self.loads.values().map(Load::stop)).await;
        self.loads.clear();
    }

    /// Waits for two seconds, and then for all events that are acknowledged by then. Returns whether they came.
    pub(super) async fn catches_up(&mut self) -> bool {
        sleep(Duration::from_secs(2)).await;
        let stuck = overdue(&self.ledger, &[&self.forwarding.receiver], ARRIVED_WITHIN).await;
        let has_caught_up = stuck.is_none();
        self.figures.check("delivery catches up by itself", stuck);
        has_caught_up
    }

    /// Sends each of so many deliveries for one Ingestor to all gateways, and requires that the receiver gets as many
    /// requests. No load may run meanwhile.
    pub(super) async fn repeat_at_all(
        &mut self,
        target: usize,
        deliveries: usize,
        case: &str,
    ) -> Result<()> {
        let hooks = self.forwarding.fleet.gateways().map(|it| hooks_of(it));
        let hooks = hooks.collect::<Result<Vec<_>>>()?;
        let (http, first) = (HttpClient::default(), self.ledger.lock().sent());
        let refusals: Vec<_> = futures::stream::iter(0..deliveries)
            .map(|_| send_to_all(&http, &hooks, &self.ledger, target))
            .buffer_unordered(REPEATS_AT_ONCE)
            .collect()
            .await;
        for refusal in refusals {
            self.figures
                .check("every gateway acknowledges a repeated delivery", refusal);
        }
        self.catches_up().await;
        // A repeat could come after the last first arrival.
        sleep(Duration::from_secs(1)).await;

        let received = self.forwarding.receiver.received.lock();
        let arrivals = received
            .arrivals
            .iter()
            .filter(|(number, _)| **number >= first);
        let requests: u32 = arrivals.map(|(_, arrival)| arrival.times).sum();
        let what = format!(
            "requests at the service for {deliveries} deliveries that are each sent to all gateways, {case}"
        );
        let exactly = Bar {
            min: Some(float(deliveries)),
            ..Bar::max(float(deliveries))
        };
        self.figures.add(&what, [f64::from(requests)]);
        self.figures.require(&what, "", exactly);
        Ok(())
    }

    /// Waits for all members, and checks that they hand over events of the running load.
    pub(super) async fn check_ring_is_used(&mut self) -> Result<()> {
        self.forwarding.fleet.until_ring_is_complete().await?;
        let before = self.forwarding.fleet.ring_events("handed_over").await?;
        self.catches_up().await;
        let after = self.forwarding.fleet.ring_events("handed_over").await?;
        let unused = (after == before).then(|| "no event was handed over".to_owned());
        self.figures.check("the gateways use the ring", unused);
        Ok(())
    }

    /// Stops the load, and counts the events that were lost or repeated.
    pub(super) async fn finish(&mut self) {
        self.stop_loads().await;
        self.catches_up().await;
        let (ledger, received) = (self.ledger.lock(), self.forwarding.receiver.received.lock());
        report_lost_and_repeated(&mut self.figures, &ledger, &received);
        self.figures
            .note(format!("not acknowledged: {:?}", ledger.rejections));
        for gateway in self.forwarding.fleet.gateways() {
            self.figures
                .check("no gateway ended by itself", gateway.unexpected_exit());
        }
    }

    /// Checks that no request was refused since the last call. `step` says what has happened meanwhile.
    pub(super) fn check_none_refused(&mut self, step: &str) {
        let refused = std::mem::take(&mut self.ledger.lock().rejections);
        let violation = (!refused.is_empty()).then(|| format!("{step}: {refused:?}"));
        self.figures.check("every sender gets 2xx", violation);
    }
}

/// Sends one delivery to each of `hooks`: at once if its number is even, or else after each answer, as a retry comes.
/// Returns the first refusal.
async fn send_to_all(
    http: &HttpClient,
    hooks: &[String],
    ledger: &SharedLedger,
    target: usize,
) -> Option<String> {
    let (number, name) = ledger.lock().send_to(target, Moment::now());
    let urls: Vec<_> = hooks.iter().map(|it| format!("{it}{name}")).collect();
    let at_once = if number.is_multiple_of(2) {
        urls.len()
    } else {
        1
    };
    let mut answers = Vec::new();
    for group in urls.chunks(at_once) {
        let requests = group
            .iter()
            .map(|url| http.send_body(url, number, body(number % KEYS).into()));
        answers.extend(join_all(requests).await);
    }
    let refusal = answers.into_iter().flatten().next();
    ledger.lock().answer(number, Moment::now(), refusal.clone());
    refusal
}
