//! Wraps a journal under test in the steps that most cases take.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;

use super::{
    Access, AppendResult, DAY, Limits, Storage, accepted, claim_all, keyed, spec_digest, spec_text,
    uid,
};
use crate::{AppendError, Journal, Subscription, Tally, port::Intake, subscriber};
use base::{
    Epoch, Event, Holder, IngestorUid, Origin, PackedHeaders, PayloadDigest, RecordId,
    time::Clock as _,
};

/// A journal under test, with helpers for what most test cases do.
#[derive(Debug)]
pub(super) struct Bench<'a> {
    pub(super) storage: &'a dyn Storage,
    limits: Limits,
    /// `None` only between a power cut and the next start.
    pub(super) journal: Option<Arc<dyn Journal>>,
    access: OnceCell<Access>,
}

impl<'a> Bench<'a> {
    pub(super) fn new(storage: &'a dyn Storage) -> Self {
        Self::with(storage, Limits::default())
    }

    pub(super) fn with(storage: &'a dyn Storage, limits: Limits) -> Self {
        Self {
            storage,
            limits,
            journal: Some(storage.open(limits)),
            access: OnceCell::new(),
        }
    }

    pub(super) fn journal(&self) -> &dyn Journal {
        self.journal.as_deref().unwrap()
    }

    /// Simulates a power cut, and opens the journal again.
    pub(super) fn crash(&mut self) {
        self.storage.cut_power();
        self.access = OnceCell::new();
        self.journal = None;
        self.journal = Some(self.storage.open(self.limits));
    }

    pub(super) async fn access(&self) -> &Access {
        let journal = || Arc::clone(self.journal.as_ref().unwrap());
        self.access
            .get_or_init(|| self.storage.access(journal()))
            .await
    }

    pub(super) async fn intake(&self) -> &dyn Intake {
        &*self.access().await.intake
    }

    pub(super) async fn highest_epoch(&self) -> Epoch {
        self.access().await.subscriptions.highest_epoch().await
    }

    /// Returns the Ingestor `name`, after storing its decision spec.
    pub(super) async fn ingestor(&self, name: &str) -> IngestorUid {
        let ingestor = uid(name);
        let text = spec_text(&ingestor).into();
        self.journal().put_spec(&ingestor, text).await.unwrap();
        ingestor
    }

    pub(super) fn event(&self, ingestor: &IngestorUid, body: &str) -> Event {
        Event {
            ingestor: ingestor.clone(),
            spec: spec_digest(ingestor),
            event_id: format!("id-{body:.40}").into(),
            key: None,
            payload: PayloadDigest(Sha256::digest(body).into()),
            accepted_at: self.storage.clock().now(),
            origin: Origin::Request,
            traceparent: Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into()),
            headers: PackedHeaders::new(&[("x-event", "push"), ("x-event", "again")]),
            query: "a=b&c=".into(),
            body: Bytes::copy_from_slice(body.as_bytes()),
        }
    }

    pub(super) async fn try_append(&self, ingestor: &IngestorUid, body: &str) -> AppendResult {
        self.journal()
            .append(&self.event(ingestor, body).into(), None)
            .await
    }

    pub(super) async fn append(&self, ingestor: &IngestorUid, body: &str) -> RecordId {
        accepted(self.try_append(ingestor, body).await)
    }

    /// Appends `count` events whose bodies are the Ingestor's name and a number, from 0.
    pub(super) async fn append_many(&self, ingestor: &IngestorUid, count: usize) -> Vec<RecordId> {
        let mut ids = Vec::new();
        for n in 0..count {
            ids.push(self.append(ingestor, &format!("{ingestor}{n}")).await);
        }
        ids
    }

    /// Appends events until the journal refuses one. Returns the ids of the others, and the refusal.
    pub(super) async fn fill(
        &self,
        ingestor: &IngestorUid,
        body: &str,
    ) -> (Vec<RecordId>, AppendError) {
        let mut ids = Vec::new();
        loop {
            match self.try_append(ingestor, body).await {
                Err(error) => return (ids, error),
                appended => ids.push(accepted(appended)),
            }
        }
    }

    /// Appends an event with an idempotency key that is remembered for a day.
    pub(super) async fn append_keyed(&self, ingestor: &IngestorUid, key: &str) -> AppendResult {
        let event = keyed(self.event(ingestor, "body"), key, DAY);
        self.journal().append(&event.into(), None).await
    }

    /// Opens a subscription to the journal for the core `holder`, which has claimed no buckets with it yet.
    pub(super) async fn open(&self, holder: &str) -> Arc<dyn Subscription> {
        let holder = Holder(holder.into());
        self.access().await.subscriptions.open(holder).await
    }

    /// Opens a core's subscription to the journal, and claims all buckets for it.
    pub(super) async fn subscribe(&self) -> Arc<dyn Subscription> {
        let subscription = self.open("core-0#1").await;
        claim_all(&*subscription, subscriber::everything()).await;
        subscription
    }

    /// Asserts the counts of an Ingestor's events.
    #[track_caller]
    pub(super) fn assert_counts<T: PartialEq + fmt::Debug>(
        &self,
        ingestor: &IngestorUid,
        counts: impl FnOnce(Tally) -> T,
        expected: T,
    ) {
        assert_eq!(counts(self.tally(ingestor)), expected);
    }

    pub(super) fn tally(&self, ingestor: &IngestorUid) -> Tally {
        let tally = self.journal().tally(ingestor);
        let ends = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
        let counted = ends + tally.damaged + tally.backlog;
        assert_eq!(tally.requests + tally.replays, counted, "{tally:?}");
        tally
    }
}
