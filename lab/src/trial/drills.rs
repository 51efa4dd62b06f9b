//! Trials of `helm test` and the drills, in Pods with the chart's rights. Each must pass on an installation for
//! production, and fail while its Destination is paused, so that nothing is forwarded.

use std::time::Duration;

use cluster::store::Store;
use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    objects::{DESTINATIONS, Kind, eventually, name_of, text},
    report::{Bar, Measured},
};
use serde_json::json;

use super::{NAMESPACE, PODS, Trial, upgrade::PRODUCTION};
use crate::{print_line, relay::SERVERS_IP};

const CRON_JOBS: Kind = ("batch/v1", "cronjobs");
const SECRETS: Kind = ("v1", "secrets");

/// Name of the drill's `CronJob` and Destination.
const DRILL: &str = "zen-fabric-drill";

/// The Pod of `helm test`.
const TEST_POD: &str = "zen-fabric-check";

/// On a busy machine the autoscaler would add cores, and no drill starts while buckets move.
const VALUES: &str = "--set=drill.enabled=true,core.autoscaling.maxReplicas=3";

/// Longest run of a drill: three waits of its default `--timeout`.
const ENDED_WITHIN: Duration = Duration::from_mins(15);

const KINDS: [&str; 4] = ["leader", "core", "gateway", "gateway-loss"];

/// An exit code, and a text in the log.
type Outcome = (u64, &'static str);

const DRILL_PASSES: Outcome = (0, "events for the Destination were forwarded");
const DRILL_FAILS: Outcome = (1, "events were not forwarded");
const TEST_PASSES: Outcome = (0, "zen-fabric-gateway-1 forwards events");
const TEST_FAILS: Outcome = (1, "didn't forward it");

impl Trial {
    pub(super) async fn drills(&self) -> Result<Vec<Measured>> {
        self.install_for_drills(&[]).await?;
        let mut results = vec![
            self.helm_test(TEST_PASSES).await?,
            self.check_from_outside().await?,
        ];
        for kind in KINDS {
            results.push(self.drill(&format!("--kind={kind}"), DRILL_PASSES).await?);
        }
        results.push(
            self.drill("--kind=gateway --unordered", DRILL_PASSES)
                .await?,
        );
        results.push(self.while_paused(self.helm_test(TEST_FAILS)).await?);
        for kind in KINDS {
            results.push(self.failing_drill(kind).await?);
        }
        // The events that the failed drills have left must not fail the next test.
        results.push(self.helm_test(TEST_PASSES).await?);
        Ok(results)
    }

    pub(super) async fn drills_with_store(&self) -> Result<Vec<Measured>> {
        let store = Store::start(&self.cluster.shell.path("")).await;
        let store = store.attempt("start SeaweedFS")?;
        let link = store.link().await.attempt("start the store's proxy")?;
        let values = self.prepare_store(&store, &link).await?;
        let values =
            format!("{values},networkPolicy.gatewayEgress[0].to[0].ipBlock.cidr={SERVERS_IP}/32");
        self.install_for_drills(&[&values]).await?;
        let mut results = vec![
            self.drill("--kind=gateway-loss", DRILL_PASSES).await?,
            self.drill_with_adoption().await?,
            self.failing_drill("gateway-loss").await?,
        ];
        self.create_certificate("hooks-tls").await?;
        self.install_for_drills(&[&values, "--set=gateway.tls.secretName=hooks-tls"])
            .await?;
        results.push(self.helm_test(TEST_PASSES).await?);
        results.push(self.check_from_outside().await?);
        Ok(results)
    }

    async fn install_for_drills(&self, values: &[&str]) -> Result<()> {
        self.install_with(&[&PRODUCTION[..], &[VALUES], values].concat())
            .await?;
        self.run("zen-fabric", &["check", "--timeout=2m"]).await?;
        Ok(())
    }

    async fn create_certificate(&self, name: &str) -> Result<()> {
        let made = rcgen::generate_simple_self_signed(["hooks.example.com".to_owned()]);
        let made = made.attempt("make a certificate")?;
        let secret = json!({
            "metadata": { "name": name },
            "stringData": { "tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem() },
        });
        self.load
            .in_namespace(NAMESPACE)
            .create(SECRETS, &secret)
            .await
            .map(drop)
    }

    async fn helm_test(&self, expected: Outcome) -> Result<Measured> {
        let begun = Moment::now();
        let tested = self.helm("test zen-fabric --namespace zen-system").await;
        let mut measured = self
            .judge_pod("helm test", TEST_POD, begun, expected)
            .await?;
        measured.met = measured
            .met
            .map(|met| met && tested.is_ok() == (expected == TEST_PASSES));
        Ok(measured)
    }

    /// Runs `check --forward` as an administrator does, whose requests go through `pods/proxy`.
    async fn check_from_outside(&self) -> Result<Measured> {
        let begun = Moment::now();
        let printed = self.run("zen-fabric", &["check", "--forward"]).await?;
        let mut measured = self.time("check --forward from outside", begun.elapsed(), &Bar::NONE);
        measured.bar = format!("says `{}`", TEST_PASSES.1);
        measured.met = Some(printed.contains(TEST_PASSES.1));
        Ok(measured)
    }

    /// Runs the Pod of the chart's `CronJob` with these flags.
    async fn drill(&self, flags: &str, expected: Outcome) -> Result<Measured> {
        let (objects, begun) = (self.load.in_namespace(NAMESPACE), Moment::now());
        let cron_job = objects.get(CRON_JOBS, DRILL).await?;
        let mut cron_job = cron_job.ok_or_else(|| Error::new("find the drill's CronJob"))?;
        let mut pod = cron_job["spec"]["jobTemplate"]["spec"]["template"].take();
        let line = format!("drill --calm=5s {flags}");
        pod["metadata"]["generateName"] = "drill-".into();
        pod["spec"]["containers"][0]["args"] = line.split(' ').collect();
        let pod = objects.create(PODS, &pod).await?;
        self.judge_pod(&line, name_of(&pod), begun, expected).await
    }

    async fn failing_drill(&self, kind: &str) -> Result<Measured> {
        let flags = format!("--kind={kind} --timeout=45s");
        self.while_paused(self.drill(&flags, DRILL_FAILS)).await
    }

    /// Keeps the killed gateway away for longer than its journal's lease, by cordoning the only node.
    async fn drill_with_adoption(&self) -> Result<Measured> {
        let cordoning = async {
            self.until_destination().await?;
            self.kubectl("cordon eu-0").await?;
            eventually("a gateway waits for a node", ENDED_WITHIN, async || {
                let pods = self.load.in_namespace(NAMESPACE).list(PODS).await?;
                Ok(pods
                    .iter()
                    .any(|pod| text(pod, "/status/phase") == "Pending"))
            })
            .await?;
            tokio::time::sleep(Duration::from_secs(30)).await;
            self.kubectl("uncordon eu-0").await
        };
        let drilling = self.drill("--kind=gateway-loss", (0, "without its probes in the ring"));
        Ok(tokio::try_join!(drilling, cordoning)?.0)
    }

    /// Pauses the Destination that `run` creates, seconds before its first event.
    async fn while_paused(&self, run: impl Future<Output = Result<Measured>>) -> Result<Measured> {
        let pausing = async {
            self.until_destination().await?;
            let pause = json!({ "spec": { "enabled": false } });
            self.load
                .in_namespace(NAMESPACE)
                .merge(DESTINATIONS, DRILL, &pause)
                .await
        };
        Ok(tokio::try_join!(Box::pin(run), pausing)?.0)
    }

    async fn until_destination(&self) -> Result<()> {
        let objects = self.load.in_namespace(NAMESPACE);
        let exists = async || Ok(objects.get(DESTINATIONS, DRILL).await?.is_some());
        eventually(
            "the drill has a Destination",
            Duration::from_mins(2),
            exists,
        )
        .await
        .map(drop)
    }

    /// Waits for the end of a Pod, prints its log, and compares both with what is expected.
    async fn judge_pod(
        &self,
        what: &str,
        name: &str,
        begun: Moment,
        (code, line): Outcome,
    ) -> Result<Measured> {
        let objects = self.load.in_namespace(NAMESPACE);
        let exit_code = async || -> Result<Option<u64>> {
            let pod = objects.get(PODS, name).await?.unwrap_or_default();
            Ok(pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_u64())
        };
        eventually(&format!("{what} ends"), ENDED_WITHIN, async || {
            Ok(exit_code().await?.is_some())
        })
        .await?;
        let log = self.kubectl_in_system(&format!("logs {name}")).await?;
        print_line(&format!("$ {what}\n{log}"));
        let mut measured = self.time(what, begun.elapsed(), &Bar::NONE);
        measured.bar = format!("exits with {code}, and says `{line}`");
        measured.met = Some(exit_code().await? == Some(code) && log.contains(line));
        Ok(measured)
    }
}
