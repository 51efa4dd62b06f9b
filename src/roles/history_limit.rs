//! Remembers `--history-bytes` on the volume, so that a start without the flag deletes nothing.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::volume_notes;
use config::{Bytes, Config};

/// Beside the journal, the chart leaves a fifth of its size free. The default takes a quarter of that.
const JOURNAL_PER_DEFAULT: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LimitSource {
    Flag,
    LastStart,
    Default,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastLimits {
    history_bytes: u64,
    journal_bytes: u64,
}

fn path(config: &Config) -> PathBuf {
    config.history_dir().with_file_name("history-limit.json")
}

/// Sets the limit of a gateway that was started without one.
pub(super) fn fill_in(config: &mut Config) -> LimitSource {
    let last = volume_notes::read::<LastLimits>(&path(config));
    let journal = &mut config.journal;
    // An earlier 0 would delete the histories of adopted journals.
    let Some(last) = last.filter(|it| it.history_bytes > 0) else {
        journal.history_bytes = Bytes(journal.total_bytes.0 / JOURNAL_PER_DEFAULT);
        return LimitSource::Default;
    };
    journal.history_bytes = Bytes(last.history_bytes);
    // A chart without the value gives the history's room to the journal, and the volume can't hold both.
    if last.journal_bytes.saturating_add(last.history_bytes) == journal.total_bytes.0 {
        journal.total_bytes = Bytes(last.journal_bytes);
    }
    LimitSource::LastStart
}

/// The caller must hold the journal's lock.
pub(super) fn remember(config: &Config, source: LimitSource) {
    let limits = LastLimits {
        history_bytes: config.journal.history_bytes.0,
        journal_bytes: config.journal.total_bytes.0,
    };
    match source {
        LimitSource::Flag => volume_notes::write(&path(config), &limits),
        LimitSource::LastStart => tracing::info!(
            history_bytes = limits.history_bytes,
            journal_bytes = limits.journal_bytes,
            "--history-bytes isn't set, so the history keeps its last limit"
        ),
        LimitSource::Default => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_omitted_limit_takes_no_room_from_history_or_journal() {
        let volume = tempfile::tempdir().unwrap();
        let start = |journal, history: Option<u64>| {
            let mut config = Config {
                data_dir: volume.path().to_owned(),
                ..Config::default()
            };
            config.journal.total_bytes = Bytes(journal);
            config.journal.history_bytes = Bytes(history.unwrap_or(0));
            let source = history.map_or_else(|| fill_in(&mut config), |_| LimitSource::Flag);
            remember(&config, source);
            (config.journal.total_bytes.0, config.journal.history_bytes.0)
        };
        assert_eq!(start(800, None), (800, 40));
        start(600, Some(200));
        assert_eq!(start(800, None), (600, 200));
        assert_eq!(start(800, None), (600, 200));
        assert_eq!(start(700, None), (700, 200));
        start(800, Some(0));
        assert_eq!(start(800, None), (800, 40));
    }
}
