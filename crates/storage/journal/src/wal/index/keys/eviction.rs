//! Chooses the idempotency keys that are forgotten before their window ends, because there are too many.

use std::collections::{BTreeSet, HashMap};

use super::{IdempotencyKeys, KeySlot, NewKey};
use crate::wal::index::{FastMap, tenants::Tenants};
use base::{Millis, planted};

/// A search for the largest tenant visits every Ingestor, so that tenant loses one in so many keys before the next.
const KEYS_PER_REUSE: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Eviction {
    max_total: usize,
    max_per_ingestor: usize,
    /// Their keys make the fan-out exactly-once, and have a limit of their own. They count for neither of these.
    subscribers: BTreeSet<u32>,
    keys_of_subscribers: usize,
    /// The Ingestor that loses keys now, and how many more it loses before the next search.
    current_victim: Option<(u32, usize)>,
    newest_accepted_at: Millis,
    last_evicted_at: FastMap<u32, Millis>,
}

impl Eviction {
    pub(super) fn new(max_total: usize, max_per_ingestor: usize) -> Self {
        Self {
            max_total,
            max_per_ingestor,
            ..Self::default()
        }
    }

    pub(super) fn note_insertion(&mut self, key: &NewKey) {
        self.newest_accepted_at = self.newest_accepted_at.max(key.accepted_at);
        self.keys_of_subscribers += usize::from(self.subscribers.contains(&key.ingestor));
    }

    pub(super) fn note_removal(&mut self, ingestor: u32) {
        if self.subscribers.contains(&ingestor) {
            self.keys_of_subscribers -= 1;
        } else {
            // After an expiry or a deletion, another tenant may be the largest.
            self.current_victim = None;
        }
    }
}

impl IdempotencyKeys {
    pub(in crate::wal) fn set_subscriber(&mut self, ingestor: u32, is_subscriber: bool) {
        let count = self.count_of(ingestor);
        let eviction = &mut self.eviction;
        if eviction.subscribers.remove(&ingestor) {
            eviction.keys_of_subscribers -= count;
        }
        if is_subscriber && !planted!(SubscribersIdsAreEvicted) {
            eviction.subscribers.insert(ingestor);
            eviction.keys_of_subscribers += count;
            eviction.current_victim = None;
        }
    }

    /// Removes and returns an idempotency key if a limit is exceeded. If `ingestor` is over its own limit, it loses its
    /// oldest key. If the total is over the limit, the largest Ingestor of the tenant with the most keys does.
    pub(in crate::wal) fn pop_excess(
        &mut self,
        ingestor: u32,
        tenants: &Tenants,
    ) -> Option<KeySlot> {
        let eviction = &self.eviction;
        let victim = if self.count_of(ingestor) > eviction.max_per_ingestor
            && !eviction.subscribers.contains(&ingestor)
        {
            ingestor
        } else if self.len() - eviction.keys_of_subscribers > eviction.max_total {
            self.ingestor_to_evict(tenants)?
        } else {
            return None;
        };
        let current_victim = self.eviction.current_victim;
        let evicted = self.pop_oldest(victim)?;
        self.eviction.current_victim = current_victim;
        self.evicted += 1;
        let now = self.eviction.newest_accepted_at;
        self.eviction.last_evicted_at.insert(victim, now);
        Some(evicted)
    }

    pub(in crate::wal) fn evicted_since(&self, since: Millis) -> impl Iterator<Item = u32> {
        let all = self.eviction.last_evicted_at.iter();
        all.filter_map(move |(ingestor, at)| (*at >= since).then_some(*ingestor))
    }

    fn ingestor_to_evict(&mut self, tenants: &Tenants) -> Option<u32> {
        if let Some((victim, keys_left)) = &mut self.eviction.current_victim
            && *keys_left > 0
            && self.by_ingestor.contains_key(victim)
        {
            *keys_left -= 1;
            return Some(*victim);
        }
        let ingestors = self.by_ingestor.keys().copied();
        let ingestors = ingestors.filter(|it| !self.eviction.subscribers.contains(it));
        let mut keys_by_tenant: HashMap<&str, usize> = HashMap::new();
        for ingestor in ingestors.clone() {
            if let Some(tenant) = tenants.tenant_of(ingestor) {
                *keys_by_tenant.entry(tenant).or_default() += self.count_of(ingestor);
            }
        }
        let tenant_keys = |ingestor| keys_by_tenant.get(tenants.tenant_of(ingestor)?).copied();
        let candidates = ingestors.map(|ingestor| {
            let own_keys = self.count_of(ingestor);
            (
                tenant_keys(ingestor).unwrap_or(own_keys),
                own_keys,
                ingestor,
            )
        });
        let (total_keys, _, victim) = candidates.max()?;
        self.eviction.current_victim = Some((victim, total_keys / KEYS_PER_REUSE));
        Some(victim)
    }
}
