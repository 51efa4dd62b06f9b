//! Checks the health of a gateway or a core by its metrics.

use std::time::Duration;

use bytes::Bytes;

use super::{Finding, finding};
use base::time::{Clock as _, SystemClock};

/// Share of a journal's size from which on it is reported as too full: at 1 the gateway refuses events.
const FULL_RATIO: f64 = 0.7;

/// Largest tolerated error of a machine's clock, in seconds. Beyond it, processes use the API server's time.
const MAX_CLOCK_OFFSET: f64 = 5.0;

/// Checks the metrics of one gateway or core. Its certificates must be valid for `min_validity`.
pub(super) fn check(
    name: &str,
    answer: Result<Bytes, String>,
    min_validity: Duration,
) -> Vec<Finding> {
    let now = SystemClock.now().0 / 1_000;
    match answer {
        Ok(text) => judge_metrics(name, &String::from_utf8_lossy(&text), now, min_validity),
        Err(why) => vec![Finding::failed(why)],
    }
}

/// Returns whether these are the metrics of a gateway with a store.
pub(super) fn has_store(answer: &Result<Bytes, String>) -> bool {
    let text = answer.as_deref().map(String::from_utf8_lossy);
    text.is_ok_and(|text| metric_value(&text, "store_available").is_some())
}

/// Returns whether these are the metrics of a gateway.
pub(super) fn has_journal(answer: &Result<Bytes, String>) -> bool {
    let text = answer.as_deref().map(String::from_utf8_lossy);
    text.is_ok_and(|text| metric_value(&text, "journal_available").is_some())
}

/// Returns the values of a metric for the stored journals, which have it with a label.
fn of_stored<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = f64> + 'a {
    text.lines().filter_map(move |line| {
        let rest = line.strip_prefix("zen_fabric_")?.strip_prefix(name)?;
        let (_labels, value) = rest.strip_prefix('{')?.rsplit_once(' ')?;
        value.parse().ok()
    })
}

/// Returns how many events wait for a core or a Destination in all journals of a gateway. `None`: a metric is missing.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the gauges are counts"
)]
pub(crate) fn waiting_events(text: &str) -> Option<u64> {
    let total = |name: &str| {
        let values = of_stored(text, name).chain(metric_value(text, name));
        values.reduce(|sum, value| sum + value)
    };
    Some((total("journal_backlog_records")? + total("forward_backlog")?) as u64)
}

/// Returns a failure if a journal of the gateway `name` has a file that should have been purged.
fn overdue_purge(name: &str, text: &str) -> Option<Finding> {
    let limit = metric_value(text, "journal_purge_within_seconds")?;
    let metric = "journal_oldest_segment_seconds";
    let ages = of_stored(text, metric).chain(metric_value(text, metric));
    let oldest = ages.fold(0.0, f64::max);
    (oldest > limit).then(|| Finding::failed(format!(
        "{name}: a journal has a file that is {oldest:.0} s old, so delivered payloads stay beyond --journal-purge-within ({limit:.0} s): see the runbook ZenFabricPurgeOverdue"
    )))
}

/// Returns a failure if the gateway `name` has a shared certificate that nothing renews. `now` is in Unix seconds.
fn overdue_renewal(name: &str, text: &str, now: f64) -> Option<Finding> {
    let due_at = metric_value(text, "peer_certificate_renewal_due_timestamp_seconds")?;
    let days = (now - due_at) / 86_400.0;
    (due_at > 0.0 && days >= 0.0).then(|| Finding::failed(format!(
        "{name}: the certificate that gateways share should have been renewed {days:.1} days ago, and no restart renews it: read the log of the CronJob whose name ends with -renew, and see the runbook ZenFabricCertificateNotRenewed"
    )))
}

/// Returns the URL of a store that a gateway has left without seeing it drained. Empty: it is unknown.
fn left_store(text: &str) -> Option<&str> {
    let (_, rest) = text.split_once("\nzen_fabric_store_left{url=\"")?;
    rest.split('"').next()
}

/// Says that the gateway `name` runs without a store that may still have events.
pub fn left_store_message(name: &str, store: &str) -> String {
    format!(
        "{name} runs without {store}, which it hasn't seen drained: events that wait there aren't delivered. Set the store again, and drain it as docs/store.md#turn-it-off says. If it is empty or gone, delete the folder `store` on the gateway's volume, and restart the gateway"
    )
}

/// Returns what the metrics of the process `name` show that fails no check.
pub(super) fn notes(name: &str, metrics: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(metrics);
    // A store of which the volume has no note may well have been drained.
    let unknown_store = left_store(&text).filter(|url| url.is_empty());
    let of_store = unknown_store.map(|_| left_store_message(name, "its earlier store"));
    // One team's admission policy can cause this, and must not stop a rollout.
    let refused = metric_value(&text, "engine_refused_states").filter(|count| *count > 0.0);
    let of_states = refused.map(|count| format!(
        "{name}: {count} proposals or other Observations stay open after their end, because the API server refuses to update them. The core's log names the first, and the cause: let cores update Observations"
    ));
    of_store.into_iter().chain(of_states).collect()
}

/// Returns the value of a metric without labels from the text of `/metrics`.
fn metric_value(text: &str, name: &str) -> Option<f64> {
    let line = text.lines().find_map(|line| {
        let rest = line.strip_prefix("zen_fabric_")?.strip_prefix(name)?;
        rest.strip_prefix(' ')
    });
    line?.trim().parse().ok()
}

/// Judges the text of `/metrics` of the process `name`. `now` is in Unix seconds.
fn judge_metrics(name: &str, text: &str, now: i64, min_validity: Duration) -> Vec<Finding> {
    let mut findings = Vec::new();
    let value = |metric: &str| metric_value(text, metric);
    #[expect(clippy::cast_precision_loss, reason = "a time in seconds has 34 bits")]
    let now = now as f64;
    for (role, purpose) in [("peer", "for its peers"), ("gateway", "for senders")] {
        let expires_at = value(&format!("{role}_certificate_expires_timestamp_seconds"));
        if let Some(expires_at) = expires_at.filter(|seconds| *seconds > 0.0) {
            let days = (expires_at - now) / 86_400.0;
            let is_valid = expires_at - now >= min_validity.as_secs_f64();
            let summary = format!("{name}: the certificate {purpose} expires in {days:.1} days");
            let renew = format!("{summary}: renew it");
            findings.push(finding(is_valid, summary, renew));
        }
    }
    findings.extend(overdue_renewal(name, text, now));
    if let Some(available) = value("journal_available") {
        findings.push(finding(
            available > 0.0,
            format!("{name}: the journal accepts events"),
            format!("{name}: the journal accepts no events; the gateway's log says why"),
        ));
    }
    if let Some((used, limit)) = value("journal_live_bytes").zip(value("journal_limit_bytes")) {
        // The journals of a gateway share the limit.
        let used = used + of_stored(text, "journal_live_bytes").sum::<f64>();
        let ratio = if limit > 0.0 { used / limit } else { 0.0 };
        let summary = format!("{name}: the journal is {:.0} % full", ratio * 100.0);
        let why = format!("{summary}: cores can't keep up, or Ingestors are paused or held");
        findings.push(finding(ratio < FULL_RATIO, summary, why));
    }
    findings.extend(overdue_purge(name, text));
    if let Some(url) = left_store(text).filter(|it| !it.is_empty()) {
        findings.push(Finding::failed(left_store_message(name, url)));
    }
    let observations = value("engine_observations").zip(value("engine_observations_limit"));
    if let Some((stored, limit)) = observations {
        let summary = format!("{name}: the cluster has {stored} of at most {limit} Observations");
        let why = format!(
            "{summary}: events wait; `kubectl get ingestors -A` shows whose, and their conditions say what to do"
        );
        findings.push(finding(stored < limit, summary, why));
    }
    if let Some(offset) = value("clock_offset_seconds") {
        findings.push(finding(
            offset.abs() <= MAX_CLOCK_OFFSET,
            format!("{name}: its clock is in sync"),
            format!(
                "{name}: its clock differs by {offset:+} s from the API server's: synchronise the machine's time"
            ),
        ));
    }
    if let Some(gate_open) = value("fleet_gate_open") {
        findings.push(finding(
            gate_open > 0.0,
            format!("{name}: it owns its buckets"),
            format!("{name}: it can't confirm that it owns its buckets, so it writes nothing: check its connection to the API server"),
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_states_are_noted() {
        assert!(notes("core-0", b"zen_fabric_engine_refused_states 0\n").is_empty());
        let noted = notes("core-0", b"zen_fabric_engine_refused_states 3\n");
        assert!(noted[0].starts_with("core-0: 3 proposals "), "{noted:?}");
    }

    #[test]
    fn metrics_are_judged() {
        let text = "# HELP zen_fabric_journal_available x\nzen_fabric_journal_available 1\n\
            zen_fabric_journal_live_bytes 50\nzen_fabric_journal_limit_bytes 100\n\
            zen_fabric_journal_live_bytes{journal=\"a\"} 30\n\
            zen_fabric_peer_certificate_expires_timestamp_seconds 1000000\n\
            zen_fabric_engine_observations 70\nzen_fabric_engine_observations_limit 50\n";
        let now = 1_000_000 - 86_400;
        let findings = judge_metrics("a", text, now, Duration::from_hours(48));
        let expected = [
            Finding::failed("a: the certificate for its peers expires in 1.0 days: renew it"),
            Finding::passed("a: the journal accepts events"),
            Finding::failed(
                "a: the journal is 80 % full: cores can't keep up, or Ingestors are paused or held",
            ),
            Finding::failed(
                "a: the cluster has 70 of at most 50 Observations: events wait; `kubectl get ingestors -A` shows whose, and their conditions say what to do",
            ),
        ];
        assert_eq!(findings, expected);
    }
}
