//! Reads a list of objects page by page, and compares it with an earlier list to find deleted objects.

use super::{API_WAITS, Feed, MOST_BYTES, MOST_OBJECTS, Step};
use crate::{Ask, List, Missed, Now, Object, Page, WatchPosition, backoff, sweep::Sweep};

impl Feed {
    /// Prepares to read a new list of the followed objects. Forgets the comparison of the previous list with an
    /// earlier one, which was to find deleted objects.
    pub(super) fn reset_sweep(&mut self) {
        (self.sweep, self.compared, self.after) = (None, None, None);
    }

    /// Returns the request for the next page of the followed objects. If deleted objects are to be found, the pages
    /// of an earlier list are requested, too: objects that are only there were deleted.
    pub(super) fn next_page_request(&mut self, list: &List) -> Ask {
        let limit = self.limit;
        if self.following.deletions
            && list.token.is_none()
            && self.sweep.is_none()
            && let Some(above) = list.above
            && self.compared != Some(above)
        {
            self.sweep = Some(Sweep::new(above));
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
                token: sweep.token(),
            };
        }
        self.step = Step::AwaitsAnswer;
        let token = list.token.clone();
        Ask::Page { limit, token }
    }

    /// Processes a page of the list of objects. The API server's answer had this many `bytes`.
    pub fn on_page(&mut self, now: Now, page: Page, bytes: usize) {
        let Some(WatchPosition::Within(list)) = self.read.take() else {
            return;
        };
        self.adapt_page_size(&page, bytes);
        if list.token.is_none() {
            self.gap = false;
        }
        let gone = self
            .sweep
            .as_mut()
            .map(|sweep| sweep.add_current_page(&page));
        self.buffer_deletions(gone.unwrap_or_default());
        self.finish_sweep_if_done(now);
        let above = list.above;
        let is_new = |object: &Object| above.is_none_or(|above| object.version > above);
        let newer: Vec<Object> = page.objects.into_iter().filter(is_new).collect();
        if above.is_some() && !newer.is_empty() && !self.gap {
            self.gap = true;
            self.record_gap(now, Missed::Replaced);
        }
        for object in newer {
            self.buffer_object(object);
        }
        let first = list.first.unwrap_or(page.version);
        let is_last = page.next.is_none();
        let rest = WatchPosition::Within(List {
            first: Some(first),
            token: page.next,
            ..list
        });
        match (&self.sweep, is_last) {
            (None, true) => self.advance_to(now, WatchPosition::After(first)),
            (None, false) => self.advance_to(now, rest),
            (Some(_), _) => {
                self.after = is_last.then_some(WatchPosition::After(first));
                self.read = Some(rest);
            }
        }
    }

    /// Processes a page of an earlier list of the followed objects, which the API server still had. It is compared
    /// with the current list: objects that are missing there were deleted. `bytes` is the size of the API server's
    /// answer.
    pub fn on_earlier_page(&mut self, now: Now, page: Page, bytes: usize) {
        self.adapt_page_size(&page, bytes);
        let gone = self
            .sweep
            .as_mut()
            .map(|sweep| sweep.add_earlier_page(page));
        self.buffer_deletions(gone.unwrap_or_default());
        self.finish_sweep_if_done(now);
        self.finish_list_if_done(now);
    }

    /// Gives up the search for deleted objects. It compares an earlier list of the objects with the current one,
    /// and the API server doesn't have the earlier one any more. Records that events about deletions may be
    /// missing.
    pub(super) fn abandon_sweep(&mut self, now: Now) {
        self.record_gap(now, Missed::Deletions);
        self.compared = self.sweep.take().map(|sweep| sweep.version);
        self.step = Step::Continue;
        self.finish_list_if_done(now);
    }

    /// Handles an answer that the API server doesn't have a requested version or list any more. If the answer has a
    /// `token`, the list goes on with it. Otherwise the source lists all objects again, and takes those that have
    /// changed since the forgotten version.
    pub(super) fn on_version_expired(&mut self, now: Now, token: Option<Box<str>>, jitter: f64) {
        let goes_on = token.is_some();
        let list = match self.read.take() {
            Some(WatchPosition::Within(list)) => List {
                first: list.first.filter(|_| goes_on),
                token,
                ..list
            },
            Some(WatchPosition::After(version)) => List {
                above: Some(version),
                ..List::default()
            },
            None => List::default(),
        };
        if goes_on && self.sweep.is_some() {
            self.read = Some(WatchPosition::Within(list));
        } else {
            self.reset_sweep();
            self.advance_to(now, WatchPosition::Within(list));
        }
        self.step = Step::Continue;
        if !goes_on {
            self.forgotten = self.forgotten.saturating_add(1);
        }
        // The second time in a row: the server forgets versions faster than it lists the objects.
        if self.forgotten > 1 {
            let wait = backoff(self.forgotten, API_WAITS, jitter);
            self.step = Step::Waits(now.instant + wait);
        }
    }

    /// Sets how many objects to request with the next page of a list, by the size of the objects in this page.
    fn adapt_page_size(&mut self, page: &Page, bytes: usize) {
        (self.failures, self.trouble) = (0, None);
        self.step = Step::Continue;
        if !page.objects.is_empty() {
            let each = (bytes / page.objects.len()).max(1);
            self.limit = (MOST_BYTES / each).clamp(1, MOST_OBJECTS);
        }
    }

    fn buffer_deletions(&mut self, objects: Vec<Object>) {
        for object in objects {
            let gone = true;
            self.buffer_object(Object { gone, ..object });
        }
    }

    /// Ends the search for deleted objects once an earlier list is fully compared with the current one. If another
    /// core had followed the objects up to the earlier list, records that deletions may be missing: that core may
    /// have reported objects that were created after the earlier list and deleted before the current one, so that
    /// neither has them.
    fn finish_sweep_if_done(&mut self, now: Now) {
        let Some(sweep) = self.sweep.take_if(|sweep| sweep.is_over()) else {
            return;
        };
        self.compared = Some(sweep.version);
        let inherited = self.inherited.as_ref();
        if inherited.is_some_and(|place| place.newest() == sweep.version) {
            self.record_gap(now, Missed::Deletions);
        }
    }

    /// Follows the objects' changes from here on, once a list of them is read to its end and the search for deleted
    /// ones is over.
    fn finish_list_if_done(&mut self, now: Now) {
        if self.sweep.is_none()
            && let Some(after) = self.after.take()
        {
            self.advance_to(now, after);
        }
    }
}
