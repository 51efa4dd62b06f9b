//! Shares something scarce among namespaces, such as requests under way, connections or bytes of memory.
//!
//! One rule holds for all: **nobody takes more than it leaves.** A namespace holds at most as much as is still free,
//! and each of its members, such as a queue, at most as much as the namespace could still take. Whoever holds nothing
//! is exempt, and the last eighth is kept for namespaces that hold nothing.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The part of a pool that only namespaces get which hold nothing: one in so many.
const RESERVE_DIVISOR: u32 = 8;

#[derive(Clone, Debug)]
pub struct FairPool(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    total: u32,
    free: u32,
    held_by_namespace: HashMap<Box<str>, Arc<AtomicU32>>,
    /// The first to come stands first. Each member waits at most once at a time.
    waiters: Vec<Waiter>,
}

/// One user of a pool. Its counts change only under the pool's lock.
#[derive(Debug)]
pub struct Member {
    pool: FairPool,
    held: AtomicU32,
    held_by_namespace: Arc<AtomicU32>,
}

#[derive(Debug)]
struct Waiter {
    member: Arc<Member>,
    amount: u32,
    reply: oneshot::Sender<Permit>,
}

/// A part of a pool, which is given back when this is dropped.
#[derive(Debug)]
pub struct Permit {
    member: Arc<Member>,
    amount: u32,
}

impl FairPool {
    #[must_use]
    pub fn new(total: u32) -> Self {
        Self(Arc::new(Mutex::new(State {
            total,
            free: total,
            held_by_namespace: HashMap::new(),
            waiters: Vec::new(),
        })))
    }

    #[must_use]
    pub fn member_in(&self, namespace: &str) -> Arc<Member> {
        let namespaces = &mut self.0.lock().held_by_namespace;
        if !namespaces.contains_key(namespace) {
            namespaces.retain(|_, held| Arc::strong_count(held) > 1);
        }
        Arc::new(Member {
            pool: self.clone(),
            held: AtomicU32::new(0),
            held_by_namespace: Arc::clone(namespaces.entry(namespace.into()).or_default()),
        })
    }

    /// Takes `amount` for a user that holds nothing else. `None`: the rule doesn't admit it for its namespace now.
    #[must_use]
    pub fn try_take_in(&self, namespace: &str, amount: u32) -> Option<Permit> {
        self.member_in(namespace).try_take(amount)
    }

    /// Returns how much all namespaces hold together.
    #[must_use]
    pub fn held(&self) -> u32 {
        let state = self.0.lock();
        state.total - state.free
    }

    #[must_use]
    pub fn waiter_count(&self) -> usize {
        let state = self.0.lock();
        let waiters = state.waiters.iter();
        waiters.filter(|waiter| !waiter.reply.is_closed()).count()
    }
}

impl State {
    fn admits(&self, member: &Member, amount: u32) -> bool {
        let Some(free_after) = self.free.checked_sub(amount) else {
            return false;
        };
        let (held, of_namespace) = (member.held.load(Relaxed), member.namespace_held());
        if of_namespace == 0 {
            return true;
        }
        let Some(margin) = free_after.checked_sub(of_namespace + amount) else {
            return false;
        };
        // What the namespace takes counts twice against the margin: it holds more, and less is free.
        let namespace_room = margin / 2;
        free_after >= self.total / RESERVE_DIVISOR && (held == 0 || held + amount <= namespace_room)
    }

    fn grant(&mut self, member: Arc<Member>, amount: u32) -> Permit {
        self.free -= amount;
        member.held.fetch_add(amount, Relaxed);
        member.held_by_namespace.fetch_add(amount, Relaxed);
        Permit { member, amount }
    }

    /// Removes the next waiter to serve: of those that the rule admits, the first of the namespace that holds least.
    fn next_waiter(&mut self) -> Option<Waiter> {
        let waiters = self.waiters.iter().enumerate();
        let admitted = waiters.filter(|(_, waiter)| self.admits(&waiter.member, waiter.amount));
        let (index, _) = admitted.min_by_key(|(_, waiter)| waiter.member.namespace_held())?;
        Some(self.waiters.remove(index))
    }
}

impl Member {
    #[must_use]
    pub fn namespace_held(&self) -> u32 {
        self.held_by_namespace.load(Relaxed)
    }

    #[must_use]
    pub fn holds_nothing(&self) -> bool {
        self.held.load(Relaxed) == 0
    }

    /// Returns `None` if the rule doesn't admit `amount` now.
    #[must_use]
    pub fn try_take(self: &Arc<Self>, amount: u32) -> Option<Permit> {
        let mut state = self.pool.0.lock();
        let is_admitted = state.admits(self, amount);
        is_admitted.then(|| state.grant(Arc::clone(self), amount))
    }

    /// Waits until the rule admits `amount`, which must not exceed the pool.
    pub async fn take(self: &Arc<Self>, amount: u32) -> Permit {
        loop {
            let (reply, permit) = oneshot::channel();
            {
                let mut state = self.pool.0.lock();
                let member = Arc::clone(self);
                if state.admits(self, amount) {
                    return state.grant(member, amount);
                }
                state.waiters.retain(|waiter| !waiter.reply.is_closed());
                state.waiters.push(Waiter {
                    member,
                    amount,
                    reply,
                });
            }
            // The pool drops no waiter that still listens.
            if let Ok(permit) = permit.await {
                return permit;
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.member.pool.0.lock();
        state.free += self.amount;
        self.member.held.fetch_sub(self.amount, Relaxed);
        self.member
            .held_by_namespace
            .fetch_sub(self.amount, Relaxed);
        let mut granted = Vec::new();
        while let Some(waiter) = state.next_waiter() {
            if !waiter.reply.is_closed() {
                granted.push((waiter.reply, state.grant(waiter.member, waiter.amount)));
            }
        }
        // A permit that nobody waits for any more is dropped, which takes the lock.
        drop(state);
        for (reply, permit) in granted {
            reply.send(permit).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn take_all(member: &Arc<Member>) -> Vec<Permit> {
        std::iter::from_fn(|| member.try_take(1)).collect()
    }

    #[test]
    fn each_member_leaves_as_much_as_it_takes() {
        let pool = FairPool::new(1_024);
        let taken = ["a", "a", "a", "b", "b"].map(|namespace| take_all(&pool.member_in(namespace)));
        assert_eq!(taken.each_ref().map(Vec::len), [256, 128, 64, 144, 72]);
        drop(taken);
        assert_eq!(pool.0.lock().free, 1_024);
        drop(pool.member_in("c"));
        assert_eq!(
            pool.0.lock().held_by_namespace.len(),
            1,
            "idle namespaces are forgotten"
        );
    }

    #[test]
    fn the_last_eighth_is_for_namespaces_that_hold_nothing() {
        let pool = FairPool::new(64);
        let fill = |namespace: usize| {
            let take = || pool.member_in(&namespace.to_string()).try_take(1);
            std::iter::from_fn(take).collect::<Vec<_>>()
        };
        let taken: Vec<_> = (0..12).map(fill).collect();
        let counts: Vec<_> = taken.iter().map(Vec::len).collect();
        assert_eq!(counts, [32, 16, 8, 1, 1, 1, 1, 1, 1, 1, 1, 0]);
    }

    #[test]
    fn the_namespace_that_holds_least_is_served_first() {
        let pool = FairPool::new(2);
        let [busy, gone, other, new] = ["a", "b", "c", "d"].map(|name| pool.member_in(name));
        let (_kept, returned) = (busy.try_take(1).unwrap(), other.try_take(1).unwrap());
        let mut waiting = [&busy, &gone, &new].map(|member| Some(Box::pin(member.take(1))));
        for future in waiting.iter_mut().flatten() {
            assert!(future.now_or_never().is_none());
        }
        waiting[1] = None;
        assert_eq!(pool.waiter_count(), 2);
        drop(returned);
        let served = waiting.each_mut().map(|it| it.as_mut()?.now_or_never());
        assert_eq!(served.each_ref().map(Option::is_some), [false, false, true]);
    }
}
