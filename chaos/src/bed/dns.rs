//! Imitates a headless Service behind caches of DNS. Each process gets a mount namespace of its own, in which
//! `/etc/hosts` has a cache's answer. That needs no privilege, and works for a static program too.

use std::{
    ffi::OsString,
    fs::OpenOptions,
    net::SocketAddr,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
};
use parking_lot::Mutex;

/// Name of the Service. Every answer has an address, so no lookup goes on to the machine's DNS servers.
pub(super) const NAME: &str = "zen-fabric-journal.test";

/// Time after which the first cache knows a change: its answer happens to expire then.
const SHORT_LAG: Duration = Duration::from_secs(1);

/// Much shorter than the 2 s between a process's lookups.
const REWRITE_INTERVAL: Duration = Duration::from_millis(200);

/// Size of each file, which has room for 25 gateways. A file is overwritten in place, since a mount keeps its inode,
/// and a reader must never find it empty.
const FILE_BYTES: usize = 1_024;

/// The caches that a Pod asks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Caches {
    Current,
    Outdated,
    /// Each lookup goes to one of the two by chance.
    Both,
}

impl Caches {
    pub(super) const fn of_gateway(number: usize) -> Self {
        match number % 3 {
            0 => Self::Both,
            1 => Self::Outdated,
            _ => Self::Current,
        }
    }

    /// Each round of a rollout starts four cores, and ends with the numbers 6, 10 and so on. That last one misses gateways
    /// that the others have found. The first core misses a gateway that moves while it runs.
    pub(super) const fn of_core(number: usize) -> Self {
        match (number, number % 4) {
            (0, _) | (4.., 2) => Self::Outdated,
            (4.., 1) => Self::Both,
            _ => Self::Current,
        }
    }
}

#[derive(Debug)]
pub struct Dns {
    dir: PathBuf,
    /// Time for which the second cache misses each change: it has fetched its answer just before.
    lag: Duration,
    /// The gateways' addresses from each moment on.
    changes: Mutex<Vec<(Moment, Vec<SocketAddr>)>>,
}

impl Dns {
    #[must_use]
    pub fn new(dir: &Path, lag: Duration) -> Self {
        Self {
            dir: dir.to_owned(),
            lag,
            changes: Mutex::default(),
        }
    }

    /// Sets the addresses of the Service. Both caches know the first ones at once.
    pub(super) fn publish(&self, addresses: &[SocketAddr]) -> Result<()> {
        self.changes.lock().push((Moment::now(), addresses.into()));
        self.write_answers()
    }

    /// Lets the caches follow the changes. Returns only on an error.
    pub async fn serve(&self) -> Error {
        loop {
            tokio::time::sleep(REWRITE_INTERVAL).await;
            if let Err(error) = self.write_answers() {
                return error;
            }
        }
    }

    /// Returns the arguments of `env` that go before the program of a Pod that asks these caches.
    pub(super) fn env_args(&self, caches: Caches) -> Vec<OsString> {
        // Without the variable, glibc may return only a name's first address.
        let words = "RESOLV_MULTI=on unshare --map-root-user --mount sh -c".split(' ');
        let words = words.chain([r#"mount --bind "$0" /etc/hosts && exec "$@""#]);
        let file = self.file(caches);
        words.map(OsString::from).chain([file.into()]).collect()
    }

    fn file(&self, caches: Caches) -> PathBuf {
        self.dir.join(format!("hosts-{caches:?}"))
    }

    fn answer(&self, lag: Duration, now: Moment) -> Vec<SocketAddr> {
        let changes = self.changes.lock();
        let known = changes.iter().rfind(|(at, _)| at.after(lag) <= now);
        let known = known.or_else(|| changes.first());
        known.map(|(_, it)| it.clone()).unwrap_or_default()
    }

    fn write_answers(&self) -> Result<()> {
        let either = if rand::random() { SHORT_LAG } else { self.lag };
        for (caches, lag) in [
            (Caches::Current, SHORT_LAG),
            (Caches::Outdated, self.lag),
            (Caches::Both, either),
        ] {
            let answer = self.answer(lag, Moment::now()).into_iter();
            let lines = answer.map(|it| format!("{:<15} {NAME}", it.ip()));
            let lines = lines.collect::<Vec<_>>().join("\n");
            let text = format!("127.0.0.1 localhost\n{lines:\n<FILE_BYTES$}");
            let (path, mut options) = (self.file(caches), OpenOptions::new());
            let file = options.write(true).create(true).truncate(false).open(&path);
            file.and_then(|it| it.write_all_at(text.as_bytes(), 0))
                .attempt(format!("write {}", path.display()))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cache_knows_each_change_after_its_lag() {
        let lag = Duration::from_micros(100);
        let dns = Dns::new(Path::new(""), lag);
        let address = |host| vec![SocketAddr::from(([127, 0, 0, host], 1))];
        *dns.changes.lock() = [(10, 1), (20, 2), (30, 3)]
            .map(|(at, host)| (Moment(at), address(host)))
            .into();
        for (now, host) in [(10, 1), (119, 1), (120, 2), (130, 3)] {
            assert_eq!(dns.answer(lag, Moment(now)), address(host), "{now}");
        }
    }
}
