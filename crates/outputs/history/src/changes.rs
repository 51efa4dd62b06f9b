//! Notes among an event's attempts who has retried or resent it, since teams can't read the audit log.

use crate::{History, event::to_timestamp};
use admin::{history::UserChange, sessions::Scope};
use base::{Event, IngestorUid, Millis};
use delivery::attempts::AttemptLine;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Action: name {
        Retried = "retried",
        Resent = "resent",
    }
}

/// A line about a copy that is no attempt, with the Ingestor whose history gets it.
pub(crate) struct Remark {
    pub(crate) ingestor: IngestorUid,
    pub(crate) line: AttemptLine,
}

impl Remark {
    pub(crate) fn by(mut self, action: Action, user: &str) -> Self {
        self.line.resent = action == Action::Resent;
        self.line.by = Some(user.to_owned());
        self
    }
}

pub(crate) fn change_in(line: &AttemptLine) -> Option<UserChange> {
    let action = if line.resent {
        Action::Resent
    } else {
        Action::Retried
    };
    Some(UserChange {
        user: line.by.clone()?,
        at: to_timestamp(Millis(line.at)),
        action: action.name().into(),
    })
}

impl History {
    /// `None`: the event is no copy for a Destination.
    pub(crate) fn remark_on(&self, copy: &Event) -> Option<Remark> {
        let (ingestor, destination) = copy.ingestor.split_forward_queue()?;
        let line = AttemptLine::begin(copy, destination, 0, self.gateway.clock.now());
        Some(Remark { ingestor, line })
    }

    /// Does nothing for an Ingestor without a history.
    pub(crate) fn keep(&self, namespace: &str, remark: &Remark) {
        let state = self.gateway.ingestors.facts(&remark.ingestor);
        if self.options.max_bytes > 0 && state.is_some_and(|it| it.keep_for.is_some()) {
            self.attempts.add(namespace, &remark.ingestor, &remark.line);
        }
    }

    /// Notes that the dead letter of this copy was queued again.
    pub fn note_retry(&self, scope: &Scope, copy: &Event) {
        if let Some(remark) = self.remark_on(copy) {
            self.keep(&scope.namespace, &remark.by(Action::Retried, &scope.user));
        }
    }
}
