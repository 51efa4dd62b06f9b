//! Trials of the Helm charts, such as an upgrade under load. Each runs on its own test cluster.

mod alerts;
mod drills;
mod install;
mod month;
mod node_loss;
mod regions;
mod release;
mod scale;
mod small;
mod steps;
mod store;
mod upgrade;

use std::{collections::BTreeMap, time::Duration};

use harness::{
    clock::Moment,
    endpoints::{LOAD, count_observations_of, create_ingestors, create_secret},
    error::{Error, Result},
    judge::{RuleCheck, judge},
    ledger::{Ledger, SharedLedger},
    objects::{Kind, Objects, name_of, text},
    report::{Bar, Measured},
    sender::Load,
};

use crate::{
    cluster::{Cluster, PODS, Size},
    guide::NAMESPACE,
    plan::Plan,
    pod_logs, print_line,
    shell::{REPOSITORY, Shell, output_of},
};

/// Names and descriptions of the trials on one node, which leaves the CPUs to their load.
const ON_ONE_NODE: [(&str, &str); 8] = [
    (
        "install",
        "install with default values, and send a first event",
    ),
    (
        "small",
        "install with values-small.yaml, and add up the requests",
    ),
    ("upgrade", "replace every pod while events come"),
    (
        "scale",
        "let the autoscaler add cores under load, and remove them",
    ),
    (
        "store",
        "lose a gateway with its volume, and let the autoscaler add and remove one",
    ),
    (
        "drills",
        "run helm test and the drills, also while nothing is forwarded",
    ),
    (
        "drills-store",
        "run the drill gateway-loss with a store, and helm test with TLS",
    ),
    (
        "release",
        "from another release to this one and back, with events waiting",
    ),
];

/// Number of Ingestors, so many that every core processes the events of some.
const INGESTORS: usize = 12;

/// Events that a trial sends per second.
const RATE: u32 = 125;

/// Longest wait for the Observations of the last events. It takes minutes on a busy machine.
const STORED_WITHIN: Duration = Duration::from_mins(5);

const SERVICES: Kind = ("v1", "services");

/// Test cluster with the tools of a user who installs the charts.
pub(crate) struct Trial {
    name: String,
    cluster: Cluster,
    plan: Plan,
    /// Kubernetes client for the namespace of the Ingestors.
    load: Objects,
}

/// Returns the names and descriptions of all trials. The name of a part is `TRIAL/PART`.
pub(crate) fn all() -> Vec<(&'static str, &'static str)> {
    [
        &ON_ONE_NODE[..],
        &node_loss::DEATHS,
        &node_loss::OPERATIONS,
        &regions::PARTS,
        &month::PARTS,
    ]
    .concat()
}

/// Returns the chosen trials and parts, or all if none is chosen. Those of one list share a lab.
pub(crate) fn runs(chosen: &[String]) -> Result<Vec<Vec<&'static str>>> {
    let selects =
        |choice: &str, name: &str| name == choice || name.starts_with(&format!("{choice}/"));
    let mut names: Vec<&str> = all().into_iter().map(|(name, _)| name).collect();
    for choice in chosen {
        if !names.iter().any(|name| selects(choice, name)) {
            return Err(Error::new(format!(
                "find the trial {choice}: there are {}",
                names.join(", ")
            )));
        }
    }
    names.retain(|name| chosen.is_empty() || chosen.iter().any(|choice| selects(choice, name)));
    let sharing = [&node_loss::OPERATIONS[..], &regions::PARTS, &month::PARTS].concat();
    let group = |name: &str| {
        let (part, _) = sharing.iter().find(|(part, _)| *part == name)?;
        part.rsplit_once('/').map(|(group, _)| group)
    };
    Ok(names
        .chunk_by(|a, b| group(a).is_some() && group(a) == group(b))
        .map(<[_]>::to_vec)
        .collect())
}

/// Starts the cluster for one list of [`runs`], and prints the results; returns whether all goals are met.
pub(crate) async fn run(plan: &Plan, cluster: Cluster, names: &[String]) -> Result<bool> {
    let name = names[0].as_str();
    if name.starts_with("node-loss/") {
        return node_loss::run(&cluster, names).await;
    }
    if name.starts_with("regions/") {
        return Box::pin(regions::run(plan, &cluster, names)).await;
    }
    let trial = Trial {
        name: name.to_owned(),
        load: cluster.objects.in_namespace(LOAD),
        cluster,
        plan: plan.clone(),
    };
    if name.starts_with("month/") {
        return Box::pin(month::run(&trial, names)).await;
    }
    trial.cluster.start(Size::OneNode).await?;
    let results = match name {
        "install" => trial.install().await,
        "small" => trial.small().await,
        "upgrade" => trial.upgrade().await,
        "scale" => trial.scale().await,
        "store" => trial.store().await,
        "drills" => trial.drills().await,
        "drills-store" => trial.drills_with_store().await,
        "release" => trial.release().await,
        _ => Err(Error::new(format!("find the trial {name}"))),
    }?;
    Ok(report(&trial.cluster.shell, &results))
}

/// Prints the results of a part, and keeps the Pods' logs if it misses a goal; returns whether all are met.
fn report(lab: &Shell, results: &[Measured]) -> bool {
    for measured in results {
        print_line(&measured.lines());
    }
    let missed = results.iter().find(|measured| measured.met == Some(false));
    if let Some(missed) = missed {
        pod_logs::keep(lab, &missed.row);
    }
    missed.is_none()
}

/// Returns the result for a number of things with its goal.
fn counted(trial: &str, what: &str, count: impl TryInto<u32>, bar: &Bar) -> Measured {
    let count = f64::from(count.try_into().unwrap_or(u32::MAX));
    Measured::from_value(trial, what, "", count, bar)
}

impl Trial {
    /// Returns the result for a duration with its goal in seconds.
    fn time(&self, what: &str, took: Duration, bar: &Bar) -> Measured {
        Measured::from_value(&self.name, what, "s", took.as_secs_f64(), bar)
    }

    /// Installs or upgrades the chart with `helm upgrade --install … --wait` and these values; returns how long it took.
    async fn install_with(&self, values: &[&str]) -> Result<Duration> {
        let begun = Moment::now();
        let usual = "upgrade --install --namespace zen-system --create-namespace --wait \
                     --timeout=10m zen-fabric";
        let chart = self.cluster.shell.path("charts/zen-fabric");
        let chart = chart.to_string_lossy();
        let has_store = values.iter().any(|it| it.contains("gateway.store.url="));
        let only_copy = format!("--set=gateway.persistence.onlyCopy={}", !has_store);
        let words: Vec<&str> = usual
            .split_whitespace()
            .chain([chart.as_ref()])
            .chain([only_copy.as_str()])
            .chain(values.iter().copied())
            .collect();
        self.run("helm", &words).await?;
        Ok(begun.elapsed())
    }

    async fn helm(&self, words: &str) -> Result<String> {
        let words: Vec<&str> = words.split_whitespace().collect();
        self.run("helm", &words).await
    }

    async fn kubectl(&self, words: &str) -> Result<String> {
        let words: Vec<&str> = words.split_whitespace().collect();
        self.run("kubectl", &words).await
    }

    async fn kubectl_in_system(&self, words: &str) -> Result<String> {
        self.kubectl(&format!("--namespace {NAMESPACE} {words}"))
            .await
    }

    /// Runs a program in this repository with an administrator's kubeconfig; returns its standard output.
    async fn run(&self, program: &str, words: &[&str]) -> Result<String> {
        let mut command = self.cluster.shell.command(program);
        command.args(words).current_dir(REPOSITORY);
        output_of(&mut command, &format!("{program} {}", words.join(" "))).await
    }

    /// Creates Ingestors with all that they need, waits until they receive events, and starts to send some.
    async fn send(&self, ingestors: usize, per_second: u32) -> Result<(Load, SharedLedger)> {
        self.prepare_namespace().await?;
        let keys = create_ingestors(&self.load, ingestors, 0).await?;
        self.until_ingestors_ready().await?;
        let ledger = SharedLedger::new(Ledger::new(keys).into());
        Ok((
            Load::start(&self.hooks().await?, &ledger, per_second),
            ledger,
        ))
    }

    /// Creates the namespace of the Ingestors, with the senders' Secret and the gateways' right to read it.
    async fn prepare_namespace(&self) -> Result<()> {
        self.load.create_namespace().await?;
        self.kubectl(&format!(
            "apply --namespace {LOAD} --filename deploy/rbac/secrets.yaml"
        ))
        .await?;
        create_secret(&self.load).await
    }

    async fn until_ingestors_ready(&self) -> Result<()> {
        self.kubectl(&format!(
            "wait --namespace {LOAD} --for=condition=Ready --timeout=60s ingestors --all"
        ))
        .await
        .map(drop)
    }

    /// Returns the URL to which senders append the name of an Ingestor.
    async fn hooks(&self) -> Result<String> {
        let services = self.load.in_namespace(NAMESPACE);
        let service = services.get(SERVICES, "zen-fabric-gateway").await?;
        let service = service.ok_or_else(|| Error::new("find the gateways' Service"))?;
        Ok(format!(
            "http://{}/hooks/{LOAD}/",
            text(&service, "/spec/clusterIP")
        ))
    }

    /// Returns the names of the installation's Pods, by UID.
    async fn pods(&self) -> Result<BTreeMap<String, String>> {
        let pods = self.load.in_namespace(NAMESPACE).list(PODS).await?;
        let named = pods.iter();
        let named = named.map(|pod| {
            (
                text(pod, "/metadata/uid").to_owned(),
                name_of(pod).to_owned(),
            )
        });
        Ok(named.collect())
    }

    /// Waits until every acknowledged event has its Observation; returns which rules are broken, and how many events
    /// were not acknowledged.
    async fn compare(&self, ledger: &SharedLedger) -> Result<[Measured; 2]> {
        let (begun, keys) = (Moment::now(), ledger.lock().targets.clone());
        let checks = loop {
            let counted = count_observations_of(&self.load, &keys).await?;
            let checks = judge(&ledger.lock(), &counted);
            if checks.iter().all(RuleCheck::holds) || begun.elapsed() > STORED_WITHIN {
                break checks;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        };
        let ledger = ledger.lock();
        let refused: u64 = ledger.rejections.values().sum();
        let refused = counted(&self.name, "events refused", refused, &Bar::max(0.0));
        Ok([
            Measured::rules(&self.name, &checks).with("events acknowledged", ledger.acknowledged()),
            refused.without_errors(&ledger.rejections),
        ])
    }
}
