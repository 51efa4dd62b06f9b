//! Defines the modes of the store, and checks the store's settings against each other.

use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

use super::{Config, Store, Value, relations::Problems};
use api::names::is_subdomain;

const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(1);

const SCHEMES: [&str; 3] = ["s3://", "gs://", "az://"];

/// Says which of its two journals a gateway with a store accepts events into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreMode {
    /// The stored journal, or the local one while the store is down.
    Prefer,
    /// Only the stored journal. Senders get 503 while the store is down.
    Require,
    /// Only the local journal. Stored journals still deliver what waits in them.
    Drain,
}

impl Value for StoreMode {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "prefer" => Self::Prefer,
            "require" => Self::Require,
            "drain" => Self::Drain,
            _ => return Err(format!("want `prefer`, `require` or `drain`, not `{text}`")),
        };
        Ok(())
    }

    fn show(&self) -> String {
        let name = match self {
            Self::Prefer => "prefer",
            Self::Require => "require",
            Self::Drain => "drain",
        };
        name.to_owned()
    }
}

/// Says whether a stored journal compresses bodies and checkpoints, and uploads what an event's copies repeat only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCompression {
    Lz4,
    Off,
}

impl Value for StoreCompression {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "lz4" => Self::Lz4,
            "off" => Self::Off,
            _ => return Err(format!("want `lz4` or `off`, not `{text}`")),
        };
        Ok(())
    }

    fn show(&self) -> String {
        let name = match self {
            Self::Lz4 => "lz4",
            Self::Off => "off",
        };
        name.to_owned()
    }
}

/// Checks the settings of the store. No message repeats a URL, which may have a password.
pub(super) fn check(config: &Config, is_set: &dyn Fn(&str) -> bool, problems: &mut Problems) {
    let store = &config.store;
    let Some(url) = &store.url else {
        // Without this, `--store-mode require` would promise what nothing keeps.
        for name in [
            "endpoint",
            "key-file",
            "mode",
            "interval",
            "format",
            "compression",
            "journal",
        ] {
            let name = format!("store-{name}");
            problems.require(!is_set(&name), &name, "has no effect without --store");
        }
        let message = "needs --store, into which its events would move";
        problems.require(store.external.is_none(), "external-store", message);
        return;
    };
    let has_scheme = SCHEMES.iter().any(|scheme| url.starts_with(scheme));
    let message = "must be s3://BUCKET/PREFIX, gs://… or az://…. A server's address belongs in --store-endpoint";
    problems.require(has_scheme, "store", message);
    for (name, url) in [("store", &store.url), ("store-endpoint", &store.endpoint)] {
        let has_user = url.as_ref().is_some_and(|url| url.contains('@'));
        let message = "must have no user or password: credentials come from variables such as AWS_ACCESS_KEY_ID";
        problems.require(!has_user, name, message);
    }
    let message = "is needed with --store: a file with the output of `openssl rand -base64 32`";
    problems.require(store.key_file.is_some(), "store-key-file", message);
    let is_within = INTERVALS.contains(&store.interval);
    problems.require(is_within, "store-interval", "must be from 1ms to 1s");
    let message =
        "must be 3: remove the setting. Gateways read a store in format 1 or 2, and raise it to 3";
    problems.require(
        matches!(store.format, None | Some(3)),
        "store-format",
        message,
    );
    let message = "must be a DNS name: lower-case letters, digits, `-` and `.`";
    let is_name = store.journal.as_deref().is_none_or(is_subdomain);
    problems.require(is_name, "store-journal", message);
    check_external(store, problems);
}

fn check_external(store: &Store, problems: &mut Problems) {
    let mut names = BTreeSet::new();
    for (name, url) in store.external_stores() {
        let has_scheme = SCHEMES.iter().any(|scheme| url.starts_with(scheme));
        let message = if !is_subdomain(name) || !has_scheme {
            "must be NAME=URL, with a DNS name and s3://BUCKET/PREFIX, gs://… or az://…"
        } else if url.contains('@') {
            "must have no user or password: gateways use the credentials of --store"
        } else if !names.insert(name) {
            "has two entries of one name"
        } else {
            continue;
        };
        return problems.require(false, "external-store", message);
    }
}

impl Store {
    /// Returns the name and the URL of each external store.
    pub fn external_stores(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.external.iter().flat_map(|all| all.split(','));
        let entries = entries.map(str::trim).filter(|entry| !entry.is_empty());
        entries.map(|entry| entry.split_once('=').unwrap_or((entry, "")))
    }
}
