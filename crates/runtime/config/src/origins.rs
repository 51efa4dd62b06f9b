//! Parses settings that name origins: a scheme, a host and perhaps a port.

use super::Value;

/// Origins such as `https://git.example.com:8443`, in lower case and without a slash at the end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origins(pub Vec<String>);

impl Origins {
    pub(crate) fn of_public_providers() -> Self {
        let origins = ["https://api.github.com", "https://gitlab.com"];
        Self(origins.map(str::to_owned).into())
    }
}

impl Value for Origins {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let parts = text.split(',').map(str::trim);
        let parts = parts.filter(|part| !part.is_empty());
        let origins = parts.map(parse_origin).collect::<Option<_>>();
        self.0 = origins.ok_or(
            "each entry must be an origin such as https://git.example.com, without a path, a user or a wildcard",
        )?;
        Ok(())
    }

    fn show(&self) -> String {
        self.0.join(",")
    }
}

/// One origin, in the form of [`Origins`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WebOrigin(pub String);

impl Value for WebOrigin {
    fn set(&mut self, text: &str) -> Result<(), String> {
        self.0 = parse_origin(text)
            .ok_or("must be a URL such as https://zen.example.com, without a path or a user")?;
        Ok(())
    }

    fn show(&self) -> String {
        self.0.clone()
    }
}

/// No error may quote a text that this refuses, since it may have a password.
fn parse_origin(text: &str) -> Option<String> {
    let origin = text.trim_end_matches('/').to_ascii_lowercase();
    let is_in_host = |char: char| char.is_ascii_alphanumeric() || "-.:[]".contains(char);
    let (scheme, host) = origin.split_once("://")?;
    let is_valid =
        matches!(scheme, "http" | "https") && !host.is_empty() && host.chars().all(is_in_host);
    is_valid.then_some(origin)
}
