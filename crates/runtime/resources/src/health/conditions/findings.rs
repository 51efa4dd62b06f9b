//! Judges an Ingestor whose findings may not show the present.

use super::{Spec, Status};

/// Returns the summary, the reason and the message of a warning.
pub(super) fn judge(spec: &Spec, status: &Status) -> Option<(&'static str, &'static str, String)> {
    if let Some(unscanned) = &status.unscanned {
        let (count, workloads) = (unscanned.findings, unscanned.workloads.join(", "));
        return Some(match &unscanned.unreadable {
            Some(why) => (
                "can't read the workloads of its findings",
                "WorkloadUnreadable",
                format!(
                    "{count} open findings have no report, and end as Unreported unless their workloads can be read. Grant `get` as `zen-fabric init NAME --rbac` prints it, or set `workloads: true` in the chart's `sources`: {why}"
                ),
            ),
            None => (
                "has unscanned workloads",
                "Unscanned",
                format!(
                    "{count} findings stay open although their workloads have no report. Unless a rescan is under way, read the scanner's log about {workloads}"
                ),
            ),
        });
    }
    let watches_findings =
        spec.dedup.get("untilAbsentFor").is_some() && spec.source.get("informer").is_some();
    // Each built-in mapping has a scope.
    let has_scope = spec.mapping.is_some() || spec.dedup.get("scope").is_some();
    let advice = "a failed scan and a fix by a rollout both end findings as Unreported. Set dedup.scope, or apply `zen-fabric init trivy` or `init kyverno` again";
    (watches_findings && !has_scope).then(|| {
        (
            "can't tell fixes from failed scans",
            "NoScope",
            advice.to_owned(),
        )
    })
}

#[cfg(test)]
mod tests {
    use base::Millis;
    use serde_json::json;

    use crate::health::{Level, ObjectSummary};

    #[test]
    fn unscanned_findings_and_a_missing_scope_are_warnings() {
        let unscanned = |unreadable: Option<&str>| {
            let unscanned = json!({ "findings": 6, "workloads": [], "unreadable": unreadable });
            json!({ "status": { "unscanned": unscanned } })
        };
        for (patch, expected) in [
            (json!({}), Some("NoScope")),
            (json!({ "spec": { "mapping": "trivy" } }), None),
            (json!({ "spec": { "dedup": { "scope": "body.of" } } }), None),
            (json!({ "spec": { "dedup": null } }), None),
            (json!({ "spec": { "source": { "informer": null } } }), None),
            (unscanned(None), Some("Unscanned")),
            (unscanned(Some("403")), Some("WorkloadUnreadable")),
        ] {
            let spec =
                json!({ "source": { "informer": {} }, "dedup": { "untilAbsentFor": "48h" } });
            let mut object = json!({ "spec": spec });
            json_patch::merge(&mut object, &patch);
            let problem = ObjectSummary::of("Ingestor", &object, Millis(0)).problem;
            assert!(problem.iter().all(|it| it.level == Level::Warning));
            assert_eq!(problem.map(|it| it.reason).as_deref(), expected, "{patch}");
        }
    }
}
