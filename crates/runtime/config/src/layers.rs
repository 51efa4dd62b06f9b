//! Loads the configuration from its layers: defaults, which environment variables replace, which flags replace.

use std::{collections::BTreeMap, fmt};

use super::{Config, Roles, SETTINGS, flags, relations};

/// Origin of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Default,
    Environment,
    Flag,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "default",
            Self::Environment => "environment",
            Self::Flag => "flag",
        })
    }
}

/// A complete configuration, with the origin of each value.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    pub config: Config,
    origins: BTreeMap<&'static str, Origin>,
}

/// Current value of a setting, to be shown to the user. Secrets are hidden.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effective {
    /// Name of the setting, which is also its flag without the dashes.
    pub name: &'static str,
    /// Value of the setting; empty when unset.
    pub value: String,
    pub origin: Origin,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What to correct: a flag, an environment variable, or several settings that contradict each other.
    pub place: String,
    pub message: String,
}

/// All errors in a configuration. The process does not start with it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Invalid(pub Vec<Problem>);

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.len();
        let plural = if count == 1 { "problem" } else { "problems" };
        write!(f, "the configuration has {count} {plural}:")?;
        self.0
            .iter()
            .try_for_each(|problem| write!(f, "\n  {}: {}", problem.place, problem.message))
    }
}

/// Returns the environment variables of this process. Variables that are not UTF-8 are left out, because no setting
/// has such a value.
#[must_use]
pub fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Prefix of the environment variables that set this program's settings.
pub const ENV_PREFIX: &str = "ZEN_FABRIC_";

/// Second variable of `--ring`. The chart sets this one, since older images refuse an unknown one with [`ENV_PREFIX`].
const RING_VARIABLE: &str = "ZEN_RING";

/// Settings that each process needs for itself, such as its data directory. `dev` doesn't pass them on to its cores.
const PER_PROCESS_SETTINGS: [&str; 6] = [
    "data-dir",
    "ready-file",
    "admin-bind",
    "admin-port",
    "kubeconfig",
    "context",
];

impl LoadedConfig {
    /// Loads the configuration of a process of `role` from defaults, environment variables and flags. Fails if a value
    /// is invalid, or if a setting that this role needs is missing.
    pub fn of_role(
        role: Roles,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: &flags::Flags,
    ) -> Result<Self, Invalid> {
        let loaded = Self::of(environment, flags)?;
        let problems = relations::role_problems(role, &loaded.config, &|name| loaded.is_set(name));
        if problems.is_empty() {
            Ok(loaded)
        } else {
            Err(Invalid(problems))
        }
    }

    /// Loads a configuration: the defaults, replaced by the environment, replaced by the flags.
    ///
    /// `environment` is the whole environment: a variable that begins with [`ENV_PREFIX`] and names
    /// no setting is an error, so that a misspelt one is not silently without effect.
    ///
    /// # Errors
    /// A variable names no setting, a value is invalid, or settings contradict each other. The error lists all
    /// mistakes, not only the first.
    pub fn of(
        environment: impl IntoIterator<Item = (String, String)>,
        flags: &flags::Flags,
    ) -> Result<Self, Invalid> {
        let mut config = Config::default();
        let mut origins = BTreeMap::new();
        let mut problems = Vec::new();
        let mut env_vars: BTreeMap<String, String> = environment
            .into_iter()
            .filter(|(name, _)| name.starts_with(ENV_PREFIX) || name == RING_VARIABLE)
            .filter(|(name, value)| !is_service_link(name, value))
            .collect();
        for setting in SETTINGS {
            let mut variable = setting.variable();
            if setting.name == "ring" && !env_vars.contains_key(&variable) {
                RING_VARIABLE.clone_into(&mut variable);
            }
            let layers = [
                (Origin::Environment, env_vars.remove(&variable)),
                (Origin::Flag, flags.get(setting.name).map(str::to_owned)),
            ];
            for (origin, text) in layers {
                let Some(text) = text else { continue };
                let field = (setting.place)(&mut config);
                match field.set(&text) {
                    Ok(()) => {
                        origins.insert(setting.name, origin);
                    }
                    Err(message) => problems.push(Problem {
                        place: match origin {
                            Origin::Flag => format!("--{}", setting.name),
                            Origin::Environment | Origin::Default => variable.clone(),
                        },
                        message,
                    }),
                }
            }
        }
        env_vars.remove(RING_VARIABLE);
        problems.extend(env_vars.into_keys().map(|variable| Problem {
            place: variable,
            message: "names no setting; `zen-fabric config` lists them all".to_owned(),
        }));
        config.engine.max_observations_origin = origins.get("max-observations").copied();
        let is_set = |name: &str| origins.contains_key(name);
        problems.extend(relations::contradictions(&config, &is_set));
        if problems.is_empty() {
            Ok(Self { config, origins })
        } else {
            Err(Invalid(problems))
        }
    }

    /// Returns the flags that `zen-fabric dev` passes on to a child process of `role`: those that it was given itself
    /// and that both roles use. Environment variables need no flags, because the child inherits them.
    #[must_use]
    pub fn flags(&self, role: Roles) -> Vec<String> {
        // `place` returns a setting's field, and needs a `&mut Config` even for reading.
        let mut config = self.config.clone();
        SETTINGS
            .iter()
            .filter(|setting| {
                setting.roles.intersects(role) && setting.roles.intersects(Roles::DEV)
            })
            .filter(|setting| !PER_PROCESS_SETTINGS.contains(&setting.name))
            .filter(|setting| self.origins.get(setting.name) == Some(&Origin::Flag))
            .map(|setting| format!("--{}={}", setting.name, (setting.place)(&mut config).show()))
            .collect()
    }

    /// Returns whether the user has set this setting, by a flag or an environment variable.
    #[must_use]
    pub fn is_set(&self, name: &str) -> bool {
        self.origins.contains_key(name)
    }

    /// Returns the current value of every setting, in the order of the table of settings.
    #[must_use]
    pub fn effective(&self) -> Vec<Effective> {
        // `place` returns a setting's field, and needs a `&mut Config` even for reading.
        let mut config = self.config.clone();
        SETTINGS
            .iter()
            .map(|setting| Effective {
                name: setting.name,
                value: (setting.place)(&mut config).show(),
                origin: *self.origins.get(setting.name).unwrap_or(&Origin::Default),
            })
            .collect()
    }
}

/// Returns whether Kubernetes, and not the user, has set this environment variable. A Service named
/// `zen-fabric-gateway` gives every Pod of its namespace `ZEN_FABRIC_GATEWAY_PORT=tcp://10.0.0.1:8084` and some
/// more (`enableServiceLinks`).
fn is_service_link(name: &str, value: &str) -> bool {
    let is_url = ["tcp://", "udp://", "sctp://"]
        .iter()
        .any(|scheme| value.starts_with(scheme));
    let is_port_detail = ["_TCP_", "_UDP_", "_SCTP_"]
        .iter()
        .any(|protocol| name.contains(protocol));
    is_url || is_port_detail || name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
}
