//! Reads a list of objects page by page, and compares it with an earlier list to find deleted objects.

use super::{API_BACKOFF, Feed, MOST_BYTES, MOST_OBJECTS, Step};
use crate::{Ask, List, Missed, Now, Object, Page, WatchPosition, backoff, sweep::Sweep};

impl Feed {
    /// Prepares to read a new list of the followed objects. Forgets the comparison of the previous list with an
    /// earlier one, which was to find deleted objects.
    pub(super) fn reset_sweep(&mut self) {
        (self.sweep, self.swept_version, self.after_sweep) = (None, None, None);
    }

    /// Returns the request for the next page of the followed objects. If deleted objects are to be found, the pages
    /// of an earlier list are requested, too: objects that are only there were deleted.
    pub(super) fn next_page_request(&mut self, list: &List) -> Ask {
        let limit = self.page_limit;
        if self.following.deletions
            && list.token.is_none()
            && self.sweep.is_none()
            && let Some(synced_version) = list.above
            && self.swept_version != Some(synced_version)
        {
            self.sweep = Some(Sweep::new(synced_version));
        }
        if let Some(sweep) = self
            .sweep
            .as_ref()
            .filter(|sweep| sweep.needs_earlier_page())
        {
            self.step = Step::AwaitsEarlierPage;
            return Ask::Past {
                version: sweep.version,
                limit,
                token: sweep.earlier_token(),
            };
        }
        self.step = Step::AwaitsAnswer;
        let token = list.token.clone();
        Ask::Page { limit, token }
    }

    /// Processes a page of the list of objects. The API server's answer had this many `bytes`.
    pub fn on_page(&mut self, now: Now, page: Page, bytes: usize) {
        let Some(WatchPosition::Within(list)) = self.position.take() else {
            return;
        };
        self.adapt_page_size(&page, bytes);
        if list.token.is_none() {
            self.is_gap_recorded = false;
        }
        let deleted = self
            .sweep
            .as_mut()
            .map(|sweep| sweep.add_current_page(&page));
        self.buffer_deletions(deleted.unwrap_or_default());
        self.finish_sweep_if_done(now);
        let synced_version = list.above;
        let is_new = |object: &Object| {
            synced_version.is_none_or(|synced_version| object.version > synced_version)
        };
        let newer: Vec<Object> = page.objects.into_iter().filter(is_new).collect();
        if synced_version.is_some() && !newer.is_empty() && !self.is_gap_recorded {
            self.is_gap_recorded = true;
            self.record_gap(now, Missed::Replaced);
        }
        for object in newer {
            self.buffer_object(object);
        }
        let list_version = list.first.unwrap_or(page.version);
        let is_last = page.next.is_none();
        let next_page = WatchPosition::Within(List {
            first: Some(list_version),
            token: page.next,
            ..list
        });
        match (&self.sweep, is_last) {
            (None, true) => self.advance_to(now, WatchPosition::After(list_version)),
            (None, false) => self.advance_to(now, next_page),
            (Some(_), _) => {
                self.after_sweep = is_last.then_some(WatchPosition::After(list_version));
                self.position = Some(next_page);
            }
        }
    }

    /// Processes a page of an earlier list of the followed objects, which the API server still had. It is compared
    /// with the current list: objects that are missing there were deleted. `bytes` is the size of the API server's
    /// answer.
    pub fn on_earlier_page(&mut self, now: Now, page: Page, bytes: usize) {
        self.adapt_page_size(&page, bytes);
        let deleted = self
            .sweep
            .as_mut()
            .map(|sweep| sweep.add_earlier_page(page));
        self.buffer_deletions(deleted.unwrap_or_default());
        self.finish_sweep_if_done(now);
        self.finish_list_if_done(now);
    }

    /// Gives up the search for deleted objects. It compares an earlier list of the objects with the current one,
    /// and the API server doesn't have the earlier one any more. Records that events about deletions may be
    /// missing.
    pub(super) fn abandon_sweep(&mut self, now: Now) {
        self.record_gap(now, Missed::Deletions);
        self.swept_version = self.sweep.take().map(|sweep| sweep.version);
        self.step = Step::Continue;
        self.finish_list_if_done(now);
    }

    /// Handles an answer that the API server doesn't have a requested version or list any more. If the answer has a
    /// `token`, the list goes on with it. Otherwise the source lists all objects again, and takes those that have
    /// changed since the forgotten version.
    pub(super) fn on_version_expired(&mut self, now: Now, token: Option<Box<str>>, jitter: f64) {
        let can_continue = token.is_some();
        let list = match self.position.take() {
            Some(WatchPosition::Within(list)) => List {
                first: list.first.filter(|_| can_continue),
                token,
                ..list
            },
            Some(WatchPosition::After(version)) => List {
                above: Some(version),
                ..List::default()
            },
            None => List::default(),
        };
        if can_continue && self.sweep.is_some() {
            self.position = Some(WatchPosition::Within(list));
        } else {
            self.reset_sweep();
            self.advance_to(now, WatchPosition::Within(list));
        }
        self.step = Step::Continue;
        if !can_continue {
            self.expirations = self.expirations.saturating_add(1);
        }
        // The second time in a row: the server forgets versions faster than it lists the objects.
        if self.expirations > 1 {
            let wait = backoff(self.expirations, API_BACKOFF, jitter);
            self.step = Step::Waiting(now.instant + wait);
        }
    }

    /// Sets how many objects to request with the next page of a list, by the size of the objects in this page.
    fn adapt_page_size(&mut self, page: &Page, bytes: usize) {
        (self.api_failures, self.api_trouble) = (0, None);
        self.step = Step::Continue;
        if !page.objects.is_empty() {
            let object_bytes = (bytes / page.objects.len()).max(1);
            self.page_limit = (MOST_BYTES / object_bytes).clamp(1, MOST_OBJECTS);
        }
    }

    fn buffer_deletions(&mut self, objects: Vec<Object>) {
        for object in objects {
            let deleted = true;
            self.buffer_object(Object {
                gone: deleted,
                ..object
            });
        }
    }

    /// Ends the search for deleted objects once an earlier list is fully compared with the current one. If another
    /// core had followed the objects up to the earlier list, records that deletions may be missing: that core may
    /// have reported objects that were created after the earlier list and deleted before the current one, so that
    /// neither has them.
    fn finish_sweep_if_done(&mut self, now: Now) {
        let Some(sweep) = self.sweep.take_if(|sweep| sweep.is_done()) else {
            return;
        };
        self.swept_version = Some(sweep.version);
        let inherited = self.inherited_position.as_ref();
        if inherited.is_some_and(|position| position.newest() == sweep.version) {
            self.record_gap(now, Missed::Deletions);
        }
    }

    /// Follows the objects' changes from here on, once a list of them is read to its end and the search for deleted
    /// ones is over.
    fn finish_list_if_done(&mut self, now: Now) {
        if self.sweep.is_none()
            && let Some(position) = self.after_sweep.take()
        {
            self.advance_to(now, position);
        }
    }
}
