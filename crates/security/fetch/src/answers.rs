//! Keeps the last answer for each name, and decides who may use it while DNS fails (ADR 0073). It does no I/O.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use base::pool::{FairPool, Permit};

/// Kubernetes takes a dead node's DNS server out of its Service within a minute. The rest is for a restart of all.
const MAX_AGE: Duration = Duration::from_mins(5);

/// Room for 4,096 names, which namespaces share. An answer that finds none is counted, and isn't kept.
const MAX_BYTES: u32 = 4 << 20;

/// A name has 253 bytes at most, its addresses 512, and its entry and permit less than the rest.
const ANSWER_BYTES: u32 = 1_024;

/// A connection tries four, and avoids those that have failed.
const MAX_ADDRESSES: usize = 16;

/// Least time between two passes over all names. An expired answer holds its room for so much longer.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// The shortest timeout of a query that `resolv.conf` can set is a second, and it can end a little early.
const MIN_QUERY_TIMEOUT: Duration = Duration::from_millis(900);

/// The texts of `EAI_AGAIN` and `EAI_FAIL` in glibc and musl, since Rust hides the codes. Nothing sets a locale, so
/// they aren't translated.
const TEMPORARY_FAILURES: [&str; 3] = [
    "Temporary failure in name resolution",
    "Try again",
    "Non-recoverable",
];

/// What a caller can use instead of a lookup that is slow, or fails temporarily.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fallback {
    /// True if TLS verifies the name. Otherwise only old loopback addresses are safe: others may have a new owner.
    pub verifies_name: bool,
    /// Address of a connection that the caller is about to replace. [`io::ErrorKind::WouldBlock`] tells it not to.
    pub connected_to: Option<IpAddr>,
}

/// How the process has got along without DNS since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FallbackCounts {
    pub old_answers: u64,
    pub open_connections: u64,
    /// Answers for which their namespace had no room.
    pub unkept_answers: u64,
    /// The last host for which a fallback was used.
    pub last_host: String,
}

#[derive(Debug)]
struct Answer {
    /// Empty: the name has ceased to exist.
    addresses: Vec<SocketAddr>,
    expires_at: Instant,
    _room: Permit,
}

#[derive(Debug)]
pub(crate) struct Answers {
    by_host: HashMap<String, Answer>,
    room: FairPool,
    sweep_at: Option<Instant>,
    pub(crate) counts: FallbackCounts,
}

impl Default for Answers {
    fn default() -> Self {
        Self {
            by_host: HashMap::new(),
            room: FairPool::new(MAX_BYTES),
            sweep_at: None,
            counts: FallbackCounts::default(),
        }
    }
}

/// Returns whether a lookup that has failed after `took` says nothing about its name.
pub(crate) fn is_temporary(error: &io::Error, took: Duration) -> bool {
    // After a lost query, glibc skips the rest of the search list, and reports that the bare name doesn't exist.
    let may_have_lost_query = cfg!(target_env = "gnu") && took >= MIN_QUERY_TIMEOUT;
    let text = error.to_string();
    may_have_lost_query
        || error.raw_os_error().is_some()
        || TEMPORARY_FAILURES.iter().any(|it| text.contains(it))
}

impl Answers {
    /// Records what DNS has said about `host`. Nothing is `found` for a name that doesn't exist.
    pub(crate) fn record(
        &mut self,
        namespace: &str,
        host: &str,
        found: &[SocketAddr],
        now: Instant,
    ) {
        if self.sweep_at.is_none_or(|at| at <= now) {
            self.by_host.retain(|_, it| now < it.expires_at);
            self.sweep_at = Some(now + SWEEP_EVERY);
        }
        let addresses = found.get(..MAX_ADDRESSES).unwrap_or(found).to_vec();
        let expires_at = now + MAX_AGE;
        if let Some(known) = self.by_host.get_mut(host) {
            (known.addresses, known.expires_at) = (addresses, expires_at);
        } else if !addresses.is_empty() {
            let Some(room) = self.room.try_take_in(namespace, ANSWER_BYTES) else {
                self.counts.unkept_answers += 1;
                return;
            };
            let answer = Answer {
                addresses,
                expires_at,
                _room: room,
            };
            self.by_host.insert(host.to_owned(), answer);
        }
    }

    /// Returns the addresses of the last answer that are safe to use, if there are any, and counts that.
    pub(crate) fn recall(
        &mut self,
        host: &str,
        fallback: Fallback,
        now: Instant,
    ) -> Option<Vec<SocketAddr>> {
        let answer = self.by_host.get(host).filter(|it| now < it.expires_at)?;
        let mut addresses = answer.addresses.clone();
        addresses.retain(|it| fallback.verifies_name || it.ip().is_loopback());
        if addresses.is_empty() {
            return None;
        }
        self.counts.old_answers += 1;
        host.clone_into(&mut self.counts.last_host);
        Some(addresses)
    }

    /// Returns whether an open connection may stay, and counts that. A late answer without its address ends it.
    pub(crate) fn keep_connection(&mut self, host: &str, address: IpAddr) -> bool {
        let may_stay = self.by_host.get(host).is_none_or(|answer| {
            let may_be_cut = answer.addresses.len() == MAX_ADDRESSES;
            may_be_cut || answer.addresses.iter().any(|it| it.ip() == address)
        });
        if may_stay {
            self.counts.open_connections += 1;
            host.clone_into(&mut self.counts.last_host);
        }
        may_stay
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::{Clock as _, SystemClock};

    fn with_tls() -> Fallback {
        Fallback {
            verifies_name: true,
            connected_to: None,
        }
    }

    fn pod() -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], 0))
    }

    #[test]
    fn an_old_answer_serves_tls_and_loopback_for_five_minutes() {
        let (mut answers, now) = (Answers::default(), SystemClock.instant());
        let (plain, loopback) = (Fallback::default(), SocketAddr::from(([127, 0, 0, 1], 0)));
        answers.record("shop", "a", &[pod()], now);
        answers.record("shop", "b", &[pod(), loopback], now);
        let late = now + Duration::from_secs(299);
        assert_eq!(answers.recall("a", with_tls(), late), Some(vec![pod()]));
        assert_eq!(answers.recall("a", plain, now), None);
        assert_eq!(answers.recall("b", plain, now), Some(vec![loopback]));
        assert_eq!(answers.recall("a", with_tls(), now + MAX_AGE), None);
        assert_eq!(answers.counts.old_answers, 2);
    }

    #[test]
    fn one_namespace_keeps_half_of_the_answers_at_most() {
        let (mut answers, now) = (Answers::default(), SystemClock.instant());
        for number in 0..2_050 {
            answers.record("shop", &format!("{number}.test"), &[pod()], now);
        }
        assert_eq!(answers.room.held(), MAX_BYTES / 2);
        assert_eq!(answers.counts.unkept_answers, 2);
        answers.record("bank", "bank.test", &[pod()], now);
        assert!(answers.recall("bank.test", with_tls(), now).is_some());
        answers.record("shop", "new.test", &[pod()], now + MAX_AGE);
        assert_eq!(answers.room.held(), ANSWER_BYTES);
    }

    #[test]
    fn the_errors_of_glibc_and_musl_are_told_apart() {
        let error =
            |text: &str| io::Error::other(format!("failed to lookup address information: {text}"));
        for (text, expected) in [
            ("Temporary failure in name resolution", true),
            ("Non-recoverable failure in name resolution", true),
            ("Name or service not known", false),
            ("No address associated with hostname", false),
            ("Try again", true),
            ("Non-recoverable error", true),
            ("Name does not resolve", false),
            ("Name has no usable address", false),
        ] {
            assert_eq!(
                is_temporary(&error(text), Duration::ZERO),
                expected,
                "{text}"
            );
        }
        let late = is_temporary(&error("Name or service not known"), Duration::from_secs(5));
        assert_eq!(late, cfg!(target_env = "gnu"));
    }
}
