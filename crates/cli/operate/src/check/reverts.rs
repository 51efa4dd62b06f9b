//! Notes the remediations whose patch may have been reverted unnoticed. They are no fault of the fleet.

use kube::{Client, Resource as _, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::Value;

use api::ZenAgentRemediation;
use command::cluster;
use remedy::gitops::{REVERT_UNKNOWN, is_revert_unknown};

/// Maximum number of remediations that are named; all are counted.
const MAX_LISTED: usize = 10;

/// Returns the notes for one namespace, or with `None` for all.
pub(super) async fn notes(client: &Client, namespace: Option<&str>) -> Vec<String> {
    let path = ZenAgentRemediation::url_path(&(), namespace);
    let mut notes = match cluster::list(client, "remediations", &path, note).await {
        Ok(notes) => notes,
        // A team that only forwards events needs neither the right nor the kind.
        Err(failure) if matches!(failure.cause.code(), Some(403 | 404)) => return Vec::new(),
        Err(failure) => return vec![format!("remediations weren't checked: {failure}")],
    };
    if let unlisted @ 1.. = notes.len().saturating_sub(MAX_LISTED) {
        notes.truncate(MAX_LISTED);
        notes.push(format!(
            "{unlisted} more remediations have the reason {REVERT_UNKNOWN}"
        ));
    }
    notes
}

fn note(object: &Value) -> Option<String> {
    let remediation = ZenAgentRemediation::deserialize(object).ok();
    let remediation = remediation.filter(is_revert_unknown)?;
    let (namespace, name) = (remediation.namespace()?, remediation.name_any());
    Some(format!(
        "Remediation {namespace}/{name} can't read its target: {REVERT_UNKNOWN}: Flux or Argo CD may have reverted its change. `kubectl -n {namespace} describe zarem {name}` names the cause"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fleet::FleetClient;

    async fn notes_of(code: u16, reasons: &[&str]) -> Vec<String> {
        let remediation = |reason| {
            let ready = json!({ "type": "Ready", "status": "True", "reason": reason, "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z" });
            json!({
                "metadata": { "namespace": "shop", "name": "fix" },
                "spec": { "target": { "apiVersion": "v1", "kind": "Pod", "name": "web" }, "action": { "patch": "a: b" } },
                "status": { "phase": "Succeeded", "conditions": [ready] },
            })
        };
        let list = json!({ "items": Vec::from_iter(reasons.iter().map(remediation)) });
        let fleet =
            FleetClient::simulated(move |_, _| std::future::ready(Ok((code, list.to_string()))));
        notes(&fleet.client, None).await
    }

    #[tokio::test]
    async fn the_first_are_named_and_all_are_counted() {
        let few = notes_of(200, &["AsExpected", REVERT_UNKNOWN]).await;
        assert!(few.len() == 1 && few[0].contains("shop/fix"), "{few:?}");
        let many = notes_of(200, &[REVERT_UNKNOWN; MAX_LISTED + 2]).await;
        assert!(many[MAX_LISTED].starts_with("2 more "), "{many:?}");
    }

    #[tokio::test]
    async fn only_an_outage_is_noted_as_unchecked() {
        for (code, count) in [(403, 0), (404, 0), (504, 1)] {
            assert_eq!(notes_of(code, &[]).await.len(), count, "{code}");
        }
    }
}
