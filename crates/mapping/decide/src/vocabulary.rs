//! Translates the words of common tools for severities and categories to those of an Observation.
//!
//! Case, blanks, dashes and underscores are ignored. A test keeps `docs/expressions.md` equal to these tables.

use api::observation::{Category, Severity};

/// Words that events use for each severity. No word occurs twice.
pub const SEVERITIES: &[(Severity, &[&str])] = &[
    (
        Severity::Critical,
        &[
            "critical",
            "crit",
            "emergency",
            "emerg",
            "alert",
            "fatal",
            "panic",
            "severe",
            "blocker",
            "disaster",
            "catastrophic",
            "urgent",
            "p0",
            "p1",
            "sev0",
            "sev1",
            "page",
        ],
    ),
    (
        Severity::High,
        &[
            "high",
            "error",
            "err",
            "important",
            "major",
            "failure",
            "failed",
            "fail",
            "p2",
            "sev2",
        ],
    ),
    (
        Severity::Medium,
        &[
            "medium", "med", "moderate", "warning", "warn", "average", "p3", "sev3", "ticket",
        ],
    ),
    (
        Severity::Low,
        &["low", "minor", "notice", "note", "p4", "sev4"],
    ),
    (
        Severity::Info,
        &[
            "info",
            "information",
            "informational",
            "informative",
            "debug",
            "trace",
            "verbose",
            "none",
            "ok",
            "okay",
            "pass",
            "passed",
            "success",
            "resolved",
            "negligible",
            "trivial",
            "unknown",
            "unassigned",
            "undefined",
            "unspecified",
            "notclassified",
            "notapplicable",
            "skip",
            "skipped",
            "p5",
            "sev5",
            "normal",
            "default",
            "notset",
            "unset",
            "null",
            "nil",
            "fine",
            "finer",
            "finest",
        ],
    ),
];

/// Words for each severity that version 1 of the word lists added to [`SEVERITIES`]. Events that were accepted under a
/// decision spec with `dialect` 0 are still read without them. No word occurs twice, or in both lists.
pub const LATER_SEVERITIES: &[(Severity, &[&str])] = &[
    (
        Severity::Critical,
        &[
            "highest",
            "veryhigh",
            "immediate",
            "showstopper",
            "unbreaknow",
            "grave",
            "block",
            "crash",
            "extensivewidespread",
            "dpanic",
        ],
    ),
    (Severity::High, &["serious", "significantlarge"]),
    (Severity::Medium, &["moderatelimited"]),
    (Severity::Low, &["minorlocalized"]),
    (
        Severity::Info,
        &[
            "lowest",
            "verylow",
            "planning",
            "enhancement",
            "feature",
            "tweak",
            "wishlist",
            "undecided",
            "nopriority",
            "needstriage",
            "recovery",
            "recovered",
            "maintenance",
        ],
    ),
];

/// Words that events use for each category of an Observation. No word occurs twice.
pub const CATEGORIES: &[(Category, &[&str])] = &[
    (
        Category::Security,
        &[
            "security",
            "sec",
            "vulnerability",
            "vulnerabilities",
            "vuln",
            "vulns",
            "cve",
            "threat",
            "intrusion",
            "malware",
            "attack",
            "exploit",
            "secret",
            "secrets",
            "exposedsecret",
            "access",
            "authentication",
            "authorization",
            "iam",
            "runtime",
            "runtimesecurity",
            "sast",
            "dast",
            "sca",
            "podsecurity",
            "podsecuritystandards",
            "podsecuritystandardsbaseline",
            "podsecuritystandardsrestricted",
        ],
    ),
    (
        Category::Compliance,
        &[
            "compliance",
            "policy",
            "policies",
            "policyviolation",
            "policyreport",
            "audit",
            "governance",
            "regulatory",
            "bestpractice",
            "bestpractices",
            "configuration",
            "config",
            "configaudit",
            "misconfiguration",
            "misconfig",
            "benchmark",
            "cis",
            "license",
            "licensing",
            "validation",
        ],
    ),
    (
        Category::Infrastructure,
        &[
            "infrastructure",
            "infra",
            "node",
            "nodes",
            "host",
            "hardware",
            "network",
            "networking",
            "storage",
            "disk",
            "volume",
            "compute",
            "cluster",
            "kubernetes",
            "cloud",
            "dns",
            "database",
        ],
    ),
    (
        Category::Performance,
        &[
            "performance",
            "perf",
            "latency",
            "saturation",
            "capacity",
            "throughput",
            "slo",
            "sla",
            "slowness",
            "resource",
            "resources",
            "utilization",
            "scaling",
            "autoscaling",
        ],
    ),
    (
        Category::Operations,
        &[
            "operations",
            "operation",
            "operational",
            "ops",
            "deployment",
            "deploy",
            "release",
            "rollout",
            "change",
            "incident",
            "availability",
            "reliability",
            "outage",
            "monitoring",
            "alerting",
            "maintenance",
            "backup",
            "build",
            "ci",
            "cd",
            "cicd",
            "pipeline",
            "git",
            "code",
            "workflow",
            "application",
            "app",
            "system",
            "general",
            "other",
        ],
    ),
    (
        Category::Cost,
        &[
            "cost",
            "costs",
            "billing",
            "budget",
            "finops",
            "finance",
            "financial",
            "spend",
            "spending",
            "money",
            "usage",
        ],
    ),
];

/// Returns whether a text in an event means that there is no value. It is empty, or what Falco (`<NA>`), Go's
/// templates or `kubectl` print then. No resource can have such a name.
#[must_use]
pub fn is_blank(text: &str) -> bool {
    matches!(
        text.trim(),
        "" | "-" | "<NA>" | "N/A" | "n/a" | "<nil>" | "<no value>" | "<none>" | "<null>"
    )
}

/// Returns whether a word such as `none` or `unknown` means "no value", in fields where other words are errors.
#[must_use]
pub fn is_nothing(word: &str) -> bool {
    ["null", "nil", "none", "never", "unknown", "undefined"]
        .iter()
        .any(|nothing| word.trim().eq_ignore_ascii_case(nothing))
}

/// Returns the boolean that YAML 1.1 reads from a word without quotes.
#[must_use]
pub fn yaml_bool(word: &str) -> Option<bool> {
    match word {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            Some(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            Some(false)
        }
        _ => None,
    }
}

/// Returns the severity that a text in an event means: a word, a CVSS score (0.0 to 10.0, CVSS v3's ranges), or a
/// word or level with a number, such as `1 - Critical`, `High (P2)` and `Severity 3`.
#[must_use]
pub fn severity(text: &str) -> Option<Severity> {
    first_release_severity(text).or_else(|| numbered_severity(text))
}

/// Parses a severity as the first release did: a word such as `critical`, or a CVSS score, which [`score`] maps to a
/// severity. Events that were accepted under that release's specs are still parsed only by this function.
pub(crate) fn first_release_severity(word: &str) -> Option<Severity> {
    let canonical = canonical_word(word)?;
    // Protobuf enums include their type's name: SEVERITY_HIGH, HIGH_SEVERITY.
    let stem = canonical
        .trim_start_matches("severity")
        .trim_end_matches("severity");
    if let Some(severity) = look_up(SEVERITIES, stem) {
        return Some(severity);
    }
    let digits = word.trim();
    let is_number = digits.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    is_number
        .then(|| digits.parse().ok())
        .flatten()
        .and_then(score)
}

/// Parses the forms of a severity that the first release didn't know. Looks the words up in both tables (`1 -
/// Critical`, `High (P2)`, `Priority: urgent`). Failing that, reads a level such as `Severity 3` as `p3`.
fn numbered_severity(text: &str) -> Option<Severity> {
    const LABELS: [&str; 5] = ["severity", "priority", "urgency", "impact", "prio"];
    if text.len() > 64 {
        return None;
    }
    let text = text.to_lowercase();
    let parts = text.split(|c: char| !c.is_alphanumeric());
    let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    let has_number = |part: &str| part.ends_with(|c: char| c.is_ascii_digit());
    let words: Vec<&str> = parts
        .iter()
        .copied()
        .filter(|part| !has_number(part))
        .collect();
    let unlabelled: Vec<&str> = words
        .iter()
        .copied()
        .filter(|word| !LABELS.contains(word))
        .collect();
    let by_word = [words.concat(), unlabelled.concat()]
        .into_iter()
        .find_map(|word| look_up(LATER_SEVERITIES, &word).or_else(|| look_up(SEVERITIES, &word)));
    by_word.or_else(|| {
        // The level is all text up to the first number, such as `priority1` or `s2`.
        let end = parts.iter().position(|part| has_number(part))?;
        let level = parts.get(..=end)?.concat();
        let number = level.trim_start_matches(|c: char| !c.is_ascii_digit());
        let label = level.strip_suffix(number)?;
        let is_label = LABELS.contains(&label) || ["p", "s", "sev"].contains(&label);
        is_label
            .then(|| look_up(SEVERITIES, &format!("p{number}")))
            .flatten()
    })
}

/// Maps a CVSS score to a severity (CVSS v3.1, section 5). The level none becomes info.
#[must_use]
pub fn score(score: f64) -> Option<Severity> {
    Some(match score {
        0.0 => Severity::Info,
        s if s > 0.0 && s < 4.0 => Severity::Low,
        s if (4.0..7.0).contains(&s) => Severity::Medium,
        s if (7.0..9.0).contains(&s) => Severity::High,
        s if (9.0..=10.0).contains(&s) => Severity::Critical,
        _ => return None,
    })
}

/// Returns the category that a word in an event means.
#[must_use]
pub fn category(word: &str) -> Option<Category> {
    look_up(CATEGORIES, &canonical_word(word)?)
}

/// Returns the canonical word for a severity, as it is stored.
#[must_use]
pub const fn severity_word(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "critical",
        Severity::High => "high",
        Severity::Medium => "medium",
        Severity::Low => "low",
        Severity::Info => "info",
    }
}

/// Returns the word that stands for an Observation's category in the API, such as `security`.
#[must_use]
pub const fn category_word(category: Category) -> &'static str {
    match category {
        Category::Security => "security",
        Category::Compliance => "compliance",
        Category::Infrastructure => "infrastructure",
        Category::Performance => "performance",
        Category::Operations => "operations",
        Category::Cost => "cost",
    }
}

fn look_up<T: Copy>(table: &[(T, &[&str])], word: &str) -> Option<T> {
    let row = table.iter().find(|(_, words)| words.contains(&word))?;
    Some(row.0)
}

/// Lower-cases a word and strips blanks, `-`, `_` and parentheses; `None` beyond 64 bytes, as no known word is.
fn canonical_word(word: &str) -> Option<String> {
    if word.len() > 64 {
        return None;
    }
    let kept = word
        .chars()
        .filter(|c| !c.is_whitespace() && !matches!(c, '-' | '_' | '(' | ')'));
    Some(kept.map(|c| c.to_ascii_lowercase()).collect())
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fmt::Write as _};

    use super::*;

    #[test]
    fn every_word_is_unique() {
        let mut seen = BTreeSet::new();
        for (severity, words) in SEVERITIES.iter().chain(LATER_SEVERITIES) {
            for word in *words {
                assert!(seen.insert(*word), "{word}");
                assert_eq!(super::severity(&word.to_uppercase()), Some(*severity));
            }
            assert_eq!(
                serde_json::to_value(severity).unwrap(),
                severity_word(*severity)
            );
        }
        seen.clear();
        for (category, words) in CATEGORIES {
            for word in *words {
                assert!(seen.insert(*word), "{word}");
                assert_eq!(super::category(word), Some(*category));
            }
            assert_eq!(
                serde_json::to_value(category).unwrap(),
                category_word(*category)
            );
        }
    }

    #[test]
    fn common_tool_words_are_known() {
        for words in [
            // Falco's priorities, which are syslog's.
            &[
                "Emergency",
                "Alert",
                "Critical",
                "Error",
                "Warning",
                "Notice",
                "Informational",
                "Debug",
            ][..],
            // syslog, short.
            &[
                "emerg", "alert", "crit", "err", "warning", "notice", "info", "debug",
            ],
            // Trivy, Snyk, GitHub advisories and code scanning, Kyverno and PolicyReport.
            &[
                "CRITICAL", "HIGH", "MEDIUM", "LOW", "UNKNOWN", "moderate", "note",
            ],
            // Alertmanager's customs.
            &["critical", "warning", "info", "none", "page", "ticket"],
            // Red Hat, Clair, Zabbix, SonarQube.
            &[
                "Important",
                "Moderate",
                "Low",
                "Negligible",
                "Disaster",
                "Average",
                "Not classified",
                "BLOCKER",
                "MAJOR",
                "MINOR",
            ],
        ] {
            for word in words.iter().filter(|word| !word.is_empty()) {
                assert!(severity(word).is_some(), "{word}");
            }
        }
    }

    #[test]
    fn tracker_words_and_numbers_are_known() {
        for (severity, texts) in [
            // Jira, ServiceNow and Azure DevOps, SAP, Redmine, Phabricator, YouTrack, GitLab's labels.
            (
                Severity::Critical,
                &[
                    "Highest",
                    "1 - Critical",
                    "1: Very high",
                    "Immediate",
                    "Unbreak Now!",
                    "Show-stopper",
                    "severity::1",
                    "S1",
                    "Priority 1",
                    "SEV-1 (Critical)",
                    "P1 - Critical",
                    "SEV 1: all is down",
                ][..],
            ),
            (
                Severity::High,
                &["2 - High", "High (P2)", "High Priority", "S2", "Urgency: 2"],
            ),
            (
                Severity::Medium,
                &["3 - Moderate", "🟡 Medium", "Severity 3"],
            ),
            (Severity::Low, &["4 - Low", "Low 4", "4-Minor/Localized"]),
            (
                Severity::Info,
                &["Lowest", "5 - Planning", "No priority", "Wishlist"],
            ),
        ] {
            for text in texts {
                assert_eq!(super::severity(text), Some(severity), "{text}");
                assert_eq!(first_release_severity(text), None, "{text}");
            }
        }
        for text in ["1 - Sales", "Room 2", "P9", "2/3", "#4"] {
            assert_eq!(severity(text), None, "{text}");
        }
    }

    #[test]
    fn scores_follow_cvss() {
        for (text, wanted) in [
            ("0", Some(Severity::Info)),
            ("0.1", Some(Severity::Low)),
            ("3.9", Some(Severity::Low)),
            ("4.0", Some(Severity::Medium)),
            ("6.9", Some(Severity::Medium)),
            ("7", Some(Severity::High)),
            ("8.9", Some(Severity::High)),
            ("9.0", Some(Severity::Critical)),
            ("10", Some(Severity::Critical)),
            ("10.1", None),
            ("-1", None),
            ("", None),
            ("high-ish", None),
        ] {
            assert_eq!(severity(text), wanted, "{text}");
        }
    }

    #[test]
    fn documented_table_matches() {
        let mut text = String::new();
        let mut rows = |title: &str, rows: Vec<(String, Vec<&str>)>| {
            let _ = writeln!(text, "| {title} | words |\n|---|---|");
            for (name, words) in rows {
                let _ = writeln!(text, "| `{name}` | {} |", words.join(", "));
            }
            text.push('\n');
        };
        let severities = SEVERITIES.iter();
        rows(
            "severity",
            severities
                .map(|(severity, words)| {
                    let later = LATER_SEVERITIES
                        .iter()
                        .filter(|(known, _)| known == severity);
                    let words = words.iter().chain(later.flat_map(|(_, words)| *words));
                    (
                        severity_word(*severity).to_owned(),
                        words.copied().collect(),
                    )
                })
                .collect(),
        );
        let categories = CATEGORIES.iter();
        rows(
            "category",
            categories
                .map(|(category, words)| (category_word(*category).to_owned(), words.to_vec()))
                .collect(),
        );
        let document = include_str!("../../../../docs/expressions.md");
        for line in text.lines() {
            assert!(
                document.contains(line),
                "docs/expressions.md lacks the line\n{line}"
            );
        }
    }
}
