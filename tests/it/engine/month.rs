//! Plays a month of a scanned cluster with alerts and an automatic rule: with failed scans, package updates,
//! acceptances, an edited Destination and takeovers. On each day, the messages must tell the truth.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::RemediationRule;
use base::{IngestorUid, SpecDigest, testing::seeded::Seeded};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::sleep;

use super::{
    findings::{DAY, report, scanner},
    scanned::{SETTLED_AFTER, Scan, Scanned, States, entry, scan},
    specs::expiring,
};
use crate::common::api::ApiExt as _;

/// More than the time by which a target may be younger than its alert.
const LATER: Duration = Duration::from_secs(8);

/// The only finding that a webhook sends.
const SENT: usize = 1_000;

/// Each day's image of CI has a vulnerability of its own, with a number from here on. All have the one before.
const FIRST_OF_CI: usize = 501;

/// The scanner fails for all workloads on these days, which are more than `untilAbsentFor`.
const BROKEN_DAYS: std::ops::Range<u64> = 15..19;

fn open(states: &States) -> States {
    let mut open = states.clone();
    open.retain(|_, state| state.starts_with(char::is_lowercase));
    open
}

/// Removes the findings of CI, and returns them by their numbers.
fn take_ci(states: &mut States) -> BTreeMap<usize, String> {
    let number = |key: &str| key.strip_prefix("ci/cve_").unwrap().parse().unwrap();
    let ci = states.extract_if(.., |key, _| key.starts_with("ci/"));
    ci.map(|(key, state)| (number(&key), state)).collect()
}

/// No report fixes a finding of CI, and no workload keeps it. So it lapses, some time after its last report.
fn assert_ci(heard: &BTreeMap<usize, String>, day: u64) {
    let today = FIRST_OF_CI + day as usize;
    assert!(heard.keys().copied().eq(FIRST_OF_CI - 1..=today));
    for (number, state) in heard {
        let allowed: &[&str] = match today - number {
            age if age == 0 || *number < FIRST_OF_CI => &["low"],
            // A sweep comes only half a day after the last takeover.
            1..=7 => &["low", "Unreported"],
            _ => &["Unreported"],
        };
        assert!(allowed.contains(&&**state), "day {day}: {heard:?}");
    }
}

struct Month {
    cluster: Scanned,
    random: Seeded,
    alerts: (IngestorUid, SpecDigest),
    /// What a scan of each workload would find.
    images: BTreeMap<String, Scan>,
    /// What the last scan of each workload has found.
    scans: BTreeMap<String, Scan>,
    /// The vulnerability that a filter drops.
    accepted: Option<usize>,
    /// The workload whose findings the Destination `team` selects.
    selected: &'static str,
    truth: States,
    alert_truth: States,
    /// The open findings that have opened while `team` selected them.
    owed_to_team: BTreeSet<String>,
    /// The UID of each open finding at the end of the last day.
    uids: BTreeMap<String, String>,
    changed_pods: usize,
}

impl Month {
    async fn new(seed: u64) -> Self {
        let cluster = Scanned::new("4m").await;
        let rig = &cluster.rig;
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
        let mut month = Self {
            cluster,
            random: Seeded::new(seed),
            alerts,
            images: BTreeMap::new(),
            scans: BTreeMap::new(),
            accepted: None,
            selected: "",
            truth: States::new(),
            alert_truth: States::new(),
            owed_to_team: BTreeSet::new(),
            uids: BTreeMap::new(),
            changed_pods: 0,
        };
        month.select("web").await;
        sleep(SETTLED_AFTER).await;
        month
    }

    async fn select(&mut self, workload: &'static str) {
        let when = format!("event.?resource.?name.orValue('') == '{workload}'");
        let spec = json!({ "when": when });
        self.cluster.put_destination("team", spec).await;
        self.selected = workload;
    }

    /// Ends the open findings of a workload whose numbers `reason` gives a state.
    fn end(&mut self, workload: &str, reason: impl Fn(usize) -> Option<&'static str>) {
        for key in open(&self.truth).into_keys() {
            let number = key.strip_prefix(&format!("{workload}/cve_"));
            if let Some(state) = number.and_then(|it| reason(it.parse().unwrap())) {
                self.owed_to_team.remove(&key);
                self.truth.insert(key, state.to_owned());
            }
        }
    }

    /// Brings the truth up to date with the reports that exist. A workload without one keeps its findings.
    fn take_evidence(&mut self) {
        for (workload, found) in self.scans.clone() {
            if !self.cluster.has_report(&workload) {
                continue;
            }
            let accepted = self.accepted;
            self.end(&workload, |number| match found.get(&number) {
                Some(_) => (Some(number) == accepted).then_some("Accepted"),
                None => Some("Fixed"),
            });
            let were_open = open(&self.truth);
            for (number, text) in found.iter().filter(|it| Some(*it.0) != accepted) {
                let key = format!("{workload}/cve_{number}");
                if workload == self.selected && !were_open.contains_key(&key) {
                    self.owed_to_team.insert(key.clone());
                }
                let severity = text.split(',').next().unwrap();
                self.truth.insert(key, severity.to_owned());
            }
        }
    }

    /// Gives a workload an image with new packages, which have some of the vulnerabilities in `first..first + 6`.
    fn roll_out(&mut self, workload: &str, first: usize, day: u64) {
        self.cluster.deploy(workload);
        let mut image = Scan::new();
        for number in first..first + 6 {
            let is_rated_lower = self.random.chance(20);
            let severity = if is_rated_lower { "medium" } else { "high" };
            if self.random.chance(70) {
                image.insert(number, format!("{severity},{day},"));
            }
        }
        self.images.insert(workload.to_owned(), image);
    }

    /// People delete a preview, accept a vulnerability or take that back, and edit a Destination.
    async fn edit(&mut self, day: u64) {
        if day % 4 == 2 {
            let preview = format!("preview{}", day - 2);
            self.cluster.delete(&preview).await;
            self.images.remove(&preview);
            self.end(&preview, |_| Some("Gone"));
            if day % 8 == 2 {
                self.cluster.take_over(false).await;
            }
            sleep(SETTLED_AFTER).await;
        }
        if day % 5 == 3 {
            // The two Deployments have these in common, as with one base image.
            let number = 3 + day as usize % 3;
            self.accepted = Some(number).filter(|_| self.accepted.is_none());
            let keep_if = format!("event.eventType != 'cve_{}'", self.accepted.unwrap_or(SENT));
            let filter = json!({ "name": "accepted", "keepIf": keep_if });
            self.cluster.edit(json!({ "filters": [filter] })).await;
            // A finding that has expired returns with the next round.
            sleep(DAY / 2 + SETTLED_AFTER).await;
            self.take_evidence();
        }
        if self.random.chance(40) {
            let workload = if self.selected == "web" { "api" } else { "web" };
            self.select(workload).await;
            sleep(LATER).await;
        }
    }

    async fn maybe_take_over(&mut self) {
        if self.random.chance(20) {
            let is_planned = self.random.chance(50);
            self.cluster.take_over(is_planned).await;
        }
    }

    async fn scan(&mut self, day: u64) {
        for (workload, first, percent) in [
            ("web", 0, 40),
            ("api", 3, 40),
            ("db", 20, 10),
            ("cron", 30, 100),
        ] {
            if day == 0 || self.random.chance(percent) {
                self.roll_out(workload, first, day);
            }
        }
        if day.is_multiple_of(4) {
            self.roll_out(&format!("preview{day}"), 100, day);
        }
        let built = scan([FIRST_OF_CI - 1, FIRST_OF_CI + day as usize], "low,1,");
        self.cluster.report("ci", &built).await;
        for workload in self.images.clone().keys() {
            self.cluster.expire(workload).await;
        }
        self.maybe_take_over().await;
        sleep(Duration::from_secs(self.random.below(20))).await;
        for (workload, image) in self.images.clone() {
            if !BROKEN_DAYS.contains(&day) && self.random.chance(80) {
                self.cluster.report(&workload, &image).await;
                self.scans.insert(workload, image);
            }
            self.maybe_take_over().await;
        }
        self.take_evidence();
    }

    async fn alert(&self, pod: &str, ended: bool) {
        let body = json!({ "kind": "miner", "pod": pod, "ended": ended });
        self.cluster
            .rig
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
        let (pods, pod) = (self.cluster.rig.api::<ConfigMap>(), format!("db-pod-{day}"));
        pods.upsert(&pod, json!({})).await;
        let is_delayed = self.random.chance(70);
        let pace =
            |max: Option<u32>| json!({ "output": { "observation": { "maxPerMinute": max } } });
        self.cluster
            .rig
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
        let state = if fate == 1 { "Resolved" } else { "info" };
        self.alert_truth
            .insert(format!("{pod}/miner"), state.to_owned());
        self.cluster.rig.edit("alerts", &pace(None)).await;
        (pod, !is_delayed || fate == 2)
    }

    async fn assert_findings(&mut self, day: u64) {
        let (cluster, truth) = (&self.cluster, open(&self.truth));
        let (mut stored, mut heard) = (cluster.stored().await, cluster.heard("siem", "trivy"));
        take_ci(&mut stored);
        assert_ci(&take_ci(&mut heard), day);
        assert_eq!(open(&stored), truth, "day {day}");
        // The messages also give the reason of each end.
        assert_eq!(heard, self.truth, "day {day}");
        assert_eq!(
            cluster.heard("siem", "alerts"),
            self.alert_truth,
            "day {day}"
        );
        // The team hears the end of all that it was told of, whatever it selects by then.
        let team: BTreeSet<_> = open(&cluster.heard("team", "trivy")).into_keys().collect();
        assert!(team.is_superset(&self.owed_to_team), "day {day}: {team:?}");
        assert!(
            team.iter().all(|it| truth.contains_key(it)),
            "day {day}: {team:?}"
        );
        // A finding that was open yesterday is the same object, and so has its age.
        let findings = cluster.findings().await.into_iter();
        let mut uids: BTreeMap<_, _> = findings
            .map(|it| (entry(&it).unwrap().0, it.uid().unwrap()))
            .collect();
        uids.retain(|key, _| truth.contains_key(key));
        for (key, uid) in &uids {
            assert_eq!(self.uids.get(key).unwrap_or(uid), uid, "day {day}");
        }
        self.uids = uids;
    }

    async fn play(&mut self, day: u64) {
        self.edit(day).await;
        let (pod, must_change) = self.attack(day).await;
        self.scan(day).await;
        sleep(SETTLED_AFTER).await;
        self.assert_findings(day).await;
        let pod = self.cluster.rig.api::<ConfigMap>().get(&pod).await.unwrap();
        assert_eq!(pod.data.is_some(), must_change, "day {day}");
        self.changed_pods += usize::from(must_change);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "simulates a month: make test-long"]
async fn findings_and_changes_follow_the_present_for_a_month() {
    let mut month = Month::new(139).await;
    for day in 0..30 {
        tokio::join!(month.play(day), sleep(DAY));
    }
    let cluster = month.cluster;
    assert!(
        (8..25).contains(&month.changed_pods),
        "{}",
        month.changed_pods
    );
    let messages = cluster.messages("siem", "trivy");
    let told: BTreeSet<_> = messages.iter().map(|it| entry(it).unwrap().1).collect();
    assert_eq!(
        json!(told),
        json!([
            "Accepted",
            "Fixed",
            "Gone",
            "Unreported",
            "high",
            "low",
            "medium"
        ])
    );
    let is_bare_end = |it: &api::Observation| it.spec.details.is_empty();
    assert!(cluster.messages("team", "trivy").iter().any(is_bare_end));
    // The previews of the first weeks have expired. The webhook has sent nothing since its finding, which stays.
    let stored = cluster.stored().await;
    let previews = stored.keys().filter_map(|it| it.strip_prefix("preview"));
    assert!(
        previews.into_iter().all(|it| it.starts_with("28/")),
        "{stored:?}"
    );
    let sent = cluster.heard("siem", "reporter");
    assert_eq!(json!(sent), json!({ format!("/cve_{SENT}"): "info" }));
    cluster.rig.close().await;
}
