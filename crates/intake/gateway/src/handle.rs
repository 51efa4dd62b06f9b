//! Starts the parts of a gateway that have no socket, and lets the process use and stop them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    ACCESS, Error, GATE, Surroundings, control::ControlLoop, handler::Shared,
    intake::region::ForwardedEventSink, journals::JournalHandle, placement_watch, registering,
    sources::SourceLimiter,
};
use base::condition::Condition;
use ops::ready::Gate;
use outbound::Outbound;
use region::Taker;
use remote::limit::SourceLimit;
use reports::{facts::FactSource, outgoing::Sender};

/// Handle of a running gateway, with which the process can stop it.
#[derive(Clone, Debug)]
pub struct Handle {
    address: SocketAddr,
    url: String,
    pub(crate) shared: Arc<Shared>,
    ready_gate: Gate,
    listener_ended: watch::Receiver<bool>,
    pub(crate) abort: CancellationToken,
    outbound: Outbound,
    pub(crate) local: JournalHandle,
}

impl Handle {
    /// Starts the watches, and the work on the local journal.
    pub(crate) fn start(
        shared: &Arc<Shared>,
        (address, url): (SocketAddr, String),
        listener_ended: watch::Receiver<bool>,
        history: Option<history::Options>,
        process: &Surroundings<'_>,
    ) -> Result<Self, Error> {
        let (options, tasks) = (&shared.options, process.tasks);
        let (ready_gate, access_gate) =
            (process.readiness.gate(GATE), process.readiness.gate(ACCESS));
        let (local, has_lease) = (Arc::clone(&shared.intake.local), Condition::default());
        let local = JournalHandle::start(local, history, has_lease, shared, process)?;
        let (health, client) = (&shared.watch_health, process.client.clone());
        health.spawn_readiness_check(client, options, access_gate, tasks);
        let registrar = registering::registrar(shared, process);
        let control = ControlLoop::new(Arc::clone(shared), ready_gate.clone(), &url, registrar);
        tasks.spawn("gateway-control", control.run());
        placement_watch::start(shared, process)?;
        let allowed = outbound::AllowedReceivers {
            networks: options.receivers.clone(),
            own_services: options.own_services.clone(),
        };
        Ok(Self {
            address,
            url,
            shared: Arc::clone(shared),
            ready_gate,
            listener_ended,
            abort: CancellationToken::new(),
            outbound: Outbound::new(
                process.client.clone(),
                Arc::clone(&process.clock),
                tasks.clone(),
                &options.fetch,
                (allowed, local.last_refusals()),
                outbound::Installation {
                    region: Arc::clone(&shared.intake.regions.own_name),
                    cluster: options.cluster_name.clone(),
                    console: options.ui_url.clone(),
                },
            ),
            local,
        })
    }

    /// Returns the journal on the gateway's disk.
    #[must_use]
    pub const fn local_journal(&self) -> &JournalHandle {
        &self.local
    }

    /// Returns whether no event waits in the local journal, and none is about to. Cores then don't wait for it.
    #[must_use]
    pub fn is_local_journal_idle(&self) -> bool {
        let intake = &self.shared.intake;
        !intake.expects_local_events() && intake.local.log.stats().backlog == 0
    }

    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the part of endpoints' URLs before `/hooks`.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns a token that is cancelled when the gateway accepts no more events.
    #[must_use]
    pub fn draining(&self) -> CancellationToken {
        self.shared.draining.clone()
    }

    /// Returns what the gateway knows about each Ingestor. Cores write it into the Ingestor's status.
    #[must_use]
    pub fn facts(&self) -> Arc<dyn FactSource> {
        self.local.facts()
    }

    /// Returns the rate limits for events of sources inside the cluster.
    #[must_use]
    pub fn source_limit(&self) -> Arc<dyn SourceLimit> {
        Arc::<SourceLimiter>::clone(&self.shared.sources)
    }

    /// Returns the newest events, for the page on the admin port.
    #[must_use]
    pub fn recent(&self) -> Arc<history::recent::Recent> {
        self.local.recent()
    }

    /// Returns the sender that delivers Observations to Destinations.
    #[must_use]
    pub fn sender(&self) -> Arc<dyn Sender> {
        Arc::new(self.outbound.clone())
    }

    /// Returns the receiver that stores, in this gateway's journal, the events that other regions forward.
    #[must_use]
    pub fn taker(&self) -> Arc<dyn Taker> {
        Arc::new(ForwardedEventSink {
            intake: Arc::clone(&self.shared.intake),
            terminating: self.shared.terminating.clone(),
        })
    }

    /// Makes the gateway unready, tells clients to close their connections, and waits for `delay`. Events are still
    /// accepted, so that load balancers have time to stop sending.
    pub async fn leave(&self, delay: Duration) {
        self.shared.terminating.cancel();
        self.ready_gate.shut("draining");
        tokio::time::sleep(delay).await;
    }

    /// Stops accepting events: accepts no connections, answers new requests with 503, finishes requests in
    /// progress, and cuts off the rest after `deadline`. The gateway becomes unready at once.
    pub async fn drain(&self, deadline: Duration) {
        self.shared.terminating.cancel();
        self.ready_gate.shut("draining");
        self.shared.draining.cancel();
        let mut ended = self.listener_ended.clone();
        let waiting = tokio::time::timeout(deadline, async {
            drop(ended.wait_for(|ended| *ended).await);
            self.shared.intake.finish_ring_writes().await;
        });
        if waiting.await.is_ok() {
            return;
        }
        self.abort.cancel();
        // This wait is short, because the listener only drops its connections. An error means that it has ended.
        drop(ended.wait_for(|ended| *ended).await);
    }
}
