//! Trial of what a platform team does in a month, on the installation of the production guide.

mod install;
mod monitoring;
mod operations;

use harness::{
    clock::Moment,
    error::{Error, Result},
    report::Measured,
};

use super::{
    Trial,
    steps::{STEADY_RATE, Steps, ZERO, delivery},
};
use crate::{cluster::Cluster, guide, shell::Shell, traffic::Traffic};

/// The parts of one [`Setup`] share a fleet. `scale` and `away` leave it changed, so they come last.
pub(super) const PARTS: [(&str, &str); 11] = [
    (
        "month/zonal/upgrade",
        "upgrade from the commit of --image, with zonal volumes",
    ),
    ("month/zonal/nodes", "drain and replace each node"),
    ("month/zonal/api", "stop the API server for a minute"),
    (
        "month/zonal/scale",
        "let the autoscaler add a gateway, and remove it",
    ),
    ("month/no-claims/upgrade", "the upgrade without claims"),
    ("month/no-claims/nodes", "the new nodes without claims"),
    ("month/no-claims/api", "the outage without claims"),
    ("month/no-claims/scale", "the autoscaler without claims"),
    ("month/alerts/drills", "passing drills fire no alert"),
    ("month/alerts/rest", "nor do 20 minutes of rest"),
    (
        "month/alerts/away",
        "one alert names a gateway that stays away",
    ),
];

const HOST: &str = "hooks.example.com";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Setup {
    Zonal,
    NoClaims,
    /// One node, with Prometheus.
    Alerts,
}

struct Month<'a> {
    trial: &'a Trial,
    cluster: &'a Cluster,
    setup: Setup,
    /// The files of values, with commas between them. `shell` has them in `$files`, as the manual expects.
    files: String,
    shell: Shell,
    traffic: Traffic,
}

/// Runs parts of one set-up on one fleet. Returns whether all goals are met.
pub(super) async fn run(trial: &Trial, names: &[String]) -> Result<bool> {
    let (group, first) = names[0].rsplit_once('/').unwrap_or_default();
    let (setup, own_files) = match group {
        "month/zonal" => (Setup::Zonal, ""),
        "month/no-claims" => (Setup::NoClaims, ",no-claims.yaml"),
        _ => (Setup::Alerts, ",one-node.yaml,drill.yaml"),
    };
    let is_old = first == "upgrade";
    let guides_files = if is_old {
        install::OLD_FILES
    } else {
        "my.yaml,autoscalers.yaml"
    };
    let (cluster, files) = (&trial.cluster, format!("{guides_files}{own_files}"));
    let month = Month {
        trial,
        cluster,
        setup,
        shell: cluster.shell.with("files", &files),
        files,
        traffic: Traffic::default(),
    };
    let steps = Steps::new(&[cluster]);
    let install = Box::pin(month.install(is_old));
    let Some(receiver) = steps.run("installation", install).await else {
        return Ok(steps.finish(group));
    };
    let mut sender = None;
    let mut since = Moment::now();
    for name in names {
        let part = async {
            // Drills come first, and send their own events.
            if sender.is_none() && !name.ends_with("/drills") {
                sender = Some(month.traffic.send(HOST, STEADY_RATE).await?);
            }
            month.run_part(name, &steps).await
        };
        let mut results = steps.run(name, Box::pin(part)).await.unwrap_or_default();
        if sender.is_some() {
            let begun = std::mem::replace(&mut since, Moment::now());
            let tally = month.traffic.tally(begun, &[&receiver]).await;
            results.extend(delivery(name, &tally, &ZERO));
        }
        steps.judge(&results).await;
    }
    Ok(steps.finish(group))
}

impl Month<'_> {
    async fn run_part(&self, name: &str, steps: &Steps<'_>) -> Result<Vec<Measured>> {
        match name.rsplit('/').next().unwrap_or_default() {
            "drills" => return self.drills(name, steps).await,
            "rest" => return self.rest(name).await,
            "away" => return self.gateway_stays_away(name).await,
            "upgrade" => self.upgrade().await?,
            "nodes" => self.replace_nodes().await?,
            "api" => self.api_outage().await?,
            "scale" => self.scale().await?,
            other => return Err(Error::new(format!("find the part {other}"))),
        }
        guide::Guide(self.cluster).until_ready().await?;
        self.shell.show("zen-fabric check --timeout=2m").await?;
        Ok(Vec::new())
    }
}
