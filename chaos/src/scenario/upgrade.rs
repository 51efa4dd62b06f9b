//! Upgrades a fleet from the program of `--older` by the steps of docs/upgrade.md, and rolls it back, under load.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use cluster::User;
use harness::{
    clock::Moment,
    endpoints::{count_observations, ingestor},
    error::{Attempt as _, Error, Result},
    judge::{RuleCheck, judge},
    ledger::Dedup,
    objects::name_of,
    process::flag,
    report::Bar,
};
use http::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Options,
    world::{SHUTDOWN_DELAY, World},
};
use crate::{
    bed::{
        CRDS, FLEET,
        forwarding::{Setup, unordered},
    },
    command,
    figures::Figures,
    run::DRAINED_WITHIN,
};

const NAME: &str = "upgrade";
const GATEWAYS: usize = 2;

/// Longest wait for the last Observations. Cores write hundreds a second.
const OBSERVED_WITHIN: Duration = Duration::from_mins(1);

struct Rollout {
    world: World,
    /// Symbolic link through which all processes start. Like an image's tag, it takes effect at their next start.
    program: PathBuf,
    /// Events a second for each gateway.
    rate: u32,
}

pub(super) async fn upgrade(options: &Options) -> Result<Figures> {
    let (older, newer) = (
        options.older.as_ref().unwrap_or(&options.binary),
        &options.binary,
    );
    let mut rollout = Rollout::start(options, older).await?;

    let new_version = rollout.choose(newer).await?;
    rollout.apply_crds().await?;
    rollout.replace_cores().await?;
    rollout.check_fleet().await;
    rollout.replace_gateways().await?;
    rollout.check_fleet().await;
    rollout.world.check_ring_is_used().await?;

    // The CRDs and the ring's variable stay, as the chart does.
    let old_version = rollout.choose(older).await?;
    rollout.replace_gateways().await?;
    rollout.replace_cores().await?;
    rollout.check_fleet().await;

    rollout.world.finish().await;
    let what = format!("events acknowledged from {old_version} to {new_version} and back");
    let (figures, ledger) = (&mut rollout.world.figures, &rollout.world.ledger);
    figures.add_count(&what, ledger.lock().acknowledged());
    figures.goal(&what, "", Bar::NONE);
    rollout.world.check_none_refused("the rollback ends");
    rollout.check_observations().await?;
    Ok(rollout.world.figures)
}

impl Rollout {
    async fn start(options: &Options, older: &Path) -> Result<Self> {
        let dir = options.scratch.join(NAME);
        fs::create_dir_all(&dir).attempt(format!("make {}", dir.display()))?;
        let program = dir.join("zen-fabric");
        link(&program, older)?;
        let linked = Options {
            binary: program.clone(),
            ..options.clone()
        };
        let setup = Setup {
            gateways: GATEWAYS,
            has_store: false,
            has_ring: true,
            flags: vec![SHUTDOWN_DELAY.to_owned()],
            ..Setup::default()
        };
        let mut manifest = ingestor("events", Dedup::PerEvent);
        manifest["spec"]["output"] = unordered();
        let mut rollout = Self {
            world: World::start(&linked, NAME, setup, &[manifest]).await?,
            program,
            rate: options.pick(50, 10),
        };
        rollout.apply_crds().await?;
        rollout.world.start_loads(rollout.rate)?;
        rollout.world.catches_up().await;
        Ok(rollout)
    }

    /// Chooses the program for the next starts; returns its version.
    async fn choose(&self, binary: &Path) -> Result<String> {
        link(&self.program, binary)?;
        let version = command::run(&self.program, "--version", &[]).await?;
        let version = version.trim().to_owned();
        self.world.figures.note(format!("rolling out {version}"));
        Ok(version)
    }

    /// Replaces the CRDs by those of the chosen program.
    async fn apply_crds(&self) -> Result<()> {
        let list = command::run(&self.program, "crd --output=json", &[]).await?;
        let list: Value = serde_json::from_str(&list).attempt("read the CRDs")?;
        let crds = list["items"].as_array();
        let system = &self.world.forwarding.bed.system;
        for crd in crds.ok_or_else(|| Error::new("read the CRDs: the list has no items"))? {
            let (path, patch) = (
                format!("{CRDS}/{}", name_of(crd)),
                json!({ "spec": crd["spec"] }),
            );
            let merge = Some(("application/merge-patch+json", &patch));
            let answer = system.send(Method::PATCH, &path, merge).await;
            answer.into_result(format!("patch {path}"))?;
        }
        Ok(())
    }

    async fn replace_cores(&mut self) -> Result<()> {
        for core in &mut self.world.forwarding.fleet.cores {
            self.world
                .figures
                .note(format!("{} is replaced", core.name()));
            core.drain(DRAINED_WITHIN).await?;
            core.start()?;
            core.ready().await?;
        }
        self.world.catches_up().await;
        self.world.check_none_refused("cores are replaced");
        Ok(())
    }

    /// Replaces the gateways, the last one first. The receiver is down meanwhile, so each release has to deliver events
    /// that the other has stored.
    async fn replace_gateways(&mut self) -> Result<()> {
        let world = &mut self.world;
        for number in (0..GATEWAYS).rev() {
            let step = format!("gateway-{number} is replaced");
            world.figures.note(&step);
            world.forwarding.receiver.kill();
            sleep(Duration::from_secs(1)).await;
            let terminated_at = world.forwarding.gateway(number)?.terminate()?;
            world.leave_balancer(number).await;
            let gateway = world.forwarding.gateway(number)?;
            gateway.wait_for_exit(terminated_at, DRAINED_WITHIN).await?;
            world.forwarding.restart(number).await?;
            world.forwarding.receiver.restart()?;
            world.start_loads(self.rate)?;
            world.catches_up().await;
            world.check_none_refused(&step);
        }
        Ok(())
    }

    /// Runs the command that gates a rollout.
    async fn check_fleet(&mut self) {
        let kubeconfig = self.world.forwarding.bed.cluster.kubeconfig(&User::admin());
        let words = format!("check --only-fleet --fleet={FLEET} --timeout=1m");
        let checked = command::run(&self.program, &words, &[flag("kubeconfig", &kubeconfig)]).await;
        let failure = checked.err().map(|error| error.chain());
        self.world
            .figures
            .check("`check --only-fleet` passes", failure);
    }

    async fn check_observations(&mut self) -> Result<()> {
        let start = Moment::now();
        loop {
            let counts = count_observations(&self.world.forwarding.bed.load, &[]).await?;
            let checks = judge(&self.world.ledger.lock(), &counts);
            if checks.iter().all(RuleCheck::holds) || start.elapsed() > OBSERVED_WITHIN {
                self.world.figures.checks.extend(checks);
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}

fn link(path: &Path, binary: &Path) -> Result<()> {
    let attempt = format!("link {} to {}", path.display(), binary.display());
    let binary = binary.canonicalize().attempt(&attempt)?;
    // At first there is no link.
    drop(fs::remove_file(path));
    std::os::unix::fs::symlink(binary, path).attempt(attempt)
}
