//! Defines the metrics of remediations, and of rules: what became of their Observations, and whether they are blocked.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use base::Millis;
use ops::metrics::Registrar;

/// Maximum number of rules that a core's metrics name. Each has twelve time series.
const MAX_LABELLED: usize = 500;

/// One namespace gets a tenth of them.
const MAX_LABELLED_PER_NAMESPACE: usize = MAX_LABELLED / 10;

const OUTCOMES: [&str; 6] = ["made", "repeat", "ended", "superseded", "missed", "failed"];

/// Namespace and name of a rule.
type Name = [String; 2];

#[derive(Clone, Debug)]
pub struct Metrics {
    outcomes: IntCounterVec,
    open: IntGaugeVec,
    failed: IntGaugeVec,
    waiting_keys: IntGaugeVec,
    wait: IntGaugeVec,
    blocked: IntGaugeVec,
    missed_at: IntGaugeVec,
    /// Number of loops of each named rule. After a change of the rule, its old and new loop overlap for a moment.
    labelled: Arc<Mutex<HashMap<Name, usize>>>,
    revert_unknown: IntGauge,
}

impl Metrics {
    /// Registers the metrics of rules.
    ///
    /// # Errors
    /// A metric with one of these names is registered already.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let add = Registrar(registry);
        let gauge = |name: &str, help: &str| -> prometheus::Result<IntGaugeVec> {
            add.put(IntGaugeVec::new(
                Opts::new(name, help),
                &["namespace", "rule"],
            )?)
        };
        let outcomes = Opts::new(
            "rule_observations_total",
            "Observations that a rule has matched, by what became of them.",
        );
        Ok(Self {
            outcomes: add.put(IntCounterVec::new(
                outcomes,
                &["namespace", "rule", "outcome"],
            )?)?,
            open: gauge(
                "rule_open_remediations",
                "Remediations of a rule that haven't ended.",
            )?,
            failed: gauge(
                "rule_failed_remediations",
                "Remediations of a rule that have failed, until they are deleted.",
            )?,
            waiting_keys: gauge(
                "rule_waiting_keys",
                "Keys of a rule's debounce whose Job has yet to start.",
            )?,
            wait: gauge(
                "rule_wait_seconds",
                "Age of the Observation at which a rule waits, with debounce since it is due; 0 if none waits.",
            )?,
            blocked: gauge(
                "rule_blocked_seconds",
                "How long a rule has been waiting or not ready, except for Jobs at their limit.",
            )?,
            missed_at: gauge(
                "rule_missed_timestamp_seconds",
                "When a rule last gave up an Observation, in Unix seconds; 0 if it never has.",
            )?,
            labelled: Arc::default(),
            revert_unknown: add.gauge(
                "remediations_revert_unknown",
                "Remediations whose patched target can't be read, so that a revert would go unnoticed.",
            )?,
        })
    }

    pub(super) fn of_namespace(&self) -> NamespaceMetrics {
        NamespaceMetrics {
            revert_unknown: self.revert_unknown.clone(),
            own_count: 0,
        }
    }

    /// Returns the time series of a rule; `None` if too many rules have some.
    pub(super) fn of_rule(&self, namespace: &str, rule: &str) -> Option<RuleMetrics> {
        let name = [namespace.to_owned(), rule.to_owned()];
        let mut labelled = self.labelled.lock();
        let neighbours = labelled.keys().filter(|[other, _]| other == namespace);
        let is_full =
            labelled.len() >= MAX_LABELLED || neighbours.count() >= MAX_LABELLED_PER_NAMESPACE;
        if is_full && !labelled.contains_key(&name) {
            return None;
        }
        *labelled.entry(name.clone()).or_default() += 1;
        // A counter must begin at 0, or Prometheus misses its first increase.
        for outcome in OUTCOMES {
            self.outcomes
                .with_label_values(&[namespace, rule, outcome])
                .inc_by(0);
        }
        Some(RuleMetrics {
            all: self.clone(),
            name,
        })
    }
}

/// What one namespace adds to a core's sum, until its loop drops this.
pub(super) struct NamespaceMetrics {
    revert_unknown: IntGauge,
    own_count: i64,
}

impl NamespaceMetrics {
    pub(super) fn set_revert_unknown(&mut self, count: usize) {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        self.revert_unknown.add(count - self.own_count);
        self.own_count = count;
    }
}

impl Drop for NamespaceMetrics {
    fn drop(&mut self) {
        self.set_revert_unknown(0);
    }
}

/// The time series of one rule. They are removed when the rule's last loop drops this.
pub(super) struct RuleMetrics {
    all: Metrics,
    name: Name,
}

impl RuleMetrics {
    fn labels(&self) -> [&str; 2] {
        self.name.each_ref().map(String::as_str)
    }

    pub(super) fn count(&self, outcome: &str) {
        let [namespace, rule] = self.labels();
        self.all
            .outcomes
            .with_label_values(&[namespace, rule, outcome])
            .inc();
    }

    pub(super) fn set_counts(&self, open: usize, failed: usize) {
        for (gauge, count) in [(&self.all.open, open), (&self.all.failed, failed)] {
            gauge
                .with_label_values(&self.labels())
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    pub(super) fn set_waiting_keys(&self, count: usize) {
        let gauge = self.all.waiting_keys.with_label_values(&self.labels());
        gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(super) fn set_times(
        &self,
        waiting_since: Option<Millis>,
        blocked_since: Option<Millis>,
        missed_at: Option<Millis>,
        now: Millis,
    ) {
        let age = |since: Option<Millis>| since.map_or(0, |since| (now.0 - since.0).max(0));
        for (gauge, millis) in [
            (&self.all.wait, age(waiting_since)),
            (&self.all.blocked, age(blocked_since)),
            (&self.all.missed_at, missed_at.unwrap_or_default().0),
        ] {
            gauge.with_label_values(&self.labels()).set(millis / 1_000);
        }
    }
}

impl Drop for RuleMetrics {
    fn drop(&mut self) {
        let all = &self.all;
        let mut labelled = all.labelled.lock();
        if let Some(loops) = labelled.get_mut(&self.name)
            && *loops > 1
        {
            *loops -= 1;
            return;
        }
        labelled.remove(&self.name);
        // The only error is that a series doesn't exist.
        let [namespace, rule] = self.labels();
        for gauge in [
            &all.open,
            &all.failed,
            &all.waiting_keys,
            &all.wait,
            &all.blocked,
            &all.missed_at,
        ] {
            gauge.remove_label_values(&[namespace, rule]).ok();
        }
        for outcome in OUTCOMES {
            all.outcomes
                .remove_label_values(&[namespace, rule, outcome])
                .ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_last_as_long_as_a_loop_of_their_rule() {
        let registry = Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        let text = || String::from_utf8(ops::metrics::text(&registry).unwrap()).unwrap();
        let old = metrics.of_rule("shop", "r").unwrap();
        let new = metrics.of_rule("shop", "r").unwrap();
        new.count("missed");
        new.set_times(Some(Millis(1_000)), None, None, Millis(8_000));
        new.set_waiting_keys(3);
        drop(old);
        assert!(text().contains(r#"rule_waiting_keys{namespace="shop",rule="r"} 3"#));
        assert!(text().contains(r#"outcome="missed",rule="r"} 1"#));
        assert!(text().contains(r#"rule_wait_seconds{namespace="shop",rule="r"} 7"#));
        drop(new);
        assert!(!text().contains("rule_"), "{}", text());
    }

    #[test]
    fn a_namespace_counts_as_long_as_its_loop_runs() {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let (mut shop, mut bank) = (metrics.of_namespace(), metrics.of_namespace());
        shop.set_revert_unknown(3);
        bank.set_revert_unknown(1);
        shop.set_revert_unknown(2);
        assert_eq!(metrics.revert_unknown.get(), 3);
        drop(shop);
        assert_eq!(metrics.revert_unknown.get(), 1);
    }

    #[test]
    fn one_namespace_leaves_series_to_the_others() {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let named = (0..MAX_LABELLED).filter_map(|n| metrics.of_rule("shop", &n.to_string()));
        let named: Vec<_> = named.collect();
        assert_eq!(named.len(), MAX_LABELLED_PER_NAMESPACE);
        assert!(metrics.of_rule("bank", "r").is_some());
    }
}
