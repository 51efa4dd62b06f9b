//! `check --forward`: lets each ready gateway forward one event to the sink of drills.
//!
//! The events have no delivery id, so the ring leaves each at the gateway that it was sent to.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use futures::future::try_join_all;
use http::{Response, StatusCode, Uri};

use super::{
    Error, POLL_INTERVAL, clean_up,
    fixture::{self, Fixture},
    gateway_pod::{GatewayPod, HOOKS_PORT, PodClient},
    new_run_id, new_secret,
    traffic::event_request,
};
use api::drill::NAME;
use base::time::{Clock as _, SystemClock};
use command::{Failure, Streams, output::printable};
use delivery::sign::GITHUB_DELIVERY;
use locate::{
    fleet::FleetClient,
    http::{Client as Http, excerpt},
};
use operate::check::{Finding, finding};
use ops::shutdown::Signals;

/// Longest wait for the receipts. A failed first attempt is repeated several times within it.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);

/// A gateway whose watch is late accepts the first event before it knows the Destination, and gets another.
const RESEND_INTERVAL: Duration = Duration::from_secs(10);

/// Longest wait until a gateway serves the new endpoint. It reads the Secret within 2 s.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The way to one gateway.
enum Gateway {
    Pod(GatewayPod),
    /// The Ingestor's endpoint, where the API has no Pods of gateways, as in `dev`.
    Endpoint(String),
}

impl Gateway {
    fn name(&self) -> &str {
        match self {
            Self::Pod(pod) => pod.name(),
            Self::Endpoint(_) => "the gateway",
        }
    }
}

struct Probe<'a> {
    client: PodClient<'a>,
    fixture: &'a Fixture,
}

/// Returns a finding for each gateway. While a drill runs, there is a note instead.
pub(crate) async fn check_forwarding(
    fleet: &FleetClient,
    runs_in_cluster: bool,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let probe = Probe {
        client: PodClient {
            fleet,
            runs_in_cluster,
        },
        fixture: &Fixture {
            client: fleet.client.clone(),
            namespace: fleet.namespace().to_owned(),
            run_id: new_run_id(),
            secret: new_secret(),
            regions: Vec::new(),
        },
    };
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = probe.run(streams) => outcome,
        _ = signals.next() => Err(Error::Stopped.into()),
    };
    clean_up(probe.fixture, &mut signals, streams).await?;
    Ok(outcome.unwrap_or_else(|failure| {
        let why = failure.in_one_line();
        vec![Finding::failed(format!(
            "cannot forward a test event: {why}"
        ))]
    }))
}

/// Prints a note, and returns a finding that says the same to those who read only the JSON.
fn not_checked(why: &str, streams: &mut Streams<'_>) -> Result<Finding, Failure> {
    let text = format!("forwarding wasn't checked, because {why}");
    writeln!(streams.err, "note: {text}")?;
    Ok(Finding::passed(text))
}

impl Probe<'_> {
    async fn run(&self, streams: &mut Streams<'_>) -> Result<Vec<Finding>, Failure> {
        let created = self.fixture.create_ingestor(streams).await;
        if let Err(running @ fixture::Error::Running { .. }) = &created {
            return Ok(vec![not_checked(&running.to_string(), streams)?]);
        }
        created?;
        tokio::select! {
            findings = self.measure() => findings,
            () = self.fixture.heartbeat_until_deleted() => Err(Error::IngestorDeleted.into()),
        }
    }

    async fn measure(&self) -> Result<Vec<Finding>, Failure> {
        let endpoint = self.fixture.open_endpoint().await?;
        let gateways = self.gateways(endpoint).await?;
        self.fixture.create_sink().await?;
        let ordered = false;
        self.fixture.start_forwarding(ordered).await?;
        let arrived = self.forward_events(&gateways).await?;
        let why = self.fixture.why_waiting().await?;
        let judge = |(gateway, number): (&Gateway, usize)| {
            let name = gateway.name();
            finding(
                arrived.contains(&number),
                format!("{name} forwards events"),
                format!(
                    "{name} accepted an event, and didn't forward it within {RECEIPT_TIMEOUT:?}: {why}"
                ),
            )
        };
        Ok(gateways.iter().zip(0..).map(judge).collect())
    }

    async fn gateways(&self, endpoint: String) -> Result<Vec<Gateway>, Failure> {
        let pods = GatewayPod::list(self.client.fleet).await?;
        if pods.is_empty() {
            return Ok(vec![Gateway::Endpoint(endpoint)]);
        }
        Ok(pods.into_iter().map(Gateway::Pod).collect())
    }

    async fn send_until_accepted(&self, gateway: &Gateway, number: usize) -> Result<(), Failure> {
        let deadline = SystemClock.instant() + ACCEPT_TIMEOUT;
        loop {
            let answer = self.send(gateway, number).await?;
            let status = answer.status();
            if status.is_success() {
                return Ok(());
            }
            let may_pass = matches!(
                status,
                StatusCode::NOT_FOUND | StatusCode::SERVICE_UNAVAILABLE
            );
            if !may_pass || SystemClock.instant() >= deadline {
                let (name, text) = (gateway.name(), excerpt(answer.body()));
                return Err(
                    format!("the request to {name} got {status}: {}", printable(&text)).into(),
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn send(&self, gateway: &Gateway, number: usize) -> Result<Response<Bytes>, Failure> {
        let fixture = self.fixture;
        let uri: Uri = match gateway {
            Gateway::Pod(_) => format!("/hooks/{}/{NAME}", fixture.namespace).parse()?,
            Gateway::Endpoint(url) => url.parse()?,
        };
        let mut request = event_request(&uri, &fixture.secret, &fixture.run_id, number)?;
        request.headers_mut().remove(GITHUB_DELIVERY);
        match gateway {
            Gateway::Pod(pod) => self.client.send(pod, HOOKS_PORT, request).await,
            Gateway::Endpoint(_) => Ok(Http::unverified()?.send(request).await?),
        }
    }

    /// Sends each gateway its event. Returns the numbers of those that have arrived, once all have or the time is over.
    async fn forward_events(&self, gateways: &[Gateway]) -> Result<BTreeSet<usize>, Failure> {
        let mut send_at = SystemClock.instant();
        let (deadline, mut arrived) = (send_at + RECEIPT_TIMEOUT, BTreeSet::new());
        while arrived.len() < gateways.len() && SystemClock.instant() < deadline {
            if SystemClock.instant() >= send_at {
                let numbered = gateways.iter().zip(0..);
                let missing = numbered.filter(|(_, number)| !arrived.contains(number));
                try_join_all(missing.map(|(to, number)| self.send_until_accepted(to, number)))
                    .await?;
                send_at += RESEND_INTERVAL;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let receipts = self.fixture.list_receipts().await?;
            arrived.extend(receipts.iter().map(|receipt| receipt.number));
        }
        Ok(arrived)
    }
}
