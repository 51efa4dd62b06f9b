//! Defines a problem as the views show it, and keeps the worst of many. It does no I/O.

use jiff::Timestamp;
use serde::Serialize;

use crate::{answer::Answer, caller::Caller};
use operate::check::Finding;

/// Maximum number of problems in an answer, each of at most 2 KiB. The others are counted.
const MAX_PROBLEMS: usize = 200;

/// Maximum number of notes, and of missing sources. A caller may have one for each of many namespaces.
const MAX_REMARKS: usize = 20;

/// The worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    Failure,
    /// A person is asked to decide.
    Proposal,
    Warning,
    /// The status that reports it is older than the spec.
    Updating,
    /// Somebody has asked for it, or it only explains something.
    Note,
}

/// The view that shows more of a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "to", rename_all = "camelCase")]
pub(crate) enum Link {
    Fleet,
    Ingestor(Object),
    Destination(Object),
    LettersOfIngestor(Object),
    LettersOfDestination(Object),
    /// The refused requests and dropped repeats of an Ingestor.
    Refusals(Object),
    Rule(Object),
    Remediation(Object),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Object {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Object {
    /// Takes `namespace/name`.
    pub(crate) fn named(qualified: &str) -> Self {
        let (namespace, name) = qualified.split_once('/').unwrap_or_default();
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }
}

/// For an object, `check` prints the title, the reason and the message with colons between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Problem {
    pub(crate) level: Level,
    pub(crate) title: String,
    pub(crate) reason: Option<String>,
    pub(crate) message: String,
    /// Only a proposal has it.
    pub(crate) expires_at: Option<Timestamp>,
    pub(crate) link: Option<Link>,
}

impl Problem {
    pub(crate) fn new(level: Level, title: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            level,
            title: title.into(),
            reason: None,
            message: message.into(),
            expires_at: None,
            link: None,
        }
    }

    /// Returns `None` for a finding that has passed.
    pub(crate) fn of_finding(title: &str, finding: Finding) -> Option<Self> {
        (!finding.ok).then(|| Self::new(Level::Failure, title, finding.text))
    }

    pub(crate) fn linked(self, link: Link) -> Self {
        let link = Some(link);
        Self { link, ..self }
    }
}

/// The worst problems, with what couldn't be asked.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problems {
    listed: Vec<Problem>,
    unlisted: usize,
    missing: Vec<(String, String)>,
    notes: Vec<String>,
}

impl Extend<Problem> for Problems {
    fn extend<T: IntoIterator<Item = Problem>>(&mut self, problems: T) {
        self.listed.extend(problems);
        self.listed.sort_by_key(|it| (it.level, it.expires_at));
        self.unlisted += self.listed.len().saturating_sub(MAX_PROBLEMS);
        self.listed.truncate(MAX_PROBLEMS);
    }
}

impl Problems {
    pub(crate) fn lacks(&mut self, source: impl Into<String>, reason: impl Into<String>) {
        self.missing.push((source.into(), reason.into()));
    }

    pub(crate) fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.extend(other.listed);
        self.unlisted += other.unlisted;
        self.missing.extend(other.missing);
        self.notes.extend(other.notes);
    }

    /// Returns the answer that `view` makes of the list.
    pub(crate) fn answer<T>(
        self,
        caller: &Caller,
        view: impl FnOnce(Vec<Problem>) -> T,
    ) -> Answer<T> {
        let mut answer = Answer::new(caller, view(self.listed));
        if self.unlisted > 0 {
            let reason = format!(
                "it has room for the worst {MAX_PROBLEMS}, and lacks {}",
                self.unlisted
            );
            answer = answer.missing("the list of problems", reason);
        }
        let remarks = self.missing.len() + self.notes.len();
        let missing = self.missing.into_iter().take(MAX_REMARKS);
        let notes = self.notes.into_iter().take(MAX_REMARKS);
        let untold = remarks - missing.len() - notes.len();
        let more = (untold > 0).then(|| format!("{untold} more lists or gateways are missing."));
        answer = missing.fold(answer, |it, (source, reason)| it.missing(source, reason));
        notes.chain(more).fold(answer, Answer::note)
    }
}

#[cfg(test)]
impl Problems {
    pub(crate) fn listed(&self) -> &[Problem] {
        &self.listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_failure_displaces_a_warning() {
        let mut problems = Problems::default();
        problems.extend(vec![Problem::new(Level::Warning, "", ""); MAX_PROBLEMS]);
        let mut later = Problems::default();
        later.extend([Level::Proposal, Level::Failure].map(|it| Problem::new(it, "", "")));
        problems.append(later);
        let levels = problems.listed.iter().map(|it| it.level).take(3);
        assert!(levels.eq([Level::Failure, Level::Proposal, Level::Warning]));
        assert_eq!(
            (problems.listed.len(), problems.unlisted),
            (MAX_PROBLEMS, 2)
        );
    }
}
