//! Makes the command-line flags of all settings, for the parser `clap`.
//!
//! Flags are parsed by the same code as variables, so that one run reports every wrong value, not only clap's first.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::{Config, Roles, SETTINGS, Setting};

/// Command-line flags that the user gave, as text by the flag's name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags(BTreeMap<&'static str, String>);

impl Flags {
    /// Returns the flag's value, if it was given.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Adds a flag, as if the user had given it.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.0.insert(name, value.into());
        self
    }

    /// Copies from clap's matches the values of the flags that the user gave, for the settings that are wanted.
    fn read_matches(&mut self, matches: &ArgMatches, is_wanted: impl Fn(&Setting) -> bool) {
        let flags = SETTINGS.iter().filter(|setting| setting.flag);
        for setting in flags.filter(|setting| is_wanted(setting)) {
            if let Some(values) = matches.get_many::<String>(setting.name) {
                let values: Vec<_> = values.map(String::as_str).collect();
                self.0.insert(setting.name, values.join(","));
            }
        }
    }
}

/// Command-line flags for one role of the program, such as [`super::CORE_ROLE`].
#[derive(Clone, Debug, Default)]
pub struct RoleFlags<const ROLE: u8>(pub Flags);

impl<const ROLE: u8> Args for RoleFlags<ROLE> {
    fn augment_args(command: Command) -> Command {
        add_arguments(command, |setting| {
            setting.roles.intersects(Roles::new(ROLE))
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const ROLE: u8> FromArgMatches for RoleFlags<ROLE> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.read_matches(matches, |setting| {
            setting.roles.intersects(Roles::new(ROLE))
        });
        Ok(())
    }
}

/// Adds a clap argument for each wanted setting that has a flag.
fn add_arguments(command: Command, is_wanted: impl Fn(&Setting) -> bool) -> Command {
    let mut defaults = Config::default();
    let flags = SETTINGS.iter().filter(|setting| setting.flag);
    let wanted = flags.filter(|setting| is_wanted(setting));
    command.args(wanted.map(|setting| clap_argument(setting, &mut defaults)))
}

/// Builds the clap argument of a setting. Its help names the default value and the environment variable.
fn clap_argument(setting: &Setting, defaults: &mut Config) -> Arg {
    // `place` is the accessor of the setting's field, and needs a `&mut Config` even for reading.
    let default_field = (setting.place)(defaults);
    let default = default_field.show();
    let (help, env_var) = (setting.help, setting.variable());
    let help = if default.is_empty() {
        format!("{help} [env: {env_var}]")
    } else {
        format!("{help} [default: {default}] [env: {env_var}]")
    };
    let placeholder = setting.form;
    let argument = Arg::new(setting.name)
        .long(setting.name)
        .short((setting.name == "namespace").then_some('n'))
        .value_name(placeholder)
        .help_heading("Configuration")
        .help(help);
    if setting.is_switch() {
        argument
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true")
    } else if setting.name == "external-store" {
        argument.num_args(1).action(clap::ArgAction::Append)
    } else {
        argument.num_args(1)
    }
}

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        add_arguments(command, |_| true)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.read_matches(matches, |_| true);
        Ok(())
    }
}
