//! Tries the requests that a gateway will need: conditional writes, a write as large as a block, and a deletion.

use std::time::Duration;

use bytes::Bytes;
use object_store::PutMode;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tracing::warn;

use crate::{
    Settings, StartError,
    client::{Client, Written},
    context::{Context, random_id},
    format::DataFolder,
    head::SILENCE,
};

/// Pause before a failed probe is repeated.
const RETRY_EVERY: Duration = Duration::from_secs(10);

pub(crate) fn conditions_probe_name(settings: &Settings) -> String {
    format!("probe/{}", settings.own_journal)
}

/// Tries both conditions on the object `probe/NAME`. It waits for as long as the store is down.
///
/// A store that ignores them would let two gateways write one journal.
pub(crate) async fn check_conditions(
    client: &Client,
    settings: &Settings,
) -> Result<(), StartError> {
    let name = conditions_probe_name(settings);
    let fresh = || Bytes::from(random_id());
    let ignores = |header: &str| {
        StartError(format!(
            "the store {} ignores {header}, and without conditional writes two gateways could write one journal: use a store, or a version of it, that supports them",
            settings.bucket.url
        ))
    };
    loop {
        // Only conditional writes are used, so that no attempt which arrives late can bring an old version back.
        let found = client.get(&name, 0).await;
        let Written::Yes(outdated) = client.write_if(&name, fresh(), found.as_ref()).await else {
            continue;
        };
        let Written::Yes(_) = client.write_if(&name, fresh(), Some(&outdated)).await else {
            continue;
        };
        client.settle_etag_form();
        let if_outdated = PutMode::Update(outdated.version);
        for (mode, header) in [
            (PutMode::Create, "If-None-Match"),
            (if_outdated, "If-Match"),
        ] {
            if client.put(&name, &fresh(), &mode).await.is_some() {
                return Err(ignores(header));
            }
        }
        return Ok(());
    }
}

/// What this gateway knows about its own ability to upload. A failure stops no start.
#[derive(Default)]
pub(crate) struct UploadProbe {
    size_problem: Mutex<Option<String>>,
    /// The journal that this gateway has given up because it couldn't commit, until a probe passes.
    given_up: Mutex<Option<(String, DataFolder)>>,
    repeat: Notify,
}

impl UploadProbe {
    pub(crate) fn problem(&self) -> Option<String> {
        let given_up = self.given_up.lock().clone().map(|(journal, _)| {
            format!(
                "it has left journal {journal} to another gateway, because its own commits don't arrive. It takes no journal until a trial upload works: check this node's network, such as its MTU, and its proxy"
            )
        });
        given_up.or_else(|| self.size_problem.lock().clone())
    }

    pub(crate) fn bars_takeovers(&self) -> bool {
        self.given_up.lock().is_some()
    }

    pub(crate) fn note_given_up(&self, journal: &str, data: &DataFolder) {
        *self.given_up.lock() = Some((journal.to_owned(), data.clone()));
        self.request_repeat();
    }

    pub(crate) fn request_repeat(&self) {
        self.repeat.notify_one();
    }
}

impl Context {
    /// Probes at the start, after the gateway has given a journal up or failed to delete a probe, and until a probe passes.
    pub(crate) async fn run_upload_probes(&self) -> ! {
        let probe = &self.upload_probe;
        loop {
            let given_up = probe.given_up.lock().clone();
            let is_barred = given_up.is_some();
            if is_barred {
                // The gateway that has offered itself goes first.
                sleep(SILENCE).await;
            }
            let data = given_up.map_or_else(|| DataFolder::of("none"), |(_, data)| data);
            let has_uploaded = self.probe_upload(&data).await;
            if has_uploaded && is_barred {
                *probe.given_up.lock() = None;
            }
            let has_deleted = self.delete_probe(&data).await;
            if has_uploaded && has_deleted {
                probe.repeat.notified().await;
            } else {
                timeout(RETRY_EVERY, probe.repeat.notified()).await.ok();
            }
        }
    }

    /// Named like a commit of that journal, so that it meets the same rules and faults. A restore ignores it.
    fn probe_name(&self, data: &DataFolder) -> String {
        format!(
            "{}/probe-{}/commit-1",
            data.name(),
            self.settings.own_journal
        )
    }

    /// Returns whether a write as large as a block arrives.
    pub(crate) async fn probe_upload(&self, data: &DataFolder) -> bool {
        let (name, bytes) = (self.probe_name(data), self.sizes.block_bytes);
        let zeros = vec![0; usize::try_from(bytes).unwrap_or_default()];
        // Encrypted, so that nothing on the way can compress it.
        let object = self.keys().encrypt(&name, &zeros).unwrap_or_default();
        drop(zeros);
        let size_problem = &self.upload_probe.size_problem;
        let Err(failure) = self.client.try_overwrite(&name, object).await else {
            *size_problem.lock() = None;
            return true;
        };
        // In an outage, the size isn't to blame.
        if self
            .client
            .try_overwrite(&name, random_id().into())
            .await
            .is_ok()
        {
            let problem = format!(
                "a write of {bytes} bytes fails although small ones work, so checkpoints and large events will fail: {failure}"
            );
            if size_problem.lock().replace(problem.clone()).is_none() {
                warn!(problem, "a trial upload to the store has failed");
            }
        }
        false
    }

    /// A failure becomes the client's problem.
    pub(crate) async fn delete_probe(&self, data: &DataFolder) -> bool {
        let name = self.probe_name(data);
        self.client.delete(&name, std::slice::from_ref(&name)).await
    }
}
