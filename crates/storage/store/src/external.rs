//! Watches the prefix of another cluster, and finds out whether its gateways have stopped (ADR 0057). It changes no head.

mod takeover;

use std::{collections::BTreeMap, fmt, pin::pin, sync::Arc, time::Duration};

use base::{planted, tasks::Tasks, time::Clock};
use futures::future::try_join_all;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::time::{sleep, timeout};

pub use self::takeover::Takeover;
use crate::{
    Bucket, Settings,
    cache::Caches,
    client::Client,
    context::Sizes,
    format::{HEADS, head_name, journal_of_head},
    head::{Head, Watch},
    metrics::Metrics,
    objects::Object,
    probe::{check_conditions, conditions_probe_name},
    pulse::Pulse,
};

/// Begins the name under which a gateway holds an external journal. All clusters have the same names of Pods.
const HOLDER_PREFIX: &str = "recovery-";

const READ_EVERY: Duration = Duration::from_secs(30);

/// Time between the first two reads, in which a living holder renews its head twice.
const FIRST_PAUSE: Duration = Duration::from_secs(6);

/// Pause between two reads while a recovery waits for silence.
const SILENCE_POLL: Duration = Duration::from_millis(500);

/// Time after which a recovery stops waiting for silence, because reads fail or journals are still being released.
const SILENT_WITHIN: Duration = Duration::from_secs(45);

const READ_ATTEMPTS: u32 = 3;
const PROBE_WITHIN: Duration = Duration::from_secs(10);

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum ExternalState: name {
        /// A permission or a key is missing, the bucket is away, or the prefix has no heads.
        Unusable,
        /// A head has changed since the last read.
        Live,
        /// All journals are released, and no event waits in them.
        Empty,
        /// Events may wait, since a dead holder's count may be stale.
        Stopped,
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalStatus {
    pub state: ExternalState,
    /// Number of events that wait, according to the heads.
    pub waiting: u64,
    /// Why it is unusable.
    pub problem: Option<String>,
}

/// The heads of a prefix, by the journal's name.
type Heads = BTreeMap<String, Object>;

/// The heads of an external store, which were unchanged for so long that no holder has a lease.
#[derive(Debug)]
pub struct StoppedJournals(Heads);

pub struct ExternalStore {
    /// Those of the gateway, with the external bucket, and with a name that no journal has.
    settings: Settings,
    surroundings: (Arc<dyn Caches>, Sizes),
    client: Client,
    pulse: Pulse,
    /// Not exported, so that another cluster's bucket raises no alert about this one's.
    metrics: Metrics,
    tasks: Tasks,
    /// Held during a probe: two at once would delete each other's object, which looks like an ignored condition.
    is_probed: tokio::sync::Mutex<bool>,
    status: Mutex<Option<ExternalStatus>>,
}

impl fmt::Debug for ExternalStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalStore")
            .field("bucket", &self.settings.bucket)
            .finish_non_exhaustive()
    }
}

impl ExternalStore {
    /// Starts to watch `bucket` for the gateway with the settings `own`.
    ///
    /// # Errors
    /// A metric is invalid.
    pub fn start(
        bucket: Bucket,
        own: &Settings,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<Self>> {
        let caches = Arc::clone(&own.caches.external);
        Self::start_in((caches, own.caches.sizes), bucket, own, clock, tasks)
    }

    pub(crate) fn start_in(
        surroundings: (Arc<dyn Caches>, Sizes),
        bucket: Bucket,
        own: &Settings,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<Self>> {
        let (pulse, metrics) = (Pulse::new(clock), Metrics::register(&Registry::new())?);
        let holder = format!("{HOLDER_PREFIX}{}-{}", own.cluster, own.holder);
        bucket.renew_credentials(tasks);
        let store = Arc::new(Self {
            client: Client::new(&bucket, pulse.clone(), metrics.requests.clone()),
            settings: Settings {
                bucket,
                own_journal: holder.clone(),
                holder,
                lock_id: None,
                // No head says whether its cluster has turned compression off.
                compresses: false,
                ..own.clone()
            },
            surroundings,
            pulse,
            metrics,
            tasks: tasks.clone(),
            is_probed: tokio::sync::Mutex::new(false),
            status: Mutex::default(),
        });
        let (watched, stop) = (Arc::clone(&store), tasks.token());
        tasks.spawn("external store", async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                never = watched.pulse.run() => never,
                never = watched.watch() => never,
            }
        });
        Ok(store)
    }

    /// `None`: the heads haven't been read twice yet.
    pub fn status(&self) -> Option<ExternalStatus> {
        self.status.lock().clone()
    }

    async fn watch(&self) -> ! {
        let mut previous = None;
        loop {
            let heads = self.read_usable_heads().await;
            let status = match &heads {
                Ok(heads) => previous.as_ref().map(|previous| judge(previous, heads)),
                Err(problem) => Some(unusable(problem.clone())),
            };
            let pause = status.as_ref().map_or(FIRST_PAUSE, |_| READ_EVERY);
            if status.is_some() {
                *self.status.lock() = status;
            }
            previous = heads.ok();
            sleep(pause).await;
        }
    }

    /// Reads the heads, and checks that this gateway has their keys and may write.
    async fn read_usable_heads(&self) -> Result<Heads, String> {
        let mut heads = self.read_heads().await;
        for _ in 1..READ_ATTEMPTS {
            if heads.is_err() {
                heads = self.read_heads().await;
            }
        }
        let (heads, bucket) = (heads?, &self.settings.bucket);
        if heads.is_empty() {
            return Err(format!(
                "{} has no journals: it must be the --store of the other cluster, with its prefix",
                bucket.url
            ));
        }
        for (name, object) in &heads {
            let key_ids = Head::parse(&object.bytes).map(|it| it.key_ids);
            let mut key_ids = key_ids.iter().flatten();
            if let Some(missing) = key_ids.find(|id| !bucket.keys.has(id)) {
                return Err(format!(
                    "its journal {name} is encrypted with the key {missing}: append the other cluster's keys to --store-key-file (the entry `keys` of the chart's Secret), and restart the gateways"
                ));
            }
        }
        self.probe().await.map(|()| heads)
    }

    async fn read_heads(&self) -> Result<Heads, String> {
        let url = &self.settings.bucket.url;
        let listed = self.client.try_list(HEADS).await;
        let listed = listed.map_err(|failure| format!("cannot list {url}: {failure}"))?;
        let names = listed.iter().filter_map(|it| journal_of_head(&it.name));
        let reads = names.map(|name| async move {
            let object = self.client.try_get(&head_name(name)).await;
            let object = object.map_err(|failure| format!("cannot read {url}: {failure}"))?;
            Ok::<_, String>(object.map(|it| (name.to_owned(), it)))
        });
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    /// Tries conditional writes and a deletion, until that has worked once.
    async fn probe(&self) -> Result<(), String> {
        let mut is_probed = self.is_probed.lock().await;
        if *is_probed {
            return Ok(());
        }
        let name = conditions_probe_name(&self.settings);
        let problem = || {
            let unknown = || format!("cannot write to {}", self.settings.bucket.url);
            let problem = self.client.problem().unwrap_or_else(unknown);
            // The name is this gateway's, so `status` would show one cause once for each gateway.
            problem.replace(&name, "probe/…")
        };
        // The client forgets the failure of a request that is dropped.
        let mut checking = pin!(check_conditions(&self.client, &self.settings));
        let checked = timeout(PROBE_WITHIN, &mut checking).await;
        checked.map_err(|_elapsed| problem())?.map_err(|it| it.0)?;
        if !self.client.delete(&name, std::slice::from_ref(&name)).await {
            return Err(problem());
        }
        *is_probed = true;
        Ok(())
    }

    /// Waits until all heads have been unchanged for 10 s.
    ///
    /// # Errors
    /// The store is unusable, or a head is renewed.
    pub async fn wait_until_stopped(&self) -> Result<StoppedJournals, String> {
        let now = || self.pulse.clock.instant();
        let mut heads = self.read_usable_heads().await?;
        let (mut watch, deadline) = (Watch::new(now()), now() + SILENT_WITHIN);
        watch.note_read(now());
        let mut why = "its gateways are still stopping".to_owned();
        while !watch.is_abandoned() {
            if now() >= deadline {
                return Err(why);
            }
            sleep(SILENCE_POLL).await;
            let current = match self.read_heads().await {
                Ok(current) => current,
                Err(problem) => {
                    why = problem;
                    continue;
                }
            };
            for (name, object) in changed(&heads, &current) {
                if planted!(TakesRenewedExternalHead) {
                    continue;
                }
                // A gateway that has just stopped has released its journals.
                match Head::parse(&object.bytes) {
                    Ok(head) if !head.phase.is_closed() => return Err(held_by(name, &head)),
                    Ok(_) | Err(_) => watch.note_change(now()),
                }
            }
            watch.note_read(now());
            heads = current;
        }
        Ok(StoppedJournals(heads))
    }
}

fn changed<'a>(
    previous: &'a Heads,
    current: &'a Heads,
) -> impl Iterator<Item = (&'a String, &'a Object)> {
    let all = current.iter();
    all.filter(|(name, object)| {
        previous
            .get(*name)
            .is_none_or(|it| it.bytes != object.bytes)
    })
}

/// Says who is in the way, given a head that somebody else has just written.
fn held_by(journal: &str, head: &Head) -> String {
    let holder = &head.holder;
    if holder.starts_with(HOLDER_PREFIX) {
        return format!(
            "another recovery holds its journal {journal}, as {holder}: wait for its end"
        );
    }
    format!(
        "its gateway {holder} still holds journal {journal}: stop that cluster's gateways. If you can't, take its senders away, and then revoke its access to the bucket"
    )
}

const fn unusable(problem: String) -> ExternalStatus {
    ExternalStatus {
        state: ExternalState::Unusable,
        waiting: 0,
        problem: Some(problem),
    }
}

fn judge(previous: &Heads, current: &Heads) -> ExternalStatus {
    let (mut waiting, mut are_all_closed) = (0_u64, true);
    for (name, object) in current {
        match Head::parse(&object.bytes) {
            Ok(head) => {
                waiting = waiting.saturating_add(head.waiting);
                are_all_closed &= head.phase.is_closed();
            }
            Err(why) => return unusable(format!("its journal {name} can't be read: {why}")),
        }
    }
    let state = if changed(previous, current).next().is_some() {
        ExternalState::Live
    } else if are_all_closed && waiting == 0 {
        ExternalState::Empty
    } else {
        ExternalState::Stopped
    };
    ExternalStatus {
        state,
        waiting,
        problem: None,
    }
}
