//! Compares the Observations that are due with the Jobs that their rule has started, by the marks on those Jobs.

use api::{
    annotations::{KEY_LABEL, KEYED_BY_LABEL, RECEIVED_AT, RECORD, SUPERSEDES},
    rule::debounce::WaitingObservation,
};
use base::{Millis, planted};
use serde_json::Value;

use super::order::Order;
use crate::{rules::MAX_AGE, steps::parse_time};

/// Gives a Job the labels by which its key finds it, and the annotations by which it is ordered.
pub fn mark_job(job: &mut Value, waiting: &WaitingObservation) {
    let supersedes = waiting.supersedes.to_string();
    for (field, name, text) in [
        ("/metadata/labels", KEY_LABEL, Some(&waiting.key)),
        ("/metadata/labels", KEYED_BY_LABEL, Some(&waiting.keyed_by)),
        (
            "/metadata/annotations",
            RECEIVED_AT,
            waiting.received_at.as_ref(),
        ),
        ("/metadata/annotations", RECORD, waiting.record.as_ref()),
        ("/metadata/annotations", SUPERSEDES, Some(&supersedes)),
    ] {
        if let (Some(Value::Object(texts)), Some(text)) = (job.pointer_mut(field), text) {
            texts.insert(name.to_owned(), text.as_str().into());
        }
    }
}

/// What a survey needs of a Job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedJob {
    /// Both are `None` if it was started without `debounce`.
    pub(super) key: Option<String>,
    pub(super) keyed_by: Option<String>,
    order: Order,
    created_at: Millis,
    pub(super) has_ended: bool,
}

impl StartedJob {
    #[must_use]
    pub fn new(job: &Value, has_ended: bool) -> Self {
        let text =
            |path: &str, name: &str| Some(job.pointer(path)?.get(name)?.as_str()?.to_owned());
        let annotation = |name| text("/metadata/annotations", name);
        let name = text("/metadata", "name").unwrap_or_default();
        let created_at = text("/metadata", "creationTimestamp");
        Self {
            key: text("/metadata/labels", KEY_LABEL),
            keyed_by: text("/metadata/labels", KEYED_BY_LABEL),
            order: Order::new(
                annotation(RECEIVED_AT).as_ref(),
                annotation(RECORD).as_ref(),
                &name,
            ),
            created_at: parse_time(created_at.as_ref()).unwrap_or_default(),
            has_ended,
        }
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.order.job
    }

    #[must_use]
    pub const fn created_at(&self) -> Millis {
        self.created_at
    }
}

/// What to do with an Observation that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Start,
    /// Its Job exists. Whoever started it stopped before storing that.
    AlreadyStarted,
    /// A newer Observation of its key has a Job.
    Superseded,
    /// It arrived more than a day ago. Jobs stay only for a day, so a newer one's may be gone.
    TooOld,
}

/// An Observation that is due, with what the Jobs so far say of it.
#[derive(Debug)]
struct Candidate {
    waiting: WaitingObservation,
    order: Order,
    has_job: bool,
    has_newer_job: bool,
    predecessor: Option<StartedJob>,
}

impl Candidate {
    fn step(&self, now: Millis) -> Step {
        let is_too_old = self.order.received_at.plus(MAX_AGE) < now;
        if self.has_job {
            Step::AlreadyStarted
        } else if self.has_newer_job {
            Step::Superseded
        } else if is_too_old && !planted!(AgeIgnoresArrival) {
            Step::TooOld
        } else {
            Step::Start
        }
    }
}

/// One look at a rule's Jobs, for some keys of one keying. It keeps at most one Job for each key.
#[derive(Debug)]
pub struct Survey {
    candidates: Vec<Candidate>,
    /// The candidates' keying, if Jobs of another one, or without any, may still be running.
    pub(super) unsettled_keying: Option<String>,
    job_of_other_keying: Option<StartedJob>,
}

impl Survey {
    pub(super) fn new(
        due: impl Iterator<Item = WaitingObservation>,
        unsettled_keying: Option<String>,
    ) -> Self {
        let candidate = |waiting| Candidate {
            order: Order::of_waiting(&waiting),
            waiting,
            has_job: false,
            has_newer_job: false,
            predecessor: None,
        };
        Self {
            candidates: due.map(candidate).collect(),
            unsettled_keying,
            job_of_other_keying: None,
        }
    }

    pub(super) const fn has_keys(&self) -> bool {
        !self.candidates.is_empty()
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.candidates.iter().map(|it| it.waiting.key.as_str())
    }

    /// Returns the label selectors whose Jobs, among those of the rule, have to be added.
    #[must_use]
    pub fn selectors(&self) -> Vec<String> {
        let keys = self.keys().collect::<Vec<_>>().join(",");
        let others = self.unsettled_keying.iter();
        let others = others.map(|own| format!("{KEYED_BY_LABEL}!={own}"));
        others.chain([format!("{KEY_LABEL} in ({keys})")]).collect()
    }

    pub fn add(&mut self, job: &StartedJob) {
        if planted!(JobsNotListed) {
            return;
        }
        let is_of_other_keying =
            self.unsettled_keying.is_some() && job.keyed_by != self.unsettled_keying;
        if is_of_other_keying && !job.has_ended {
            self.job_of_other_keying.get_or_insert_with(|| job.clone());
        }
        for candidate in &mut self.candidates {
            candidate.has_job |= job.name() == candidate.waiting.job;
            if job.key.as_ref() == Some(&candidate.waiting.key) {
                candidate.has_newer_job |= job.order > candidate.order;
                if !job.has_ended {
                    candidate.predecessor.get_or_insert_with(|| job.clone());
                }
            }
        }
    }

    /// Returns the candidates' keying, if this survey has shown that no Job of another one is running.
    pub(super) fn only_running_keying(&self) -> Option<&str> {
        let keying = self.unsettled_keying.as_deref();
        keying.filter(|_| self.job_of_other_keying.is_none())
    }

    /// Returns each candidate with its step, and with an unfinished Job beside which it must not start.
    pub(super) fn into_steps(
        self,
        now: Millis,
    ) -> impl Iterator<Item = (WaitingObservation, Step, Option<StartedJob>)> {
        let other = self.job_of_other_keying;
        self.candidates.into_iter().map(move |it| {
            let step = it.step(now);
            (it.waiting, step, it.predecessor.or_else(|| other.clone()))
        })
    }
}
