//! Lets waiting events move into the gateway's stored journal: from its local one, from caches and from other clusters.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use tokio_util::sync::CancellationToken;

use super::{OpenJournals, live_bytes};
use crate::roles::{
    base::ProcessContext,
    error::{Error, store_failed},
    ingress::{self, Ingress},
    served_journal::ServedJournal,
};
use base::tasks::Tasks;
use config::Config;
use gateway::journals::JournalChoice;
use recovery::{GatewayJournal, Recovery};
use store::{Bucket, Location};

/// Returns the stores of other clusters by their names. `own` is the gateway's store, which is left out.
pub(super) fn open_external(
    settings: &config::Store,
    own: &Location,
    key_file: &Path,
) -> Result<BTreeMap<String, Bucket>, Error> {
    let mut buckets = BTreeMap::new();
    for (name, url) in settings.external_stores() {
        let failed = |why| store_failed(format!("--external-store {name}: {why}"));
        let bucket = Bucket::open_external(url, own, key_file).map_err(failed)?;
        buckets.extend(bucket.map(|it| (name.to_owned(), it)));
    }
    Ok(buckets)
}

pub(super) fn parts_of(journal: &ServedJournal) -> GatewayJournal {
    GatewayJournal {
        wal: Arc::clone(&journal.wal),
        facts: journal.handle.facts(),
        history: journal.handle.history(),
    }
}

/// The gateway as the target of moves.
pub(super) struct Target {
    choice: Arc<JournalChoice>,
    open: OpenJournals,
    own_name: String,
    local: GatewayJournal,
}

impl Target {
    pub(super) fn new(
        choice: &Arc<JournalChoice>,
        open: &OpenJournals,
        ingress: &Ingress,
        config: &Config,
    ) -> Self {
        Self {
            choice: Arc::clone(choice),
            open: Arc::clone(open),
            own_name: ingress::own_journal_name(config),
            local: parts_of(&ingress.local),
        }
    }

    pub(super) fn start_recovery(
        self,
        config: &Config,
        leaving: &CancellationToken,
        tasks: &Tasks,
        base: &ProcessContext,
    ) -> prometheus::Result<Arc<Recovery>> {
        let caches = config.store_cache_dir();
        let settings = recovery::Settings {
            local: self.local.clone(),
            region: config.fleet.region.clone(),
            journal: ingress::journal_options(config),
            caches: store::CacheFolders::at(&caches),
            leaving: leaving.clone(),
            clock: Arc::clone(&base.clock),
            tasks: tasks.clone(),
        };
        Recovery::start(Box::new(self), settings, &base.registry)
    }
}

impl recovery::Gateway for Target {
    fn own_journal(&self) -> Option<GatewayJournal> {
        let own = self.open.read().get(&self.own_name).map(|it| parts_of(it));
        own.filter(|_| self.choice.accepts_into_store())
    }

    fn used_bytes(&self) -> u64 {
        self.local.wal.live_bytes() + live_bytes(&self.open, None)
    }
}
