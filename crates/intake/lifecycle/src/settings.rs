//! Derives the names and limits of a gateway's journals from its configuration.

use std::time::Duration;

use base::letter_kind::WEEK;
use config::{Config, SyncMode};
use journal::wal;

/// Returns the journal's limits from the configuration. `share_bytes` is the quota of one Ingestor, and `letter_*`
/// limit the dead letters. `keys` counts idempotency keys, of which one Ingestor may use a quarter.
pub(crate) fn journal_options(config: &Config) -> wal::Options {
    let keys = usize::try_from(config.journal.keys).unwrap_or(usize::MAX);
    wal::Options {
        segment_bytes: config.journal.segment_bytes.0,
        total_bytes: config.journal.total_bytes.0,
        share_bytes: config.journal_share().0,
        record_bytes: config.largest_record().as_usize(),
        keys,
        keys_per_ingestor: keys / 4,
        letter_bytes: config.journal.letter_bytes.0,
        letter_age: config.journal.letter_age.unwrap_or(Duration::MAX),
        handled_letter_age: config.journal.letter_age.map_or(WEEK, |age| age.min(WEEK)),
        durability: match config.journal.sync {
            SyncMode::Durable => wal::Durability::Synced,
            SyncMode::UnsafeNoSync => wal::Durability::Unsafe,
        },
        ..wal::Options::default()
    }
}

pub fn history_options(config: &Config) -> history::Options {
    history::Options {
        dir: config.history_dir(),
        max_bytes: config.journal.history_bytes.0,
        gateway_name: local_journal_name(config),
        ..history::Options::default()
    }
}

/// Returns the name of the gateway's own stored journal, by which other gateways also know it as a holder.
pub fn own_journal_name(config: &Config) -> String {
    let name = config.store.journal.clone();
    name.unwrap_or_else(|| config.pod_name())
}

/// Returns the name of the local journal. With a store, the Pod's name is that of its stored journal.
pub(crate) fn local_journal_name(config: &Config) -> String {
    match config.store.url {
        Some(_) => format!("{}-local", own_journal_name(config)),
        None => config.pod_name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_defaults_match_config() {
        let options = journal_options(&Config::default());
        let defaults = wal::Options::default();
        assert!(options.record_bytes <= defaults.record_bytes);
        assert_eq!(options.validate(), Ok(()));
        let options = wal::Options {
            record_bytes: defaults.record_bytes,
            ..options
        };
        assert_eq!(options, defaults);
    }
}
