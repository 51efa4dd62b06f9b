//! Takes a stored journal without serving it, so that a test or a benchmark can write its files.

use std::{
    io,
    path::Path,
    sync::{Arc, mpsc},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use prometheus::Registry;

use crate::{
    Bucket, CacheFolders, HeldJournal, Host, Keeper, Location, RunningJournal, Settings,
    StartError, Usage, cloud::variables::Variables,
};
use base::{tasks::Tasks, time::SystemClock};

/// Hands the restored journal to the test.
pub(crate) struct Handover(pub(crate) mpsc::SyncSender<HeldJournal>);

struct IdleJournal;

impl Host for Handover {
    fn open(&self, journal: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        self.0.try_send(journal).ok();
        async { Ok(Arc::new(IdleJournal) as Arc<dyn RunningJournal>) }.boxed()
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn local_bytes(&self) -> u64 {
        0
    }
}

impl RunningJournal for IdleJournal {
    fn usage(&self) -> Usage {
        Usage::default()
    }

    fn compact(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        false
    }

    fn purge_mark(&self) -> u32 {
        0
    }

    fn note_cleanup(&self, _: u32, _: bool) {}

    fn failed(&self) -> BoxFuture<'_, String> {
        std::future::pending().boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}

impl Bucket {
    /// Like [`Bucket::open`], with these variables instead of the process's.
    pub fn open_for_test(
        location: &Location,
        key_file: &Path,
        variables: &[(&str, &str)],
    ) -> Result<Self, StartError> {
        let variables = variables
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Self::open_with(location, key_file, Variables::new(variables))
    }

    /// Takes a released journal of a `cluster`, lets `change` write to it on a thread, and releases it again.
    pub async fn change_journal(
        self,
        name: &str,
        cluster: &str,
        cache: &Path,
        change: impl FnOnce(&HeldJournal) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let settings = Settings {
            bucket: self,
            own_journal: name.to_owned(),
            holder: "test".to_owned(),
            cluster: cluster.to_owned(),
            caches: CacheFolders::at(cache),
            interval: Duration::ZERO,
            compresses: true,
            total_bytes: 1 << 40,
            is_retired: false,
            lock_id: None,
        };
        let (sender, receiver) = mpsc::sync_channel(1);
        let tasks = Tasks::new();
        let _stop = tasks.token().drop_guard();
        let keeper = Keeper::start(
            settings,
            Arc::new(Handover(sender)),
            Arc::new(SystemClock),
            &Registry::new(),
            &tasks,
        );
        let keeper = keeper.map_err(io::Error::other)?;
        let changing = base::blocking::run(move || {
            let journal = receiver
                .recv_timeout(Duration::from_mins(1))
                .map_err(io::Error::other)?;
            change(&journal)?;
            journal.journal_disk.sync_dir()
        });
        let changed = changing.await;
        keeper.release_all().await;
        changed?
    }
}
