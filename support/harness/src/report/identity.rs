//! Identifies a measured program by its checksum, and by the record that `tools/record.sh` writes beside it.

use std::{fmt, fs, path::Path, process::Command};

use serde::{Deserialize, Serialize};

use crate::error::{Attempt as _, Error, Result};

/// What is known about a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub(super) sha256: String,
    /// `None` if the program has no record of its own.
    build: Option<Build>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Build {
    commit: String,
    /// Whether the sources differed from the commit.
    dirty: bool,
    /// Cargo's profile.
    profile: String,
    pgo: bool,
}

impl Identity {
    /// Identifies a program. A record that can't be read, or has another checksum, is ignored.
    pub fn of(binary: &Path) -> Result<Self> {
        let sha256 = checksum(binary)?;
        let mut path = binary.as_os_str().to_owned();
        path.push(".build.json");
        let record = fs::read(path).unwrap_or_default();
        let build = match serde_json::from_slice::<Self>(&record) {
            Ok(record) if record.sha256 == sha256 => record.build,
            Ok(_) | Err(_) => None,
        };
        Ok(Self { sha256, build })
    }

    /// Fails if the file has become another program, since results could then be of either.
    pub fn require_unchanged(&self, binary: &Path) -> Result<()> {
        if checksum(binary)? == self.sha256 {
            return Ok(());
        }
        Err(Error::new(format!(
            "keep the results: {} was replaced during the run; measure again",
            binary.display()
        )))
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sum = &self.sha256;
        let Some(build) = &self.build else {
            return write!(f, "an unknown program (SHA-256 {sum:.12})");
        };
        let (commit, profile) = (&build.commit, &build.profile);
        let changes = if build.dirty { " with changes" } else { "" };
        let pgo = if build.pgo { "on" } else { "off" };
        write!(
            f,
            "commit {commit}{changes} (profile `{profile}`, PGO {pgo}, SHA-256 {sum:.12})"
        )
    }
}

fn checksum(binary: &Path) -> Result<String> {
    let attempt = format!("run sha256sum on {}", binary.display());
    let file = fs::File::open(binary).attempt(attempt.clone())?;
    let output = Command::new("sha256sum").stdin(file).output();
    let output = output.attempt(attempt.clone())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let sum = text.split_whitespace().next().map(str::to_owned);
    sum.ok_or_else(|| Error::new(attempt))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script in a folder, apart from the user's settings of Git. `$0` is `tools/record.sh`.
    fn shell(dir: &Path, script: &str) -> String {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/record.sh");
        let output = Command::new("sh")
            .args(["-ec", script, record])
            .current_dir(dir)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    #[test]
    #[ignore = "needs git: make test-long"]
    fn program_has_the_commit_of_its_build() {
        let dir = tempfile::tempdir().unwrap();
        let run = |script: &str| shell(dir.path(), script);
        let described = || {
            Identity::of(&dir.path().join("program"))
                .unwrap()
                .to_string()
        };
        run("git init; git config user.name Test; git config user.email test@example.com");
        run("echo 'program*' >.gitignore; printf abc >source; git add .; git commit -m One");
        let commit = run("git rev-parse --short=12 HEAD");
        run(r#"mkdir docs; touch docs/page; "$0" program dist on cp source program"#);
        run("git commit --allow-empty -m Two");
        let expected = format!("commit {commit} (profile `dist`, PGO on, SHA-256 ba7816bf8f01)");
        assert_eq!(described(), expected);

        run(r#"echo more >>source; "$0" program release off cp source program"#);
        assert!(described().contains("with changes (profile `release`, PGO off"));
        run(r#"ZEN_FABRIC_BINARY=other "$0" program dist on cp .gitignore program"#);
        assert!(described().starts_with("an unknown program"));
    }

    #[test]
    fn program_without_its_own_record_is_unknown() {
        let dir = tempfile::tempdir().unwrap();
        let binary = dir.path().join("program");
        shell(
            dir.path(),
            r#""$0" program dist on sh -c 'printf abc >program'"#,
        );
        let mut first = Identity::of(&binary).unwrap();
        assert_eq!(
            first.to_string(),
            "an unknown program (SHA-256 ba7816bf8f01)"
        );

        first.build = Some(Build {
            commit: "0123".to_owned(),
            dirty: false,
            profile: "dist".to_owned(),
            pgo: true,
        });
        let record = serde_json::to_vec(&first).unwrap();
        fs::write(dir.path().join("program.build.json"), record).unwrap();
        assert_eq!(Identity::of(&binary).unwrap(), first);
        first.require_unchanged(&binary).unwrap();

        fs::write(&binary, "another").unwrap();
        assert_eq!(Identity::of(&binary).unwrap().build, None);
        first.require_unchanged(&binary).unwrap_err();
    }
}
