//! Reports the dead letters of namespaces that were deleted and created again, as by a restore. No object shows them,
//! since their Ingestors are gone. It does no I/O.

use std::collections::BTreeMap;

use super::Finding;

const METRIC: &str = "zen_fabric_journal_replaced_namespace_dead_letters";

/// Dead letters of all gateways, by namespace and Destination. The Destination is empty for those of Observations.
#[derive(Debug, Default)]
pub(super) struct ReplacedNamespaces(BTreeMap<(String, String), u64>);

impl ReplacedNamespaces {
    /// Adds the counts in a process's answer to `GET /metrics`.
    pub(super) fn add(&mut self, metrics: &[u8]) {
        let text = String::from_utf8_lossy(metrics);
        for (queue, count) in text.lines().filter_map(parse_series) {
            *self.0.entry(queue).or_default() += count;
        }
    }

    /// Returns failures and notes. Dead letters of Observations are always notes, because no command removes them.
    pub(super) fn judge(&self, only_fleet: bool) -> (Vec<Finding>, Vec<String>) {
        let (mut findings, mut notes) = (Vec::new(), Vec::new());
        for ((namespace, destination), count) in &self.0 {
            let loss = format!(
                "the namespace {namespace} was deleted and created again (NamespaceReplaced), and {count} of its accepted events are dead letters that can't be replayed"
            );
            let rescue =
                "`zen-fabric events list --all-gateways` lists them, and `events show` prints each";
            if destination.is_empty() {
                notes.push(format!("{loss} as Observations: {rescue}"));
                continue;
            }
            let text = format!(
                "{loss} to the Destination {destination}: {rescue}. Then remove them with `zen-fabric events discard --all-gateways --dead-letters-only --destination {namespace}/{destination}`"
            );
            if only_fleet {
                notes.push(text);
            } else {
                findings.push(Finding::failed(text));
            }
        }
        (findings, notes)
    }
}

/// Reads a line of [`METRIC`]. Names of objects have no commas or quotes.
fn parse_series(line: &str) -> Option<((String, String), u64)> {
    let series = line.strip_prefix(METRIC)?.strip_prefix('{')?;
    let (labels, count) = series.split_once("} ")?;
    let label = |wanted: &str| {
        let mut pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(name, _)| *name == wanted)?;
        Some(value.trim_matches('"').to_owned())
    };
    let queue = (label("namespace")?, label("destination")?);
    Some((queue, count.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journals_add_up_and_only_discardable_letters_fail() {
        let mut replaced = ReplacedNamespaces::default();
        for series in [
            r#"{destination="billing",namespace="shop"} 12"#,
            r#"{destination="billing",namespace="shop",journal="gw-1"} 8"#,
            r#"{destination="",namespace="shop"} 3"#,
        ] {
            replaced.add(format!("# TYPE {METRIC} gauge\n{METRIC}{series}\n").as_bytes());
        }
        let (findings, notes) = replaced.judge(false);
        assert_eq!((findings.len(), notes.len()), (1, 1));
        assert!(!findings[0].ok && findings[0].text.contains("and 20 of its"));
        assert!(notes[0].contains("and 3 of its"));
        let (findings, notes) = replaced.judge(true);
        assert_eq!((findings.len(), notes.len()), (0, 2));
    }
}
