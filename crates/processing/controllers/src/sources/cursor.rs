//! Converts the cursor of a source to and from the fields of its Ingestor's status. It does no I/O.

use std::collections::BTreeMap;

use feed::{
    FeedSettings, GapCause, Initial, ListPosition, Progress, Scope, WatchPosition,
    tails::{Container, LineCursor, LinePosition, LogsProgress},
};
use sha2::{Digest as _, Sha256};

use crate::conditions::{parse_time, to_timestamp};
use api::{
    Ingestor,
    ingestor::{self, ClusterSource, Followed, Gap, Informer, LastLine, Listed, LoggedLines},
};
use base::{LogId, Millis};

/// Returns the digest of a source's settings. A stored cursor is valid only for the settings that it was reached with.
#[must_use]
pub fn digest(source: ClusterSource<'_>) -> String {
    // Serialization leaves out fields with default values, so that a field added in a later release changes no digest.
    let text = serde_json::to_vec(&source).unwrap_or_default();
    base::text::hex_of_first(8, &Sha256::digest(&text))
}

/// Converts `spec.source.informer` to list/watch settings: whether existing objects (`initial`) and `deletions` become
/// events, and in which namespaces.
#[must_use]
pub const fn feed_settings(informer: &Informer) -> FeedSettings {
    FeedSettings {
        initial: match informer.initial {
            ingestor::Initial::Skip => Initial::Skip,
            ingestor::Initial::Emit => Initial::Emit,
        },
        scope: if informer.all_namespaces {
            Scope::Everywhere
        } else {
            Scope::Namespace
        },
        deletions: informer.deletions,
    }
}

/// How to follow the Pods whose logs a source reads. A starting core knows none, so all existing ones are reported.
pub const PODS: FeedSettings = FeedSettings {
    initial: Initial::Emit,
    scope: Scope::Namespace,
    deletions: true,
};

const fn gap_cause_from_status(cause: ingestor::Missed) -> GapCause {
    match cause {
        ingestor::Missed::Replaced => GapCause::Replaced,
        ingestor::Missed::Restored => GapCause::Restored,
        ingestor::Missed::Deletions => GapCause::Deletions,
        ingestor::Missed::TooLarge => GapCause::TooLarge,
        ingestor::Missed::Lines => GapCause::Lines,
        ingestor::Missed::Containers => GapCause::Containers,
    }
}

/// Converts the cause of a gap (a period in which a source may have missed events) to the status's enum for it.
const fn gap_cause_to_status(cause: GapCause) -> ingestor::Missed {
    match cause {
        GapCause::Replaced => ingestor::Missed::Replaced,
        GapCause::Restored => ingestor::Missed::Restored,
        GapCause::Deletions => ingestor::Missed::Deletions,
        GapCause::TooLarge => ingestor::Missed::TooLarge,
        GapCause::Lines => ingestor::Missed::Lines,
        GapCause::Containers => ingestor::Missed::Containers,
    }
}

/// Parses from `status.source` the id of the journal whose gateway was last used.
pub(crate) fn stored_journal_id(status: Option<&Followed>) -> Option<LogId> {
    base::parse_journal_id(status?.log.as_deref()?)
}

/// Parses the cursor of a source of objects from `status.source`; empty unless it was stored for (`of`) the current
/// `settings_digest`. `place` is the position `After` a watched version or `Within` a list, which has the version of
/// its `first` page and the one synced before it (`above`). `told` and `seen` both count sent events.
#[must_use]
pub fn parse_object_cursor(status: Option<&Followed>, settings_digest: &str) -> Progress {
    let Some(status) = status.filter(|status| status.of == settings_digest) else {
        return Progress::default();
    };
    let version = |text: &Option<String>| text.as_ref().and_then(|text| text.parse().ok());
    let position = match &status.list {
        Some(list) => Some(WatchPosition::Within(ListPosition {
            first: version(&list.version),
            above: version(&status.version),
            token: list.token.as_deref().map(Into::into),
        })),
        None => version(&status.version).map(WatchPosition::After),
    };
    Progress {
        place: position,
        time: status.time.as_deref().and_then(parse_time),
        told: u64::try_from(status.seen).unwrap_or_default(),
        gaps: u64::try_from(status.gaps).unwrap_or_default(),
        gap: gap_from_status(status),
    }
}

/// Returns since when an Ingestor's source lags behind, by its status. `None`: it doesn't lag, or the status is
/// outdated: its field `of` holds the digest of other settings.
#[must_use]
pub fn behind_since(ingestor: &Ingestor, settings_digest: &str) -> Option<Millis> {
    let status = ingestor.status.as_ref()?.source.as_ref();
    let status = status.filter(|status| status.of == settings_digest)?;
    status.behind_since.as_deref().and_then(parse_time)
}

/// Parses from `status.source` the last period in which the source may have missed events, and its cause (`missed`).
fn gap_from_status(status: &Followed) -> Option<feed::Gap> {
    let gap = status.last_gap.as_ref()?;
    Some(feed::Gap {
        missed: gap_cause_from_status(gap.missed),
        since: parse_time(&gap.since)?,
        until: parse_time(&gap.until)?,
    })
}

/// Parses the cursor of a source of logs from `status.source`: each container's `last` stored line, the `ended`
/// containers, the count of sent lines (`told`, `seen`), and the count and last of the gaps (periods of missed lines).
/// `None`: there is no cursor, or it was stored for (`of`) another `settings_digest`.
#[must_use]
pub fn parse_log_cursor(status: Option<&Followed>, settings_digest: &str) -> Option<LogsProgress> {
    let status = status.filter(|status| status.of == settings_digest)?;
    let stored = status.lines.as_ref()?;
    let last = stored.last.iter().filter_map(|line| {
        let time: jiff::Timestamp = line.time.parse().ok()?;
        let container = Container {
            pod: line.pod.as_str().into(),
            name: line.container.as_str().into(),
        };
        let position = LinePosition {
            nanos: i64::try_from(time.as_nanosecond()).ok()?,
            number: line.number,
        };
        let restarts = line.restarts;
        Some((
            container,
            LineCursor {
                restarts,
                mark: position,
            },
        ))
    });
    let ended = stored.ended.iter().filter_map(|text| {
        let (container, restarts) = text.rsplit_once('/')?;
        let (pod, name) = container.split_once('/')?;
        let (pod, name) = (pod.into(), name.into());
        Some((Container { pod, name }, restarts.parse().ok()?))
    });
    Some(LogsProgress {
        since: parse_time(&stored.since)?,
        last: last.collect(),
        ended: ended.collect(),
        told: u64::try_from(status.seen).unwrap_or_default(),
        gaps: u64::try_from(status.gaps).unwrap_or_default(),
        gap: gap_from_status(status),
    })
}

/// Returns the cursor of a new source of logs: no `last` lines, `ended` containers, sent lines (`told`) or gaps yet. It
/// begins at `now`, rounded down to the second as in a status.
#[must_use]
pub const fn new_log_cursor(now: Millis) -> LogsProgress {
    LogsProgress {
        since: Millis(now.0 - now.0.rem_euclid(1_000)),
        last: BTreeMap::new(),
        ended: BTreeMap::new(),
        told: 0,
        gaps: 0,
        gap: None,
    }
}

/// Returns a time, given in nanoseconds since 1970, as text for a status.
#[must_use]
pub fn format_nanos(nanos: i64) -> String {
    let time = jiff::Timestamp::from_nanosecond(i128::from(nanos));
    time.unwrap_or_default().to_string()
}

fn saturating_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

fn gap_to_status(gap: &feed::Gap) -> Gap {
    Gap {
        missed: gap_cause_to_status(gap.missed),
        since: to_timestamp(gap.since).to_string(),
        until: to_timestamp(gap.until).to_string(),
    }
}

/// Converts the cursor of a source of logs to `status.source` (`Followed`): each container's `last` stored line, the
/// `ended` containers, and the count of sent lines (`told`, `seen`). `of` says for which settings it is valid.
#[must_use]
pub fn log_cursor_to_status(cursor: &LogsProgress, settings_digest: &str) -> Followed {
    let last = cursor.last.iter().map(|(container, last)| LastLine {
        pod: container.pod.to_string(),
        container: container.name.to_string(),
        restarts: last.restarts,
        time: format_nanos(last.mark.nanos),
        number: last.mark.number,
    });
    let ended = cursor.ended.iter();
    let ended = ended.map(|(Container { pod, name }, restarts)| format!("{pod}/{name}/{restarts}"));
    Followed {
        of: settings_digest.to_owned(),
        lines: Some(LoggedLines {
            since: to_timestamp(cursor.since).to_string(),
            last: last.collect(),
            ended: ended.collect(),
        }),
        seen: saturating_i64(cursor.told),
        gaps: saturating_i64(cursor.gaps),
        last_gap: cursor.gap.as_ref().map(gap_to_status),
        ..Followed::default()
    }
}

/// Converts the cursor of a source of objects to `status.source` (`Followed`). `of` says for which settings it is
/// valid, and `told` and `seen` count sent events. `Within` a list, `version` is the `resourceVersion` synced before
/// the list (`above`), and `list` has that of its `first` page.
#[must_use]
pub fn object_cursor_to_status(progress: &Progress, settings_digest: &str) -> Followed {
    let text = |version: Option<u64>| version.map(|version| version.to_string());
    let (version, list) = match &progress.place {
        None => (None, None),
        Some(WatchPosition::After(version)) => (Some(*version), None),
        Some(WatchPosition::Within(list)) => (
            list.above,
            Some(Listed {
                version: text(list.first),
                token: list.token.as_deref().map(str::to_owned),
            }),
        ),
    };
    Followed {
        of: settings_digest.to_owned(),
        version: text(version),
        time: progress.time.map(|at| to_timestamp(at).to_string()),
        list,
        seen: saturating_i64(progress.told),
        gaps: saturating_i64(progress.gaps),
        last_gap: progress.gap.as_ref().map(gap_to_status),
        ..Followed::default()
    }
}

/// Returns whether the `stored` `status.source` already has the `reported` cursor: the same digest of the source's spec
/// (`of`), and the same position in the watch (`version`), in a `list`, and in the logs (`lines`).
#[must_use]
pub fn is_stored(reported: &Followed, stored: Option<&Followed>) -> bool {
    stored.is_some_and(|stored| {
        (&stored.of, &stored.version) == (&reported.of, &reported.version)
            && (&stored.list, &stored.lines) == (&reported.list, &reported.lines)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn informer(fields: serde_json::Value) -> Informer {
        let mut all = json!({ "version": "v1", "resource": "pods" });
        json_patch::merge(&mut all, &fields);
        serde_json::from_value(all).unwrap()
    }

    #[test]
    fn object_cursor_round_trips() {
        let places = [
            None,
            Some(WatchPosition::After(u64::MAX)),
            Some(WatchPosition::Within(ListPosition::default())),
            Some(WatchPosition::Within(ListPosition {
                first: Some(9),
                above: Some(7),
                token: Some("next".into()),
            })),
        ];
        for place in places {
            let progress = Progress {
                place,
                told: 12,
                gaps: 3,
                time: Some(Millis(1_767_225_600_000)),
                gap: Some(feed::Gap {
                    missed: GapCause::Restored,
                    since: Millis(1_767_225_500_000),
                    until: Millis(1_767_225_600_000),
                }),
            };
            let stored = object_cursor_to_status(&progress, "a");
            assert_eq!(parse_object_cursor(Some(&stored), "a"), progress);
            assert_eq!(parse_object_cursor(Some(&stored), "b"), Progress::default());
            let counted = Followed {
                seen: 13,
                ..stored.clone()
            };
            assert!(is_stored(&counted, Some(&stored)));
            assert!(!is_stored(
                &object_cursor_to_status(&progress, "b"),
                Some(&stored)
            ));
            assert!(!is_stored(&stored, None));
        }
        assert_eq!(parse_object_cursor(None, "a"), Progress::default());
    }

    #[test]
    fn line_cursor_round_trips() {
        let container = |name: &str| Container {
            pod: "u".into(),
            name: name.into(),
        };
        let (nanos, number) = (1_767_225_600_123_456_789, 3);
        let mark = LinePosition { nanos, number };
        let lines = LogsProgress {
            last: [(container("a"), LineCursor { restarts: 2, mark })].into(),
            ended: [(container("b"), 1)].into(),
            told: 9,
            ..new_log_cursor(Millis(1_767_225_600_999))
        };
        let stored = log_cursor_to_status(&lines, "a");
        assert_eq!(parse_log_cursor(Some(&stored), "a"), Some(lines));
        assert_eq!(parse_log_cursor(Some(&stored), "b"), None);
        let empty = log_cursor_to_status(&new_log_cursor(Millis(0)), "a");
        assert!(!is_stored(&stored, Some(&empty)));
    }

    #[test]
    fn another_field_is_another_source() {
        let digest = |fields| digest(ClusterSource::Objects(&informer(fields)));
        let plain = digest(json!({}));
        assert_eq!(plain, digest(json!({ "initial": "Skip", "group": "" })));
        for other in [
            json!({ "initial": "Emit" }),
            json!({ "allNamespaces": true }),
            json!({ "labelSelector": "a" }),
            json!({ "deletions": true }),
        ] {
            assert_ne!(plain, digest(other));
        }
    }
}
