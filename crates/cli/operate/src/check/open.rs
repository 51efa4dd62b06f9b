//! Counts the open findings, alerts, proposals and failing deliveries. They are no fault of the fleet.

use std::collections::BTreeMap;

use kube::Client;

use super::Finding;
use api::observation::{OPEN_SELECTOR, Severity};
use command::cluster::escape_query;
use decide::vocabulary::severity_word;
use ops::kube::failure::Failure;
use resources::observations::Observations;

const PAGE_SIZE: u32 = 500;

/// The count ends after about 25 MB of Observations, so that `check` stays quick.
const MAX_COUNTED: usize = 10_000;

/// Counts in one namespace, or with `None` in all. Returns nothing if none is open, or the user may not list them.
///
/// # Errors
/// A note that says why they can't be counted. That is no fault of the fleet either.
pub(super) async fn check(
    client: &Client,
    namespace: Option<&str>,
) -> Result<Option<Finding>, String> {
    let text = match count(client, namespace).await {
        Ok(counts) if counts.is_empty() => return Ok(None),
        Ok(counts) => describe(&counts),
        Err(failure) => {
            let note = format!("open Observations can't be counted: {failure}");
            return match failure.cause.code() {
                Some(403) => Ok(None),
                Some(400) => Err(format!("{note}. Apply the CRDs of this release")),
                _ => Err(note),
            };
        }
    };
    let scope = namespace.map_or_else(|| "-A".to_owned(), |name| format!("-n {name}"));
    Ok(Some(Finding::passed(format!(
        "open Observations: {text}; kubectl get observations {scope} --field-selector {OPEN_SELECTOR} lists them"
    ))))
}

async fn count(
    client: &Client,
    namespace: Option<&str>,
) -> Result<BTreeMap<Severity, usize>, Failure> {
    let observations = Observations::new(client.clone());
    let query = format!("&fieldSelector={}", escape_query(OPEN_SELECTOR));
    let (mut counts, mut token) = (BTreeMap::new(), None::<String>);
    loop {
        let listing = observations.selected(namespace, &query, PAGE_SIZE, token.as_deref());
        let page = listing.await?;
        for object in &page.items {
            *counts.entry(object.spec.severity).or_default() += 1;
        }
        token = page.next().map(str::to_owned);
        if token.is_none() || counts.values().sum::<usize>() > MAX_COUNTED {
            return Ok(counts);
        }
    }
}

fn describe(counts: &BTreeMap<Severity, usize>) -> String {
    let total: usize = counts.values().sum();
    if total > MAX_COUNTED {
        return format!("more than {MAX_COUNTED}");
    }
    let parts = counts.iter();
    let parts = parts.map(|(severity, count)| format!("{count} {}", severity_word(*severity)));
    format!("{total} ({})", parts.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fleet::FleetClient;

    async fn text(code: u16, severities: &[&str], next: &str) -> Option<(bool, String)> {
        let items = severities.iter();
        let items = items.map(|it| json!({ "metadata": {}, "spec": { "severity": it } }));
        let list = json!({ "items": Vec::from_iter(items), "metadata": { "continue": next } });
        let fleet =
            FleetClient::simulated(move |_, _| std::future::ready(Ok((code, list.to_string()))));
        match check(&fleet.client, Some("shop")).await {
            Ok(finding) => finding.map(|it| (it.ok, it.text)),
            Err(note) => Some((true, format!("note: {note}"))),
        }
    }

    #[tokio::test]
    async fn counts_by_severity_up_to_a_limit() {
        let (ok, few) = text(200, &["low", "critical", "low"], "").await.unwrap();
        assert!(ok && few.contains(": 3 (1 critical, 2 low); "), "{few}");
        let (ok, many) = text(200, &["low"; 500], "endless").await.unwrap();
        assert!(ok && many.contains(": more than 10000; "), "{many}");
        assert_eq!(text(200, &[], "").await, None);
        assert_eq!(text(403, &[], "").await, None);
        for (code, is_outdated) in [(400, true), (504, false)] {
            let (_, note) = text(code, &[], "").await.unwrap();
            assert!(note.starts_with("note: "), "{note}");
            assert_eq!(note.contains("Apply the CRDs"), is_outdated, "{note}");
        }
    }
}
