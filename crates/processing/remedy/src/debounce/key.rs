//! Computes an Observation's key. The key is a sender's text, so only its hash reaches a label or a status.

use std::time::Duration;

use api::{
    Observation, ObservationSpec,
    annotations::{RECORD, record_numbers},
    duration,
    limits::LABEL,
    rule::debounce::{Debounce, PERIOD, WaitingObservation},
};
use base::text::hex_of_first;
use cel::{Budget, Program, Value};
use delivery::event_inputs;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use crate::cause;

/// Length of a key's hash. A sender must not be able to find two keys that share one.
const KEY_HASH_BYTES: usize = 16;

/// Length of an expression's hash. It only has to tell the few expressions of one rule apart.
const EXPRESSION_HASH_BYTES: usize = 8;

/// The first Unix second that the CRD refuses as a time.
const YEAR_3000: i64 = 32_503_680_000;

/// A rule's compiled `debounce`.
#[derive(Clone, Debug)]
pub struct Keying {
    /// `None`: the key is the Observation's `resource`.
    program: Option<Program>,
    expression_hash: String,
    period: Duration,
}

impl Keying {
    /// `program` is the compiled `debounce.key`.
    pub(crate) fn new(debounce: &Debounce, program: Option<Program>) -> Self {
        let expression = Sha256::digest(debounce.key.as_deref().unwrap_or_default());
        Self {
            program,
            expression_hash: hex_of_first(EXPRESSION_HASH_BYTES, &expression),
            // The CRD admits no other period.
            period: duration::parse_within(&debounce.period, &PERIOD)
                .unwrap_or_else(|_| *PERIOD.start()),
        }
    }

    #[must_use]
    pub const fn period(&self) -> Duration {
        self.period
    }

    /// Returns an Observation's key, as JSON.
    ///
    /// # Errors
    /// The expression fails, or gives no value.
    pub fn key(&self, observation: &ObservationSpec) -> Result<String, String> {
        const FIELD: &str = "action.run.debounce.key";
        let Some(program) = &self.program else {
            return Ok(serde_json::json!(observation.resource).to_string());
        };
        let value = program.evaluate(&event_inputs(observation), &mut Budget::default());
        let value = value.map_err(|fault| format!("{FIELD}: {fault}"))?;
        // Otherwise a misspelt field would let all Observations supersede each other, and nobody would notice.
        if matches!(value.content(), Value::Null) {
            return Err(format!("{FIELD} gave no value: add one with orValue"));
        }
        let json = cel::json_text(value.content(), &mut Budget::for_output());
        json.map_err(|fault| format!("{FIELD} can't be written as JSON: {fault}"))
    }

    /// Returns the entry of `status.waiting` for an Observation whose Job would have the name `job`.
    ///
    /// # Errors
    /// It has no key, as in [`Self::key`].
    pub fn waiting(
        &self,
        observation: &Observation,
        job: String,
    ) -> Result<WaitingObservation, String> {
        let key = Sha256::new()
            .chain_update(&self.expression_hash)
            .chain_update(self.key(&observation.spec)?);
        let meta = &observation.metadata;
        let received_at = cause::reopened_at(observation)
            .or_else(|| cause::received_at(&meta.annotations))
            .unwrap_or_else(|| cause::observed_at(observation));
        // Anybody who may write Observations can choose these texts, and a status that the CRD refuses stops the rule.
        let received_at = Timestamp::from_millisecond(received_at.0).ok();
        let received_at = received_at.filter(|at| (0..YEAR_3000).contains(&at.as_second()));
        let record = meta.annotations.as_ref().and_then(|it| it.get(RECORD));
        let record = record.filter(|it| it.len() <= LABEL && record_numbers(it).is_some());
        Ok(WaitingObservation {
            key: hex_of_first(KEY_HASH_BYTES, &key.finalize()),
            keyed_by: self.expression_hash.clone(),
            observation: meta.name.clone().unwrap_or_default(),
            job,
            received_at: received_at.map(|at| at.to_string()),
            record: record.cloned(),
            supersedes: 0,
            waits_for: None,
        })
    }
}
