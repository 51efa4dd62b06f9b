//! Decides how an entry of `output.destinations` is used while it doesn't compile, and says so. It does no I/O.

use api::{
    decision::{Identity, QueueEntry},
    ingestor::Forward,
};
use base::mistakes::{Mistake, is_planted};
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
        Err(error) => (
            stored.cloned().or_else(|| valid_part(ingestor, wanted)),
            Some(error),
        ),
    }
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
    compile(
        when,
        key.filter(|_| !is_planted(Mistake::InvalidEntryLosesKey)),
    )
}
