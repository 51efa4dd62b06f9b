//! Decides how often a watch of keys is renewed. Each renewal is a request, at which the API server checks the grant.

use std::{error::Error, io};

use kube::runtime::watcher;

use crate::catalog::secrets::{KeySource, WatchKey};
use ops::kube::client;

/// Up to this number, watches by name last the usual 55 s, which costs about two requests a second.
const MAX_SHORT_WATCHES: usize = 100;

/// Seconds that a watch by name lasts beside many others. The client refuses 295 or more.
const LONG_WATCH_SECONDS: u32 = 290;

/// Counts the watches of single Secrets and `ConfigMap`s.
pub(crate) fn count_by_name<'a>(watches: impl Iterator<Item = &'a WatchKey>) -> usize {
    watches
        .filter(|it| it.name.is_some() && it.kind != KeySource::Url)
        .count()
}

pub(super) fn config_of(key: &WatchKey, watches_by_name: usize) -> watcher::Config {
    let Some(name) = &key.name else {
        return client::watch_config();
    };
    let config = client::watch_config().fields(&format!("metadata.name={name}"));
    if watches_by_name > MAX_SHORT_WATCHES {
        config.timeout(LONG_WATCH_SECONDS)
    } else {
        config
    }
}

/// Returns whether an open watch has reached the client's read timeout. A healthy long watch does so if it gets no
/// bookmarks, which the API server doesn't guarantee. If the server is gone, the renewal fails too, and is logged.
pub(super) fn was_silent(error: &watcher::Error) -> bool {
    let is_timeout = |cause: &(dyn Error + 'static)| {
        let cause = cause.downcast_ref::<io::Error>();
        cause.is_some_and(|it| it.kind() == io::ErrorKind::TimedOut)
    };
    matches!(error, watcher::Error::WatchFailed(_))
        && std::iter::successors(error.source(), |&cause| cause.source()).any(is_timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(kind: KeySource, name: Option<&str>) -> WatchKey {
        WatchKey {
            kind,
            namespace: "shop".to_owned(),
            name: name.map(str::to_owned),
        }
    }

    #[test]
    fn watches_by_name_last_longer_above_a_hundred() {
        let named = key(KeySource::Secret, Some("hook"));
        let whole = key(KeySource::Secret, None);
        let url = key(KeySource::Url, Some("https://keys.test/"));
        assert_eq!(count_by_name([&named, &whole, &url].into_iter()), 1);

        assert_eq!(config_of(&named, 100).timeout, Some(55));
        assert_eq!(config_of(&whole, 101).timeout, Some(55));
        let long = config_of(&named, 101);
        assert_eq!(long.timeout, Some(290));
        assert_eq!(long.field_selector.as_deref(), Some("metadata.name=hook"));
    }

    #[test]
    fn only_the_timeout_of_an_open_watch_is_silence() {
        use io::ErrorKind::{ConnectionReset, TimedOut};
        use watcher::Error::{WatchFailed, WatchStartFailed};

        let failure = |kind: io::ErrorKind| {
            let of_body = kube::Error::Service(Box::new(io::Error::from(kind)));
            kube::Error::ReadEvents(io::Error::other(of_body))
        };
        assert!(was_silent(&WatchFailed(failure(TimedOut))));
        assert!(!was_silent(&WatchFailed(failure(ConnectionReset))));
        assert!(!was_silent(&WatchStartFailed(failure(TimedOut))));
    }
}
