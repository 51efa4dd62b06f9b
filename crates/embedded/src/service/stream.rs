//! Sends the changes that a watch sees to its client, as a stream of lines.
//!
//! A watch has no buffer of its own. It reads the store's history at its own pace, as far as that
//! is durable. If a client is so slow that the history has moved on, its watch is told 410 and
//! closed. So a slow client costs nothing but its connection.

use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::Stream;
use serde_json::json;
use tokio::{
    sync::{OwnedSemaphorePermit, watch::Receiver},
    time::{Sleep, sleep},
};
use tokio_util::sync::CancellationToken;

use super::Api;
use crate::{
    refusal::Refusal,
    store::{EventType, Watch, WatchEvent},
    table,
    value::ValueExt as _,
    view::partial,
    wire::{ResponseForm, WatchRequest},
};

/// Maximum number of changes that a watch sends in one chunk. This bounds the memory of a chunk, and how long the
/// store is locked for it.
const BATCH: usize = 128;

/// How often a watch without changes is sent a bookmark with the current version, as
/// by the API server.
const BOOKMARK_EVERY: Duration = Duration::from_mins(1);

/// How many seconds a watch lasts if the client doesn't say: `--min-request-timeout`
/// of the API server.
const DEFAULT_TIMEOUT: u64 = 1800;

/// Maximum timeout of a watch that a client may ask for, in seconds: a day, so that sums of times stay in range.
const MAX_TIMEOUT: u64 = 86_400;

/// Time before the end of a watch at which it sends its last bookmark, from which the client's next watch can go
/// on.
const LAST_BOOKMARK: Duration = Duration::from_secs(2);

/// First thing that a watch sends to the client.
pub(super) enum Begin {
    /// The watch begins with the changes after this `resourceVersion`.
    After(u64),
    /// The watch begins with these objects, which existed at this `resourceVersion`.
    Present(Vec<Bytes>, u64),
    /// The watch is refused. It sends the error as a watch event and ends.
    Refused(Refusal),
}

/// Returns the watch's answer to the client as a stream: one line for each change, and several lines in each chunk.
pub(super) fn events(
    api: Arc<Api>,
    watch: Watch,
    begin: Begin,
    ask: &WatchRequest,
    shown: ResponseForm,
    permit: OwnedSemaphorePermit,
) -> impl Stream<Item = Bytes> + Send + use<> {
    let (initial, bookmarks) = (ask.initial, ask.bookmarks);
    let mut timers = Timers::new(ask.timeout);
    async_stream::stream! {
        let _permit = permit;
        let mut lines = Lines { watch, shown, first: true, now: api.clock.now() };
        let mut bell = api.bells.listen(&lines.watch.kind().shelf, &lines.watch.scope());
        let mut cursor = match begin {
            Begin::After(version) => version,
            Begin::Refused(refusal) => {
                yield error(&refusal);
                return;
            }
            Begin::Present(objects, version) => {
                // Wait until a crash can't take back what was read.
                if api.wait_durable(version).await.is_err() {
                    return;
                }
                for chunk in objects.chunks(BATCH) {
                    yield lines.present(chunk);
                }
                if initial {
                    yield lines.bookmark(version, true);
                }
                version
            }
        };
        // If set, a bookmark is sent once all changes are sent.
        let mut bookmark_due = false;
        loop {
            bell.rung.mark_unchanged();
            lines.now = api.clock.now();
            match next(&api, &lines.watch, cursor) {
                Ok(Next { seen, upto, current }) => {
                    cursor = upto;
                    if !seen.is_empty() {
                        yield lines.changes(&seen);
                    }
                    if seen.len() >= BATCH {
                        continue;
                    }
                    if !current {
                        return;
                    }
                }
                Err(refusal) => {
                    yield error(&refusal);
                    return;
                }
            }
            if std::mem::take(&mut bookmark_due) && bookmarks {
                yield lines.bookmark(cursor, false);
            }
            match timers.wait(&mut bell.rung, &api.stop).await {
                Woken::Changed => {}
                Woken::Tick => bookmark_due = true,
                Woken::Over => return,
            }
        }
    }
}

/// Times at which a watch must send something or end although no object has changed.
struct Timers {
    end: Pin<Box<Sleep>>,
    /// When to send the last bookmark; `None` once it is sent, or if the watch is
    /// too short for one.
    last: Option<Pin<Box<Sleep>>>,
    tick: Pin<Box<Sleep>>,
}

enum Woken {
    Changed,
    Tick,
    Over,
}

impl Timers {
    fn new(timeout: Option<u64>) -> Self {
        let lasts = Duration::from_secs(timeout.unwrap_or(DEFAULT_TIMEOUT).clamp(1, MAX_TIMEOUT));
        let before = lasts
            .checked_sub(LAST_BOOKMARK)
            .filter(|before| !before.is_zero());
        Self {
            end: Box::pin(sleep(lasts)),
            last: before.map(|before| Box::pin(sleep(before))),
            tick: Box::pin(sleep(BOOKMARK_EVERY)),
        }
    }

    async fn wait(&mut self, bell: &mut Receiver<u64>, stop: &CancellationToken) -> Woken {
        let last = async {
            match &mut self.last {
                Some(last) => last.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => Woken::Over,
            () = &mut self.end => Woken::Over,
            rung = bell.changed() => if rung.is_ok() { Woken::Changed } else { Woken::Over },
            () = last => {
                self.last = None;
                Woken::Tick
            }
            () = &mut self.tick => {
                self.tick = Box::pin(sleep(BOOKMARK_EVERY));
                Woken::Tick
            }
        }
    }
}

struct Next {
    seen: Vec<WatchEvent>,
    upto: u64,
    /// True if the watched kind is still defined as it was when the watch began.
    current: bool,
}

/// Reads the next batch of durable changes for a watch, after the `resourceVersion` `cursor`.
fn next(api: &Api, watch: &Watch, cursor: u64) -> Result<Next, Refusal> {
    let durable = api.durable.load(Ordering::Acquire);
    let store = api.store.lock();
    let current = store.is_current(watch);
    let (seen, upto) = store.changes(watch, cursor, durable, BATCH)?;
    Ok(Next {
        seen,
        upto,
        current,
    })
}

fn error(refusal: &Refusal) -> Bytes {
    format!("{}\n", json!({"type": "ERROR", "object": refusal.status()})).into()
}

struct Lines {
    watch: Watch,
    shown: ResponseForm,
    /// True if the client hasn't been sent a table yet. Only the first table of a watch names the columns.
    first: bool,
    now: base::Millis,
}

impl Lines {
    fn present(&mut self, objects: &[Bytes]) -> Bytes {
        let seen: Vec<WatchEvent> = objects
            .iter()
            .map(|object| WatchEvent {
                what: EventType::Added,
                object: object.clone(),
            })
            .collect();
        self.changes(&seen)
    }

    /// Encodes watch events, one on each line.
    fn changes(&mut self, seen: &[WatchEvent]) -> Bytes {
        let mut chunk = Vec::with_capacity(seen.iter().map(|one| one.object.len() + 40).sum());
        for one in seen {
            let object = match self.shown {
                ResponseForm::Object | ResponseForm::Yaml => one.object.clone(),
                ResponseForm::Metadata => partial(&one.object).to_string().into(),
                ResponseForm::Table(rows) => {
                    table::of_change(self.watch.kind(), &one.object, rows, self.first, self.now)
                }
            };
            self.first = false;
            chunk.extend_from_slice(b"{\"type\":\"");
            chunk.extend_from_slice(one.what.name().as_bytes());
            chunk.extend_from_slice(b"\",\"object\":");
            chunk.extend_from_slice(&object);
            chunk.extend_from_slice(b"}\n");
        }
        chunk.into()
    }

    /// Encodes a `BOOKMARK` event. `initial_end` marks it as the end of the objects with which the watch began.
    fn bookmark(&mut self, version: u64, initial_end: bool) -> Bytes {
        let kind = self.watch.kind();
        let mut metadata =
            json!({"resourceVersion": version.to_string(), "creationTimestamp": null});
        if initial_end {
            metadata.set("annotations", json!({"k8s.io/initial-events-end": "true"}));
        }
        let object = match self.shown {
            ResponseForm::Object | ResponseForm::Yaml => {
                json!({"kind": kind.kind, "apiVersion": kind.api_version(), "metadata": metadata})
            }
            ResponseForm::Metadata => json!({"kind": "PartialObjectMetadata",
                "apiVersion": "meta.k8s.io/v1", "metadata": metadata}),
            ResponseForm::Table(_) => json!({"kind": "Table", "apiVersion": "meta.k8s.io/v1",
                "metadata": {"resourceVersion": version.to_string()}, "columnDefinitions": null,
                "rows": [{"cells": [], "object": {"kind": "PartialObjectMetadata",
                    "apiVersion": "meta.k8s.io/v1", "metadata": metadata}}]}),
        };
        format!("{}\n", json!({"type": "BOOKMARK", "object": object})).into()
    }
}
