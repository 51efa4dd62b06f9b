//! Decides how an entry of `output.destinations` is used while it doesn't compile, and says so. It does no I/O.

use api::{
    decision::{Identity, QueueEntry},
    ingestor::Forward,
};
use base::planted;
use decide::{forward::CompiledQueue, pipeline::CompileError};
use journal::facts::Refusal;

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
        let used = &used.spec().forward;
        let lacks_when = written.when.is_some() && used.when.is_none();
        let lacks_key = written.key.is_some() && used.key.is_none();
        let order = if self.is_ordered {
            ", which can break their order"
        } else {
            ""
        };
        match (lacks_when, lacks_key) {
            (false, false) => format!("{error}, so the last valid version of {name} still applies"),
            (true, false) => format!("{error}, so {name} gets every event"),
            (false, true) => format!("{error}, so {name} gets events without a key{order}"),
            (true, true) => format!("{error}, so {name} gets all events, without a key{order}"),
        }
    }
}

/// Returns the errors of the entries, each with its effect in a journal that has these queues `in_force`.
pub(crate) fn refusal_of(entries: &[InvalidEntry], in_force: &[CompiledQueue]) -> Option<Refusal> {
    let messages: Vec<_> = entries.iter().map(|it| it.describe(in_force)).collect();
    (!messages.is_empty()).then(|| Refusal::Expression(messages.join("; ")))
}

/// Returns the form in which an entry is used, and the error of an expression that doesn't compile. Such an entry
/// keeps its last valid form. Without one it loses only the invalid expressions, so that a typo loses no event.
pub(super) fn form_in_force(
    ingestor: &Identity,
    entry: &Forward,
    stored: Option<&CompiledQueue>,
) -> (Option<CompiledQueue>, Option<CompileError>) {
    let wanted = QueueEntry::from(entry);
    // The namespace's UID changes if the gateway saw a new Ingestor before its new Namespace.
    if stored.is_some_and(|it| it.spec().forward == wanted && it.spec().ingestor == *ingestor) {
        return (stored.cloned(), None);
    }
    match CompiledQueue::new(ingestor.clone(), wanted.clone()) {
        Ok(queue) => (Some(queue), None),
        Err(error) => {
            let last_valid = stored.map(|it| with_valid_key(it, &wanted));
            (
                last_valid.or_else(|| valid_part(ingestor, wanted)),
                Some(error),
            )
        }
    }
}

/// Gives a form without a key the written one, if that compiles. An earlier typo may have cost the form its key.
pub(crate) fn with_valid_key(form: &CompiledQueue, written: &QueueEntry) -> CompiledQueue {
    let mut entry = form.spec().forward.clone();
    if entry.key.is_some() || planted!(InvalidEntryLosesKey) {
        return form.clone();
    }
    entry.key.clone_from(&written.key);
    CompiledQueue::new(form.spec().ingestor.clone(), entry).unwrap_or_else(|_| form.clone())
}

fn valid_part(ingestor: &Identity, entry: QueueEntry) -> Option<CompiledQueue> {
    let QueueEntry {
        destination,
        when,
        key,
    } = entry;
    let compile = |when, key| {
        let destination = destination.clone();
        CompiledQueue::new(
            ingestor.clone(),
            QueueEntry {
                destination,
                when,
                key,
            },
        )
        .ok()
    };
    let when = when.filter(|it| compile(Some(it.clone()), None).is_some());
    let key = key.filter(|it| compile(None, Some(it.clone())).is_some());
    compile(when, key.filter(|_| !planted!(InvalidEntryLosesKey)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mended_key_applies_although_when_has_a_typo_by_then() {
        let ingestor = Identity {
            uid: "1".into(),
            namespace: "shop".into(),
            namespace_uid: "2".into(),
            name: "orders".into(),
        };
        let edit = |stored, when: &str, key: &str| {
            let entry = json!({ "name": "billing", "when": when, "key": key });
            let entry = serde_json::from_value(entry).unwrap();
            form_in_force(&ingestor, &entry, stored).0.unwrap()
        };
        let first = edit(None, "body.paid", "body.(");
        assert_eq!(first.spec().forward.key, None);
        let second = edit(Some(&first), "body.(", "body.id");
        assert_eq!(second.spec().forward.key.as_deref(), Some("body.id"));
        assert_eq!(second.spec().forward.when.as_deref(), Some("body.paid"));
    }
}
