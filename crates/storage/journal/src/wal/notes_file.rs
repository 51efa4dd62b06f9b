//! Stores the notes on removed dead letters in a file beside the segments. A release that doesn't know it ignores it.

use std::{collections::BTreeMap, io};

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{
    disk::Disk,
    engine::{Engine, lock},
    index::letter_notes::{LetterNotes, QueueNotes},
};
use base::{IngestorUid, LogId};

const NAME: &str = "removed-dead-letters.json";
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct NotesFile {
    format: u32,
    log: LogId,
    queues: BTreeMap<IngestorUid, QueueNotes>,
}

/// Reads the notes of the journal `log`. Unreadable ones stop no start: without them, dead letters only come back.
pub(super) fn load(disk: &dyn Disk, log: LogId) -> LetterNotes {
    let file = read(disk).unwrap_or_else(|error| {
        warn!(file = NAME, %error, "a file of the journal can't be read, so discarded dead letters may be listed again");
        None
    });
    let own = file.filter(|file| file.log == log);
    LetterNotes {
        by_queue: own.map(|file| file.queues).unwrap_or_default(),
        is_unsaved: false,
    }
}

/// Returns the content of a small file beside the segments. `None`: there is no such file.
pub(super) fn read_file(disk: &dyn Disk, name: &str) -> io::Result<Option<Vec<u8>>> {
    if !disk.list()?.iter().any(|it| it == name) {
        return Ok(None);
    }
    let file = disk.open(name)?;
    let mut content = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    file.read_at(0, &mut content)?;
    Ok(Some(content))
}

fn read(disk: &dyn Disk) -> io::Result<Option<NotesFile>> {
    let Some(json) = read_file(disk, NAME)? else {
        return Ok(None);
    };
    let notes: NotesFile = serde_json::from_slice(&json)?;
    if notes.format != FORMAT {
        let why = format!(
            "it has the format {}, which a later release writes",
            notes.format
        );
        return Err(io::Error::other(why));
    }
    Ok(Some(notes))
}

/// Replaces a small file durably, so that a crash leaves the old content or the new one.
pub(super) fn replace_file(disk: &dyn Disk, name: &str, content: &[u8]) -> io::Result<()> {
    let draft = format!("{name}.new");
    // A crash may have left it. If it can't be removed, `create` says so.
    disk.remove(&draft).ok();
    let file = disk.create(&draft, 0)?;
    file.write_at(0, content)?;
    file.sync()?;
    disk.rename(&draft, name)?;
    disk.sync_dir()
}

impl Engine {
    /// Makes the notes durable, if they have changed. It blocks.
    pub(super) fn save_letter_notes(&self) -> io::Result<()> {
        let _alone = lock(&self.notes_file);
        let mut state = self.state();
        // A closed journal has released its directory.
        if state.is_closing {
            return Err(io::Error::other("the journal is closing"));
        }
        if !std::mem::take(&mut state.index.letter_notes.is_unsaved) {
            return Ok(());
        }
        let notes = NotesFile {
            format: FORMAT,
            log: self.log_id,
            queues: state.index.letter_notes.by_queue.clone(),
        };
        drop(state);
        replace_file(&*self.disk, NAME, &serde_json::to_vec(&notes)?)
            .inspect_err(|_| self.state().index.letter_notes.is_unsaved = true)
    }
}
