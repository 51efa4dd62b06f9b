//! The command `zen-fabric completions`, which prints a completion script for a shell.

use clap_complete::Shell;

use command::{Exit, Failure, Streams};

/// The arguments of `zen-fabric completions`.
#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

pub(super) fn run(args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    // The script is buffered, because `generate` panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut super::command(), "zen-fabric", &mut script);
    streams.out.write_all(&script)?;
    Ok(Exit::Success)
}
