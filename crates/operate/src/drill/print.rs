//! Prints a drill's report to standard output, and writes it into a folder.

use std::{fs, path::Path};

use super::{Args, Error, Output, progress, report::Report};
use command::{Failure, Streams};

/// Checks whether the drill's report can be written into the folder of `--report`: a drill without a report would
/// have to be repeated.
pub(super) fn prepare(args: &Args) -> Result<(), Error> {
    if let Some(dir) = &args.report {
        write(dir, ".drill", "")?;
        drop(fs::remove_file(dir.join(".drill")));
    }
    Ok(())
}

/// Prints the report of `zen-fabric drill`. With `--report DIR`, also writes it into this folder.
pub(super) fn report(
    args: &Args,
    report: &Report,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let json = serde_json::to_string_pretty(report)?;
    let markdown = report.markdown();
    match args.output {
        Output::Json => writeln!(streams.out, "{json}")?,
        Output::Markdown => write!(streams.out, "{markdown}")?,
    }
    if let Some(dir) = &args.report {
        let name = format!("drill-{}", report.at.replace(':', ""));
        write(dir, &format!("{name}.json"), &json)?;
        write(dir, &format!("{name}.md"), &markdown)?;
        let path = dir.join(name);
        progress(streams, &format!("the report is {}.md", path.display()))?;
    }
    Ok(())
}

fn write(dir: &Path, name: &str, text: &str) -> Result<(), Error> {
    let path = dir.join(name);
    let written = fs::create_dir_all(dir).and_then(|()| fs::write(&path, text));
    written.map_err(|source| Error::Report { path, source })
}
