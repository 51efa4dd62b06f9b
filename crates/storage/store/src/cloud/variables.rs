//! Reads variables as other secrets are read, and remembers which of them have had no effect.

use std::{collections::BTreeMap, str::FromStr};

use base::secret::trimmed;

/// Variables that platforms set for every Pod, or that say what the client does anyway.
const HARMLESS: [&str; 6] = [
    "AWS_EXECUTION_ENV",
    "AWS_PAGER",
    "AWS_SDK_LOAD_CONFIG",
    "AWS_STS_REGIONAL_ENDPOINTS",
    "AZURE_SUBSCRIPTION_ID",
    "GOOGLE_CLOUD_PROJECT",
];

#[derive(Default)]
pub(crate) struct Variables {
    /// Those that nothing has taken yet. Values are trimmed, and none is empty.
    unread: BTreeMap<String, String>,
    pub(crate) warnings: Vec<String>,
}

impl Variables {
    pub(crate) fn of_process() -> Self {
        let all = std::env::vars_os();
        Self::new(
            all.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())),
        )
    }

    pub(crate) fn new(all: impl IntoIterator<Item = (String, String)>) -> Self {
        let all = all.into_iter();
        let all = all.map(|(name, value)| (name, trimmed(&value).to_owned()));
        Self {
            unread: all.filter(|(_, value)| !value.is_empty()).collect(),
            warnings: Vec::new(),
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.unread.get(name).map(String::as_str)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.unread.contains_key(name)
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.unread.remove(name)
    }

    pub(crate) fn take_flag(&mut self, name: &str) -> bool {
        let value = self.take(name).unwrap_or_default().to_ascii_lowercase();
        matches!(value.as_str(), "1" | "true" | "on" | "yes" | "y")
    }

    pub(crate) fn set(&mut self, name: &str, value: String) {
        self.unread.insert(name.to_owned(), value);
    }

    pub(crate) fn set_default(&mut self, name: &str, value: String) {
        self.unread.entry(name.to_owned()).or_insert(value);
    }

    /// Lets `alias` stand for the variable `name`, unless that is set.
    pub(crate) fn alias(&mut self, alias: &str, name: &str) {
        if !self.has(name)
            && let Some(value) = self.take(alias)
        {
            self.set_default(name, value);
        }
    }

    /// Takes those of `names` that are set, and warns that they have no effect.
    pub(crate) fn ignore(&mut self, names: &[&str], why: &str) {
        for name in names {
            if self.take(name).is_some() {
                self.warn_unused(name, why);
            }
        }
    }

    pub(crate) fn warn_unused(&mut self, name: &str, why: &str) {
        let warning = format!("the store doesn't use the variable {name}: {why}");
        self.warnings.push(warning);
    }

    /// Takes the variables with this prefix that the library knows and `is_used` admits, and warns of the others.
    pub(crate) fn take_settings<Key: FromStr>(
        &mut self,
        prefix: &str,
        is_used: impl Fn(&Key) -> bool,
    ) -> Vec<(Key, String)> {
        let names = self.unread.keys().filter(|it| it.starts_with(prefix));
        let mut settings = Vec::new();
        for name in names.cloned().collect::<Vec<_>>() {
            match name.to_ascii_lowercase().parse().ok().filter(&is_used) {
                Some(key) => settings.extend(self.take(&name).map(|value| (key, value))),
                None if is_harmless(&name) => {}
                None => self.ignore(&[&name], remedy_for(&name)),
            }
        }
        settings
    }
}

fn is_harmless(name: &str) -> bool {
    // Kubernetes sets such variables for each Service of the namespace.
    HARMLESS.contains(&name) || name.contains("_PORT") || name.ends_with("_SERVICE_HOST")
}

fn remedy_for(name: &str) -> &'static str {
    if name.contains("PROXY") {
        "name the proxy with --egress-proxy"
    } else if name.contains("CERTIFICATE") {
        "name the server's authority with --fetch-ca"
    } else if name.contains("BUCKET") || name.contains("CONTAINER_NAME") {
        "--store names the bucket"
    } else {
        "check its spelling against docs/reference/store.md, or remove it"
    }
}
