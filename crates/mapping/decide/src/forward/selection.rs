//! Applies an entry's `when`, of which only `true` sends (ADR 0094).
//!
//! A copy on which it gives no answer is *withheld*: it is stored as a dead letter, with a header that says so. Every
//! way of sending it again asks the present `when` first.

use base::{
    Event, Letter,
    letter_kind::{WHEN_FAILED, WHEN_INVALID},
};
use cel::{Budget, Program, Scope, Value, Variable};

use super::{
    CompiledQueue, OPERATIONS_PER_EVENT, header, headers::INGESTOR_HEADER, inputs_of_copy,
    is_removed, to_bool, unsplit,
};

/// Marks a withheld copy. It outlasts the dead letter's reason, which `cancel` replaces.
pub const WITHHELD_HEADER: &str = "zen-withheld";

#[derive(Clone, Debug)]
pub(super) enum Selector {
    All,
    When(Program),
    /// The entry may be a publisher's, whose `when` has no say. So `false` is no answer either.
    InDoubt(Program),
    /// Has the reason why `when` doesn't compile.
    Invalid(String),
}

impl Selector {
    pub(super) fn of(when: Option<&str>) -> Self {
        match when.map(|text| Program::compile(text, Scope::REQUEST)) {
            None => Self::All,
            Some(Ok(program)) => Self::When(program),
            Some(Err(error)) => Self::Invalid(error.to_string()),
        }
    }

    pub(super) const fn program(&self) -> Option<&Program> {
        match self {
            Self::When(program) | Self::InDoubt(program) => Some(program),
            Self::All | Self::Invalid(_) => None,
        }
    }

    /// Returns whether an event is sent, or else the dead letter as which it is withheld.
    pub(super) fn select(
        &self,
        event: &Event,
        evaluate: impl FnOnce(&Program) -> Result<Value, String>,
    ) -> Result<bool, Letter> {
        let letter = |reason: &str, message| Letter {
            index: 0,
            reason: reason.into(),
            message,
        };
        let program = match self {
            Self::All => return Ok(true),
            Self::Invalid(why) => {
                return Err(letter(WHEN_INVALID, format!("it doesn't compile: {why}")));
            }
            Self::When(program) | Self::InDoubt(program) => program,
        };
        unsplit::check_when(program, event).map_err(|why| letter(WHEN_FAILED, why))?;
        match evaluate(program).and_then(to_bool) {
            Ok(false) if matches!(self, Self::InDoubt(_)) => {
                let why = "it is false, but the Destination couldn't be read, and has no use for it if it has subscribers";
                Err(letter(WHEN_INVALID, why.to_owned()))
            }
            Ok(is_selected) => Ok(is_selected),
            Err(why) => {
                let advice = when_advice(program).map(|it| format!(". If {it}"));
                Err(letter(WHEN_FAILED, why + &advice.unwrap_or_default()))
            }
        }
    }
}

/// Says how to read the first field of `body` without which an entry's `when` fails. It completes "If …".
#[must_use]
pub fn when_advice(when: &Program) -> Option<String> {
    let reads = when.unguarded_reads(|path| path.first() == Some(&"body"));
    let read = reads.first()?;
    Some(format!(
        "some events lack {}, write {}",
        read.field, read.guarded
    ))
}

/// Returns whether an entry's `when` is exactly `false`. Such an entry gets only what `resend --to` sends it.
#[must_use]
pub fn is_switched_off(when: &str) -> bool {
    when.trim() == "false"
}

pub(super) fn withhold(mut copy: Event) -> Event {
    copy.headers = copy.headers.with([(WITHHELD_HEADER, "true")]);
    copy
}

#[must_use]
pub fn is_withheld(copy: &Event) -> bool {
    header(copy, WITHHELD_HEADER).is_some()
}

/// Makes a withheld copy one that is sent.
pub fn release(copy: &mut Event) {
    copy.headers = copy.headers.without(WITHHELD_HEADER);
}

/// Returns whether an expression may read a header that a copy lacks, or has with a value of ours.
fn needs_senders_headers(when: &Program) -> bool {
    [Variable::Headers, Variable::HeaderValues]
        .into_iter()
        .any(|variable| {
            let names = when.keys_used(variable);
            names.is_none_or(|names| names.iter().any(|name| is_removed(name)))
        })
}

impl CompiledQueue {
    #[must_use]
    pub const fn has_invalid_when(&self) -> bool {
        matches!(self.when, Selector::Invalid(_))
    }

    /// Returns the same queue, which takes every event whatever its `when` says.
    #[must_use]
    pub fn unfiltered(&self) -> Self {
        Self {
            when: Selector::All,
            ..self.clone()
        }
    }

    /// Returns the same queue, which also withholds the events for which its `when` is false.
    #[must_use]
    pub fn in_doubt(&self) -> Self {
        let when = self.when.program().cloned();
        Self {
            when: when.map_or_else(|| self.when.clone(), Selector::InDoubt),
            ..self.clone()
        }
    }

    /// Returns whether this entry selects a withheld copy now, or why it still gives no answer.
    pub fn reconsider(&self, copy: &Event) -> Result<bool, String> {
        let (owner, name) = (&self.spec.ingestor, self.destination());
        let own = format!("{}/{}", owner.namespace, owner.name);
        // Another Ingestor may send all of its events there. That says nothing about this one.
        if matches!(self.when, Selector::All) && header(copy, INGESTOR_HEADER) != Some(&own) {
            return Err(format!(
                "it is another Ingestor's event, and {own} has no `when` for {name} that could select it"
            ));
        }
        if self.when.program().is_some_and(needs_senders_headers) {
            return Err(format!(
                "`when` of {name} reads a header that isn't forwarded, and that only the history has: use `zen-fabric resend --failed`"
            ));
        }
        let evaluate = |when: &Program| {
            let inputs = inputs_of_copy(copy, when.uses())?;
            let value = when.evaluate(&inputs, &mut Budget::new(OPERATIONS_PER_EVENT));
            value.map_err(|fault| fault.to_string())
        };
        let selected = self.when.select(copy, evaluate);
        selected.map_err(|letter| format!("`when` of {name} still fails: {}", letter.message))
    }
}

#[cfg(test)]
mod tests {
    use api::decision::{Identity, QueueEntry};
    use base::{IngestorUid, Millis, Origin, PackedHeaders, PayloadDigest, SpecDigest};

    use super::*;
    use crate::forward::copies;

    fn queue(ingestor: &str, when: Option<&str>) -> CompiledQueue {
        let ingestor = Identity {
            uid: "1".into(),
            namespace: "shop".into(),
            namespace_uid: "2".into(),
            name: ingestor.into(),
        };
        let entry = QueueEntry {
            destination: "partner".into(),
            when: when.map(str::to_owned),
            key: None,
        };
        CompiledQueue::with_any_when(ingestor, entry).unwrap()
    }

    fn event() -> Event {
        let headers = [
            ("content-type", "application/json"),
            ("x-kind", "push"),
            ("x-real-ip", "192.0.2.1"),
        ];
        Event {
            ingestor: IngestorUid("1".into()),
            spec: SpecDigest([0; 32]),
            event_id: "evt".into(),
            key: None,
            payload: PayloadDigest([0; 32]),
            accepted_at: Millis(0),
            origin: Origin::Request,
            traceparent: None,
            headers: PackedHeaders::new(&headers),
            query: "tenant=a".into(),
            body: r#"{"id": 1}"#.into(),
        }
    }

    #[test]
    fn only_true_sends() {
        let fate = |queue: CompiledQueue| {
            let copies = copies(&[queue], &event());
            assert!(copies.withheld.iter().all(|(copy, _)| is_withheld(copy)));
            assert!(!copies.events.iter().any(is_withheld));
            let reasons = copies.withheld.iter().map(|(_, it)| it.reason.to_string());
            (copies.events.len(), reasons.collect::<String>())
        };
        for (when, sent, reason) in [
            ("body.id == 1", 1, ""),
            ("body.id == 2", 0, ""),
            ("body.partner == 'acme'", 0, WHEN_FAILED),
            ("body.id", 0, WHEN_FAILED),
            ("body.id = 1", 0, WHEN_INVALID),
        ] {
            let queue = queue("stripe", Some(when));
            let restarted = CompiledQueue::from_stored(&queue.text).unwrap();
            assert_eq!(fate(queue), (sent, reason.to_owned()), "{when}");
            assert_eq!(fate(restarted), (sent, reason.to_owned()), "{when}");
        }
        let in_doubt = |when| fate(queue("stripe", Some(when)).in_doubt());
        assert_eq!(in_doubt("body.id == 1"), (1, String::new()));
        assert_eq!(in_doubt("body.id == 2"), (0, WHEN_INVALID.to_owned()));
    }

    #[test]
    fn a_withheld_copy_needs_an_answer_from_what_it_has() {
        let mut withheld =
            copies(&[queue("stripe", Some("body.partner == 'acme'"))], &event()).withheld;
        let (copy, letter) = withheld.pop().unwrap();
        assert!(letter.message.contains("body.?partner.orValue('')"));
        for (ingestor, when, answer) in [
            ("stripe", Some("body.partner == 'acme'"), None),
            ("stripe", Some("body.id = 1"), None),
            (
                "stripe",
                Some("body.?partner.orValue('') == 'acme'"),
                Some(false),
            ),
            (
                "stripe",
                Some("headers['x-kind'] == 'push' && query.tenant == 'a'"),
                Some(true),
            ),
            ("stripe", Some("'x-kind' in headers"), Some(true)),
            ("stripe", Some("!('x-real-ip' in headers)"), None),
            (
                "stripe",
                Some("headers.all(name, name != 'x-real-ip')"),
                None,
            ),
            ("stripe", None, Some(true)),
            ("renamed", Some("body.id == 1"), Some(true)),
            ("github", None, None),
        ] {
            let reconsidered = queue(ingestor, when).reconsider(&copy);
            assert_eq!(reconsidered.ok(), answer, "{ingestor}: {when:?}");
        }
    }
}
