//! Reports the dead letters that no object shows, since their Ingestors are gone: deleted, renamed, or in a namespace
//! that was created again, as by a restore. It does no I/O.

use std::collections::BTreeMap;

use super::Finding;

const REPLACED: &str = "zen_fabric_journal_replaced_namespace_dead_letters";
const ORPHANED: &str = "zen_fabric_journal_orphaned_dead_letters";

/// Dead letters of all gateways.
#[derive(Debug, Default)]
pub(super) struct OrphanedLetters {
    /// By namespace and Destination. The Destination is empty for those of Observations.
    of_replaced_namespaces: BTreeMap<[String; 2], u64>,
    /// By namespace and Ingestor, with whether one is a week old.
    of_deleted_ingestors: BTreeMap<[String; 2], (u64, bool)>,
}

impl OrphanedLetters {
    /// Adds the counts in a process's answer to `GET /metrics`.
    pub(super) fn add(&mut self, metrics: &[u8]) {
        for line in String::from_utf8_lossy(metrics).lines() {
            if let Some((queue, count)) = parse_series(line, REPLACED, ["namespace", "destination"])
            {
                *self.of_replaced_namespaces.entry(queue).or_default() += count;
            }
            let series = parse_series(line, ORPHANED, ["namespace", "ingestor", "overdue"]);
            if let Some(([namespace, ingestor, overdue], count)) = series {
                let sum = self
                    .of_deleted_ingestors
                    .entry([namespace, ingestor])
                    .or_default();
                *sum = (sum.0 + count, sum.1 || overdue == "true");
            }
        }
    }

    /// Returns failures and notes. Those of Observations in a replaced namespace are always notes, because no command
    /// removes them.
    pub(super) fn judge(&self, only_fleet: bool) -> (Vec<Finding>, Vec<String>) {
        let (mut findings, mut notes) = (Vec::new(), Vec::new());
        for ([namespace, ingestor], (count, is_overdue)) in &self.of_deleted_ingestors {
            let age = if *is_overdue { " over 7 days ago" } else { "" };
            let count = i64::try_from(*count).unwrap_or(i64::MAX);
            let advice = api::ingestor::dead_letters_advice(
                count,
                namespace,
                &format!("--ingestor {ingestor}"),
            );
            let text = format!(
                "the Ingestor {namespace}/{ingestor} is deleted, and has given events up{age}. {advice}"
            );
            if *is_overdue && !only_fleet {
                findings.push(Finding::failed(text));
            } else {
                notes.push(text);
            }
        }
        for ([namespace, destination], count) in &self.of_replaced_namespaces {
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

/// Reads the wanted labels and the value of a line of `metric`. Names of objects have no commas or quotes.
fn parse_series<const N: usize>(
    line: &str,
    metric: &str,
    wanted: [&str; N],
) -> Option<([String; N], u64)> {
    let series = line.strip_prefix(metric)?.strip_prefix('{')?;
    let (labels, count) = series.split_once("} ")?;
    let label = |wanted: &str| {
        let mut pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(name, _)| *name == wanted)?;
        Some(value.trim_matches('"').to_owned())
    };
    let values: Vec<_> = wanted.into_iter().filter_map(label).collect();
    Some((values.try_into().ok()?, count.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journals_add_up_and_only_discardable_letters_fail() {
        let mut replaced = OrphanedLetters::default();
        for series in [
            r#"{destination="billing",namespace="shop"} 12"#,
            r#"{destination="billing",namespace="shop",journal="gw-1"} 8"#,
            r#"{destination="",namespace="shop"} 3"#,
        ] {
            replaced.add(format!("# TYPE {REPLACED} gauge\n{REPLACED}{series}\n").as_bytes());
        }
        let (findings, notes) = replaced.judge(false);
        assert_eq!((findings.len(), notes.len()), (1, 1));
        assert!(!findings[0].ok && findings[0].text.contains("and 20 of its"));
        assert!(notes[0].contains("and 3 of its"));
        let (findings, notes) = replaced.judge(true);
        assert_eq!((findings.len(), notes.len()), (0, 2));
    }

    #[test]
    fn letters_of_a_deleted_ingestor_fail_after_a_week() {
        let mut orphans = OrphanedLetters::default();
        for (overdue, failures) in [(false, 0), (true, 1)] {
            let labels = format!(r#"ingestor="stripe",namespace="shop",overdue="{overdue}""#);
            orphans.add(format!("{ORPHANED}{{{labels}}} 2").as_bytes());
            let (findings, notes) = orphans.judge(false);
            assert_eq!((findings.len(), notes.len()), (failures, 1 - failures));
        }
        let (findings, notes) = orphans.judge(true);
        assert!(findings.is_empty() && notes[0].contains("4 dead letters wait"));
    }
}
