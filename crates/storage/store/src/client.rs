//! Repeats requests to the store until their outcome is known, and remembers what goes wrong.

mod waits;

use std::{
    collections::BTreeMap,
    future::pending,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{backoff::doubled, mistakes::is_planted};
use bytes::Bytes;
use object_store::{PutMode, UpdateVersion};
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

pub(crate) use self::waits::{OpenRequest, SMALL_OVERDUE_AFTER, overdue_after};
use self::waits::{SMALL_BYTES, Waits};
use crate::{
    Bucket,
    failure::Failure,
    objects::{Listed, Object, Objects, Request},
    pulse::Pulse,
};

/// Timeout of a small request. Each MiB adds as much again.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout is doubled after a failure, so many times. A renewal then ends within 8 s of an outage's end, before
/// another gateway has counted 10 s of silence.
const MAX_DOUBLINGS: u32 = 3;

/// Pause after a first failure, and the longest. GCS takes one write of an object a second.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Size for which a listing or a deletion gets time: 5 s at first.
const LISTING_BYTES: u64 = 4 << 20;

/// S3 takes 1,000, but some servers delete one object after the other. So each gets 100 ms.
const DELETIONS_PER_REQUEST: usize = 50;

/// Number of refusals of a write whose condition holds, from which the store is blamed. S3 refuses now and then.
const SUSPECT_REFUSALS: u32 = 5;

/// Least time between two log lines about failures, of which an outage has dozens a second.
const LOG_EVERY: Duration = Duration::from_secs(10);

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    enum Operation: name {
        Put = "put",
        Get = "get",
        List = "list",
        Delete = "delete",
    }
}

/// Outcome of a conditional write.
#[derive(Debug)]
pub(crate) enum Written {
    Yes(Object),
    /// Somebody else has written this instead, or has deleted the object.
    No(Option<Object>),
}

pub(crate) struct Client {
    objects: Arc<dyn Objects>,
    url: String,
    pulse: Pulse,
    requests: IntCounterVec,
    waits: Arc<Mutex<Waits>>,
    trouble: Mutex<Trouble>,
}

#[derive(Default)]
struct Trouble {
    /// For each operation whose last request has failed, the reason.
    problems: BTreeMap<Operation, String>,
    logged_at: Option<Instant>,
    /// True if the log's last word on the store is a failure.
    is_logged: bool,
}

impl Client {
    pub(crate) fn new(bucket: &Bucket, pulse: Pulse, requests: IntCounterVec) -> Self {
        Self {
            objects: Arc::clone(&bucket.objects),
            url: bucket.url.trim_end_matches('/').to_owned(),
            pulse,
            requests,
            waits: Arc::default(),
            trouble: Mutex::default(),
        }
    }

    pub(crate) fn problem(&self) -> Option<String> {
        self.trouble.lock().problems.values().next().cloned()
    }

    /// Returns whether a request has had no outcome for too long, whatever the reason.
    pub(crate) fn has_overdue_request(&self) -> bool {
        self.waits.lock().has_overdue_request(&self.pulse)
    }

    /// Begins a request of about `bytes`, which may take several attempts.
    pub(crate) fn begin(&self, bytes: u64) -> OpenRequest {
        OpenRequest::new(&self.waits, self.pulse.clock.instant(), bytes)
    }

    /// Reads a small object, with one attempt.
    pub(crate) async fn try_get(&self, name: &str) -> Result<Option<Object>, Failure> {
        let request = self.objects.get(name);
        self.attempt(Operation::Get, name, 2 * TIMEOUT, request)
            .await
    }

    /// Lists a few objects, with one attempt.
    pub(crate) async fn try_list(&self, folder: &str) -> Result<Vec<Listed>, Failure> {
        let request = self.objects.list(folder);
        self.attempt(Operation::List, folder, 2 * TIMEOUT, request)
            .await
    }

    /// Reads an object of about `bytes`, however many attempts that takes.
    pub(crate) async fn get(&self, name: &str, bytes: u64) -> Option<Object> {
        let request = || self.objects.get(name);
        self.insist(Operation::Get, name, bytes, request).await
    }

    pub(crate) async fn list(&self, folder: &str) -> Vec<Listed> {
        let request = || self.objects.list(folder);
        self.insist(Operation::List, folder, LISTING_BYTES, request)
            .await
    }

    /// Sends a write until the store answers. `None`: it has refused, perhaps because an earlier attempt succeeded.
    pub(crate) async fn put(
        &self,
        name: &str,
        bytes: &Bytes,
        mode: &PutMode,
    ) -> Option<UpdateVersion> {
        let request = || self.objects.put(name, bytes.clone(), mode.clone());
        self.insist(Operation::Put, name, bytes.len() as u64, request)
            .await
    }

    /// Writes an object, whatever is there.
    pub(crate) async fn overwrite(&self, name: &str, bytes: &Bytes) {
        while self.put(name, bytes, &PutMode::Overwrite).await.is_none() {
            sleep(LONGEST_PAUSE).await;
        }
    }

    /// Writes an object if it still is `previous`, or if it is absent and `previous` is `None`.
    ///
    /// A refusal proves nothing: an earlier attempt may have succeeded, and S3's 409 writes nothing. So the object is
    /// then read. No two writers may send equal bytes, unless it doesn't matter which of them has written.
    pub(crate) async fn write_if(
        &self,
        name: &str,
        bytes: Bytes,
        previous: Option<&Object>,
    ) -> Written {
        let condition = |it: Option<&Object>| {
            it.map_or(PutMode::Create, |it| PutMode::Update(it.version.clone()))
        };
        let _open = self.begin(bytes.len() as u64);
        let mut mode = condition(previous);
        let mut refusals = 0;
        loop {
            if let Some(version) = self.put(name, &bytes, &mode).await {
                return Written::Yes(Object { bytes, version });
            }
            let found = match self.get(name, bytes.len() as u64).await {
                Some(found) if found.bytes == bytes && !planted!(LostAnswerMeansFenced) => {
                    return Written::Yes(found);
                }
                found => found,
            };
            let is_unchanged = found.as_ref().map(|it| &it.bytes) == previous.map(|it| &it.bytes);
            if !is_unchanged || planted!(ConflictMeansFenced) {
                return Written::No(found);
            }
            mode = condition(found.as_ref());
            if refusals >= SUSPECT_REFUSALS {
                self.note_failure(Operation::Put, name, &Failure::Conditions);
            }
            sleep(doubled(FIRST_PAUSE, refusals, LONGEST_PAUSE)).await;
            refusals += 1;
        }
    }

    /// Creates a commit's object, as [`Client::write_if`] does. A small one is sent a second time if it is slow, and
    /// the first success decides. A head must never be written so: GCS takes one write of an object a second.
    pub(crate) async fn create_commit(&self, name: &str, bytes: Bytes) -> Written {
        let writing = self.write_if(name, bytes.clone(), None);
        if bytes.len() as u64 >= SMALL_BYTES || is_planted("NoEarlyRepeat") {
            return writing.await;
        }
        let (began_at, repeat_after) =
            (self.pulse.clock.instant(), self.waits.lock().repeat_after());
        let repeating = async {
            sleep(repeat_after).await;
            match self.try_create(name, bytes).await {
                Some(object) => Written::Yes(object),
                None => pending().await,
            }
        };
        let written = tokio::select! {
            biased;
            written = writing => written,
            written = repeating => written,
        };
        let took = self.pulse.waited_since(began_at);
        self.waits.lock().note_small_commit(took);
        written
    }

    /// Makes one attempt to create an object. Returns it if it has these bytes afterwards, whoever has sent them.
    async fn try_create(&self, name: &str, bytes: Bytes) -> Option<Object> {
        let request = self.objects.put(name, bytes.clone(), PutMode::Create);
        let limit = time_limit(bytes.len() as u64, 0);
        match self.attempt(Operation::Put, name, limit, request).await {
            Ok(Some(version)) => Some(Object { bytes, version }),
            Ok(None) => self
                .try_get(name)
                .await
                .ok()?
                .filter(|it| it.bytes == bytes),
            Err(_) => None,
        }
    }

    /// Deletes objects below `folder`. It gives up after a few attempts, since the next checkpoint tries again.
    pub(crate) async fn delete(&self, folder: &str, names: &[String]) {
        for names in names.chunks(DELETIONS_PER_REQUEST) {
            let mut failures = 0;
            loop {
                let limit = time_limit(LISTING_BYTES, failures);
                let request = self.objects.delete(names);
                match self
                    .attempt(Operation::Delete, folder, limit, request)
                    .await
                {
                    Ok(()) => break,
                    Err(_) if failures == MAX_DOUBLINGS => return,
                    Err(_) => sleep(LONGEST_PAUSE).await,
                }
                failures += 1;
            }
        }
    }

    async fn insist<'a, T>(
        &self,
        operation: Operation,
        name: &str,
        bytes: u64,
        request: impl Fn() -> Request<'a, T>,
    ) -> T {
        let (_open, mut failures) = (self.begin(bytes), 0);
        loop {
            let limit = time_limit(bytes, failures);
            if let Ok(answer) = self.attempt(operation, name, limit, request()).await {
                return answer;
            }
            sleep(doubled(FIRST_PAUSE, failures, LONGEST_PAUSE)).await;
            failures = failures.saturating_add(1);
        }
    }

    async fn attempt<T>(
        &self,
        operation: Operation,
        name: &str,
        limit: Duration,
        request: Request<'_, T>,
    ) -> Result<T, Failure> {
        let answer = timeout(limit, request).await;
        let answer = answer.unwrap_or(Err(Failure::Timeout));
        let result = match &answer {
            Ok(_) => "ok",
            Err(Failure::Timeout) => "timeout",
            Err(_) => "error",
        };
        let labels = [operation.name(), result];
        self.requests.with_label_values(&labels).inc();
        match &answer {
            Ok(_) => self.note_success(operation),
            Err(failure) => self.note_failure(operation, name, failure),
        }
        answer
    }

    fn note_success(&self, operation: Operation) {
        let mut trouble = self.trouble.lock();
        trouble.problems.remove(&operation);
        if trouble.problems.is_empty() && std::mem::take(&mut trouble.is_logged) {
            info!(store = self.url, "the store answers again");
        }
    }

    fn note_failure(&self, operation: Operation, name: &str, failure: &Failure) {
        let problem = format!("cannot {} {}/{name}: {failure}", operation.name(), self.url);
        let now = self.pulse.clock.instant();
        let mut trouble = self.trouble.lock();
        if trouble.logged_at.is_none_or(|at| now >= at + LOG_EVERY) {
            warn!(problem, "a request to the store has failed");
            (trouble.logged_at, trouble.is_logged) = (Some(now), true);
        }
        // A late deletion harms no journal. A missing right lets the bucket grow for ever.
        if operation != Operation::Delete || matches!(failure, Failure::Credentials(_)) {
            trouble.problems.insert(operation, problem);
        }
    }
}

fn time_limit(bytes: u64, failures: u32) -> Duration {
    let kibibytes = u32::try_from(bytes >> 10).unwrap_or(u32::MAX);
    let first = TIMEOUT + TIMEOUT * kibibytes / 1_024;
    doubled(first, failures.min(MAX_DOUBLINGS), Duration::MAX)
}
