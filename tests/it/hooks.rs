//! Tests the tasks of registered hooks against mocks of the providers, with a clock that skips all waits.

mod deliveries;
mod faults;
mod neighbours;
pub(crate) mod provider;
mod repair;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use ::hooks::{Credentials, Wanted};
use api::ingestor::HookProvider::{self, Gitea, Github, Gitlab};
use base::{IngestorUid, LogId, Millis, tasks::Tasks, testing::clock::RuntimeClock, time::Clock};
use outbound::hooks::{Job, Registrar, Reports, Surroundings, Transport};
use reports::facts::HookReport;
use serde_json::{Value, json};
use tokio::time::sleep;
use verify::SecretBytes;

pub(crate) use self::deliveries::recover;
use self::provider::{Hook, Provider, TOKEN};
use crate::common::assert_contains;

const API: &str = "https://provider.test";
pub(crate) const ENDPOINT: &str = "https://hooks.example.test/hooks/shop/hook";

const INTERVAL: Duration = Duration::from_mins(5);
/// Longest time from one round to the next.
const ROUND: Duration = Duration::from_secs(331);
/// Time in which the first round after a change is over.
const START: Duration = Duration::from_secs(15);

/// Returns the hook's secret after this many rotations.
pub(crate) fn secret(number: usize) -> String {
    let digest = <sha2::Sha256 as sha2::Digest>::digest(number.to_string());
    base::text::hex(&digest)
}

pub(crate) fn register(provider: HookProvider, url: &str, events: &[&str]) -> Value {
    let (name, place) = match provider {
        Github => ("github", "repository"),
        Gitlab => ("gitlab", "project"),
        Gitea => ("gitea", "repository"),
    };
    json!({ name: { place: "octo/shop", "url": url }, "events": events })
}

fn credentials(values: &[(&str, &str)]) -> Result<Credentials, String> {
    let bytes = |text: &str| SecretBytes::new(text.as_bytes().to_vec().into());
    let values = values.iter().map(|(key, it)| (key.to_string(), bytes(it)));
    Credentials::of(&values.collect::<BTreeMap<_, _>>())
}

pub(crate) fn wanted_with(register: Value, token: &str, secret: &str) -> Wanted {
    let credentials = credentials(&[("hook-token", token), ("hook-secret", secret)]);
    let register = serde_json::from_value(register).unwrap();
    Wanted::new(&register, ENDPOINT, credentials.unwrap())
}

/// Returns a hook for pushes, with the secret of this rotation.
fn wanted(provider: HookProvider, rotation: usize) -> Wanted {
    wanted_with(register(provider, API, &["push"]), TOKEN, &secret(rotation))
}

#[derive(Default)]
struct ReportLog(Mutex<Vec<HookReport>>);

impl Reports for ReportLog {
    fn set_hook_report(&self, _: &IngestorUid, report: Option<HookReport>) {
        self.0.lock().unwrap().extend(report);
    }
}

/// The part of a gateway that looks after hooks. Dropping it is like `kill -9`.
pub(crate) struct Gateway {
    registrar: Registrar,
    reports: Arc<ReportLog>,
    tasks: Tasks,
}

impl Gateway {
    pub(crate) fn new(
        host: &str,
        interval: Duration,
        transport: Arc<dyn Transport>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let (reports, tasks) = (Arc::<ReportLog>::default(), Tasks::new());
        let registrar = Registrar::new(Surroundings {
            journal: LogId(1),
            hosts: vec![host.to_owned()],
            interval,
            transport,
            reports: reports.clone(),
            clock,
            tasks: tasks.clone(),
        });
        Self {
            registrar,
            reports,
            tasks,
        }
    }

    pub(crate) fn run(&self, wanted: Wanted) {
        self.resume("hook", wanted, HookReport::default());
    }

    /// Runs an Ingestor's job, with the report that its status has.
    fn resume(&self, name: &str, wanted: Wanted, stored: HookReport) {
        let job = Job {
            title: format!("shop/{name}"),
            generation: Some(1),
            gateway: LogId(1).to_string(),
            wanted: Ok(wanted),
            stored,
        };
        self.registrar.update(&IngestorUid(name.into()), Some(job));
    }

    /// Returns the report of each round so far.
    pub(crate) fn reports(&self) -> Vec<HookReport> {
        self.reports.0.lock().unwrap().clone()
    }

    fn report(&self) -> HookReport {
        self.reports().pop().unwrap()
    }

    /// Returns the reasons so far, without repetitions.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let mut reasons: Vec<_> = self.reports().into_iter().map(|it| it.reason).collect();
        reasons.dedup();
        reasons
    }

    #[track_caller]
    fn assert_says(&self, reason: &str, part: &str) {
        let report = self.report();
        assert_eq!(report.reason, reason, "{report:?}");
        assert_contains(&report.message, part);
    }

    /// Waits until this many more rounds have reported.
    async fn rounds(&self, count: usize) {
        let target = self.reports().len() + count;
        for _ in 0..ROUND.as_secs() * (count as u64 + 1) {
            sleep(Duration::from_secs(1)).await;
            if self.reports.0.lock().unwrap().len() >= target {
                return;
            }
        }
        panic!("rounds have stopped: {:?}", self.reports());
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

/// A provider, and the clock that it shares with gateways.
struct World {
    provider: Provider,
    clock: Arc<dyn Clock>,
}

impl World {
    fn new(kind: HookProvider) -> Self {
        let clock: Arc<dyn Clock> = Arc::new(RuntimeClock::at(Millis(1_800_000_000_000)));
        let provider = Provider::new(kind, Arc::clone(&clock));
        Self { provider, clock }
    }

    /// Returns a provider that has the hook, and the gateway that has created it.
    async fn with_hook(kind: HookProvider) -> (Self, Gateway) {
        let world = Self::new(kind);
        let gateway = world.gateway();
        gateway.run(wanted(kind, 0));
        sleep(START).await;
        gateway.assert_says("AsExpected", "of provider.test/octo/shop sends push");
        (world, gateway)
    }

    fn gateway(&self) -> Gateway {
        let transport = Arc::new(self.provider.clone());
        Gateway::new(API, INTERVAL, transport, Arc::clone(&self.clock))
    }

    fn state(&self) -> std::sync::MutexGuard<'_, provider::State> {
        self.provider.state()
    }

    /// Makes the endpoint give this answer to all deliveries.
    fn endpoint_answers(&self, status: u16) {
        self.state().endpoint = Box::new(move |_| status);
    }
}
