//! Lets a test append to a history, ask for checkpoints, and replace the holder.

use crate::{
    cache::Area,
    context::Sizes,
    ends::EndLimits,
    keys::Keys,
    tests::{
        KEY,
        fleet::{Fleet, Pod},
        rotation::{journal, until},
        scenes::empty,
    },
};

pub(super) const FILE: &str = "events";
const BLOCK_BYTES: usize = 256;

/// An end of this size settles at its first checkpoint, and the small ones of these tests never do.
pub(super) const LARGE: usize = 10 * BLOCK_BYTES + 100;

/// One gateway at a time holds the journal `g0`.
pub(super) struct Scene {
    pub(super) fleet: Fleet,
    pub(super) pod: Pod,
}

impl Scene {
    pub(super) async fn start() -> Self {
        let mut fleet = Fleet::new(1);
        fleet.sizes = Sizes {
            block_bytes: BLOCK_BYTES as u64,
            adopted_history_bytes: 0,
            ends: EndLimits {
                rent: u64::MAX,
                total_bytes: 2_000,
            },
            ..Sizes::default()
        };
        let pod = fleet.start("g0", empty());
        until(&fleet, 30, || pod.serves("g0")).await;
        Self { fleet, pod }
    }

    /// Returns a holder that hasn't fetched the block in front of the end of [`FILE`], and that file's content.
    pub(super) async fn with_end_behind_unfetched_block() -> (Self, Vec<u8>) {
        let mut scene = Self::start().await;
        scene.append(FILE, &[1; LARGE]);
        scene.checkpoint().await;
        scene.take_over("g0", KEY).await;
        scene.append(FILE, b"end");
        (scene, [&[1; LARGE][..], b"end"].concat())
    }

    pub(super) fn append(&self, name: &str, bytes: &[u8]) {
        let running = journal(&self.pod);
        let disk = &running.journal.history_disk;
        let file = disk.open(name).or_else(|_| disk.create(name, 0)).unwrap();
        file.write_at(file.len().unwrap(), bytes).unwrap();
    }

    pub(super) async fn read(&self, name: &str) -> Vec<u8> {
        let path = Area::History.path(name);
        journal(&self.pod).read(&path).await.unwrap().unwrap()
    }

    pub(super) fn end_bytes(&self, name: &str) -> u64 {
        let path = Area::History.path(name);
        let node = journal(&self.pod).journal.volume.node(&path).unwrap();
        node.meta.lock().layout.end_bytes()
    }

    pub(super) async fn checkpoint(&self) {
        self.pod.keeper.request_checkpoints();
        self.fleet.run_for(5).await.unwrap();
    }

    /// Commits all, and replaces the gateway by one with an empty disk.
    pub(super) async fn take_over(&mut self, gateway: &str, keys: &str) {
        journal(&self.pod).journal.volume.commit().await.unwrap();
        self.pod.kill();
        self.pod = self.fleet.start_with(gateway, empty(), keys, |_| {});
        until(&self.fleet, 40, || self.pod.serves("g0")).await;
        self.fleet.run_for(2).await.unwrap();
    }

    /// Replaces the gateway by one with the same disk.
    pub(super) async fn restart(&mut self) {
        self.pod.kill();
        self.pod = self.fleet.start("g0", self.pod.caches.after_kill());
        self.fleet.run_for(20).await.unwrap();
    }

    pub(super) fn blocks(&self) -> Vec<String> {
        self.fleet.store.names_with("/block-")
    }

    pub(super) fn objects_with(&self, text: &[u8]) -> Vec<String> {
        let (keys, store) = (Keys::parse(KEY).unwrap(), &self.fleet.store);
        let mut names = store.names_with("data/");
        names.retain(|name| {
            let plain = keys.decrypt(name, store.read(name).unwrap()).unwrap();
            plain.windows(text.len()).any(|it| it == text)
        });
        names
    }

    /// Returns the object with the last block of [`FILE`], which must be unfetched.
    pub(super) fn block_in_front(&self) -> String {
        let volume = &journal(&self.pod).journal.volume;
        let node = volume.node(&Area::History.path(FILE)).unwrap();
        let block = node.meta.lock().layout.unchecked_at(LARGE / BLOCK_BYTES);
        volume.data.block(&block.unwrap())
    }

    pub(super) fn take_block_reads(&self) -> u64 {
        std::mem::take(&mut self.fleet.store.block_reads.lock())
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.pod.keeper.status().journals.remove(0).problem
    }
}
