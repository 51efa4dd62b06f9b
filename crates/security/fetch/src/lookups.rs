//! Limits the threads that wait for a name server. A timeout of the request doesn't free such a thread.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;

use base::pool::FairPool;

/// A quarter of Tokio's blocking threads, which journals and histories need too.
const MAX_LOOKUPS: u32 = 128;

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// Runs one lookup for each host at a time, and shares the threads among namespaces.
#[derive(Debug)]
pub(crate) struct Lookups {
    running: Arc<Mutex<HashMap<String, Lookup>>>,
    threads: FairPool,
}

impl Default for Lookups {
    fn default() -> Self {
        Self {
            running: Arc::default(),
            threads: FairPool::new(MAX_LOOKUPS),
        }
    }
}

impl Lookups {
    /// Returns the result of the running lookup of `host`, or else calls `look_up` on a thread of the namespace's share.
    pub(crate) async fn run(
        &self,
        namespace: &str,
        host: &str,
        look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let running = self.running.lock().get(host).cloned();
        let lookup = if let Some(running) = running {
            running
        } else {
            let thread = self.threads.member_in(namespace).take(1).await;
            let (all, owned_host) = (Arc::clone(&self.running), host.to_owned());
            let start = || {
                let finished = tokio::task::spawn_blocking(move || {
                    let result = look_up(&owned_host);
                    all.lock().remove(&owned_host);
                    drop(thread);
                    result
                });
                let flattened = finished.map(|it| it.unwrap_or_else(|error| Err(error.into())));
                flattened.map(|it| it.map_err(Arc::new)).boxed().shared()
            };
            let mut running = self.running.lock();
            running.entry(host.to_owned()).or_insert_with(start).clone()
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
}
