//! Limits the threads that wait for a name server. A timeout of the request doesn't free such a thread.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;

use crate::answers::{Answers, Fallback, is_temporary};
use base::{
    pool::FairPool,
    time::{Clock as _, SystemClock},
};

/// A quarter of Tokio's blocking threads, which journals and histories need too.
const MAX_LOOKUPS: u32 = 128;

/// Age from which a lookup is slow. A cluster's DNS takes milliseconds, and a lost query is repeated after seconds.
const SLOW_AFTER: Duration = Duration::from_millis(200);

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// Runs one lookup for each host at a time, and shares the threads among namespaces.
#[derive(Debug)]
pub(crate) struct Lookups {
    /// Each with the time of its start.
    running: Arc<Mutex<HashMap<String, (Lookup, Instant)>>>,
    pub(crate) answers: Arc<Mutex<Answers>>,
    threads: FairPool,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            running: Arc::default(),
            answers: Arc::default(),
            threads: FairPool::new(MAX_LOOKUPS),
        }
    }
}

impl Lookups {
    /// Like [`Lookups::run`], but uses the `fallback` if the lookup is slow or fails. A slow one goes on.
    pub(crate) async fn run_or_fall_back(
        &self,
        namespace: &str,
        host: &str,
        fallback: Fallback,
        look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let now = SystemClock.instant();
        let began_at = self.running.lock().get(host).map_or(now, |(_, at)| *at);
        let patience = (began_at + SLOW_AFTER).saturating_duration_since(now);
        let mut lookup = pin!(self.run(namespace, host, look_up));
        let prompt = tokio::time::timeout(patience, &mut lookup).await;
        if !matches!(prompt, Ok(Ok(_))) {
            // "No such name" has erased the addresses by now.
            let mut answers = self.answers.lock();
            if let Some(addresses) = answers.recall(host, fallback, SystemClock.instant()) {
                return Ok(addresses);
            }
            let is_missing = matches!(&prompt, Ok(Err(it)) if it.kind() != io::ErrorKind::TimedOut);
            if let Some(address) = fallback.connected_to
                && !is_missing
                && answers.keep_connection(host, address)
            {
                return Err(io::ErrorKind::WouldBlock.into());
            }
        }
        match prompt {
            Ok(result) => result,
            Err(_slow) => lookup.await,
        }
    }

    /// Returns the result of the running lookup of `host`, or else calls `look_up` on a thread of the namespace's share.
    /// A temporary failure has the kind `TimedOut`.
    pub(crate) async fn run(
        &self,
        namespace: &str,
        host: &str,
        look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let running = self.running.lock().get(host).cloned();
        let lookup = if let Some((running, _)) = running {
            running
        } else {
            let thread = self.threads.member_in(namespace).take(1).await;
            let (all, owned_host) = (Arc::clone(&self.running), host.to_owned());
            let (answers, namespace) = (Arc::clone(&self.answers), namespace.to_owned());
            let began_at = SystemClock.instant();
            let start = || {
                let finished = tokio::task::spawn_blocking(move || {
                    let mut result = look_up(&owned_host);
                    let now = SystemClock.instant();
                    let took = now.saturating_duration_since(began_at);
                    if result.as_ref().is_err_and(|it| is_temporary(it, took)) {
                        result = result.map_err(|it| io::Error::new(io::ErrorKind::TimedOut, it));
                    } else {
                        let found = result.as_deref().unwrap_or_default();
                        answers.lock().record(&namespace, &owned_host, found, now);
                    }
                    all.lock().remove(&owned_host);
                    drop(thread);
                    result
                });
                let flattened = finished.map(|it| it.unwrap_or_else(|error| Err(error.into())));
                let lookup = flattened.map(|it| it.map_err(Arc::new)).boxed().shared();
                (lookup, began_at)
            };
            let mut running = self.running.lock();
            let (lookup, _) = running.entry(host.to_owned()).or_insert_with(start);
            lookup.clone()
        };
        let result = lookup.await;
        result.map_err(|error| io::Error::new(error.kind(), error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

    use tokio::sync::RwLock;

    use super::*;

    #[tokio::test]
    async fn a_silent_name_server_holds_only_its_namespaces_share() {
        static SILENCE: RwLock<()> = RwLock::const_new(());
        static ASKED: AtomicU32 = AtomicU32::new(0);
        let (lookups, silence) = (Lookups::default(), SILENCE.write().await);
        let silent = |_: &str| {
            ASKED.fetch_add(1, SeqCst);
            drop(SILENCE.blocking_read());
            Err(io::ErrorKind::TimedOut.into())
        };
        // Each request is given up at once, as by its timeout.
        let give_up =
            |host: &str| assert!(lookups.run("shop", host, silent).now_or_never().is_none());
        (0..600).for_each(|_| give_up("hooks.silent.test"));
        assert_eq!(lookups.threads.held(), 1);
        (0..600).for_each(|number| give_up(&format!("{number}.silent.test")));
        assert_eq!(lookups.threads.held(), MAX_LOOKUPS / 2);
        let address: SocketAddr = "192.0.2.1:0".parse().unwrap();
        let found = lookups.run("bank", "bank.test", move |_| Ok(vec![address]));
        assert_eq!(found.await.unwrap(), [address]);
        let mut joined = Box::pin(lookups.run("bank", "hooks.silent.test", silent));
        assert!((&mut joined).now_or_never().is_none());
        drop(silence);
        assert_eq!(joined.await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(ASKED.load(SeqCst) <= MAX_LOOKUPS / 2);
    }

    #[tokio::test]
    async fn the_last_answer_serves_while_dns_fails_or_is_silent_until_the_name_is_gone() {
        static SILENCE: RwLock<()> = RwLock::const_new(());
        let (lookups, plain) = (Lookups::default(), Fallback::default());
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let failing = |_: &str| Err(io::Error::other("Try again"));
        for host in ["failing", "silent", "gone"] {
            let found = lookups.run("shop", host, move |_| Ok(vec![address]));
            found.await.unwrap();
        }
        let found = lookups.run_or_fall_back("shop", "failing", plain, failing);
        assert_eq!(found.await.unwrap(), [address]);

        let _silence = SILENCE.write().await;
        let found = lookups.run_or_fall_back("shop", "silent", plain, |_| {
            drop(SILENCE.blocking_read());
            Ok(Vec::new())
        });
        assert_eq!(found.await.unwrap(), [address]);

        // On a busy machine, one of these can be so slow that it counts as a lost query.
        for _ in 0..5 {
            let missing = |_: &str| Err(io::Error::other("Name does not resolve"));
            lookups.run("shop", "gone", missing).await.unwrap_err();
        }
        let found = lookups.run_or_fall_back("shop", "gone", plain, failing);
        found.await.unwrap_err();
    }

    #[tokio::test]
    async fn an_open_connection_stays_while_dns_fails_unless_the_name_has_moved() {
        let lookups = Lookups::default();
        let [pod, other] = [1, 2].map(|last: u8| SocketAddr::from(([192, 0, 2, last], 0)));
        let fallback = Fallback {
            verifies_name: false,
            connected_to: Some(pod.ip()),
        };
        for (host, last, stays) in [("same", pod, true), ("moved", other, false)] {
            let found = lookups.run("shop", host, move |_| Ok(vec![last]));
            found.await.unwrap();
            let failing = |_: &str| Err(io::Error::other("Try again"));
            let found = lookups.run_or_fall_back("shop", host, fallback, failing);
            let kind = found.await.unwrap_err().kind();
            assert_eq!(kind == io::ErrorKind::WouldBlock, stays, "{host}");
        }
    }
}
