//! Removes Markdown from the help texts: they are doc comments with markup for rustdoc, and terminals show plain text.

use clap::{Command, CommandFactory, Error, FromArgMatches as _, builder::StyledStr};

use super::Cli;

/// Reads the command line `args`. A request for help is an error, too.
pub(super) fn parse(args: impl IntoIterator<Item = std::ffi::OsString>) -> Result<Cli, Error> {
    let mut command = with_plain_help(Cli::command());
    let matches = command.try_get_matches_from_mut(args)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// Strips Markdown from the help of all flags of `command` and of its subcommands.
fn with_plain_help(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let plain = |help: &StyledStr| strip_markdown(&help.to_string());
        match (arg.get_help().map(plain), arg.get_long_help().map(plain)) {
            (Some(help), Some(long)) => arg.help(help).long_help(long),
            (Some(help), None) => arg.help(help),
            (None, _) => arg,
        }
    });
    command.mut_subcommands(with_plain_help)
}

/// Removes the Markdown marks from a help text: backticks around names such as `ShardMap`, and angle brackets
/// around addresses such as <http://a>.
fn strip_markdown(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for (number, part) in text.split('`').enumerate() {
        let in_backticks = number % 2 == 1;
        let is_word = part.chars().all(|c| c.is_alphanumeric() || c == '_');
        let is_name = is_word && part.chars().any(char::is_uppercase);
        let backtick = if in_backticks && !is_name { "`" } else { "" };
        plain.extend([backtick, part, backtick]);
    }
    let mut parts = plain.split("<http");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.push_str("http");
        plain.push_str(&part.replacen('>', "", 1));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_is_stripped_except_from_commands() {
        assert_eq!(
            strip_markdown(
                "The `ShardMap` [env: `ZEN_A`] of `dev`, at <http://a:1>; `Prefer: wait` > 1"
            ),
            "The ShardMap [env: ZEN_A] of `dev`, at http://a:1; `Prefer: wait` > 1"
        );
    }

    #[test]
    fn command_line_parses() {
        Cli::command().debug_assert();
        let args = ["zen-fabric", "check", "--help"].map(Into::into);
        let help = parse(args).unwrap_err().render().to_string();
        // Lines are as long as the terminal is wide.
        let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(help.contains("such as http://POD:8081;"), "{help}");
        assert!(help.contains("[env: ZEN_FABRIC_FLEET]"), "{help}");
    }
}
