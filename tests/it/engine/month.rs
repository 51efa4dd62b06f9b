//! Plays a month of a scanned cluster with alerts and an automatic rule. ConfigMaps stand for reports and for Pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::RemediationRule;
use base::{IngestorUid, SpecDigest, testing::seeded::Seeded};
use engine::start::Handle;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::sleep;

use super::{
    findings::{DAY, open, report, scanner},
    rig::Rig,
    specs::expiring,
};
use crate::common::api::ApiExt as _;

/// Time in which marks follow their reports.
const SETTLED_AFTER: Duration = Duration::from_secs(25);

/// More than the time by which a target may be younger than its alert.
const LATER: Duration = Duration::from_secs(8);

/// The findings of a webhook have numbers from here on, and only expire.
const SENT: usize = 1_000;

struct Cluster {
    rig: Rig,
    engine: Handle,
    random: Seeded,
    alerts: (IngestorUid, SpecDigest),
    /// The findings of each report that exists.
    reports: BTreeMap<String, Vec<usize>>,
    /// The UID of each open finding at the end of the last day.
    announced: BTreeMap<String, String>,
    changed_pods: usize,
}

impl Cluster {
    async fn new(seed: u64) -> Self {
        let mut rig = Rig::new().await;
        let mut watched = scanner();
        let informer = json!({ "version": "v1", "resource": "configmaps", "initial": "Emit", "labelSelector": "report" });
        watched["source"] = json!({ "webhook": null, "informer": informer });
        rig.accepting("trivy", watched).await;
        let (webhook, spec) = rig.accepting("reporter", scanner()).await;
        rig.append(&webhook, spec, "once", &report([SENT])).await;
        let mut alerts = expiring();
        alerts["normalize"] = json!({
            "ended": { "expression": "body.ended" },
            "resource": { "kind": { "value": "ConfigMap" }, "name": { "expression": "body.pod" } },
        });
        let alerts = rig.accepting("alerts", alerts).await;
        let rule = json!({
            "match": { "ingestor": "alerts" }, "when": "!event.ended", "approval": "Automatic", "perHour": 100,
            "target": { "apiVersion": "v1", "kind": "ConfigMap" }, "action": { "patch": "data: { changed: 'yes' }" },
        });
        rig.api::<RemediationRule>()
            .upsert("quarantine", json!({ "spec": rule }))
            .await;
        let engine = rig.engine().await;
        sleep(SETTLED_AFTER).await;
        let (random, reports, announced) = (Seeded::new(seed), BTreeMap::new(), BTreeMap::new());
        Self {
            rig,
            engine,
            random,
            alerts,
            reports,
            announced,
            changed_pods: 0,
        }
    }

    async fn write_report(&mut self, name: String, findings: Vec<usize>) {
        let mut object = report(findings.iter().copied());
        object["metadata"] = json!({ "labels": { "report": "yes" } });
        self.rig.api::<ConfigMap>().upsert(&name, object).await;
        self.reports.insert(name, findings);
    }

    async fn delete_reports(&mut self, prefix: &str) -> Vec<(String, Vec<usize>)> {
        let deleted: Vec<_> = self
            .reports
            .extract_if(.., |name, _| name.starts_with(prefix))
            .collect();
        for (name, _) in &deleted {
            self.rig.api::<ConfigMap>().delete_named(name).await;
        }
        deleted
    }

    /// Replaces the reports of a workload by one under a new name, with some of the findings in `first..first + 6`.
    async fn roll_out(&mut self, workload: &str, first: usize, day: u64) {
        self.delete_reports(workload).await;
        let findings = (first..first + 6)
            .filter(|_| self.random.chance(60))
            .collect();
        self.write_report(format!("{workload}-{day}"), findings)
            .await;
    }

    async fn maybe_take_over(&mut self) {
        if self.random.chance(20) {
            if self.random.chance(50) {
                self.engine.drain(Duration::from_secs(5)).await;
            }
            self.engine.stopped().cancel();
            self.engine = self.rig.engine().await;
        }
    }

    async fn scan(&mut self, day: u64) {
        // The two Deployments share findings, as with one base image.
        for (workload, first, percent) in [
            ("web", 0, 30),
            ("api", 3, 30),
            ("db", 20, 10),
            ("cron", 30, 100),
            ("ci", 40, 100),
        ] {
            if day == 0 || self.random.chance(percent) {
                self.roll_out(workload, first, day).await;
            }
            self.maybe_take_over().await;
        }
        match day % 4 {
            0 => self.roll_out("preview", 100 + 6 * day as usize, day).await,
            2 => drop(self.delete_reports("preview").await),
            _ => {}
        }
        // The rescan, which sometimes takes so long that findings are marked.
        let deleted = self.delete_reports("").await;
        sleep(Duration::from_secs(self.random.below(20))).await;
        for (name, findings) in deleted {
            self.write_report(name, findings).await;
        }
    }

    async fn alert(&self, pod: &str, ended: bool) {
        let body = json!({ "kind": "miner", "pod": pod, "ended": ended });
        self.rig
            .append(
                &self.alerts.0,
                self.alerts.1,
                &format!("{pod}/{ended}"),
                &body,
            )
            .await;
    }

    /// Sends an alert about a Pod of a StatefulSet. Returns the Pod, and whether the rule has to change it.
    async fn attack(&mut self, day: u64) -> (String, bool) {
        let (pods, pod) = (self.rig.api::<ConfigMap>(), format!("db-pod-{day}"));
        pods.upsert(&pod, json!({})).await;
        let is_delayed = self.random.chance(70);
        let pace =
            |max: Option<u32>| json!({ "output": { "observation": { "maxPerMinute": max } } });
        self.rig
            .edit("alerts", &pace(is_delayed.then_some(0)))
            .await;
        sleep(LATER).await;
        self.alert(&pod, false).await;
        sleep(LATER).await;
        let fate = self.random.below(3);
        if is_delayed && fate == 0 {
            pods.delete_named(&pod).await;
            pods.upsert(&pod, json!({})).await;
        } else if fate == 1 {
            self.alert(&pod, true).await;
        }
        self.rig.edit("alerts", &pace(None)).await;
        (pod, !is_delayed || fate == 2)
    }

    async fn assert_open_findings(&mut self, reports: &BTreeMap<String, Vec<usize>>, day: u64) {
        let present: BTreeSet<_> = reports.values().flatten().copied().chain([SENT]).collect();
        assert_eq!(open(&self.rig).await, present, "day {day}");
        // Only a creation is announced, so a finding that was open yesterday must be the same object.
        let all = self.rig.observations().await.into_iter();
        let open = all
            .filter(|it| it.spec.source == "trivy" && !it.labels().contains_key("zen.io/absent"));
        let today: BTreeMap<_, _> = open.map(|it| (it.name_any(), it.uid().unwrap())).collect();
        for (name, uid) in &today {
            assert_eq!(self.announced.get(name).unwrap_or(uid), uid, "day {day}");
        }
        self.announced = today;
    }

    async fn play(&mut self, day: u64) {
        let (pod, must_change) = self.attack(day).await;
        self.scan(day).await;
        sleep(SETTLED_AFTER).await;
        self.assert_open_findings(&self.reports.clone(), day).await;
        let is_changed = self
            .rig
            .api::<ConfigMap>()
            .get(&pod)
            .await
            .unwrap()
            .data
            .is_some();
        assert_eq!(is_changed, must_change, "day {day}");
        self.changed_pods += usize::from(is_changed);
    }

    /// The scanner stops, and one of its reports expires.
    async fn break_scanner(&mut self, day: u64) {
        let before = self.reports.clone();
        sleep(Duration::from_mins(11)).await;
        self.delete_reports("cron").await;
        sleep(SETTLED_AFTER).await;
        self.assert_open_findings(&before, day).await;
    }
}

#[tokio::test(start_paused = true)]
async fn findings_and_changes_follow_the_present_for_a_month() {
    let mut cluster = Cluster::new(139).await;
    for day in 0..30 {
        tokio::join!(cluster.play(day), sleep(DAY));
        if day == 15 {
            cluster.break_scanner(day).await;
        }
    }
    assert!(
        (8..25).contains(&cluster.changed_pods),
        "{}",
        cluster.changed_pods
    );
    // The previews of the first weeks have expired. The webhook has sent nothing since its finding, which stays.
    let types = cluster
        .rig
        .observations()
        .await
        .into_iter()
        .map(|it| it.spec.event_type);
    let mut numbers = types.filter_map(|it| it.strip_prefix("cve_")?.parse::<usize>().ok());
    assert!(!numbers.any(|it| (100..220).contains(&it)));
    cluster.rig.close().await;
}
