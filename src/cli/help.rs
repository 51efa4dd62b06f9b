//! Shapes the help: commands in groups, a short `-h`, and no Markdown, which the doc comments have for rustdoc.

use clap::{Command, Error, FromArgMatches as _, builder::StyledStr};

use super::Cli;

/// The commands as the help lists them, a team's first.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Work with your events",
        &[
            "get", "describe", "retry", "resend", "cancel", "erase", "suspend", "resume", "ui",
            "check",
        ],
    ),
    (
        "Write and try",
        &["dev", "init", "validate", "send", "listen", "verify"],
    ),
    ("Act on Observations", &["approve", "clean"]),
    (
        "Operate the fleet",
        &[
            "status", "ring", "drain", "undrain", "retire", "region", "recover", "drill", "abandon",
        ],
    ),
    (
        "Install and run",
        &["gateway", "core", "config", "crd", "certify", "migrate"],
    ),
    (
        "Special cases that get, retry, resend and ui don't cover",
        &["events", "history", "page"],
    ),
    ("Other", &["contract", "completions", "version"]),
];

/// The flags that a trial needs, with which the help of `dev` begins.
const TRIAL_FLAGS: &str = "data-dir gateway-port admin-port api-port replicas sample-events public-url kubeconfig context install-crds";

/// The flags that `-h` shows, for the commands that have too many for one screen.
const SHORT_HELP: [(&str, &str); 8] = [
    ("dev", TRIAL_FLAGS),
    (
        "gateway",
        "data-dir gateway-bind gateway-port public-url tls-cert tls-key kubeconfig context namespace",
    ),
    (
        "core",
        "data-dir gateways peer-address kubeconfig context namespace log-filter",
    ),
    ("config", "output data-dir"),
    (
        "send",
        "url data header event sender scheme secret secret-file repeat output",
    ),
    (
        "listen",
        "to where scheme secret-file namespace context output",
    ),
    (
        "verify",
        "ingestor namespace manifest context secret-file data header output",
    ),
    (
        "drill",
        "kind dry-run accept-outage context namespace url output",
    ),
];

/// Reads the command line `args`. A request for help is an error, too.
pub(super) fn parse(args: impl IntoIterator<Item = std::ffi::OsString>) -> Result<Cli, Error> {
    let mut command = with_plain_help(super::command());
    command = with_groups(command)
        .mut_subcommands(with_short_help)
        .mut_subcommand("dev", with_trial_flags_first);
    let matches = command.try_get_matches_from_mut(args)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// Lists the commands under the headings of [`GROUPS`], which clap can't do itself.
fn with_groups(command: Command) -> Command {
    let line = |name: &&str| {
        let about = command.find_subcommand(name)?.get_about()?;
        Some(format!("  {name:<12} {about}\n"))
    };
    let group = |(heading, names): (&str, &[&str])| {
        let lines: String = names.iter().filter_map(line).collect();
        format!("{heading}:\n{lines}\n")
    };
    let groups = GROUPS.map(group).concat();
    let template =
        format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}");
    command.help_template(template)
}

/// Takes the flags of a trial from under their heading: clap lists flags without one first.
fn with_trial_flags_first(dev: Command) -> Command {
    dev.mut_args(|arg| {
        let place = TRIAL_FLAGS
            .split(' ')
            .position(|it| arg.get_long() == Some(it));
        match place {
            Some(place) => arg.help_heading(None).display_order(place),
            None => arg,
        }
    })
}

fn with_short_help(command: Command) -> Command {
    let Some((_, shown)) = SHORT_HELP
        .iter()
        .find(|(name, _)| *name == command.get_name())
    else {
        return command;
    };
    let command = command.mut_args(|arg| {
        let is_hidden = arg
            .get_long()
            .is_some_and(|long| !shown.split(' ').any(|it| it == long));
        arg.hide_short_help(is_hidden)
    });
    command
        .after_help("--help lists all flags.")
        .after_long_help("")
}

/// Strips Markdown from the help of `command`, of all its flags and of its subcommands.
fn with_plain_help(mut command: Command) -> Command {
    let plain = |help: &StyledStr| strip_markdown(&help.to_string());
    if let Some(about) = command.get_about().map(plain) {
        command = command.about(about);
    }
    let command =
        command.mut_args(
            |arg| match (arg.get_help().map(plain), arg.get_long_help().map(plain)) {
                (Some(help), Some(long)) => arg.help(help).long_help(long),
                (Some(help), None) => arg.help(help),
                (None, _) => arg,
            },
        );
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
        crate::cli::command().debug_assert();
        let args = ["zen-fabric", "check", "--help"].map(Into::into);
        let help = parse(args).unwrap_err().render().to_string();
        // Lines are as long as the terminal is wide.
        let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(help.contains("such as http://POD:8081;"), "{help}");
        assert!(help.contains("[env: ZEN_FABRIC_FLEET]"), "{help}");
    }
}
