//! Trial that replaces every Pod of an installation for production while events arrive.

use std::time::Duration;

use harness::{
    error::Result,
    objects::eventually,
    report::{Bar, Measured},
};
use tokio::time::sleep;

use super::{INGESTORS, RATE, Trial};

/// Time for which events are sent before and after the upgrade.
const AROUND: Duration = Duration::from_secs(15);

/// Values for a ring of gateways under network policies, with the API server's address, which each user must set.
pub(super) const PRODUCTION: [&str; 2] = [
    "--values=charts/zen-fabric/values-ha.yaml",
    "--set=networkPolicy.apiServer={10.96.0.1/32,198.18.0.1/32}",
];

impl Trial {
    pub(super) async fn upgrade(&self) -> Result<Vec<Measured>> {
        self.install_with(&PRODUCTION).await?;
        let (load, ledger) = self.send(INGESTORS, RATE).await?;
        sleep(AROUND).await;
        let before = self.pods().await?;
        // An annotation of a Pod is part of what it is: all are made anew.
        let anew = ["--set-string=core.podAnnotations.again=1,gateway.podAnnotations.again=1"];
        let took = self
            .install_with(&[&PRODUCTION[..], &anew].concat())
            .await?;
        eventually(
            "the old pods are gone",
            Duration::from_mins(3),
            async || {
                let now = self.pods().await?;
                Ok(before.keys().all(|old| !now.contains_key(old)))
            },
        )
        .await?;
        sleep(AROUND).await;
        load.stop().await;
        let [rules, refused] = self.compare(&ledger).await?;
        let upgrade = self.time("the upgrade", took, &Bar::NONE);
        Ok(vec![
            upgrade.with("pods replaced", before.len()),
            rules,
            refused,
        ])
    }
}
