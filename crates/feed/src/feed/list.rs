//! Reads a list page by page. A deletion scan compares it with an old snapshot: objects only in that were deleted.

use super::{API_BACKOFF, Feed, MAX_BATCH_BYTES, MAX_BATCH_OBJECTS, Step};
use crate::{Ask, List, Missed, Now, Object, Page, WatchPosition, backoff, sweep::Sweep};

impl Feed {
    /// Discards the deletion scan, which finds deleted objects by comparing an old snapshot with the current list.
    pub(super) fn reset_sweep(&mut self) {
        (self.sweep, self.swept_version, self.position_after_sweep) = (None, None, None);
    }

    /// Returns the request for the next page of a list. If deletions become events, a relist also pages through a
    /// snapshot at the last synced `resourceVersion` (`ApiRequest::Past`), to find the objects deleted since.
    pub(super) fn next_page_request(&mut self, list: &List) -> Ask {
        let limit = self.page_limit;
        if self.settings.deletions
            && list.token.is_none()
            && self.sweep.is_none()
            && let Some(synced_version) = list.above
            && self.swept_version != Some(synced_version)
        {
            self.sweep = Some(Sweep::new(synced_version));
        }
        if let Some(sweep) = &self.sweep
            && sweep.needs_earlier_page()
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

    /// Buffers a list page's objects that changed after the last synced version, and advances to the next page, or to a
    /// watch `After` the version of the `first` page. During a deletion scan, the position isn't committed.
    pub fn on_page(&mut self, now: Now, page: Page, response_bytes: usize) {
        let Some(WatchPosition::Within(list)) = self.position.take() else {
            return;
        };
        self.on_page_received(&page, response_bytes);
        if list.token.is_none() {
            self.is_gap_recorded = false;
        }
        if let Some(sweep) = &mut self.sweep {
            let deleted = sweep.add_current_page(&page);
            self.buffer_deletions(deleted);
        }
        self.finish_sweep_if_done(now);
        let synced_version = list.above;
        let is_new = |object: &Object| {
            synced_version.is_none_or(|synced_version| object.version > synced_version)
        };
        let newer: Vec<Object> = page.objects.into_iter().filter(is_new).collect();
        if synced_version.is_some() && !newer.is_empty() && !self.is_gap_recorded {
            // A relist shows only each object's latest state, so intermediate versions may have been missed.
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
                self.position_after_sweep = is_last.then_some(WatchPosition::After(list_version));
                self.position = Some(next_page);
            }
        }
    }

    /// Compares a page of the snapshot at the last synced `resourceVersion` with the current list, to find deletions.
    pub fn on_earlier_page(&mut self, now: Now, page: Page, response_bytes: usize) {
        self.on_page_received(&page, response_bytes);
        if let Some(sweep) = &mut self.sweep {
            let deleted = sweep.add_earlier_page(page);
            self.buffer_deletions(deleted);
        }
        self.finish_sweep_if_done(now);
        self.finish_list_if_done(now);
    }

    /// Gives up the search for deleted objects, since the API server no longer serves the old snapshot. Reports that
    /// deletions may have been missed, marks the snapshot as scanned so that it isn't retried, and resumes the list.
    pub(super) fn abandon_sweep(&mut self, now: Now) {
        self.record_gap(now, Missed::Deletions);
        self.swept_version = self.sweep.take().map(|sweep| sweep.version);
        self.step = Step::Continue;
        self.finish_list_if_done(now);
    }

    /// Handles 410 Gone: continues the list if the answer has a `token` for that, and otherwise lists anew.
    pub(super) fn on_version_expired(&mut self, now: Now, token: Option<Box<str>>, jitter: f64) {
        let must_relist = token.is_none();
        let list = WatchPosition::list_after_expiry(self.position.take(), token);
        if must_relist {
            self.expirations = self.expirations.saturating_add(1);
        }
        if !must_relist && self.sweep.is_some() {
            // The position isn't committed while the deletion scan runs.
            self.position = Some(list);
        } else {
            self.reset_sweep();
            self.advance_to(now, list);
        }
        // A second relist in a row backs off: the server expires versions faster than the objects can be listed.
        self.step = if self.expirations > 1 {
            Step::Waiting(now.instant + backoff(self.expirations, API_BACKOFF, jitter))
        } else {
            Step::Continue
        };
    }

    /// Records that a page has arrived: clears the API errors, and sizes the next page by this page's objects.
    fn on_page_received(&mut self, page: &Page, response_bytes: usize) {
        (self.api_failures, self.api_trouble) = (0, None);
        self.step = Step::Continue;
        if !page.objects.is_empty() {
            let object_bytes = (response_bytes / page.objects.len()).max(1);
            self.page_limit = (MAX_BATCH_BYTES / object_bytes).clamp(1, MAX_BATCH_OBJECTS);
        }
    }

    fn buffer_deletions(&mut self, objects: Vec<Object>) {
        for mut object in objects {
            object.gone = true;
            self.buffer_object(object);
        }
    }

    /// Ends the deletion scan once the old snapshot is fully compared with the current list. If the snapshot is at the
    /// version where the previous core stopped, reports possibly missed deletions: that core may have sent objects that
    /// were created after the snapshot and are deleted by now. Those appear in neither list.
    fn finish_sweep_if_done(&mut self, now: Now) {
        let Some(sweep) = self.sweep.take_if(|sweep| sweep.is_done()) else {
            return;
        };
        self.swept_version = Some(sweep.version);
        let inherited = self.inherited_position.as_ref();
        if inherited.is_some_and(|position| position.newest_version() == sweep.version) {
            self.record_gap(now, Missed::Deletions);
        }
    }

    /// Advances to the start of the watch, which the list's last page has set, once the deletion scan is over too.
    fn finish_list_if_done(&mut self, now: Now) {
        if self.sweep.is_none()
            && let Some(position) = self.position_after_sweep.take()
        {
            self.advance_to(now, position);
        }
    }
}
