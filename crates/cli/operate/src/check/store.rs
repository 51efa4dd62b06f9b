//! Checks that gateways can use the store, and that each journal in it is served. It does no I/O.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::Value;

use super::Finding;
use crate::journals::{Asked, Lists};
use admin::journals::{JournalState, StoreStatus};
use command::cluster::text_at;

/// An autoscaler's `StatefulSet`, and the number of Pods that it always keeps.
#[derive(Debug)]
pub(super) struct Autoscaled(String, u64);

impl Autoscaled {
    pub(super) fn of(autoscaler: &Value) -> Option<Self> {
        let target = |field| text_at(autoscaler, field);
        let min = autoscaler
            .pointer("/spec/minReplicas")
            .and_then(Value::as_u64);
        (target("/spec/scaleTargetRef/kind") == "StatefulSet").then(|| {
            Self(
                target("/spec/scaleTargetRef/name").to_owned(),
                min.unwrap_or(1),
            )
        })
    }

    fn may_remove(&self, pod: &str) -> bool {
        pod.rsplit_once('-').is_some_and(|(set, ordinal)| {
            set == self.0 && ordinal.parse().is_ok_and(|it: u64| it >= self.1)
        })
    }
}

/// Judges the answers to `GET /journals` of the gateways with a store, each with the gateway's name. Returns findings
/// and notes.
pub(super) fn check(
    answers: Vec<(&str, Result<Bytes, String>)>,
    asked: Asked,
    autoscaled: &[Autoscaled],
) -> (Vec<Finding>, Vec<String>) {
    let (mut findings, mut notes, mut lists) = (Vec::new(), Vec::new(), Vec::new());
    let mut stopped = BTreeSet::new();
    for (gateway, answer) in answers {
        let parse = |body: Bytes| serde_json::from_slice(&body).map_err(|it| it.to_string());
        let list: Result<StoreStatus, _> = answer.and_then(parse);
        let complaints = match &list {
            Ok(list) => complaints(list),
            Err(why) => vec![format!("doesn't list its journals: {why}")],
        };
        let complaints = complaints.iter();
        findings.extend(complaints.map(|it| Finding::failed(format!("gateway {gateway} {it}"))));
        let warnings = list.iter().flat_map(|list| &list.warnings);
        notes.extend(warnings.map(|it| format!("gateway {gateway}: {it}")));
        if let Ok(count @ 1..) = list.as_ref().map(|it| it.local_waiting) {
            let text = format!(
                "gateway {gateway} has {count} waiting events and dead letters in its local journal"
            );
            if autoscaled.iter().any(|it| it.may_remove(gateway)) {
                findings.push(Finding::failed(format!("{text}, and an autoscaler may remove it. Follow the runbook ZenFabricLocalEventsAtRisk")));
            } else {
                notes.push(text);
            }
        }
        let external = list.iter().flat_map(|list| &list.external);
        for store in external.filter(|it| it.state == "Stopped") {
            let name = &store.name;
            stopped.insert(format!("the gateways of {name} have stopped, and events may wait in its store: `zen-fabric recover {name}` moves them here"));
        }
        lists.push(list.ok());
    }
    notes.extend(stopped);
    let lists = Lists(lists);
    let (names, expected) = (lists.names(), lists.expected(asked).collect());
    let left_out: Vec<_> = names.difference(&expected).copied().collect();
    if !left_out.is_empty() {
        notes.push(format!(
            "only the heads of these journals were checked, because --metrics-url doesn't name their holders: {}",
            left_out.join(", ")
        ));
    }
    findings.extend(lists.unserved(asked).into_iter().map(Finding::failed));
    if findings.is_empty() && !names.is_empty() {
        let text = format!("all {} journals in the store are served", names.len());
        findings.push(Finding::passed(text));
    }
    (findings, notes)
}

/// Returns what is wrong with one gateway, as sentences without their subject.
fn complaints(status: &StoreStatus) -> Vec<String> {
    let has_own = status
        .journals
        .iter()
        .any(|it| it.state == JournalState::Own);
    let of_store = match (&status.problem, status.available) {
        (Some(why), false) => Some(format!("can't use the store: {why}")),
        (Some(why), true) => Some(format!("has trouble with the store: {why}")),
        (None, false) if has_own => Some(
            "can't use the store: its journal takes no events, because a write is overdue, or cores haven't found it yet".to_owned(),
        ),
        (None, _) => None,
    };
    let of_journals = status.journals.iter().filter_map(|journal| {
        let (name, why) = (&journal.name, journal.problem.as_ref()?);
        match journal.state {
            JournalState::Own | JournalState::Adopted => {
                Some(format!("serves journal {name}, but {why}"))
            }
            JournalState::Elsewhere => Some(format!(
                "sees that journal {name} is held by {}, but {why}",
                journal.holder
            )),
            JournalState::Restoring | JournalState::Unserved => None,
        }
    });
    let of_caches = status.set_aside.iter().map(|cache| {
        format!(
            "has set the cache {} aside, which may be the only copy of accepted events: {}. Follow the runbook ZenFabricCacheSetAside before you remove it",
            cache.name, cache.reason
        )
    });
    let of_external = status.external.iter().filter_map(|store| {
        Some(format!(
            "can't recover from {}: {}",
            store.name,
            store.problem.as_ref()?
        ))
    });
    of_store
        .into_iter()
        .chain(of_journals)
        .chain(of_caches)
        .chain(of_external)
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the list of a gateway, from the state and the epoch of the journals `a` and `b`.
    fn list(journals: [(&str, u64); 2]) -> Result<Bytes, String> {
        let entry = |(name, (state, epoch))| json!({ "name": name, "holder": "gw", "epoch": epoch, "waiting": 0, "state": state });
        let journals = Vec::from_iter(["a", "b"].into_iter().zip(journals).map(entry));
        let list = json!({ "available": true, "localWaiting": 0, "journals": journals });
        Ok(list.to_string().into())
    }

    #[test]
    fn each_journal_needs_a_gateway_that_serves_it() {
        let served = [Finding::passed("all 2 journals in the store are served")];
        let first = || ("a", list([("Own", 1), ("Elsewhere", 2)]));
        let second = |state, epoch| ("b", list([("Elsewhere", 1), (state, epoch)]));
        let (findings, notes) = check(vec![first(), second("Own", 2)], Asked::All, &[]);
        assert_eq!((&findings[..], notes.len()), (&served[..], 0));
        let (findings, notes) = check(vec![first()], Asked::Some, &[]);
        assert_eq!(findings, served);
        assert!(notes[0].ends_with("doesn't name their holders: b"));
        assert_eq!(check(Vec::new(), Asked::All, &[]).0, []);
        for (answers, asked) in [
            (vec![first()], Asked::All),
            (vec![first(), second("Restoring", 2)], Asked::Some),
            (vec![first(), second("Unserved", 2)], Asked::All),
            // It hasn't noticed that it was replaced.
            (vec![first(), second("Own", 1)], Asked::All),
        ] {
            let [Finding { ok, text }] = &check(answers, asked, &[]).0[..] else {
                panic!("not one finding");
            };
            assert!(!ok && text.starts_with("journal b is not served: "));
        }
    }

    #[test]
    fn a_gateway_with_trouble_fails_the_check_alone() {
        let cache = json!({ "name": "a.17", "bytes": 9, "reason": "data/x is missing" });
        for (change, words) in [
            (
                json!({ "available": false, "problem": "no answer" }),
                "gw can't use the store: no answer",
            ),
            (
                json!({ "problem": "cannot delete" }),
                "gw has trouble with the store: cannot delete",
            ),
            (json!({ "available": false }), "a write is overdue"),
            (json!({ "setAside": [cache] }), "cache a.17 aside"),
            (
                json!({ "external": [{ "name": "eu", "state": "Unusable", "waiting": 0, "problem": "no key" }] }),
                "gw can't recover from eu: no key",
            ),
        ] {
            let well = list([("Own", 1), ("Adopted", 2)]).unwrap();
            let mut status: serde_json::Map<_, _> = serde_json::from_slice(&well).unwrap();
            status.extend(change.as_object().unwrap().clone());
            status.insert("warnings".to_owned(), json!(["AWS_X isn't used"]));
            let answer = Ok(json!(status).to_string().into());
            let (findings, notes) = check(vec![("gw", answer)], Asked::All, &[]);
            assert!(
                matches!(&findings[..], [it] if !it.ok && it.text.contains(words)),
                "{findings:?}"
            );
            assert_eq!(notes, ["gateway gw: AWS_X isn't used"]);
        }
    }

    #[test]
    fn local_events_fail_the_check_only_where_an_autoscaler_may_strand_them() {
        let target = json!({ "kind": "StatefulSet", "name": "gw" });
        let autoscaler = json!({ "spec": { "minReplicas": 3, "scaleTargetRef": target } });
        let autoscaled = [Autoscaled::of(&autoscaler).unwrap()];
        for (pod, is_at_risk) in [("gw-2", false), ("gw-3", true), ("other-3", false)] {
            let list = json!({ "available": true, "localWaiting": 4, "journals": [] });
            let answers = vec![(pod, Ok(list.to_string().into()))];
            let (findings, notes) = check(answers, Asked::All, &autoscaled);
            let expected = (usize::from(is_at_risk), usize::from(!is_at_risk));
            assert_eq!((findings.len(), notes.len()), expected, "{pod}");
        }
    }
}
