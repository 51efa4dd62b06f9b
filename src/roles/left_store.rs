//! Reports a store that a gateway has used, and is now started without, unless it was drained.

use std::path::PathBuf;

use prometheus::{IntGauge, Opts, Registry};
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::volume_notes;
use admin::journals::StoreStatus;
use config::{Config, StoreMode};
use ops::metrics::Registrar;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastStore {
    url: String,
    /// Only a gateway that stops in order can know it.
    was_drained: bool,
}

fn path(config: &Config) -> PathBuf {
    config.store_cache_dir().with_file_name("last-store.json")
}

fn remember(config: &Config, was_drained: bool) {
    if let Some(url) = config.store.url.clone() {
        volume_notes::write(&path(config), &LastStore { url, was_drained });
    }
}

pub(super) fn note_stop(config: &Config, status: &StoreStatus) {
    let journals = &status.journals;
    // The counts prove nothing while the store takes events.
    let is_known =
        config.store.mode == StoreMode::Drain && !journals.is_empty() && status.problem.is_none();
    remember(
        config,
        is_known && journals.iter().all(|it| it.waiting == 0),
    );
}

/// Returns the URL of a store that was left, which is empty if it is unknown. The caller must hold the journal's lock.
pub(super) fn note_start(
    config: &Config,
    registry: &Registry,
) -> prometheus::Result<Option<String>> {
    let last = volume_notes::read::<LastStore>(&path(config));
    remember(config, false);
    if let Some(last) = last.as_ref().filter(|it| !it.was_drained)
        && config.store.url.as_ref().is_some_and(|it| *it != last.url)
    {
        warn!(
            last_url = last.url,
            "--store has changed, and the last store wasn't drained: unless it was copied, fetch its events with `zen-fabric recover`"
        );
    }
    let caches = config.store_cache_dir();
    if config.store.url.is_some() || !caches.exists() {
        return Ok(None);
    }
    let last = last.unwrap_or_default();
    if last.was_drained {
        return Ok(None);
    }
    warn!(
        path = %caches.display(),
        "this gateway has used a store, and has no --store now: events that wait there aren't delivered. Run it with --store-mode drain until none waits, and then delete this folder"
    );
    let help = "1 if the gateway runs without a store that it hasn't seen drained. The URL is empty if it is unknown";
    let gauge = IntGauge::with_opts(Opts::new("store_left", help).const_label("url", &last.url))?;
    Registrar(registry).put(gauge)?.set(1);
    Ok(Some(last.url))
}
