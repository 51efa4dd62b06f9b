//! Keeps what belongs to each person who uses the console, and limits the people and their requests.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{person::Person, refusal::Refusal};

/// Maximum number of a person's running requests: what a browser sends at once to one host over HTTP/1.1.
pub(super) const MAX_REQUESTS: usize = 6;

/// Maximum number of people. Each has sessions and polls, so this bounds the load on the API server and the gateways.
pub(super) const MAX_PEOPLE: usize = 200;

/// Time without a request after which all that is kept for a person is dropped.
const IDLE_TIME: Duration = Duration::from_mins(10);

/// The people who have used the console lately, each with a `T`. The same name with other groups is another person.
#[derive(Debug)]
pub(super) struct Visitors<T>(HashMap<Person, Visitor<T>>);

#[derive(Debug)]
struct Visitor<T> {
    kept: T,
    requests: Arc<Semaphore>,
    seen_at: Instant,
}

impl<T: Clone> Visitors<T> {
    pub(super) fn new() -> Self {
        Self(HashMap::new())
    }

    /// Begins a request, which counts until the permit is dropped. For a newcomer, `make` is called, with what is kept
    /// for somebody who has the same groups.
    pub(super) fn admit(
        &mut self,
        person: &Person,
        now: Instant,
        make: impl FnOnce(Option<&T>) -> Result<T, Refusal>,
    ) -> Result<(T, OwnedSemaphorePermit), Refusal> {
        if let Some(visitor) = self.0.get_mut(person) {
            return visitor.begin_request(now);
        }
        if self.0.len() >= MAX_PEOPLE {
            return Err(Refusal::TooManyPeople);
        }
        let peer = self.0.iter().find(|(it, _)| it.groups == person.groups);
        let visitor = Visitor {
            kept: make(peer.map(|(_, peer)| &peer.kept))?,
            requests: Arc::new(Semaphore::new(MAX_REQUESTS)),
            seen_at: now,
        };
        let visitor = self.0.entry(person.clone()).or_insert(visitor);
        visitor.begin_request(now)
    }

    pub(super) fn drop_idle(&mut self, now: Instant) {
        self.0.retain(|_, visitor| {
            let is_busy = visitor.requests.available_permits() < MAX_REQUESTS;
            is_busy || now.duration_since(visitor.seen_at) < IDLE_TIME
        });
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }
}

impl<T: Clone> Visitor<T> {
    fn begin_request(&mut self, now: Instant) -> Result<(T, OwnedSemaphorePermit), Refusal> {
        self.seen_at = now;
        let permit = Arc::clone(&self.requests).try_acquire_owned();
        let permit = permit.map_err(|_none_left| Refusal::TooManyRequests)?;
        Ok((self.kept.clone(), permit))
    }
}

#[cfg(test)]
mod tests {
    use base::time::{Clock as _, SystemClock};

    use super::*;

    fn person(name: &str, group: &str) -> Person {
        Person {
            name: name.to_owned(),
            groups: vec![group.to_owned()],
        }
    }

    #[test]
    fn all_that_is_kept_for_a_person_is_dropped_after_ten_idle_minutes() {
        let (mut visitors, start) = (Visitors::new(), SystemClock.instant());
        let mut admit = |name| {
            let admitted = visitors.admit(&person(name, "oncall"), start, |_| Ok(Arc::new(())));
            let (kept, permit) = admitted.unwrap();
            (Arc::downgrade(&kept), permit)
        };
        let (of_idle, _) = admit("idle");
        let (of_busy, _running) = admit("busy");
        visitors.drop_idle(start + Duration::from_secs(599));
        assert!(of_idle.upgrade().is_some());
        visitors.drop_idle(start + Duration::from_secs(600));
        assert!(of_idle.upgrade().is_none());
        assert!(of_busy.upgrade().is_some());
    }

    #[test]
    fn the_same_name_with_other_groups_inherits_nothing() {
        let (mut visitors, now) = (Visitors::new(), SystemClock.instant());
        let mut admit = |name, group, own: u32| {
            let make = |peer: Option<&(u32, _)>| Ok((own, peer.map(|it| it.0)));
            visitors.admit(&person(name, group), now, make).unwrap().0
        };
        assert_eq!(admit("ann", "oncall", 1), (1, None));
        assert_eq!(admit("ann", "support", 2), (2, None));
        assert_eq!(admit("bob", "oncall", 3), (3, Some(1)));
        assert_eq!(admit("ann", "oncall", 4), (1, None));
    }
}
