//! Formats the report of a drill, as Markdown for people and as JSON for programs. Does no I/O.

use std::fmt;

use serde::Serialize;

use super::{
    forwarding::Forwarding,
    judge::{PhaseStats, Verdict, format_millis},
};

/// Report of a drill: what was done to the fleet, and how the fleet did.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    /// Version of the report's format. It rises when a field changes its meaning or is removed.
    pub(super) version: u32,
    pub(super) passed: bool,
    /// Kind of the disturbance that the drill caused, such as `leader`.
    pub(super) kind: String,
    /// Description of the disturbance that the drill caused, as a sentence.
    pub(super) what: String,
    pub(super) fleet: String,
    /// URL to which the drill sent events.
    pub(super) endpoint: String,
    pub(super) per_second: u32,
    /// Time at which the drill began, by the clock of the machine that ran it.
    pub(super) at: String,
    /// Version of the program that ran the drill.
    pub(super) build: String,
    /// Time from the disturbance until the fleet had recovered, in milliseconds. `None`: it didn't recover in time.
    pub(super) whole_after: Option<f64>,
    /// `None`: forwarding was not measured, and a check says why.
    pub(super) forwarding: Option<Forwarding>,
    #[serde(flatten)]
    pub(super) verdict: Verdict,
}

pub(super) const VERSION: u32 = 1;

/// Formats the report as Markdown.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = if self.passed { "passed" } else { "FAILED" };
        let (fleet, what) = (escape_markdown(&self.fleet), escape_markdown(&self.what));
        writeln!(f, "# Drill of {fleet}: {outcome}\n\n{what}\n")?;
        for check in &self.verdict.checks {
            let sign = if check.ok { "ok" } else { "**WRONG**" };
            writeln!(f, "- {sign}: {}", escape_markdown(&check.text))?;
        }
        write_table(&self.verdict, f)?;
        if let Some(forwarding) = &self.forwarding {
            write_forwarding(forwarding, f)?;
        }
        writeln!(
            f,
            "\n{} events a second went to {}, from {} on, by zen-fabric {}.",
            self.per_second,
            escape_markdown(&self.endpoint),
            escape_markdown(&self.at),
            escape_markdown(&self.build)
        )
    }
}

fn write_table(verdict: &Verdict, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut phases = vec![("before", &verdict.before), ("during", &verdict.during)];
    phases.extend(verdict.after.as_ref().map(|after| ("after", after)));
    let names: Vec<&str> = phases.iter().map(|(name, _)| *name).collect();
    writeln!(f, "\n| what senders saw | {} |", names.join(" | "))?;
    writeln!(f, "|---|{}", "---:|".repeat(phases.len()))?;
    for (name, cell) in ROWS {
        let cells: Vec<String> = phases.iter().map(|(_, phase)| cell(phase)).collect();
        writeln!(f, "| {name} | {} |", cells.join(" | "))?;
    }
    Ok(())
}

fn write_forwarding(figures: &Forwarding, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    writeln!(f, "\n| what the receiver saw | whole drill |\n|---|---:|")?;
    writeln!(f, "| events not yet delivered | {} |", figures.lost)?;
    writeln!(f, "| duplicated | {} |", figures.duplicated)?;
    writeln!(f, "| overtaken | {} |", figures.overtaken)?;
    let pause = millis_or_dash(figures.longest_pause);
    writeln!(f, "| longest pause of delivery | {pause} |")
}

type Row = (&'static str, fn(&PhaseStats) -> String);

const ROWS: [Row; 7] = [
    ("events sent", |phase| phase.sent.to_string()),
    ("accepted", |phase| phase.accepted.to_string()),
    ("not accepted", refusals_cell),
    ("slowest answer", |phase| {
        millis_or_dash(phase.slowest_answer)
    }),
    ("longest gap between accepted events", |phase| {
        millis_or_dash(phase.longest_gap)
    }),
    ("until the Observation: half of the events", |phase| {
        millis_or_dash(phase.to_observation.map(|summary| summary.p50))
    }),
    ("until the Observation: the slowest", |phase| {
        millis_or_dash(phase.to_observation.map(|summary| summary.max))
    }),
];

fn millis_or_dash(millis: Option<f64>) -> String {
    millis.map_or_else(|| "–".to_owned(), format_millis)
}

/// Formats a cell of the Markdown table: the number of refused requests for each reason.
fn refusals_cell(phase: &PhaseStats) -> String {
    if phase.refused.is_empty() {
        return "0".to_owned();
    }
    let describe = |(why, count): (&String, _)| format!("{count} × {}", escape_markdown(why));
    let reasons: Vec<String> = phase.refused.iter().map(describe).collect();
    reasons.join(", ")
}

/// Escapes text for Markdown, and puts it into one line.
fn escape_markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for char in text.chars() {
        if "\\`*_[]<>|#&~".contains(char) {
            escaped.push('\\');
        }
        escaped.push(if char.is_control() { ' ' } else { char });
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use operate::check::Finding;
    use ops::samples::Samples;

    fn report() -> Report {
        let part = |sent: u64, refused: BTreeMap<String, u64>| PhaseStats {
            sent,
            accepted: sent - refused.values().sum::<u64>(),
            refused,
            slowest_answer: Some(12.4),
            longest_gap: Some(1_240.0),
            to_observation: [20.0, 31.0].into_iter().collect::<Samples>().summary(),
        };
        let refused = BTreeMap::from([("503 a|b".to_owned(), 2)]);
        Report {
            version: VERSION,
            passed: false,
            kind: "core".to_owned(),
            what: "The core zen-0 was evicted.".to_owned(),
            fleet: "zen-system/zen".to_owned(),
            endpoint: "https://hooks.example.com/hooks/zen-system/zen-fabric-drill".to_owned(),
            per_second: 10,
            at: "2026-01-02T03:04:05Z".to_owned(),
            build: "0.8.0".to_owned(),
            whole_after: None,
            forwarding: None,
            verdict: Verdict {
                before: part(10, BTreeMap::new()),
                during: part(20, refused),
                after: None,
                checks: vec![
                    Finding::passed("nothing *is* lost"),
                    Finding::failed("<b>2</b>"),
                ],
            },
        }
    }

    #[test]
    fn markdown_is_escaped() {
        assert_eq!(
            report().to_string(),
            "\
# Drill of zen-system/zen: FAILED

The core zen-0 was evicted.

- ok: nothing \\*is\\* lost
- **WRONG**: \\<b\\>2\\</b\\>

| what senders saw | before | during |
|---|---:|---:|
| events sent | 10 | 20 |
| accepted | 10 | 18 |
| not accepted | 0 | 2 × 503 a\\|b |
| slowest answer | 12 ms | 12 ms |
| longest gap between accepted events | 1.2 s | 1.2 s |
| until the Observation: half of the events | 20 ms | 20 ms |
| until the Observation: the slowest | 31 ms | 31 ms |

10 events a second went to https://hooks.example.com/hooks/zen-system/zen-fabric-drill, from 2026-01-02T03:04:05Z on, by zen-fabric 0.8.0.
"
        );
    }

    #[test]
    fn json_has_stable_field_names() {
        let json = serde_json::to_value(report()).unwrap();
        assert_eq!(json["passed"], false);
        assert_eq!(json["wholeAfter"], serde_json::Value::Null);
        assert_eq!(json["during"]["refused"]["503 a|b"], 2);
        assert_eq!(json["during"]["toObservation"]["max"], 31.0);
        assert_eq!(json["checks"][1]["ok"], false);
    }
}
