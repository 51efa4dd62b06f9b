//! Reads the settings and keys of a gateway's stores, so that mistakes show before anything starts.

use std::{collections::BTreeMap, sync::Arc};

use secrecy::ExposeSecret as _;

use config::{Config, SyncMode};
use gateway::journals::JournalChoice;
use store::{Bucket, Location};

/// The stores' clients and keys, before any request to them.
#[derive(Debug)]
pub struct PreparedStore {
    pub bucket: Bucket,
    /// The stores of other clusters, by their names.
    pub external: BTreeMap<String, Bucket>,
    /// The gateway must be started with it.
    pub choice: Arc<JournalChoice>,
}

impl PreparedStore {
    /// `None`: the gateway has no store.
    pub fn of(config: &Config) -> Result<Option<Self>, String> {
        let settings = &config.store;
        let (Some(url), Some(key_file)) = (&settings.url, &settings.key_file) else {
            return Ok(None);
        };
        if config.journal.sync != SyncMode::Durable {
            let why = "--journal-sync (ZEN_FABRIC_JOURNAL_SYNC) turns syncing off, so nothing would be uploaded: unset it";
            return Err(why.to_owned());
        }
        let login = config.gateway.egress_proxy_auth.as_ref();
        let location = Location {
            url: url.clone(),
            endpoint: settings.endpoint.clone(),
            ca_files: config.gateway.fetch_ca.iter().cloned().collect(),
            proxy: config.gateway.egress_proxy.clone(),
            proxy_login: login
                .map(|it| base::secret::trimmed(it.expose_secret()).to_owned().into()),
        };
        let bucket = Bucket::open(&location, key_file).map_err(|why| why.to_string())?;
        let mut external = BTreeMap::new();
        for (name, url) in settings.external_stores() {
            let opened = Bucket::open_external(url, &location, key_file);
            let unless_own = opened.map_err(|why| format!("--external-store {name}: {why}"))?;
            external.extend(unless_own.map(|it| (name.to_owned(), it)));
        }
        let choice = Arc::new(JournalChoice::new(settings.mode));
        Ok(Some(Self {
            bucket,
            external,
            choice,
        }))
    }
}
