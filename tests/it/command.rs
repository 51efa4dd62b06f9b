//! Runs a `zen-fabric` command inside the test's process, with its own input, output and environment variables.

use std::ffi::OsString;

use zen_fabric::cli::{self, Exit, Streams};

use crate::common::assert_contains;

#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Output {
    /// Asserts that the command has succeeded, and returns what it has printed.
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert_eq!(self.code, 0, "{}{}", self.out, self.err);
        self.out
    }

    /// Asserts that the command has succeeded without a warning, and returns what it has printed.
    #[track_caller]
    pub(crate) fn quiet(self) -> String {
        assert_eq!(self.err, "", "{}", self.out);
        self.ok()
    }

    /// Asserts the exit code and a part of the output.
    #[track_caller]
    pub(crate) fn prints(&self, code: i32, part: &str) {
        assert_eq!(self.code, code, "{}{}", self.out, self.err);
        assert_contains(&self.out, part);
    }

    /// Asserts the exit code and a part of the error output.
    #[track_caller]
    pub(crate) fn complains(&self, code: i32, part: &str) {
        assert_eq!(self.code, code, "{}{}", self.out, self.err);
        assert_contains(&self.err, part);
    }

    /// Asserts the exit code and a part of the error output, and that nothing else was printed.
    #[track_caller]
    pub(crate) fn fails(&self, code: i32, part: &str) {
        self.complains(code, part);
        assert_eq!(self.out, "");
    }
}

/// A temporary folder with the files that a command reads.
pub(crate) struct Files(tempfile::TempDir);

impl Files {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// Writes a file, and returns its path.
    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        std::fs::write(self.path(name), content).unwrap();
        self.path(name)
    }
}

/// Runs `zen-fabric` with the arguments in `line`. Spaces separate them, except between single quotes.
pub(crate) async fn zen_fabric(line: &str) -> Output {
    zen_fabric_with(line, &[], "").await
}

pub(crate) async fn zen_fabric_with(
    line: &str,
    environment: &[(&str, &str)],
    input: &str,
) -> Output {
    let mut args = vec![OsString::from("zen-fabric")];
    for (n, part) in line.split('\'').enumerate() {
        match n % 2 {
            0 => args.extend(part.split_whitespace().map(OsString::from)),
            _ => args.push(part.into()),
        }
    }
    let environment = environment
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    let input = input.as_bytes().to_vec();
    let (exit, out, err) = tokio::task::spawn_blocking(move || {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut streams = Streams {
            input: &mut input.as_slice(),
            out: &mut out,
            told: Box::new(std::io::sink()),
            err: &mut err,
        };
        let exit = cli::run(args, environment, &mut streams);
        (exit, out, err)
    })
    .await
    .unwrap();
    let code = match exit {
        Exit::Success => 0,
        Exit::Failure => 1,
        Exit::Usage => 2,
    };
    let [out, err] = [out, err].map(|bytes| String::from_utf8(bytes).unwrap());
    Output { code, out, err }
}
