//! Decides how an entry of `output.destinations` is used while it doesn't compile, and says so. It does no I/O.

use api::{
    decision::{Identity, QueueEntry},
    ingestor::Forward,
};
use decide::{forward::CompiledQueue, pipeline::CompileError};
use reports::facts::Refusal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidEntry {
    pub(crate) written: QueueEntry,
    is_ordered: bool,
    /// Begins with the field's path.
    error: String,
}

impl InvalidEntry {
    pub(super) fn new(index: usize, entry: &Forward, error: &CompileError) -> Self {
        Self {
            written: entry.into(),
            is_ordered: entry.ordered,
            error: format!("output.destinations[{index}].{error}"),
        }
    }

    fn describe(&self, in_force: &[CompiledQueue]) -> String {
        let Self { written, error, .. } = self;
        let name = &written.destination;
        let Some(used) = in_force.iter().find(|it| it.destination() == name) else {
            return error.clone();
        };
        let (withholds, used) = (used.has_invalid_when(), &used.spec().forward);
        let lacks_key = written.key.is_some() && used.key.is_none();
        let order = if self.is_ordered {
            ", which can break their order"
        } else {
            ""
        };
        if withholds {
            format!(
                "{error}, so {name} gets no events. They become dead letters: correct it, and run `zen-fabric retry --failed`"
            )
        } else if lacks_key {
            format!("{error}, so {name} gets events without a key{order}")
        } else {
            format!("{error}, so the last valid version of {name} still applies")
        }
    }
}

/// Returns the errors of the entries, each with its effect in a journal that has these queues `in_force`.
pub(crate) fn refusal_of(entries: &[InvalidEntry], in_force: &[CompiledQueue]) -> Option<Refusal> {
    let messages: Vec<_> = entries.iter().map(|it| it.describe(in_force)).collect();
    (!messages.is_empty()).then(|| Refusal::Expression(messages.join("; ")))
}

/// Returns the form in which an entry is used, and the error of an expression that doesn't compile.
pub(super) fn form_in_force(
    ingestor: &Identity,
    entry: &Forward,
    stored: Option<&CompiledQueue>,
) -> (Option<CompiledQueue>, Option<CompileError>) {
    let wanted = QueueEntry::from(entry);
    // The namespace's UID changes if the gateway saw a new Ingestor before its new Namespace.
    let is_current =
        |it: &CompiledQueue| it.spec().forward == wanted && it.spec().ingestor == *ingestor;
    if stored.is_some_and(|it| is_current(it) && !it.has_invalid_when()) {
        return (stored.cloned(), None);
    }
    match CompiledQueue::new(ingestor.clone(), wanted.clone()) {
        Ok(queue) => (Some(queue), None),
        Err(error) => (
            usable_form(ingestor, &wanted, stored.as_slice()),
            Some(error),
        ),
    }
}

/// Returns the form of an entry that doesn't compile. `earlier` has the forms that journals have stored, the best first.
///
/// An invalid `when` gives way to its last valid version. Without one, every event is withheld: an entry that had no
/// `when` must not go on sending all. An entry keeps its key, or else takes the written one if that compiles.
pub(crate) fn usable_form(
    ingestor: &Identity,
    written: &QueueEntry,
    earlier: &[&CompiledQueue],
) -> Option<CompiledQueue> {
    let compile = |when: Option<&String>, key: Option<&String>| {
        let entry = QueueEntry {
            destination: written.destination.clone(),
            when: when.cloned(),
            key: key.cloned(),
        };
        CompiledQueue::with_any_when(ingestor.clone(), entry).ok()
    };
    let mut when = written.when.as_ref();
    if compile(when, None)?.has_invalid_when() {
        let mut valid = earlier.iter().filter(|it| !it.has_invalid_when());
        when = valid
            .find_map(|it| it.spec().forward.when.as_ref())
            .or(when);
    }
    let mut keys = earlier
        .iter()
        .map(|it| &it.spec().forward.key)
        .chain([&written.key]);
    let key = keys.find_map(Option::as_ref);
    compile(when, key).or_else(|| compile(when, None))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ingestor() -> Identity {
        Identity {
            uid: "1".into(),
            namespace: "shop".into(),
            namespace_uid: "2".into(),
            name: "orders".into(),
        }
    }

    #[test]
    fn a_mended_key_applies_although_when_has_a_typo_by_then() {
        let edit = |stored, when: &str, key: &str| {
            let entry = json!({ "name": "billing", "when": when, "key": key });
            let entry = serde_json::from_value(entry).unwrap();
            form_in_force(&ingestor(), &entry, stored).0.unwrap()
        };
        let first = edit(None, "body.paid", "body.(");
        assert_eq!(first.spec().forward.key, None);
        let second = edit(Some(&first), "body.(", "body.id");
        assert_eq!(second.spec().forward.key.as_deref(), Some("body.id"));
        assert_eq!(second.spec().forward.when.as_deref(), Some("body.paid"));
    }

    #[test]
    fn no_typo_lets_an_event_pass_that_no_valid_when_selects() {
        let edit = |stored, entry: serde_json::Value| {
            let entry = serde_json::from_value(entry).unwrap();
            let (form, error) = form_in_force(&ingestor(), &entry, stored);
            (form.unwrap(), error.is_some())
        };
        let typo = json!({ "name": "billing", "when": "body.id = 1" });
        let (unfiltered, _) = edit(None, json!({ "name": "billing" }));
        let (withholding, _) = edit(None, typo.clone());
        for stored in [None, Some(&unfiltered), Some(&withholding)] {
            let (form, is_reported) = edit(stored, typo.clone());
            assert!(form.has_invalid_when() && is_reported);
        }
        let narrowed = json!({ "name": "billing", "when": "body.id == 1", "key": "body.(" });
        let (form, _) = edit(Some(&unfiltered), narrowed);
        assert_eq!(form.spec().forward.when.as_deref(), Some("body.id == 1"));
    }
}
