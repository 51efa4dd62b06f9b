//! Reads a list page by page. A deletion scan compares it with an old snapshot: objects only in that were deleted.

use super::{API_BACKOFF, Feed, MAX_BATCH_BYTES, MAX_BATCH_OBJECTS, Step};
use crate::{
    ApiRequest, GapCause, ListPosition, Now, Object, Page, WatchPosition, backoff,
    sweep::DeletionScan,
};

impl Feed {
    /// Returns whether the next page is the first of its list.
    #[must_use]
    pub const fn awaits_first_page(&self) -> bool {
        matches!(&self.read_position, Some(WatchPosition::Within(list)) if list.token.is_none())
    }

    /// Records that the API server no longer had the versions that some changes have replaced.
    pub fn record_replaced_versions(&mut self, now: Now) {
        self.record_gap(now, GapCause::Replaced);
    }

    /// Discards the deletion scan, which finds deleted objects by comparing an old snapshot with the current list.
    pub(super) fn reset_deletion_scan(&mut self) {
        (self.deletion_scan, self.scanned_snapshot, self.watch_start) = (None, None, None);
    }

    /// Returns the request for the next page of a list. If deletions become events, a relist also pages through a
    /// snapshot at the last synced `resourceVersion` (`ApiRequest::Past`), to find the objects deleted since.
    pub(super) fn next_page_request(&mut self, list: &ListPosition) -> ApiRequest {
        let limit = self.page_limit;
        if self.settings.deletions
            && list.token.is_none()
            && self.deletion_scan.is_none()
            && let Some(synced_version) = list.above
            && self.scanned_snapshot != Some(synced_version)
        {
            self.deletion_scan = Some(DeletionScan::new(synced_version));
        }
        if let Some(scan) = &self.deletion_scan
            && scan.needs_snapshot_page()
        {
            self.step = Step::AwaitsSnapshotPage;
            return ApiRequest::Past {
                version: scan.snapshot_version,
                limit,
                token: scan.snapshot_token(),
            };
        }
        self.step = Step::AwaitsAnswer;
        let token = list.token.clone();
        ApiRequest::Page { limit, token }
    }

    /// Buffers a list page's objects that changed after the last synced version, and advances to the next page, or to a
    /// watch `After` the version of the `first` page. During a deletion scan, the position isn't committed.
    pub fn on_page(&mut self, now: Now, page: Page, response_bytes: usize) {
        let Some(WatchPosition::Within(list)) = self.read_position.take() else {
            return;
        };
        self.on_page_received(&page, response_bytes);
        if list.token.is_none() {
            self.is_gap_recorded = false;
        }
        if let Some(scan) = &mut self.deletion_scan {
            let deleted = scan.add_current_page(&page);
            self.buffer_deletions(deleted);
        }
        self.finish_deletion_scan_if_done(now);
        let synced_version = list.above;
        let is_new = |object: &Object| {
            synced_version.is_none_or(|synced_version| object.version > synced_version)
        };
        let newer: Vec<Object> = page.objects.into_iter().filter(is_new).collect();
        if synced_version.is_some() && !newer.is_empty() && !self.is_gap_recorded {
            // A relist shows only each object's latest state, so intermediate versions may have been missed.
            self.is_gap_recorded = true;
            self.record_gap(now, GapCause::Replaced);
        }
        for object in newer {
            self.buffer_object(object);
        }
        let list_version = list.first.unwrap_or(page.version);
        let is_last = page.next.is_none();
        let next_page = WatchPosition::Within(ListPosition {
            first: Some(list_version),
            token: page.next,
            ..list
        });
        match (&self.deletion_scan, is_last) {
            (None, true) => self.advance_to(now, WatchPosition::After(list_version)),
            (None, false) => self.advance_to(now, next_page),
            (Some(_), _) => {
                self.watch_start = is_last.then_some(WatchPosition::After(list_version));
                self.read_position = Some(next_page);
            }
        }
    }

    /// Compares a page of the snapshot at the last synced `resourceVersion` with the current list, to find deletions.
    pub fn on_snapshot_page(&mut self, now: Now, page: Page, response_bytes: usize) {
        self.on_page_received(&page, response_bytes);
        if let Some(scan) = &mut self.deletion_scan {
            let deleted = scan.add_snapshot_page(page);
            self.buffer_deletions(deleted);
        }
        self.finish_deletion_scan_if_done(now);
        self.finish_list_if_done(now);
    }

    /// Gives up the search for deleted objects, since the API server no longer serves the old snapshot. Reports that
    /// deletions may have been missed, marks the snapshot as scanned so that it isn't retried, and resumes the list.
    pub(super) fn abandon_deletion_scan(&mut self, now: Now) {
        self.record_gap(now, GapCause::Deletions);
        self.scanned_snapshot = self.deletion_scan.take().map(|scan| scan.snapshot_version);
        self.step = Step::ListOrWatch;
        self.finish_list_if_done(now);
    }

    /// Handles 410 Gone: continues the list if the answer has a `token` for that, and otherwise lists anew.
    pub(super) fn on_version_expired(&mut self, now: Now, token: Option<Box<str>>, jitter: f64) {
        let must_relist = token.is_none();
        let list = WatchPosition::list_after_expiry(self.read_position.take(), token);
        if must_relist {
            self.expirations = self.expirations.saturating_add(1);
        }
        if !must_relist && self.deletion_scan.is_some() {
            // The position isn't committed while the deletion scan runs.
            self.read_position = Some(list);
        } else {
            self.reset_deletion_scan();
            self.advance_to(now, list);
        }
        // A second relist in a row backs off: the server expires versions faster than the objects can be listed.
        self.step = if self.expirations > 1 {
            Step::Waiting(now.instant + backoff(self.expirations, API_BACKOFF, jitter))
        } else {
            Step::ListOrWatch
        };
    }

    /// Records that a page has arrived: clears the API errors, and sizes the next page by this page's objects.
    fn on_page_received(&mut self, page: &Page, response_bytes: usize) {
        (self.api_failures, self.api_error) = (0, None);
        self.step = Step::ListOrWatch;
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
    fn finish_deletion_scan_if_done(&mut self, now: Now) {
        let Some(scan) = self.deletion_scan.take_if(|scan| scan.is_done()) else {
            return;
        };
        self.scanned_snapshot = Some(scan.snapshot_version);
        let inherited = self.inherited_position.as_ref();
        if inherited.is_some_and(|position| position.newest_version() == scan.snapshot_version) {
            self.record_gap(now, GapCause::Deletions);
        }
    }

    /// Advances to the start of the watch, which the list's last page has set, once the deletion scan is over too.
    fn finish_list_if_done(&mut self, now: Now) {
        if self.deletion_scan.is_none()
            && let Some(position) = self.watch_start.take()
        {
            self.advance_to(now, position);
        }
    }
}
