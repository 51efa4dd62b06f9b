//! Makes and counts the writer's calls to the API server, and adapts the number of simultaneous writes to their results.

use std::time::Duration;

use kube::ResourceExt as _;

use super::{Writer, object};
use crate::queue::PendingItem;
use api::Observation;
use controllers::ObservationRoom as _;
use ops::kube::failure::{Cause, Failure, Verb};
use pacing::pace::Signal;
use resources::observations::Stored;

/// Longest pause of all writes after the API server answered 429. Priority and fairness asks for a second or so.
/// Longer waits apply to single Ingestors, so that one mistaken answer can't stop everything.
const MAX_PAUSE: Duration = Duration::from_secs(10);

impl Writer {
    /// Creates the Observation of an item, and counts it for the quota and metrics.
    pub(super) async fn store(
        &self,
        pending: &PendingItem,
        mut new: Observation,
    ) -> Result<Stored, Failure> {
        let (namespace, name) = (&*pending.home.namespace, pending.item.name.as_str());
        self.audience.record(&mut new).await;
        let request = self
            .observations
            .create_sized(namespace, name, object::to_json(&new));
        let (stored, bytes) = self.call(Verb::Create, request).await?;
        self.quota.record_created(namespace, bytes);
        self.record_latency(pending);
        Ok(stored)
    }

    /// Replaces an Observation. Fails with 409 if it has changed since it was read.
    pub(crate) async fn update(&self, mut changed: Observation) -> Result<(), Failure> {
        self.audience.record(&mut changed).await;
        let (namespace, name) = (changed.namespace().unwrap_or_default(), changed.name_any());
        let request = self
            .observations
            .update(&namespace, &name, object::update_body(changed));
        self.call(Verb::Update, request).await
    }

    /// Makes a call to the API server, and counts it. Its result affects how many writes may run at once.
    pub(crate) async fn call<T>(
        &self,
        verb: Verb,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let start = self.clock.instant();
        let outcome = call.await;
        let now = self.clock.instant();
        self.metrics.called(verb, &outcome);
        let took = now.saturating_duration_since(start);
        if let Some(signal) = load_signal(verb, &outcome, took).filter(|_| self.adapts_limiter) {
            self.limiter.learn(signal);
        }
        if let Err(failure) = &outcome
            && failure.cause.code() == Some(429)
        {
            let retry_after = failure.cause.retry_after().unwrap_or_default();
            let pause = retry_after.clamp(Duration::from_millis(100), MAX_PAUSE);
            self.limiter.pause(now + pause);
        }
        outcome
    }
}

/// Returns what a call's result says about the API server's load, if anything. Only calls for writes of Observations
/// count, since lists are always slow. A plain 500 says nothing: a webhook may fail for one object.
fn load_signal<T>(verb: Verb, outcome: &Result<T, Failure>, took: Duration) -> Option<Signal> {
    match verb {
        Verb::Create | Verb::Update | Verb::Get => {}
        Verb::DryRun | Verb::List | Verb::Patch | Verb::Delete => return None,
    }
    let Err(failure) = outcome else {
        return Some(Signal::Answered(took));
    };
    match &failure.cause {
        Cause::TimedOut(_) | Cause::Unreachable(_) => Some(Signal::Overloaded),
        Cause::Garbled(_) => None,
        Cause::Refused { code, .. } => match code {
            429 | 503 | 504 => Some(Signal::Overloaded),
            500..=599 => None,
            _ => Some(Signal::Answered(took)),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_event_writes_signal_load() {
        let slow = Duration::from_secs(2);
        let has_signal = |verb: &Verb| load_signal(*verb, &Ok(()), slow).is_some();
        let with_signal: Vec<_> = Verb::ALL.into_iter().filter(has_signal).collect();
        assert_eq!(with_signal, [Verb::Create, Verb::Get, Verb::Update]);
        let refused = Err::<(), _>(Failure {
            verb: Verb::List,
            object: "observations".into(),
            cause: Cause::from_answer(503, None, b""),
        });
        assert!(load_signal(Verb::List, &refused, slow).is_none());
        assert!(load_signal(Verb::Create, &refused, slow).is_some());
    }
}
