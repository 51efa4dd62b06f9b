//! Summarizes many Observations in one message for a chat.

use std::collections::BTreeMap;

use api::observation::Severity;

use crate::notify::{Item, outbox::MAX_MESSAGE_BYTES};

/// A chat message shows as many Observations as fit on a screen. The others are only counted.
const MAX_SHOWN: usize = 10;

/// Half of the lines go to the most severe Observations, wherever they come from.
const SHOWN_BY_SEVERITY: usize = MAX_SHOWN / 2;

/// Maximum number of sources and event types that a message counts apart. Senders can make up any number of types.
const MAX_GROUPS: usize = 64;

/// Reason why an Observation should get a line, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    MostSevere,
    FirstOfIngestor,
    FirstOfType,
    None,
}

impl Claim {
    fn of(item: &Item, earlier: &[Item]) -> Self {
        let siblings = || earlier.iter().filter(|it| it.origin() == item.origin());
        let is_new_type = siblings().all(|it| it.spec.event_type != item.spec.event_type);
        if earlier.len() < SHOWN_BY_SEVERITY {
            Self::MostSevere
        } else if siblings().next().is_none() {
            Self::FirstOfIngestor
        } else if is_new_type && !item.is_resolved() {
            Self::FirstOfType
        } else {
            Self::None
        }
    }
}

/// Number of Observations of each severity, the most severe first.
pub type SeverityCounts = [u64; 5];

/// Content of one message of a Destination: the Observations that it shows, and how many others it only counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MessageContent {
    /// Observations that the message shows, in order of creation. A chat message has the most severe ones first.
    pub items: Vec<Item>,
    pub omitted_counts: SeverityCounts,
    /// The omitted Observations once more, by `source/eventType`. Those beyond `MAX_GROUPS` groups are left out.
    pub omitted_groups: BTreeMap<String, u64>,
}

impl MessageContent {
    /// Returns how many Observations the message reports, shown or only counted.
    #[must_use]
    pub fn len(&self) -> u64 {
        u64::try_from(self.items.len()).unwrap_or(u64::MAX)
            + self.omitted_counts.iter().sum::<u64>()
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns the size of the Observations that the message shows, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.items.iter().map(|item| item.body.len()).sum()
    }

    /// Adds an Observation to a chat message, sorted by severity. Those that don't fit are only counted. If there are
    /// too many, resolved alerts sort last, so that new alerts are shown first.
    pub(crate) fn add(&mut self, item: Item) {
        self.items.push(item);
        let has_too_many = self.len() > MAX_SHOWN as u64;
        self.items.sort_by_key(|item| {
            // The first line is never omitted.
            let is_observation = !item.is_when_failed_notice();
            let is_late = has_too_many && item.is_resolved();
            (is_observation, is_late, item.spec.severity)
        });
        if self.items.len() > MAX_SHOWN {
            self.omit_last_by(Claim::of);
        }
        while self.bytes() > MAX_MESSAGE_BYTES {
            if !self.shrink() {
                break;
            }
        }
    }

    /// Omits the last line of the Ingestor that has the most. Returns false if only one Observation is left.
    pub(crate) fn shrink(&mut self) -> bool {
        if self.items.len() < 2 {
            return false;
        }
        self.omit_last_by(|item, earlier| {
            let siblings = earlier.iter().filter(|it| it.origin() == item.origin());
            siblings.count()
        });
        true
    }

    /// Moves the last Observation with the greatest key to the omitted counts, where a resolved alert counts as `Info`.
    /// `key` gets each Observation, and those before it.
    fn omit_last_by<K: Ord>(&mut self, key: impl Fn(&Item, &[Item]) -> K) {
        let earlier = |index: usize| self.items.get(..index).unwrap_or_default();
        let items = self.items.iter().enumerate();
        let Some((index, _)) = items.max_by_key(|&(index, item)| key(item, earlier(index))) else {
            return;
        };
        let item = self.items.remove(index);
        let severity = if item.is_resolved() {
            Severity::Info
        } else {
            item.spec.severity
        };
        if let Some(count) = self.omitted_counts.get_mut(severity as usize) {
            *count += 1;
        }
        let group = format!("{}/{}", item.spec.source, item.spec.event_type);
        // A fix has the type of its finding, and must not be counted as another one.
        let group = match item.lifecycle().filter(|_| item.is_end_by_change()) {
            Some(lifecycle) => format!("{group} [{}]", lifecycle.state.to_lowercase()),
            None => group,
        };
        self.count_in_group(group, 1);
    }

    fn count_in_group(&mut self, group: String, count: u64) {
        if self.omitted_groups.len() < MAX_GROUPS || self.omitted_groups.contains_key(&group) {
            *self.omitted_groups.entry(group).or_default() += count;
        }
    }

    /// Merges a later chat message into this one: adds its Observations, and its counts of omitted ones.
    pub(crate) fn merge(&mut self, later: Self) {
        for (sum, more) in self.omitted_counts.iter_mut().zip(later.omitted_counts) {
            *sum += more;
        }
        for (group, count) in later.omitted_groups {
            self.count_in_group(group, count);
        }
        for item in later.items {
            self.add(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::{
        news::tests::{CHANGED_AT, finding},
        sample_item,
    };

    fn item(ingestor: &str, event_type: &str, severity: &str) -> Item {
        sample_item(json!({
            "/metadata/annotations": { "zen.io/ingestor-uid": ingestor },
            "/spec/eventType": event_type, "/spec/severity": severity,
        }))
    }

    fn scan(findings: usize) -> MessageContent {
        let mut content = MessageContent::default();
        for finding in vec![item("trivy", "cve", "critical"); findings] {
            content.add(finding);
        }
        content
    }

    fn types(content: &MessageContent) -> Vec<&str> {
        content
            .items
            .iter()
            .map(|it| &*it.spec.event_type)
            .collect()
    }

    #[test]
    fn a_scan_hides_neither_an_intrusion_nor_its_proposal() {
        let mut content = scan(15_000);
        content.add(item("falco", "shell", "critical"));
        let proposal = json!({ "/spec/source": "zen-fabric", "/spec/eventType": "proposed" });
        content.add(sample_item(proposal));
        content.merge(scan(15_000));
        assert_eq!(types(&content)[7..], ["cve", "shell", "proposed"]);
        while content.items.len() > 3 {
            assert!(content.shrink());
        }
        assert_eq!(types(&content), ["cve", "shell", "proposed"]);
        assert_eq!(content.len(), 30_002);
        assert_eq!(content.omitted_groups["test/cve"], 29_999);
    }

    #[test]
    fn omitted_ends_are_counted_apart_from_new_findings() {
        let mut content = MessageContent::default();
        for (state, count) in [("Open", 12), ("Fixed", 3), ("Gone", 4)] {
            let mut news = finding(state, Some(CHANGED_AT)).into_news(false);
            news.spec.event_type = "cve".into();
            (0..count).for_each(|_| content.add(news.clone()));
        }
        let expected = json!({ "test/cve": 2, "test/cve [fixed]": 3, "test/cve [gone]": 4 });
        assert_eq!(json!(content.omitted_groups), expected);
    }

    #[test]
    fn made_up_types_fill_only_so_many_groups() {
        let mut content = scan(20);
        for number in 0..200 {
            content.add(item("trivy", &format!("type_{number}"), "low"));
        }
        assert_eq!(
            (content.omitted_groups.len(), content.len()),
            (MAX_GROUPS, 220)
        );
    }

    #[test]
    fn ingestors_go_before_types_and_leave_five_lines_to_severity() {
        let mut content = scan(20);
        for event_type in ["a", "b", "c", "d", "e", "f"] {
            content.add(item("trivy", event_type, "high"));
        }
        content.add(item("falco", "shell", "low"));
        assert_eq!(types(&content)[4..], ["cve", "a", "b", "c", "d", "shell"]);
        for number in 0..20 {
            content.add(item(&number.to_string(), "noise", "info"));
        }
        assert_eq!(types(&content)[4..7], ["cve", "shell", "noise"]);
    }
}
