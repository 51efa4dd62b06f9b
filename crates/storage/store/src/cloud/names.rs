//! Looks up the store and its token services with the resolver of the process, which outlasts an outage of DNS.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use fetch::{Fallback, Query, Resolve as _, SystemResolver};
use futures::FutureExt as _;
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolving};

/// The store's share of lookups and answers. No namespace can have this name.
const SHARE: &str = "(store)";

/// Connections can outlive an answer's five minutes, and an adoption needs new ones just when a node is lost.
const RENEW_EVERY: Duration = Duration::from_mins(1);

/// The hosts that were requested: the few that the operator's settings name.
#[derive(Default)]
pub(super) struct Names(Mutex<BTreeMap<String, Use>>);

struct Use {
    is_always_https: bool,
    renew_at: Instant,
}

impl Names {
    /// Notes a request, and returns whether the answer for its host is to be renewed.
    pub(super) fn note_request(&self, host: &str, is_https: bool, now: Instant) -> bool {
        let (mut hosts, renew_at) = (self.0.lock(), now + RENEW_EVERY);
        let first = Use {
            is_always_https: true,
            renew_at,
        };
        let known = hosts.entry(host.to_owned()).or_insert(first);
        known.is_always_https &= is_https;
        let is_due = known.renew_at <= now;
        if is_due {
            known.renew_at = renew_at;
        }
        is_due
    }

    /// The client also looks up its proxy, which gets a password without TLS.
    fn fallback(&self, host: &str) -> Fallback {
        let verifies_name = self.0.lock().get(host).is_some_and(|it| it.is_always_https);
        Fallback {
            verifies_name,
            connected_to: None,
        }
    }

    pub(super) fn look_up(&self, host: &str) -> Resolving {
        let fallback = self.fallback(host);
        let host = host.trim_matches(['[', ']']).to_owned();
        Box::pin(async move {
            let lookup = SystemResolver.resolve(query(&host, fallback));
            let addresses: Addrs = Box::new(lookup.await?.into_iter());
            Ok(addresses)
        })
    }
}

const fn query(host: &str, fallback: Fallback) -> Query<'_> {
    Query {
        namespace: SHARE,
        host,
        port: 0,
        fallback,
    }
}

/// Starts a lookup. Its thread records the answer although nobody waits for it.
pub(super) fn renew(host: &str) {
    let host = host.trim_matches(['[', ']']);
    let lookup = SystemResolver.resolve(query(host, Fallback::default()));
    drop(lookup.now_or_never());
}

impl reqwest::dns::Resolve for Names {
    fn resolve(&self, name: Name) -> Resolving {
        self.look_up(name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use base::time::{Clock as _, SystemClock};

    use super::*;

    #[test]
    fn only_hosts_with_tls_get_old_answers_which_are_renewed_each_minute() {
        let (names, now) = (Names::default(), SystemClock.instant());
        let is_due = |second| names.note_request("s3", true, now + Duration::from_secs(second));
        assert_eq!([0, 59, 60, 61].map(is_due), [false, false, true, false]);
        names.note_request("mixed", false, now);
        names.note_request("mixed", true, now);
        let verified = ["s3", "mixed", "proxy"].map(|it| names.fallback(it).verifies_name);
        assert_eq!(verified, [true, false, false]);
    }
}
