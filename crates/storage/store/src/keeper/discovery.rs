//! Finds the names of all journals, with as few listings as that allows.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use bytes::Bytes;

use crate::{
    context::Context,
    format::{HEADS, JOINED, journal_of_head},
    objects::Listed,
};

/// Time between two looks for new journals.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Longest time between two listings. They find a head that a person has put back.
const LIST_EVERY: Duration = Duration::from_mins(1);

/// Number of looks that list the heads after a journal was created. The first listing may lag.
const LISTINGS_AFTER_JOIN: u8 = 2;

pub(super) struct Discovery {
    heads: Vec<Listed>,
    /// The journals that have a head, or a cache on this gateway.
    pub(super) names: BTreeSet<String>,
    listed_at: Instant,
    looked_at: Instant,
    /// `names` has each journal that was created before this time.
    pub(super) complete_at: Instant,
    /// What [`JOINED`] had at the last look.
    joined: Option<Bytes>,
    owed_listings: u8,
}

impl Discovery {
    pub(super) async fn start(context: &Context) -> Self {
        let began_at = context.now();
        let heads = context.client.list(HEADS).await;
        Self {
            names: journal_names(context, &heads),
            heads,
            listed_at: context.now(),
            looked_at: context.now(),
            complete_at: began_at,
            joined: None,
            owed_listings: 0,
        }
    }

    /// Returns whether a journal that isn't named can be taken as absent.
    pub(super) fn is_fresh(&self, now: Instant) -> bool {
        now < self.listed_at + 2 * LOOK_EVERY
    }

    /// Looks for new journals if that is due. `needs_listing`: the caller waits for [`Discovery::is_fresh`].
    pub(super) async fn update(&mut self, context: &Context, needs_listing: bool) {
        let began_at = context.now();
        if began_at < self.looked_at + LOOK_EVERY {
            return;
        }
        let joined = context.client.try_get(JOINED).await;
        let is_unknown = joined.is_err();
        if let Ok(joined) = joined.map(|object| object.map(|it| it.bytes))
            && joined != self.joined
        {
            (self.joined, self.owed_listings) = (joined, LISTINGS_AFTER_JOIN);
        }
        let is_old = context.now() >= self.listed_at + LIST_EVERY;
        if needs_listing || is_unknown || is_old || self.owed_listings > 0 {
            let Ok(heads) = context.client.try_list(HEADS).await else {
                // The status shows the failure until a listing succeeds.
                self.owed_listings = self.owed_listings.max(1);
                return;
            };
            (self.heads, self.listed_at) = (heads, context.now());
            self.owed_listings = self.owed_listings.saturating_sub(1);
        }
        if self.owed_listings == 0 {
            self.complete_at = began_at;
        }
        (self.names, self.looked_at) = (journal_names(context, &self.heads), context.now());
    }
}

fn journal_names(context: &Context, heads: &[Listed]) -> BTreeSet<String> {
    let with_head = heads.iter().filter_map(|it| journal_of_head(&it.name));
    let with_head = with_head.map(str::to_owned);
    // A cache that isn't listed stays untouched, and the status reports the error.
    let cached = context.caches.journals().unwrap_or_default();
    with_head.chain(cached).collect()
}
