//! Runs a drill that stops all gateways of a region while events wait in them, and recovers those in another region.
//!
//! It sends nothing while the gateways are down: it measures the recovery, and not the failover of senders.

use std::{cell::Cell, time::Duration};

use kube::Client;
use serde_json::{Value, json};

use super::{
    Drill, POLL_INTERVAL,
    fixture::Fixture,
    gateway_pod::GatewayPod,
    judge::{Timeline, format_duration, millis},
    region::{self, RegionNames},
    report::Report,
    traffic::Traffic,
};
use admin::{
    journals::{self, StoreStatus},
    recovery::{Phase, Request, Selector, Source, Step},
};
use command::{
    Failure, Streams,
    cluster::{self, escape_query, text_at},
    output::printable,
};
use locate::{admin_pods, fleet::FleetClient};
use operate::{
    check::{Finding, finding},
    recover::{
        driver::{Driver, Link, new_request},
        moved,
    },
};
use ops::{kube::failure::Failure as ApiFailure, shutdown::Signals};

/// Number of events that wait when the gateways stop.
const BACKLOG: usize = 200;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "--kind region-loss stops all gateways of {0}, so its real senders are refused and its real events wait. Take it out of DNS, and add --accept-outage"
    )]
    Outage(String),
    #[error("the namespace {0} must have exactly one StatefulSet of gateways")]
    NoStatefulSet(String),
    #[error("the gateways of {other} can't recover from {home}: {why}")]
    NoExternalStore {
        home: String,
        other: String,
        why: String,
    },
    #[error(
        "something has scaled the gateways up again, so nothing is known about a recovery: pause the GitOps tool for the drill"
    )]
    RestoredEarly,
    #[error("{0} within --timeout")]
    TimedOut(&'static str),
}

/// The gateways' `StatefulSet`, which must get its Pods back even after an error or a signal.
struct Gateways<'a> {
    fleet: &'a FleetClient,
    name: String,
    replicas: u64,
    /// True if this drill has scaled it down, or may have.
    must_restore: Cell<bool>,
}

struct RegionLoss<'a> {
    drill: &'a Drill<'a>,
    names: &'a RegionNames,
    /// In the region that is stopped, and in the one that recovers.
    fixtures: [Fixture; 2],
    gateways: Gateways<'a>,
}

pub(super) async fn run(
    drill: &Drill<'_>,
    other: Option<Client>,
    streams: &mut Streams<'_>,
) -> Result<Option<Report>, Failure> {
    let (args, fleet) = (drill.args, &drill.fleet_client);
    let (Some(names), Some(other)) = (&args.regions, other) else {
        return Err(region::Error::Unnamed.into());
    };
    let regions = [names.home.as_str(), names.other.as_str()];
    let loss = RegionLoss {
        drill,
        names,
        fixtures: [&fleet.client, &other].map(|client| drill.fixture(client, &regions)),
        gateways: Gateways::find(fleet).await?,
    };
    loss.check_external_store().await?;
    let [home, other] = regions;
    if args.dry_run {
        writeln!(
            streams.out,
            "The fleet of region {home} is healthy, and {other} can use its store. All gateways of {home} would be stopped, which needs --accept-outage."
        )?;
        return Ok(None);
    }
    if !args.accept_outage {
        return Err(Error::Outage(home.to_owned()).into());
    }
    let way_back = loss.gateways.way_back();
    writeln!(
        streams.err,
        "if this drill is killed, bring {home} back with: {way_back}"
    )?;
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = loss.run(streams) => outcome,
        _ = signals.next() => Err(super::Error::Stopped.into()),
    };
    if let Err(failure) = loss.gateways.restore().await {
        writeln!(
            streams.err,
            "region {home} is still stopped; end that with `{way_back}`: {failure}"
        )?;
    }
    for fixture in &loss.fixtures {
        super::clean_up(fixture, &mut signals, streams).await?;
    }
    outcome.map(Some)
}

impl<'a> Gateways<'a> {
    async fn find(fleet: &'a FleetClient) -> Result<Self, Failure> {
        let (namespace, selector) = (
            fleet.namespace(),
            escape_query(&admin_pods::selector("gateway")),
        );
        let path =
            format!("/apis/apps/v1/namespaces/{namespace}/statefulsets?labelSelector={selector}");
        let parse = |set: &Value| {
            Some((
                text_at(set, "/metadata/name").to_owned(),
                set.pointer("/spec/replicas")?.as_u64()?,
            ))
        };
        let sets = cluster::list(&fleet.client, "statefulsets", &path, parse).await?;
        let [(name, replicas)] = <[_; 1]>::try_from(sets)
            .map_err(|_others| Error::NoStatefulSet(namespace.to_owned()))?;
        Ok(Self {
            fleet,
            name,
            replicas,
            must_restore: Cell::new(false),
        })
    }

    fn way_back(&self) -> String {
        let (namespace, name, replicas) = (self.fleet.namespace(), &self.name, self.replicas);
        format!("kubectl -n {namespace} scale statefulset {name} --replicas={replicas}")
    }

    fn scale_target(&self) -> (String, String) {
        let (namespace, name) = (self.fleet.namespace(), &self.name);
        let uri = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}/scale");
        (format!("statefulsets/scale {namespace}/{name}"), uri)
    }

    async fn scale(&self, replicas: u64) -> Result<(), ApiFailure> {
        let ((object, uri), patch) = (
            self.scale_target(),
            json!({ "spec": { "replicas": replicas } }),
        );
        cluster::merge_patch(&self.fleet.client, object, uri, &patch)
            .await
            .map(drop)
    }

    async fn require_scaled_down(&self) -> Result<(), Failure> {
        let (object, uri) = self.scale_target();
        let scale = cluster::get(&self.fleet.client, object, uri).await?;
        match scale.pointer("/spec/replicas").and_then(Value::as_u64) {
            None | Some(0) => Ok(()),
            Some(_) => Err(Error::RestoredEarly.into()),
        }
    }

    async fn stop(&self) -> Result<(), Failure> {
        self.must_restore.set(true);
        self.scale(0).await?;
        while !admin_pods::list_names(self.fleet, "gateway")
            .await?
            .is_empty()
        {
            self.require_scaled_down().await?;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn restore(&self) -> Result<(), ApiFailure> {
        if self.must_restore.get() {
            self.scale(self.replicas).await?;
            self.must_restore.set(false);
        }
        Ok(())
    }

    async fn wait_until_ready(&self) -> Result<(), Failure> {
        while (GatewayPod::list(self.fleet).await?.len() as u64) < self.replicas {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl RegionLoss<'_> {
    /// Returns the way to a gateway of the region that recovers.
    async fn link(&self) -> Result<Link, Failure> {
        let [_, other] = &self.fixtures;
        let fleet = FleetClient {
            client: other.client.clone(),
            names: self.drill.fleet_client.names.clone(),
        };
        Link::to_fleet(fleet, &Source::External(self.names.home.clone())).await
    }

    async fn check_external_store(&self) -> Result<(), Failure> {
        let Link::Pod(fleet, pod) = self.link().await? else {
            return Ok(());
        };
        let status: StoreStatus =
            serde_json::from_slice(&pod.get_via_proxy(&fleet.client, journals::PATH).await?)?;
        let RegionNames { home, other } = self.names.clone();
        let why = match status.external.iter().find(|it| it.name == home) {
            None => {
                "gateway.externalStores has no entry of that name, or they have only just started"
                    .to_owned()
            }
            Some(store) if store.state == "Live" => return Ok(()),
            Some(store) => printable(
                store
                    .problem
                    .as_deref()
                    .unwrap_or("no gateway writes to the store that they know by that name"),
            ),
        };
        Err(Error::NoExternalStore { home, other, why }.into())
    }

    async fn run(&self, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        region::with_ingestors(&self.fixtures, streams, async |it| self.measure(it).await).await
    }

    async fn in_time<T>(
        &self,
        failure: &'static str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let outcome = tokio::time::timeout(self.drill.args.timeout, work).await;
        outcome.map_err(|_elapsed| Error::TimedOut(failure))?
    }

    async fn measure(&self, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        let (drill, fixtures @ [at_home, at_other]) = (self.drill, &self.fixtures);
        let RegionNames { home, other } = self.names.clone();
        at_other.open_endpoint().await?;
        let endpoint = at_home.open_endpoint().await?;
        let traffic = &drill.start_traffic(&endpoint, fixtures, streams).await?;
        if !traffic.has_arrived(0, Duration::ZERO) {
            return Err(region::Error::Elsewhere { home, other }.into());
        }
        let warmed_up_at = traffic.elapsed();
        tokio::time::sleep(drill.args.calm).await;
        let disturbed_at = traffic.elapsed();
        let first_held = self
            .in_time("too few events were accepted", self.fill_queue(traffic))
            .await?;
        let ended_at = traffic.elapsed();
        traffic.finish(fixtures, drill.args.timeout).await?;

        writeln!(
            streams.err,
            "stopping the gateways of {home}, in which {BACKLOG} events wait"
        )?;
        let stopped_at = traffic.elapsed();
        let disturbance = format!("The drill began to stop the gateways of {home}.");
        drill.note_disturbance(traffic, warmed_up_at, disturbed_at, disturbance);
        self.in_time("the gateways didn't stop", self.gateways.stop())
            .await?;
        let recovered = self
            .in_time("the recovery didn't end", self.recover(traffic))
            .await;
        self.gateways.require_scaled_down().await?;
        writeln!(streams.err, "starting the gateways of {home} again")?;
        self.gateways.restore().await?;
        self.in_time(
            "the gateways didn't get ready",
            self.gateways.wait_until_ready(),
        )
        .await?;
        let outage = traffic.elapsed().saturating_sub(stopped_at);
        at_home.set_suspended(false).await?;
        tokio::time::sleep(drill.args.calm).await;

        let receipts = at_home.list_receipts().await?;
        let repeated = receipts.iter().filter(|it| it.number >= first_held).count();
        let findings = vec![
            recovered.unwrap_or_else(|failure| Finding::failed(failure.in_one_line())),
            finding(
                repeated == 0,
                format!("{home} sent none of them after its return"),
                format!("{home} sent {repeated} of the waiting events itself"),
            ),
        ];
        let timeline = Timeline {
            warmed_up_at,
            disturbed_at,
            recovered_at: None,
            ended_at,
        };
        let summary = format!(
            "The drill's Destination was suspended in {home} until {BACKLOG} events waited. Then its gateways were stopped, and {other} recovered from their store. They were ready again after {}; no event was sent meanwhile.",
            format_duration(outage)
        );
        let report = drill
            .conclude(traffic, fixtures, &timeline, findings, summary)
            .await?;
        Ok(Report {
            whole_after: Some(millis(outage)),
            ..report
        })
    }

    /// Suspends the Destination until enough events wait. Returns the number of the first that surely does.
    async fn fill_queue(&self, traffic: &Traffic) -> Result<usize, Failure> {
        let [at_home, _] = &self.fixtures;
        at_home.set_suspended(true).await?;
        let first = traffic.ledger().events().len();
        loop {
            let ledger = traffic.ledger();
            let held = ledger.events().iter().skip(first);
            if held.filter(|it| it.accepted_at().is_some()).count() >= BACKLOG {
                return Ok(first);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Moves only the events of the drill's own Ingestor.
    async fn recover(&self, traffic: &Traffic) -> Result<Finding, Failure> {
        let ([at_home, _], began_at) = (&self.fixtures, traffic.elapsed());
        let RegionNames { home, other } = self.names;
        let request = Request {
            only: vec![Selector {
                namespace: at_home.namespace.clone(),
                ingestor: Some(api::drill::NAME.to_owned()),
            }],
            ..new_request(Source::External(home.clone()))
        };
        let mut driver = Driver::start(self.link().await?, request);
        loop {
            match driver.next().await?.phase {
                Phase::Planned => driver.ask_for(Step::Move),
                Phase::Ended => break,
                Phase::Waiting | Phase::Downloading | Phase::Moving => {}
            }
        }
        let ended = driver.end().await?;
        let (count, took) = (
            moved(&ended),
            format_duration(traffic.elapsed().saturating_sub(began_at)),
        );
        let stays = ended
            .queues
            .iter()
            .filter(|it| it.waiting > 0)
            .filter_map(|it| it.stay.as_ref());
        let mut obstacles = ended.problem.iter().chain(&ended.left_out).chain(stays);
        Ok(match obstacles.next() {
            None => Finding::passed(format!(
                "{other} moved {count} events from {home}, in {took}"
            )),
            Some(why) => Finding::failed(format!(
                "{other} moved {count} events from {home}, but: {why}"
            )),
        })
    }
}
