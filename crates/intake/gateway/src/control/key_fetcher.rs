//! Fetches verification keys from URLs: ahead of time, and again when a request names a missing key.

mod schedule;

use std::{
    collections::HashMap,
    fmt,
    pin::pin,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use bytes::Bytes;
use fetch::{Bounds, SsrfGuard};
use parking_lot::Mutex;
use secrecy::SecretSlice;
use signatures::sns::Certificate;
use tokio::sync::{Mutex as AsyncMutex, Notify, mpsc};
use tracing::warn;

use self::schedule::RefreshSchedule;
use super::watch::RereadQueue;
use crate::{
    catalog::{
        Input, Name,
        secrets::{SecretRead, WatchKey},
    },
    slots::{KeyedPermit, KeyedSemaphore},
};
use base::{pool::FairPool, time::Clock};

/// Limits for fetching keys. A key set (JWKS) has some kilobytes, or twenty with certificates. A certificate has two.
const BOUNDS: Bounds = Bounds {
    bytes: 64 * 1_024,
    time: Duration::from_secs(10),
};

/// Time for which a URL isn't asked for keys again after it has answered or failed. Senders of tokens with unknown
/// keys then cause at most two requests a minute to a URL.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum time for which a request waits until its keys are fetched. Senders wait some ten seconds for a response.
const MAX_REQUEST_WAIT: Duration = Duration::from_secs(4);

/// Maximum number of requests that wait for keys at once. More get a 503, because each holds its body in memory.
const MAX_WAITERS: u32 = 256;

/// Maximum number of fetches at once; more wait. The HTTP client allows as many, but knows no namespaces.
const MAX_FETCHES: u32 = 16;

/// Maximum time for which a starting gateway waits for keys from a URL before it becomes ready without them.
const MAX_STARTUP_WAIT: Duration = Duration::from_secs(3);

/// Maximum number of cached key URLs, up to 64 MiB in all. More give no keys, and the Ingestor's condition says so.
const MAX_URLS: usize = 1_024;

/// Maximum number of key URLs of one namespace, which leaves room for others. A team has a handful of issuers.
/// Requests to the namespace may name as many again that give no certificate.
const MAX_URLS_PER_NAMESPACE: usize = 64;

/// Maximum number of certificates fetched from one host within [`MIN_FETCH_INTERVAL`]. Any sender can name their URLs,
/// so each namespace has its own limit. Two would be enough: the host's new certificate and its old one.
const MAX_URLS_PER_HOST: usize = 8;

/// Fetches keys to verify requests with, each URL at a limited rate, and remembers the last responses of the URLs.
pub(crate) struct KeyFetcher {
    guarded_client: SsrfGuard,
    clock: Arc<dyn Clock>,
    urls: Mutex<HashMap<Arc<str>, Arc<CacheEntry>>>,
    /// URLs that are fetched regularly, by the namespace of their Ingestors.
    url_permits_by_namespace: KeyedSemaphore<String>,
    wait_permits: FairPool,
    fetches: FairPool,
}

/// Cache entry of one key URL. Only one fetch runs at a time, and everyone who needs the keys waits for it.
#[derive(Debug, Default)]
struct CacheEntry {
    last_fetch: AsyncMutex<Option<FetchResult>>,
    keys_changed: Notify,
    /// Namespace whose endpoint got a request that names this URL. `None`: an Ingestor's `auth` names it.
    requesting_namespace: Option<Box<str>>,
    /// Certificate at this URL, which verifies the requests that name it. It never changes, so all namespaces share it.
    certificate: OnceLock<Bytes>,
}

#[derive(Clone, Debug)]
struct FetchResult {
    fetched_at: Instant,
    /// Last response body that was received from the URL. `error` says why there is no newer one.
    body: Option<Bytes>,
    error: Option<String>,
}

impl FetchResult {
    /// Returns the body if the last request succeeded, or else why it failed.
    fn into_fresh_body(self) -> Result<Bytes, String> {
        self.error
            .map_or_else(|| Ok(self.body.unwrap_or_default()), Err)
    }
}

impl fmt::Debug for KeyFetcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fetched").finish_non_exhaustive()
    }
}

impl KeyFetcher {
    /// Creates a fetcher of public keys. `guarded_client` is an HTTP client that refuses addresses inside the cluster.
    pub(crate) fn new(guarded_client: SsrfGuard, clock: Arc<dyn Clock>) -> Self {
        Self {
            guarded_client,
            clock,
            urls: Mutex::default(),
            url_permits_by_namespace: KeyedSemaphore::new(),
            wait_permits: FairPool::new(MAX_WAITERS),
            fetches: FairPool::new(MAX_FETCHES),
        }
    }

    /// Returns the public keys or the certificate at a URL, to verify a request to `namespace`. Keys are at most
    /// [`MIN_FETCH_INTERVAL`] old. Fails if the URL doesn't answer in time, or a limit on URLs or waiters is reached.
    pub(crate) async fn fetch_for_request(
        &self,
        url: &str,
        namespace: &str,
    ) -> Result<Bytes, String> {
        let state = self.get_or_insert_entry(url, Some(namespace));
        let state = state.ok_or("its host was asked for too many URLs just now")?;
        if let Some(certificate) = state.certificate.get() {
            return Ok(certificate.clone());
        }
        let permit = self.wait_permits.try_take_in(namespace, 1);
        let _permit = permit.ok_or("too many requests wait for keys")?;
        let fetching = self.fetch_if_older(&state, url, namespace, MIN_FETCH_INTERVAL);
        let result = tokio::time::timeout(MAX_REQUEST_WAIT, fetching).await;
        let result = result.map_err(|_late| "it did not answer in time")?;
        let body = result.into_fresh_body()?;
        // An SNS message names its signing certificate, which unlike a key set never changes and is cached for ever.
        let is_named_by_request = state.requesting_namespace.is_some();
        if is_named_by_request && Certificate::read(&body).is_ok() {
            state.certificate.get_or_init(|| body.clone());
        }
        Ok(body)
    }

    /// Requests a URL only for its effect on the server, such as to confirm a subscription.
    pub(crate) async fn visit(
        &self,
        url: &str,
        namespace: &str,
        bounds: Bounds,
    ) -> Result<(), String> {
        let member = self.fetches.member_in(namespace);
        let permit = tokio::time::timeout(MAX_REQUEST_WAIT, member.take(1)).await;
        let _permit =
            permit.map_err(|_late| "too many fetches of the namespace wait for slow hosts")?;
        let answer = self
            .guarded_client
            .for_namespace(namespace)
            .get(url, bounds)
            .await;
        answer.map(drop).map_err(|error| error.with_causes())
    }

    /// Returns the cache entry of a public-key URL. A new one is inserted after evicting stale ones. `None`: too many
    /// URLs. `requesting_namespace` is set if a request names the URL, and not an Ingestor. Senders can invent such
    /// URLs, so a namespace may have only [`MAX_URLS_PER_HOST`] per host that haven't returned a valid certificate.
    fn get_or_insert_entry(
        &self,
        url: &str,
        requesting_namespace: Option<&str>,
    ) -> Option<Arc<CacheEntry>> {
        let mut urls = self.urls.lock();
        if let Some(state) = urls.get(url) {
            return Some(Arc::clone(state));
        }
        let now = self.clock.instant();
        // An entry is dropped if nobody uses it, its response is old, and it holds no certificate.
        urls.retain(|_, state| {
            let is_recent = |result: &FetchResult| {
                now.saturating_duration_since(result.fetched_at) < MIN_FETCH_INTERVAL
            };
            let is_unused = Arc::strong_count(state) == 1;
            let last = state.last_fetch.try_lock();
            let has_certificate = state.certificate.get().is_some();
            has_certificate
                || !is_unused
                || last.is_ok_and(|last| last.as_ref().is_some_and(is_recent))
        });
        let host_of = |url: &str| url.split('/').nth(2).unwrap_or_default().to_owned();
        let host = host_of(url);
        let is_unproven = |(_, state): &(&Arc<str>, &Arc<CacheEntry>)| {
            let is_same_namespace = requesting_namespace.is_some()
                && state.requesting_namespace.as_deref() == requesting_namespace;
            is_same_namespace && state.certificate.get().is_none()
        };
        let unproven = urls.iter().filter(is_unproven);
        if urls.len() >= MAX_URLS
            || unproven.clone().count() >= MAX_URLS_PER_NAMESPACE
            || unproven.filter(|(known, _)| host_of(known) == host).count() >= MAX_URLS_PER_HOST
        {
            return None;
        }
        let state = Arc::new(CacheEntry {
            requesting_namespace: requesting_namespace.map(Box::from),
            ..CacheEntry::default()
        });
        urls.insert(url.into(), Arc::clone(&state));
        Some(state)
    }

    /// Returns the last response from a URL with senders' keys, or a new one if the last is older than `max_age`.
    async fn fetch_if_older(
        &self,
        state: &CacheEntry,
        url: &str,
        namespace: &str,
        max_age: Duration,
    ) -> FetchResult {
        let mut awaited_permit = None;
        let (mut last, now, _permit) = loop {
            let last = state.last_fetch.lock().await;
            let now = self.clock.instant();
            if let Some(result) = &*last
                && now.saturating_duration_since(result.fetched_at) < max_age
            {
                return result.clone();
            }
            if let Some(permit) = awaited_permit.or_else(|| self.fetches.try_take_in(namespace, 1))
            {
                break (last, now, permit);
            }
            // Another namespace may need the same URL, and must not wait for this one's share.
            drop(last);
            awaited_permit = Some(self.fetches.member_in(namespace).take(1).await);
        };
        let old_body = last.as_ref().and_then(|result| result.body.clone());
        // A timeout is recorded in advance. If the caller is cancelled, the next one then doesn't fetch again at once.
        *last = Some(FetchResult {
            fetched_at: now,
            body: old_body.clone(),
            error: Some("it did not answer in time".to_owned()),
        });
        let client = self.guarded_client.for_namespace(namespace);
        let (body, failure) = match client.get(url, BOUNDS).await {
            Ok(body) => (Some(body), None),
            Err(error) => (old_body.clone(), Some(error.with_causes())),
        };
        if body != old_body {
            state.keys_changed.notify_one();
        }
        let result = FetchResult {
            fetched_at: self.clock.instant(),
            body,
            error: failure,
        };
        *last = Some(result.clone());
        result
    }

    /// Waits until the namespace and the whole cache both have room for another key URL. Returns the namespace's permit
    /// and the cache entry. Meanwhile, reports the keys as unavailable (`Away`). `None`: the gateway is stopping.
    async fn wait_for_url_permit(
        &self,
        namespaced_url: &Name,
        sender: &mpsc::Sender<Input>,
    ) -> Option<(KeyedPermit<String>, Arc<CacheEntry>)> {
        let (namespace, url) = namespaced_url;
        let permits = &self.url_permits_by_namespace;
        loop {
            if let Some(permit) = permits.try_acquire(namespace.clone(), MAX_URLS_PER_NAMESPACE)
                && let Some(state) = self.get_or_insert_entry(url, None)
            {
                return Some((permit, state));
            }
            let why = format!(
                "the Ingestors of a namespace may name {MAX_URLS_PER_NAMESPACE} URLs, and all together {MAX_URLS}: copy the keys into a ConfigMap"
            );
            let input = Input::Url(namespaced_url.clone(), SecretRead::Away(why));
            sender.send(input).await.ok()?;
            tokio::time::sleep(MIN_FETCH_INTERVAL).await;
        }
    }

    /// Fetches the keys of a URL regularly and reports them to the gateway's catalog, until no Ingestor needs them.
    /// If the URL can't be reached, its last keys stay valid for a day.
    pub(crate) async fn refresh_regularly(
        self: Arc<Self>,
        key: WatchKey,
        sender: mpsc::Sender<Input>,
        rereads: Arc<RereadQueue>,
    ) {
        let Some(url) = key.name else {
            return;
        };
        let name = (key.namespace, url.clone());
        let sender = &sender;
        let report = |keys: &_| sender.send(Input::Url(name.clone(), to_secret_read(keys)));
        let Some((_permit, state)) = self.wait_for_url_permit(&name, sender).await else {
            return;
        };
        let mut schedule = RefreshSchedule::default();
        let mut reported = None;
        loop {
            // A response that another namespace has just fetched is reused. It must be younger than the retry delay, so
            // that a retry really requests the URL.
            let wait = schedule.next_fetch_in(self.clock.instant());
            let max_age = wait.min(MIN_FETCH_INTERVAL) / 2;
            let mut fetching = pin!(self.fetch_if_older(&state, &url, &name.0, max_age));
            let result = tokio::select! {
                biased;
                result = fetching.as_mut() => result,
                // An unresponsive host must not keep the gateway unready, so a failure is reported for the time being.
                () = tokio::time::sleep(MAX_STARTUP_WAIT), if reported.is_none() => {
                    let no_answer = Err("it has not answered yet".to_owned());
                    if report(&no_answer).await.is_err() {
                        return;
                    }
                    reported = Some(no_answer);
                    fetching.await
                }
            };
            let now = self.clock.instant();
            let keys = usable_keys(result);
            schedule.record_attempt(now, keys.is_ok());
            if let Err(why) = &keys {
                warn!(url, why, "keys not fetched; trying again");
            }
            let keeps_old_keys = keys.is_err() && schedule.keys_are_valid(now);
            if !keeps_old_keys && reported.as_ref() != Some(&keys) {
                if report(&keys).await.is_err() {
                    return;
                }
                reported = Some(keys);
            }
            tokio::select! {
                () = tokio::time::sleep(schedule.next_fetch_in(now)) => {}
                // A sender's request has caused a fetch of newer keys.
                () = state.keys_changed.notified() => {}
                // The catalog has forgotten the keys meanwhile, and needs them again.
                () = rereads.wait() => {
                    if let Some(reported) = &reported
                        && report(reported).await.is_err()
                    {
                        return;
                    }
                }
            }
        }
    }
}

/// Wraps fetched keys like a Secret with a single, unnamed value. A failed fetch becomes `Away` (unavailable).
fn to_secret_read(keys: &Result<Bytes, String>) -> SecretRead {
    match keys {
        Ok(body) => {
            let value = Arc::new(SecretSlice::from(body.to_vec()));
            SecretRead::Values([(String::new(), value)].into())
        }
        Err(why) => SecretRead::Away(why.clone()),
    }
}

/// Returns the body of a response if it contains keys, so that an error page doesn't replace them.
fn usable_keys(result: FetchResult) -> Result<Bytes, String> {
    let body = result.into_fresh_body()?;
    match signatures::keys::read(&body, None, signatures::keys::Source::Public) {
        Ok(_) => Ok(body),
        Err(error) => Err(format!("its answer can't be used: {error}")),
    }
}

#[cfg(test)]
mod tests;
