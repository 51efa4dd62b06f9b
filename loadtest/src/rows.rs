//! Benchmarks for docs/dev/performance.md.

mod accepted;
mod changes;
mod destinations;
mod findings;
mod floor;
mod footprint;
mod forward;
mod gateways;
mod ingestors;
mod neighbours;
mod objects;
mod open_findings;
mod peers;
mod sources;
mod uploads;
mod verification;
mod visible;

use cluster::brokers::Kind;
use harness::{error::Result, report::Results};

pub(crate) use self::forward::training::run as train;
use self::peers::production::real_day::{self, webhooks};
use crate::rig::Bench;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Row {
    /// GitHub's payloads to 50 Ingestors, with a slow service and a distant store, beside Bento and Argo Events: CPU, limit, latency and bill
    RealDay,
    /// The same with 1,000 Ingestors
    #[value(name = "real-day-1000")]
    RealDayLarge,
    /// The real day's fleet with 50 aged Ingestors at 200 events a second: bill, latency, repeats and a takeover
    #[value(name = "webhooks-50")]
    Webhooks50,
    /// The same with 1,000 Ingestors
    #[value(name = "webhooks-1000")]
    Webhooks1000,
    /// The same with 5,000 Ingestors
    #[value(name = "webhooks-5000")]
    Webhooks5000,
    /// Three gateways with ring, store, `sign` and `keepFor`, beside Bento on three synced replicas: CPU, rate, latency and bill
    Production,
    /// The same bursts with bodies of 8 KiB
    #[value(name = "production-8k")]
    ProductionLarge,
    /// The same set-up after 600,000 events, beside Bento: lasting rate, CPU, and latency at fixed rates
    ProductionSustained,
    /// Bytes that the same set-up uploads for an event, and the gateways' CPU, for small, large, shared and split events
    Uploads,
    /// The highest rate without a growing backlog, against that of release 0.2.0
    Throughput,
    /// Forwarding by a plain gateway, by Argo Events and by Bento, each with NATS `JetStream`. Argo Events needs user namespaces
    Peers,
    /// The highest rate that each of these delivers for a minute without a growing backlog
    PeersSustained,
    /// A gateway with a store, beside Bento and Argo Events on three replicas of `JetStream`
    PeersReplicated,
    /// How many events a second are accepted, with and without TLS, beside nginx, which must be installed
    Accepted,
    /// Time from a POST to its visible Observation
    Visible,
    /// Time from a visible Observation to ten receivers, and how much their Destinations slow the writing
    Destinations,
    /// How many Observations a second are written, against a bare client
    Objects,
    /// Memory at rest and with many Ingestors, and how soon their endpoints are served
    Memory,
    /// Memory for a connection, a large body, a waiting event, an id, a dead letter and an Observation; needs 2 GB of disk
    MemoryBudgets,
    /// CPU time of one more Ingestor, in a small and in a large fleet
    Ingestors,
    /// Cost of the verification of an HMAC or of a token
    Verification,
    /// How a sender fares beside a flood of unsigned requests, and beside a busy tenant
    Neighbours,
    /// Objects of the cluster that become events: the first list
    Sources,
    /// Time from a changed object to its visible Observation
    SourceChanges,
    /// A core's memory and writes for 100,000 findings that don't change
    Findings,
    /// A core's memory with 100,000 open findings, and the time from an alert's end to its message among them
    OpenFindings,
    /// A core's memory for the values of `onChangeOf` of 10,000 Deployments
    Changes,
    /// Forwarding: CPU and events a second beside nginx, which must be installed; latency; memory
    Forward,
    /// Forwarding with the manifests of `init`, which sign and keep a history, over TLS and with bodies of 8 KiB
    Init,
    /// A sender's wait with `response.after`, and with `reply`
    Replies,
    /// A webhook with 100 subscribers: deliveries a second, and a sender's wait
    Sharing,
    /// The history: CPU for an event, what 500 MiB of it cost a gateway, and how a search grows with it
    History,
    /// Searches by id, type, outcome and text in 200,000 and 2,000,000 events, also from the bucket alone; needs 15 GB
    Search,
    /// Forwarding to Kafka: CPU and events a second, and a backlog beside Kafka's Java producer
    Kafka,
    /// Forwarding to NATS: CPU and events a second
    Nats,
    /// CPU for an event with one, two and four gateways, with and without a ring
    Gateways,
    /// CPU for an event with a ring of three gateways, against none
    Ring,
    /// CPU for an event with a store, against none
    StoreCpu,
    /// Time from a request to a service, with a store that takes 50 ms longer for each PUT
    StoreLatency,
    /// Time until delivery resumes after a gateway has lost its disk with a large backlog
    StoreLoss,
    /// Pause and repeats in a rolling update of gateways with a store and a large history
    StoreRolling,
    /// Memory of a gateway that serves six stored journals, and of a core that follows them
    StoreMemory,
}

impl Row {
    /// Returns the name on the command line.
    pub(crate) fn name(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.map(|it| it.get_name().to_owned()).unwrap_or_default()
    }

    pub(crate) async fn measure(self, bench: &Bench, results: &mut Results) -> Result<()> {
        match self {
            Self::RealDay => Box::pin(real_day::USUAL.measure(bench, results)).await,
            Self::RealDayLarge => Box::pin(real_day::LARGE.measure(bench, results)).await,
            Self::Webhooks50 => Box::pin(webhooks::FEW.measure(bench, results)).await,
            Self::Webhooks1000 => Box::pin(webhooks::MANY.measure(bench, results)).await,
            Self::Webhooks5000 => Box::pin(webhooks::THOUSANDS.measure(bench, results)).await,
            Self::Production => Box::pin(peers::production::measure(bench, results)).await,
            Self::ProductionLarge => {
                Box::pin(peers::production::measure_large(bench, results)).await
            }
            Self::ProductionSustained => {
                Box::pin(peers::production::lasting::measure(bench, results)).await
            }
            Self::Uploads => Box::pin(uploads::measure(bench, results)).await,
            Self::Throughput => Box::pin(peers::throughput::measure(bench, results)).await,
            Self::Peers => results.add(peers::burst::measure(bench).await?),
            Self::PeersSustained => peers::sustained::measure(bench, results).await,
            Self::PeersReplicated => results.add(peers::burst::measure_replicated(bench).await?),
            Self::Accepted => accepted::measure(bench, results).await,
            Self::Visible => results.add(visible::measure(bench).await?),
            Self::Destinations => destinations::measure(bench, results).await,
            Self::Objects => results.add(objects::measure(bench).await?),
            Self::Memory => footprint::measure(bench, results).await,
            Self::MemoryBudgets => Box::pin(footprint::budgets::measure(bench, results)).await,
            Self::Ingestors => results.add(ingestors::measure(bench).await?),
            Self::Verification => results.add(verification::measure(bench).await?),
            Self::Neighbours => neighbours::measure(bench, results).await,
            Self::Sources => results.add([sources::list(bench).await?]),
            Self::SourceChanges => sources::measure_changes(bench, results).await,
            Self::Findings => results.add([findings::measure(bench).await?]),
            Self::OpenFindings => results.add(Box::pin(open_findings::measure(bench)).await?),
            Self::Changes => results.add([changes::measure(bench).await?]),
            Self::Forward => forward::measure(bench, results).await,
            Self::Init => results.add([forward::init::measure(bench).await?]),
            Self::Replies => forward::replies::measure(bench, results).await,
            Self::Sharing => forward::sharing::measure(bench, results).await,
            Self::History => forward::history::measure(bench, results).await,
            Self::Search => Box::pin(forward::search::measure(bench, results)).await,
            Self::Kafka => forward::brokers::measure(bench, Kind::Kafka, results).await,
            Self::Nats => forward::brokers::measure(bench, Kind::Nats, results).await,
            Self::Gateways => Box::pin(gateways::cost::scaling(bench, results)).await,
            Self::Ring => results.add([Box::pin(gateways::cost::ring_cpu(bench)).await?]),
            Self::StoreCpu => results.add([Box::pin(gateways::cost::store_cpu(bench)).await?]),
            Self::StoreLatency => results.add([gateways::cost::store_latency(bench).await?]),
            Self::StoreLoss => results.add([gateways::moves::lost_disk(bench).await?]),
            Self::StoreRolling => results.add(gateways::moves::rolling(bench).await?),
            Self::StoreMemory => results.add(gateways::moves::memory(bench).await?),
        }
    }
}
