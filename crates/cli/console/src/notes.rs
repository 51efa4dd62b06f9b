//! Puts what the commands' code has noticed into an answer.

use crate::answer::Answer;
use operate::verbs::Note;

pub(crate) fn with_notes<T>(answer: Answer<T>, notes: Vec<Note>) -> Answer<T> {
    notes.into_iter().fold(answer, |answer, note| match note {
        Note::LeftOut { source, reason } | Note::Gap { source, reason } => {
            answer.missing(source, reason)
        }
        Note::Remark(_) | Note::About(..) | Note::Warning(_) | Note::Error(_) => {
            answer.note(note.for_page())
        }
    })
}
