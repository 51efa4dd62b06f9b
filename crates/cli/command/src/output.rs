//! Defines the streams to which a subcommand writes, and the failure that it reports to people.

use std::{
    error::Error,
    fmt,
    io::{self, Read, Write},
};

use serde::Serialize;

use super::Exit;

/// Standard streams of a subcommand: those of the process, or buffers of a test.
pub struct Streams<'a> {
    pub input: &'a mut (dyn Read + Send),
    /// Standard output, for the result that was asked for.
    pub out: &'a mut (dyn Write + Send),
    /// Second handle of standard output, for subcommands that run until a signal. A separate thread writes to it,
    /// since a write may hang for as long as nobody reads.
    pub told: Box<dyn Write + Send>,
    /// Standard error, for problems and notes.
    pub err: &'a mut (dyn Write + Send),
}

impl Streams<'_> {
    pub fn print_json(&mut self, value: &impl Serialize) -> Result<(), Failure> {
        let json = serde_json::to_string_pretty(value)?;
        Ok(writeln!(self.out, "{json}")?)
    }

    /// Prints one of several results as a line of JSON.
    pub fn print_json_line(&mut self, value: &impl Serialize) -> Result<(), Failure> {
        Ok(writeln!(self.out, "{}", serde_json::to_string(value)?)?)
    }

    /// Prints objects of Kubernetes as `kubectl get --output json` does.
    pub fn print_json_list(&mut self, items: &impl Serialize) -> Result<(), Failure> {
        self.print_json(&serde_json::json!({ "apiVersion": "v1", "kind": "List", "items": items }))
    }

    /// Returns the stream for text that accompanies a result: standard error if the result is JSON.
    pub fn for_people(&mut self, format: Format) -> &mut (dyn Write + Send) {
        match format {
            Format::Text => self.out,
            Format::Json => self.err,
        }
    }
}

impl fmt::Debug for Streams<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Streams")
    }
}

/// Format in which a subcommand prints its result.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Text, for people.
    Text,
    /// JSON, for programs.
    Json,
}

/// Format in which a subcommand prints objects of Kubernetes.
#[derive(clap::ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ObjectFormat {
    /// A YAML document for each object.
    #[default]
    Yaml,
    /// One JSON object of the kind List.
    Json,
}

/// Reason why a subcommand could not do what was asked, with all causes.
#[derive(Debug)]
pub struct Failure {
    error: Box<dyn Error + Send + Sync>,
    exit: Exit,
}

impl Failure {
    /// Creates a failure with [`Exit::Usage`]: what was asked for, or the configuration, is wrong.
    pub fn usage(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::from(error.into()).with_exit(Exit::Usage)
    }

    /// Returns the same failure with another exit code of the process.
    #[must_use]
    pub fn with_exit(self, exit: Exit) -> Self {
        Self { exit, ..self }
    }

    #[must_use]
    pub fn exit(&self) -> Exit {
        self.exit
    }

    /// Returns the failure and its causes in one line, for lists.
    #[must_use]
    pub fn in_one_line(&self) -> String {
        let lines = self.to_string();
        let lines = lines.trim_start_matches("error: ").lines();
        lines.map(str::trim).collect::<Vec<_>>().join(" ")
    }

    /// Returns the first error of this type among the failure and its causes.
    #[must_use]
    pub fn find<E: Error + 'static>(&self) -> Option<&E> {
        let first: &(dyn Error + 'static) = &*self.error;
        let mut chain = std::iter::successors(Some(first), |it| (*it).source());
        chain.find_map(|it| it.downcast_ref())
    }

    /// Returns whether the API server has refused the user's credentials.
    #[must_use]
    pub fn is_unauthorized(&self) -> bool {
        self.error
            .downcast_ref::<ops::kube::failure::Failure>()
            .is_some_and(|failure| failure.cause.code() == Some(401))
    }

    /// Returns whether the subcommand failed because the reader of its output went away.
    #[must_use]
    pub fn is_broken_pipe(&self) -> bool {
        self.error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self {
            error: error.into(),
            exit: Exit::Failure,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "error: {}", self.error)?;
        let mut outer_text = self.error.to_string();
        let mut cause = self.error.source();
        while let Some(error) = cause {
            let text = error.to_string();
            // Some errors already end with the text of their cause, which isn't printed twice.
            if !outer_text.ends_with(&text) {
                writeln!(f, "  because: {text}")?;
            }
            outer_text = text;
            cause = error.source();
        }
        Ok(())
    }
}

/// Returns the lines of a table with aligned columns. The first row has the columns' names.
pub fn table<const N: usize>(rows: &[[String; N]]) -> String {
    table_with(rows, [0; N], "  ")
}

/// Returns a [`table`] whose columns have at least these widths, and `gap` between them.
pub fn table_with<const N: usize>(
    rows: &[[String; N]],
    mut widths: [usize; N],
    gap: &str,
) -> String {
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths);
        let padded = cells.map(|(cell, width)| format!("{cell:width$}"));
        let cells: Vec<_> = padded.collect();
        format!("{}\n", cells.join(gap).trim_end())
    };
    rows.iter().map(line).collect()
}

/// Replaces control characters, except line breaks, by spaces, so that untrusted text can't control the terminal.
pub fn printable(text: &str) -> String {
    let is_control = |char: char| char.is_control() && char != '\n';
    text.trim_end().replace(is_control, " ")
}

/// Returns `word` as a shell must get it.
#[must_use]
pub fn shell_word(word: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "_-.,/:@+=".contains(char);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{text}")]
    struct Caused {
        text: &'static str,
        #[source]
        source: io::Error,
    }

    #[test]
    fn repeated_cause_is_printed_once() {
        let printed = |text| {
            let source = io::Error::other("no such file");
            Failure::from(Caused { text, source }).to_string()
        };
        let with_cause = "error: read x\n  because: no such file\n";
        assert_eq!(printed("read x"), with_cause);
        let once = "error: read x: no such file\n";
        assert_eq!(printed("read x: no such file"), once);
    }
}
