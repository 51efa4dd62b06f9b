//! Formats tables for a terminal, and reads the user's answers from it.

use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _};

use command::{Streams, output};

/// A line of progress on standard error, which only a terminal gets. It must be cleared before anything else is printed.
pub(crate) struct StatusLine {
    pub(crate) is_terminal: bool,
}

impl StatusLine {
    pub(crate) fn new() -> Self {
        Self {
            is_terminal: io::stderr().is_terminal(),
        }
    }

    /// It goes past the command's streams, which escape control characters. So `text` must have nothing of senders.
    pub(crate) fn show(&self, text: &str) {
        if self.is_terminal {
            drop(io::stderr().write_all(format!("\r\x1b[K{text}").as_bytes()));
        }
    }

    pub(crate) fn clear(&self) {
        self.show("");
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Format of a list whose table has a longer form.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListFormat {
    Text,
    Wide,
    Json,
}

/// Returns `1 event` or `2 events`.
pub(crate) fn count_events(count: usize) -> String {
    format!("{count} event{}", if count == 1 { "" } else { "s" })
}

/// Formats a table with aligned columns, whose names are `head`.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let head = std::iter::once(head.map(str::to_owned));
    output::table(&head.chain(rows).collect::<Vec<_>>())
}

/// Formats a cell of a table: `-` if the value is unknown.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Reads one line of standard input, without white space around it.
pub(crate) fn read_answer(streams: &mut Streams<'_>) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(&mut *streams.input).read_line(&mut line)?;
    Ok(line.trim().to_owned())
}

/// Asks a question on standard error, and returns whether the user says yes.
pub(crate) fn confirms(streams: &mut Streams<'_>, question: &str) -> io::Result<bool> {
    write!(streams.err, "{question} [y/N] ")?;
    streams.err.flush()?;
    Ok(matches!(&*read_answer(streams)?, "y" | "Y" | "yes"))
}
