//! Shows in a chat what a person must read before an approval, however many other details the message has.

use api::ObservationSpec;

use super::text::{one_line, truncate};
use crate::notify::{Item, rules::OWN_SOURCE};

const CHANGE: &str = "change";

/// Details of one line that follow the change.
const AFTER_CHANGE: [&str; 2] = ["warning", "command"];

/// Maximum size of the change, beyond the message's budget for details, in bytes.
const MAX_CHANGE_BYTES: usize = 2_000;

/// Room for a command with the longest names.
const MAX_LINE_BYTES: usize = 600;

/// Returns whether [`lines`] shows this detail.
pub(super) fn has_own_lines(item: &Item, detail: &str) -> bool {
    &*item.spec.source == OWN_SOURCE && (detail == CHANGE || AFTER_CHANGE.contains(&detail))
}

pub(super) fn lines(item: &Item, spec: &ObservationSpec) -> Vec<String> {
    let text = |name: &str| {
        let value = spec.details.get(name)?;
        value.as_str().filter(|_| has_own_lines(item, name))
    };
    let mut lines = text(CHANGE).map(change_lines).unwrap_or_default();
    // The proposal has ended, so there is nothing left to weigh or to approve.
    if item.changed_at().is_some() {
        return lines;
    }
    lines.extend(AFTER_CHANGE.into_iter().filter_map(|name| {
        let line = format!("{name}: {}", one_line(text(name)?));
        Some(truncate(&line, MAX_LINE_BYTES))
    }));
    lines
}

/// Returns a line for each value of a change. A part of it must never look like the whole.
fn change_lines(change: &str) -> Vec<String> {
    let (mut lines, mut bytes_left) = (Vec::new(), MAX_CHANGE_BYTES);
    let total = change.lines().count();
    for (index, value) in change.lines().enumerate() {
        let name = if index == 0 { "change: " } else { "  " };
        let line = format!("{name}{}", one_line(value));
        lines.push(truncate(&line, bytes_left));
        let Some(left) = bytes_left.checked_sub(line.len()) else {
            lines.push(format!(
                "{} of the change's {total} lines are cut or missing here: read all before you approve",
                total - index
            ));
            break;
        };
        bytes_left = left;
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::sample_item;

    #[test]
    fn an_ended_proposal_offers_no_command() {
        let at = "2026-01-02T00:00:00.000000Z";
        let item = sample_item(json!({
            "/spec/source": OWN_SOURCE,
            "/spec/details": { "change": "delete", "command": "approve it", "warning": "Flux" },
            "/spec/lifecycle": { "id": "a", "state": "Decided", "openedAt": at, "endedAt": at, "changedAt": at },
        }));
        let spec = item.observation().unwrap().spec;
        assert_eq!(lines(&item, &spec), ["change: delete"]);
    }

    #[test]
    fn a_change_that_is_cut_says_so() {
        assert_eq!(change_lines("a: 1\nb: 2"), ["change: a: 1", "  b: 2"]);
        let long = "x".repeat(900);
        for (change, notice) in [
            ([long.as_str(); 5].join("\n"), "3 of the change's 5 lines"),
            (long.repeat(3), "1 of the change's 1 lines"),
        ] {
            let mut lines = change_lines(&change);
            assert!(lines.pop().unwrap().starts_with(notice));
            assert!(lines.concat().len() <= MAX_CHANGE_BYTES);
        }
    }
}
