//! Installs this release or an earlier one by the production guide, and upgrades by the manual.

use harness::{
    error::{Error, Result},
    receiver::Receiver,
};

use super::{Month, Setup};
use crate::{
    cluster::{Cluster, Size},
    guide::{self, Guide},
    manual::{block, block_without, line},
    plan::link,
    trial::alerts,
};

const UPGRADE: &str = "docs/upgrade.md";

/// The files of values in the guide of 0.7.0. Its users keep them when they upgrade.
pub(super) const OLD_FILES: &str =
    "charts/zen-fabric/values-ha.yaml,charts/zen-fabric/values-store.yaml,cloud.yaml,my.yaml";

impl Month<'_> {
    /// Starts the cluster, installs the fleet and connects the team. Returns the team's receiver.
    pub(super) async fn install(&self, is_old: bool) -> Result<Receiver> {
        self.write_values()?;
        let old_commit = if is_old {
            Some(self.check_out_old().await?)
        } else {
            None
        };
        let guide = Guide(self.cluster);
        let size = match self.setup {
            Setup::Zonal | Setup::NoClaims => Size::ThreeZones,
            Setup::Alerts => Size::OneNode,
        };
        let receiver = Box::pin(guide.start_cluster(size)).await?;
        guide.create_secrets().await?;
        let install = line(guide::PAGE, "helm upgrade --install")?;
        let install = install.replace(guide::VALUES, r#""$files""#);
        if let Some(commit) = old_commit {
            self.install_old(&install, commit).await?;
        } else {
            self.shell.show(&install).await?;
            guide.connect_team().await?;
        }
        guide.until_ready().await?;
        if self.setup == Setup::Alerts {
            alerts::watch(self.cluster, &self.files).await?;
        }
        Ok(receiver)
    }

    pub(super) async fn upgrade(&self) -> Result<()> {
        let cores = self.shell.show(&block(UPGRADE, "case $image in")?).await;
        // After a failed test, later parts should still meet this release.
        let gateways = block_without(UPGRADE, "helm upgrade zen-fabric", "$old")?;
        cores.and(self.shell.show(&gateways).await)
    }

    fn write_values(&self) -> Result<()> {
        Guide(self.cluster).write_values()?;
        self.shell.configure(".", "autoscalers.yaml")?;
        self.shell.configure(".", "no-claims.yaml")?;
        self.shell
            .with("REPLICAS", 3)
            .configure(".", "one-node.yaml")?;
        self.shell.write(
            "drill.yaml",
            &block("docs/drills.md", "drill: { enabled: true")?,
        )
    }

    /// Fills the folder `old` with the program of `--image`, and its commit's chart and values. Those values also
    /// replace today's. Returns the commit.
    async fn check_out_old(&self) -> Result<&str> {
        let (commit, program) = self.trial.plan.others.first().ok_or_else(|| {
            Error::new("find the release to upgrade from: name it with --image COMMIT=BINARY")
        })?;
        let unpack = r#"mkdir old
            git -C "$REPOSITORY" -c safe.directory='*' archive "$COMMIT" charts docs | tar -xC old"#;
        self.shell.with("COMMIT", commit).run(unpack).await?;
        link(program, &self.shell.path("old/zen-fabric"))?;
        let old_block = |page: &str, words: &str| {
            block(&self.shell.path("old").join(page).to_string_lossy(), words)
        };
        let cloud = old_block("docs/store.md", "s3.storage.svc")?
            .replace("10.0.0.10", &self.cluster.api_server().ip().to_string())
            .replace("gateway:\n", &old_block("docs/install.md", "company-ca")?);
        self.shell.write("cloud.yaml", &cloud)?;
        let own = old_block(guide::PAGE, "className: traefik")?;
        self.shell.write(guide::VALUES, &own)?;
        self.shell
            .run("cp cloud.yaml my.yaml no-claims.yaml old/")
            .await?;
        Ok(commit)
    }

    async fn install_old(&self, install: &str, commit: &str) -> Result<()> {
        self.shell
            .show(&format!(
                "cd old; {install} --set-string image.tag={commit}"
            ))
            .await?;
        // The team uses the old program too, since a newer `init` may write fields that the old kinds lack.
        let path = self.shell.run(r#"printf %s "$WORK/old:$PATH""#).await?;
        let cluster = Cluster::open(&self.shell.with("PATH", path), &self.cluster.name).await?;
        Guide(&cluster).connect_team().await
    }
}
