//! Holds the journals of an external store for the time of one recovery. If it loses one, it releases all.

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use base::planted;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{ExternalStore, StoppedJournals, held_by};
use crate::{
    Host, TakeoverCause,
    context::{Context, blocking},
    format::head_name,
    head::{Head, lack_of_disk},
    objects::Object,
    tenure::{RELEASE_WITHIN, TakeoverTimes, Tenure},
    volume::Fault,
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time for which requests may fail before the download is given up.
const MAX_OUTAGE: Duration = Duration::from_mins(1);

/// One gateway's hold on the journals of an external store. It must end with [`Takeover::release`].
pub struct Takeover {
    context: Arc<Context>,
    /// The journals that are still to be taken, in the order of their names.
    untaken: Vec<(String, Head, Object)>,
    held: Vec<Held>,
    left_out: Vec<String>,
}

struct Held {
    name: String,
    tenure: Arc<Tenure>,
    /// Why the tenure has ended.
    fault: Arc<OnceLock<Fault>>,
}

impl fmt::Debug for Takeover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Takeover").finish_non_exhaustive()
    }
}

impl ExternalStore {
    /// Prepares to take these journals, which `host` then opens. Nothing is written yet.
    pub fn prepare_takeover(&self, stopped: StoppedJournals, host: Arc<dyn Host>) -> Takeover {
        let (mut untaken, mut left_out) = (Vec::new(), Vec::new());
        for (name, object) in stopped.0 {
            match Head::parse(&object.bytes) {
                // It was never opened.
                Ok(head) if head.checkpoint.is_none() => {}
                Ok(head) => untaken.push((name, head, object)),
                Err(why) => left_out.push(format!("journal {name} is left out: {why}")),
            }
        }
        // The journals' owners have all keys that any head lists, but perhaps not this gateway's first one.
        let listings = |id: &&String| {
            let heads = untaken.iter().map(|(_, head, _)| head);
            heads.filter(|head| head.key_ids.contains(*id)).count()
        };
        let listed = untaken.iter().flat_map(|(_, head, _)| &head.key_ids);
        let mut settings = self.settings.clone();
        if let Some(id) = listed.max_by_key(listings)
            && let Some(keys) = settings.bucket.keys.encrypting_with(id)
            && !planted!(EncryptsExternalWithOwnKey)
        {
            settings.bucket.keys = Arc::new(keys);
        }
        let (pulse, metrics) = (self.pulse.clone(), self.metrics.clone());
        let (caches, mut sizes) = self.surroundings.clone();
        // The chosen key may be the one that the owners are retiring.
        sizes.rotation_blocks = 0;
        Takeover {
            context: Context::new((caches, sizes), settings, host, pulse, metrics, &self.tasks),
            untaken,
            held: Vec::new(),
            left_out,
        }
    }
}

impl Takeover {
    /// Takes and opens all journals that are whole, and fit on the disk. It may be cancelled.
    ///
    /// # Errors
    /// Somebody else has one of them, or the store is away.
    pub async fn open_all(&mut self) -> Result<(), String> {
        let (caches, limit) = (&self.context.caches, self.context.settings.total_bytes);
        let disk = caches.space_for("");
        let mut disk =
            disk.map_err(|error| format!("the disk's free space is unknown: {error}"))?;
        for (name, head, object) in std::mem::take(&mut self.untaken) {
            if let Some(why) = lack_of_disk(head.bytes, limit, disk) {
                self.leave_out(&name, &why);
                continue;
            }
            disk.free = disk.free.saturating_sub(head.bytes);
            self.begin_tenure(name, head, object);
            // Of two recoveries, the one that loses the first head takes no other.
            self.wait_for_all(|tenure| tenure.head().is_some()).await?;
        }
        self.wait_for_all(|tenure| tenure.running().is_some()).await
    }

    /// Returns a sentence for each journal that isn't open.
    pub fn left_out(&self) -> &[String] {
        &self.left_out
    }

    /// Waits until one of the open journals is lost, and says why.
    pub async fn wait_for_loss(&self) -> String {
        loop {
            for held in &self.held {
                if let Some(fault) = held.fault.get() {
                    return self.explain(&held.name, fault).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Closes all journals, lets others take them at once, and deletes their caches.
    pub async fn release(self) {
        for held in &self.held {
            held.tenure.release.cancel();
        }
        let all_ended = async {
            while self.held.iter().any(|it| it.fault.get().is_none()) {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(RELEASE_WITHIN, all_ended).await.is_err() {
            warn!("an external journal didn't close in time");
        }
        let caches = Arc::clone(&self.context.caches);
        if let Err(error) = blocking(move || caches.remove_all()).await {
            warn!(%error, "can't delete the caches of a recovery; the next start does");
        }
    }

    fn leave_out(&mut self, name: &str, why: &str) {
        let sentence = format!("journal {name} is left out: {why}");
        self.left_out.push(sentence);
    }

    fn begin_tenure(&mut self, name: String, head: Head, object: Object) {
        let times =
            TakeoverTimes::begin(TakeoverCause::Recovery, Duration::ZERO, self.context.now());
        let tenure = Tenure::new(&self.context, &name, times);
        let fault = Arc::<OnceLock<_>>::default();
        let (running, ended) = (Arc::clone(&tenure), Arc::clone(&fault));
        self.context.tasks.spawn("external journal", async move {
            let fault = Box::pin(running.run(Some((head, object)))).await;
            ended.get_or_init(|| fault);
        });
        self.held.push(Held {
            name,
            tenure,
            fault,
        });
    }

    /// Waits until each tenure `is_ready`, and leaves out the journals that fail.
    async fn wait_for_all(&mut self, is_ready: fn(&Tenure) -> bool) -> Result<(), String> {
        let mut was_well_at = self.context.now();
        loop {
            let ended = self.held.extract_if(.., |it| it.fault.get().is_some());
            for held in ended.collect::<Vec<_>>() {
                match held.fault.get() {
                    Some(fault @ (Fault::Closed | Fault::Fenced)) => {
                        return Err(self.explain(&held.name, fault).await);
                    }
                    Some(fault) => self.leave_out(&held.name, &fault.to_string()),
                    None => {}
                }
            }
            if self.held.iter().all(|it| is_ready(&it.tenure)) {
                return Ok(());
            }
            match self.context.client.problem() {
                Some(problem) if self.context.now() > was_well_at + MAX_OUTAGE => {
                    return Err(problem);
                }
                Some(_) => {}
                None => was_well_at = self.context.now(),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn explain(&self, name: &str, fault: &Fault) -> String {
        match fault {
            Fault::Closed => {
                format!("one of its gateways is back, and has asked for journal {name}")
            }
            Fault::Fenced => {
                let object = self.context.client.try_get(&head_name(name)).await;
                let head = object.ok().flatten().map(|it| Head::parse(&it.bytes));
                match head {
                    Some(Ok(head)) => held_by(name, &head),
                    Some(Err(_)) | None => format!("somebody else has taken its journal {name}"),
                }
            }
            Fault::Damaged(_) | Fault::Cache(_) | Fault::Failed(_) => {
                format!("its journal {name} has failed: {fault}")
            }
        }
    }
}
