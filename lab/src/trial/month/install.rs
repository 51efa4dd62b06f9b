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
        self.shell.configure(".", "no-claims.yaml")?;
        self.shell
            .with("REPLICAS", 3)
            .configure(".", "one-node.yaml")?;
        self.shell.write(
            "drill.yaml",
            &block("docs/drills.md", "drill: { enabled: true")?,
        )
    }

    /// Fills the folder `old` with the program of `--image`, and its commit's chart and values. Returns the commit.
    async fn check_out_old(&self) -> Result<&str> {
        let (commit, program) = self.trial.plan.others.first().ok_or_else(|| {
            Error::new("find the release to upgrade from: name it with --image COMMIT=BINARY")
        })?;
        let unpack = r#"mkdir old
            git -C "$REPOSITORY" -c safe.directory='*' archive "$COMMIT" charts docs/production.md | tar -xC old
            cp cloud.yaml no-claims.yaml old/"#;
        self.shell.with("COMMIT", commit).run(unpack).await?;
        link(program, &self.shell.path("old/zen-fabric"))?;
        let page = self.shell.path("old").join(guide::PAGE);
        self.shell.write(
            "old/my.yaml",
            &block(&page.to_string_lossy(), "className: traefik")?,
        )?;
        // An upgrade can't change the volumes' size, so the user keeps the sizes that the old guide had.
        let keep_sizes = r"sed -i -E '/^  (historyBytes|persistence):/d' my.yaml
            grep -E '^  (historyBytes|persistence):' old/my.yaml > old/sizes
            sed -i '/^gateway:/r old/sizes' my.yaml";
        self.shell.run(keep_sizes).await?;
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
