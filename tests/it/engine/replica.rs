//! Runs an engine that the test gives and takes buckets, as the coordination of cores does.

use std::{collections::VecDeque, time::Duration};

use base::{BUCKETS, Bucket, Epoch, Holder};
use engine::start::{Handle, Notice};
use tokio::sync::mpsc;

use super::rig::{PATIENCE, Rig};

pub(super) struct Replica {
    pub(super) engine: Handle,
    notices: mpsc::Receiver<Vec<Notice>>,
    /// Notices that the test has received but not examined yet.
    unread: VecDeque<Notice>,
}

impl Replica {
    /// Starts an engine that may write, but has no journal yet.
    pub(super) fn new(rig: &mut Rig, name: &str) -> Self {
        let engine = rig.idle_engine();
        engine.gate(true);
        let notices = engine.notices().unwrap();
        let replica = Self {
            engine,
            notices,
            unread: VecDeque::new(),
        };
        replica.became(name);
        replica
    }

    pub(super) fn became(&self, name: &str) {
        self.engine.set_holder(Some(Holder(name.into())));
    }

    pub(super) fn own_all(&self, epoch: u64) {
        let all = (0..BUCKETS).map(|bucket| (Bucket(bucket), Epoch(epoch)));
        self.engine.own(&all.collect::<Vec<_>>());
    }

    async fn next(&mut self) -> Notice {
        loop {
            match self.unread.pop_front() {
                None => {
                    let next = tokio::time::timeout(PATIENCE, self.notices.recv()).await;
                    let next = next.expect("nothing is told").expect("the engine is gone");
                    self.unread.extend(next);
                }
                Some(Notice::Load(_)) => {}
                Some(notice) => return notice,
            }
        }
    }

    /// Waits for the next notice, which must report a release. Returns the bucket and its epoch.
    pub(super) async fn released(&mut self) -> (Bucket, Epoch) {
        match self.next().await {
            Notice::Released { bucket, epoch } => (bucket, epoch),
            other => panic!("{other:?}"),
        }
    }

    /// Waits for the next notice, which must report a fence. Returns the bucket, its epoch and its new owner.
    pub(super) async fn fence(&mut self) -> (Bucket, Epoch, String) {
        match self.next().await {
            Notice::Fenced {
                bucket,
                epoch,
                holder,
            } => (bucket, epoch, holder.0.to_string()),
            other => panic!("{other:?}"),
        }
    }

    /// Returns the notices of the engine that the test has not examined yet.
    pub(super) async fn notices_with_loads(&mut self) -> Vec<Notice> {
        let mut notices: Vec<Notice> = self.unread.drain(..).collect();
        let soon = Duration::from_millis(1);
        while let Ok(notice) = tokio::time::timeout(soon, self.notices.recv()).await {
            notices.extend(notice.expect("the engine is gone"));
        }
        notices
    }

    /// Returns the unexamined notices about released and lost buckets, without those about the load.
    pub(super) async fn notices(&mut self) -> Vec<Notice> {
        let mut notices = self.notices_with_loads().await;
        notices.retain(|notice| !matches!(notice, Notice::Load(_)));
        notices
    }
}
