//! Reads many Destinations with one consistent list, as when a gateway starts.
//!
//! The watch's copies wouldn't do: a watch can lag, so they may belong to an earlier namespace of the same name.

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ListMeta;
use kube::{Resource as _, ResourceExt as _};
use serde::Deserialize;
use tracing::warn;

use super::{ObjectName, ObjectReader, Reading, Slot, without_managed_fields};
use api::Destination;
use ops::kube::{
    call::{self, Call},
    failure::{Cause, Verb},
};

/// Number of Destinations that must be read at once before a list is used. A list also has all the others.
const LIST_FROM: usize = 16;

/// Wait before a list, so that it also serves the queues that are still opening.
const GATHER_FOR: Duration = Duration::from_millis(50);

/// Number of Destinations in a page. With their status and managed fields, that is about 1 MiB.
const PAGE_SIZE: usize = 250;

/// Largest page that is read. It allows 32 KiB for each Destination.
const MAX_PAGE_BYTES: usize = 8 << 20;

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    /// They are decoded one by one, so that one unreadable Destination doesn't fail the others.
    items: Vec<serde_json::Value>,
}

impl Slot<Destination> {
    /// Returns whether the Destination has no reading, or has changed since it was read.
    fn is_unread(&self) -> bool {
        let last = self.last.lock();
        last.as_ref()
            .is_none_or(|it| it.is_answer() && it.changes_before != self.changes.load(Relaxed))
    }

    /// Each change gets only one list. Otherwise each missing Destination would cause another.
    fn needs_list(&self) -> bool {
        self.is_unread() && *self.changes_at_list.lock() != Some(self.changes.load(Relaxed))
    }
}

impl ObjectReader<'_> {
    /// Fills `slot` and all other unread ones, if they are many. A Destination that the list doesn't provide stays
    /// unread, so that its own request tells its queue why.
    pub(super) async fn list_if_many_are_unread(&self, slot: &Slot<Destination>) {
        if !slot.is_unread() || !self.are_many(Slot::is_unread) {
            return;
        }
        let mut listing = Box::pin(async {
            let _turn = self.cache.list_turn.lock().await;
            if slot.needs_list() && self.are_many(Slot::needs_list) {
                tokio::time::sleep(GATHER_FOR).await;
                if let Err(cause) = self.list().await {
                    warn!(%cause, "Destinations can't be listed; each is read by itself");
                }
            }
        });
        // The limit includes the wait for the turn, so that lists that hang can't add up. It begins anew while pages
        // come: a request for each Destination would only make a busy API server slower.
        let listed_pages = || self.cache.listed_pages.load(Relaxed);
        loop {
            let pages_before = listed_pages();
            let waited = tokio::time::timeout(call::TIME_LIMIT, &mut listing).await;
            if waited.is_ok() || listed_pages() == pages_before {
                return;
            }
        }
    }

    fn is_in_scope(&self, (namespace, _): &ObjectName) -> bool {
        self.list_scope.is_none_or(|it| it == namespace.as_str())
    }

    fn are_many(&self, counts: fn(&Slot<Destination>) -> bool) -> bool {
        let slots = self.cache.destinations.0.lock();
        let counted = slots.iter().filter(|(name, slot)| {
            self.is_in_scope(name) && slot.upgrade().is_some_and(|it| counts(&it))
        });
        counted.take(LIST_FROM).count() == LIST_FROM
    }

    async fn list(&self) -> Result<(), Cause> {
        let slots = self.cache.destinations.in_use();
        let mut wanted = BTreeMap::new();
        for (name, slot) in &slots {
            if !self.is_in_scope(name) || !slot.needs_list() {
                continue;
            }
            let changes_before = slot.changes.load(Relaxed);
            *slot.changes_at_list.lock() = Some(changes_before);
            if let Ok(turn) = slot.read_turn.try_lock()
                && slot.is_unread()
            {
                // Without a reading, whatever the watch reports during the list counts as a change.
                *slot.last.lock() = None;
                wanted.insert(name.clone(), (slot, changes_before, turn));
            }
        }
        // All pages show the state at the time of the first.
        let began_at = self.clock.instant();
        let mut continue_token = String::new();
        while !wanted.is_empty() {
            let page = self.page(&continue_token).await?;
            self.cache.listed_pages.fetch_add(1, Relaxed);
            let ended_at = self.clock.instant();
            for item in page.items {
                let Ok(found) = serde_json::from_value::<Destination>(item) else {
                    continue;
                };
                let name = (found.namespace().unwrap_or_default(), found.name_any());
                if let Some((slot, changes_before, _turn)) = wanted.remove(&name) {
                    *slot.last.lock() = Some(Reading {
                        result: Ok(Arc::new(without_managed_fields(found))),
                        changes_before,
                        began_at,
                        ended_at,
                        forbidden_since: None,
                    });
                }
            }
            continue_token = page.metadata.continue_.unwrap_or_default();
            if continue_token.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// The request names no `resourceVersion`, which makes the list consistent.
    async fn page(&self, continue_token: &str) -> Result<Page, Cause> {
        let path = Destination::url_path(&(), self.list_scope);
        let mut uri = format!("{path}?limit={PAGE_SIZE}");
        if !continue_token.is_empty() {
            uri.push_str("&continue=");
            uri.extend(continue_token.bytes().map(call::percent));
        }
        let request = Call::new(Verb::List, "Destinations", uri);
        let (head, body) = call::begin(self.client, &request, &[]).await?.into_parts();
        let Some(body) = call::read_within(body, MAX_PAGE_BYTES).await? else {
            let why = format!("a page has more than {MAX_PAGE_BYTES} bytes");
            return Err(Cause::Garbled(why));
        };
        if !head.status.is_success() {
            return Err(Cause::from_answer(head.status.as_u16(), None, &body));
        }
        serde_json::from_slice(&body).map_err(|error| Cause::Garbled(error.to_string()))
    }
}
