//! Trial in which the `HorizontalPodAutoscaler` adds cores under load, and removes them when little load is left.

use std::time::Duration;

use harness::{
    clock::Moment,
    error::{Error, Result},
    objects::Kind,
    report::{Bar, Measured},
    sender::Load,
};
use tokio::time::sleep;

use super::{INGESTORS, NAMESPACE, RATE, Trial};

const DEPLOYMENTS: Kind = ("apps/v1", "deployments");
const FEWEST: u64 = 3;
const MOST: u64 = 5;

/// Events per second while cores are removed.
const LOW_RATE: u32 = 2;

/// The chart waits a quarter of an hour before it removes a Pod, and a trial half a minute.
pub(super) const SCALE_DOWN_SOONER: &str = r#"{"spec":{"behavior":{"scaleDown":{"stabilizationWindowSeconds":30,"policies":[{"type":"Pods","value":1,"periodSeconds":30}]}}}}"#;

const SCALED_WITHIN: Duration = Duration::from_mins(6);

impl Trial {
    pub(super) async fn scale(&self) -> Result<Vec<Measured>> {
        self.install_with(&[
            "--set=core.autoscaling.enabled=true",
            &format!(
                "--set=core.autoscaling.minReplicas={FEWEST},core.autoscaling.maxReplicas={MOST}"
            ),
            // So little that the load of a small machine is above the target, and a core at rest below it.
            "--set=core.resources.requests.cpu=20m",
        ])
        .await?;
        self.kubectl(&format!(
            "--namespace {NAMESPACE} patch hpa zen-fabric-core --patch {SCALE_DOWN_SOONER}"
        ))
        .await?;
        let (low_load, ledger) = self.send(INGESTORS, LOW_RATE).await?;
        // Long enough for the autoscaler to act if it did so without a reason.
        sleep(Duration::from_mins(1)).await;
        self.until_cores(FEWEST).await?;
        let high_load = Load::start(&self.hooks().await?, &ledger, RATE - LOW_RATE);
        let up = self.until_cores(MOST).await?;
        high_load.stop().await;
        let down = self.until_cores(FEWEST).await?;
        low_load.stop().await;
        let [rules, refused] = self.compare(&ledger).await?;
        Ok(vec![
            self.time(
                &format!("{FEWEST} → {MOST} cores at {RATE} events/s"),
                up,
                &Bar::NONE,
            ),
            self.time(
                &format!("{MOST} → {FEWEST} cores at {LOW_RATE} events/s"),
                down,
                &Bar::NONE,
            ),
            rules,
            refused,
        ])
    }

    async fn until_cores(&self, count: u64) -> Result<Duration> {
        self.until_replicas(DEPLOYMENTS, "zen-fabric-core", count)
            .await
    }

    /// Waits until exactly so many Pods of a workload are wanted, there and Ready; returns how long that took.
    pub(super) async fn until_replicas(
        &self,
        kind: Kind,
        name: &str,
        count: u64,
    ) -> Result<Duration> {
        let begun = Moment::now();
        let objects = self.load.in_namespace(NAMESPACE);
        while begun.elapsed() < SCALED_WITHIN {
            let workload = objects.get(kind, name).await?.unwrap_or_default();
            let numbers = [
                &workload["spec"]["replicas"],
                &workload["status"]["replicas"],
                &workload["status"]["readyReplicas"],
            ];
            if numbers.iter().all(|number| **number == count) {
                return Ok(begun.elapsed());
            }
            sleep(Duration::from_secs(1)).await;
        }
        let autoscaler = self
            .kubectl(&format!("--namespace {NAMESPACE} describe hpa"))
            .await?;
        Err(Error::new(format!(
            "wait for {count} Pods of {name}: not within {SCALED_WITHIN:?}\n{autoscaler}"
        )))
    }
}
