//! Reads and checks the file of `zen-fabric ui --hosted`, which the chart renders from its values `ui.*`.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    path::Path,
};

use axum::http::HeaderName;
use serde::Deserialize;
use url::{Host, Url};

use api::names::is_namespace;
use config::LogFormat;

/// The settings of a hosted console. An empty text counts as not set.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Settings {
    /// Where people open the console. After [`Settings::parse`], it has the form of the header `Origin`.
    pub(super) url: String,
    pub(super) login: Login,
    /// By the names that follow `zen-fabric:ui:` in Kubernetes.
    pub(super) groups: BTreeMap<String, Members>,
    pub(super) address: IpAddr,
    pub(super) port: u16,
    pub(super) admin_port: u16,
    /// The name by which the page calls the cluster.
    pub(super) cluster: String,
    log_format: Format,
    log_filter: String,
    /// The HTTP proxy through which a public `keysUrl` is reached.
    pub(super) egress_proxy: String,
    /// Time for which requests are still accepted after SIGTERM, until the Service has dropped the Pod.
    pub(super) shutdown_delay_seconds: u16,
}

/// Which tokens of the login proxy are believed, and how they are read.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Login {
    pub(super) header: String,
    pub(super) issuer: String,
    pub(super) audience: String,
    pub(super) keys_url: String,
    /// PEM file with CAs that are trusted for `keys_url`, beside those of the machine.
    pub(super) ca_file: String,
    /// JSON pointer to the person's name.
    pub(super) name_claim: String,
    /// JSON pointer to the person's groups at the provider.
    pub(super) groups_claim: String,
    /// True if nobody can choose their own name at the issuer, so that `people` needs no `email_verified`.
    pub(super) trust_addresses: bool,
}

/// Who belongs to a group.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Members {
    /// Groups at the provider.
    pub(super) claims: Vec<String>,
    /// Names, or patterns of the form `*@DOMAIN`.
    pub(super) people: Vec<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Human,
    Json,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            url: String::new(),
            login: Login::default(),
            groups: BTreeMap::new(),
            address: Ipv4Addr::UNSPECIFIED.into(),
            port: 8080,
            admin_port: 8081,
            cluster: String::new(),
            log_format: Format::Human,
            log_filter: "info".to_owned(),
            egress_proxy: String::new(),
            shutdown_delay_seconds: 5,
        }
    }
}

impl Default for Login {
    fn default() -> Self {
        Self {
            header: "Authorization".to_owned(),
            issuer: String::new(),
            audience: String::new(),
            keys_url: String::new(),
            ca_file: String::new(),
            name_claim: "/email".to_owned(),
            groups_claim: "/groups".to_owned(),
            trust_addresses: false,
        }
    }
}

impl Settings {
    pub(super) fn read(file: &Path) -> Result<Self, String> {
        let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
        let settings = text.and_then(|text| Self::parse(&text));
        settings.map_err(|why| format!("cannot use the settings {}: {why}", file.display()))
    }

    /// Reads YAML. The error names all that is wrong with the values.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut settings: Self = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
        let mut problems = Vec::new();
        match origin_of(&settings.url) {
            Some(origin) => settings.url = origin,
            None => problems.push(
                "url must be https://HOST without a path: the console needs a host of its own"
                    .to_owned(),
            ),
        }
        problems.extend(settings.login.problems().map(str::to_owned));
        if settings.groups.is_empty() {
            problems.push("groups is empty, so nobody could use the console".to_owned());
        }
        for (name, members) in &settings.groups {
            let problem = group_problem(name, members);
            problems.extend(problem.map(|problem| format!("groups.{name} {problem}")));
        }
        if !settings.egress_proxy.is_empty() && !is_plain_url(&settings.egress_proxy, "http") {
            problems.push("egressProxy must be http://HOST:PORT".to_owned());
        }
        if problems.is_empty() {
            Ok(settings)
        } else {
            Err(problems.join("; "))
        }
    }

    pub(super) fn telemetry(&self) -> config::Telemetry {
        config::Telemetry {
            log_format: match self.log_format {
                Format::Human => LogFormat::Human,
                Format::Json => LogFormat::Json,
            },
            log_filter: self.log_filter.clone(),
            ..config::Telemetry::default()
        }
    }
}

impl Login {
    fn problems(&self) -> impl Iterator<Item = &'static str> {
        let checks = [
            (
                HeaderName::try_from(&self.header).is_ok(),
                "login.header must name the header in which the proxy sends its token",
            ),
            (
                !self.issuer.is_empty(),
                "login.issuer must be the tokens' claim `iss`",
            ),
            (
                !self.audience.is_empty(),
                "login.audience must be the tokens' claim `aud`",
            ),
            (
                is_plain_url(&self.keys_url, "https"),
                "login.keysUrl must be the https:// URL of the issuer's keys, without a password",
            ),
            (
                self.name_claim.starts_with('/'),
                "login.nameClaim must be a JSON pointer, such as /email",
            ),
            (
                self.groups_claim.starts_with('/'),
                "login.groupsClaim must be a JSON pointer, such as /groups",
            ),
        ];
        let failed = checks.into_iter().filter(|(holds, _)| !holds);
        failed.map(|(_, problem)| problem)
    }
}

fn group_problem(name: &str, members: &Members) -> Option<String> {
    if !is_namespace(name) {
        return Some("needs a name of at most 63 lower-case letters, digits and dashes".to_owned());
    }
    if members.claims.is_empty() && members.people.is_empty() {
        return Some("needs claims or people".to_owned());
    }
    let is_wrong = |entry: &&String| {
        let literal = entry.strip_prefix("*@").unwrap_or(entry);
        literal.is_empty() || literal.contains('*')
    };
    let wrong = members.people.iter().find(is_wrong)?;
    Some(format!(
        "has {wrong:?} in people: write a name, or *@DOMAIN"
    ))
}

/// Returns whether a text is a URL with this scheme, and without credentials.
fn is_plain_url(text: &str, scheme: &str) -> bool {
    Url::parse(text).is_ok_and(|url| {
        url.scheme() == scheme && url.username().is_empty() && url.password().is_none()
    })
}

/// Returns a URL as browsers write it in `Origin`. `None`: it has more than a host and a port, or is plain HTTP beyond
/// loopback.
fn origin_of(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let is_loopback = match url.host()? {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    };
    let is_private = url.scheme() == "https" || url.scheme() == "http" && is_loopback;
    let origin = url.origin().ascii_serialization();
    (is_private && url.as_str() == format!("{origin}/")).then_some(origin)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::hosted) const VALID: &str = r#"
url: https://Zen.example.com:443/
login: { issuer: https://login.example.com, audience: ui, keysUrl: https://login.example.com/keys }
groups:
  oncall: { claims: [sre] }
  support: { people: ["*@support.example.com", "Ann@example.com"] }
"#;

    #[test]
    fn the_url_becomes_an_origin() {
        let settings = Settings::parse(VALID).unwrap();
        assert_eq!(settings.url, "https://zen.example.com");
    }

    #[test]
    fn each_wrong_value_is_named() {
        for (right, wrong, named) in [
            ("https://Zen", "http://zen", "url must"),
            (":443/", "/console", "url must"),
            ("audience: ui", "audience: ''", "login.audience"),
            ("keysUrl: https", "keysUrl: http", "login.keysUrl"),
            ("ui,", "ui, nameClaim: email,", "login.nameClaim"),
            ("ui,", "ui, audiences: [a],", "audiences"),
            ("oncall", "system:masters", "groups.system:masters needs"),
            ("[sre]", "[]", "groups.oncall needs claims or people"),
            ("*@support", "*support", "*@DOMAIN"),
            ("*@support.example.com", "*@*", "*@DOMAIN"),
        ] {
            let problem = Settings::parse(&VALID.replace(right, wrong)).unwrap_err();
            assert!(problem.contains(named), "{wrong}: {problem}");
        }
        let (without_groups, _) = VALID.split_once("groups:").unwrap();
        let problem = Settings::parse(without_groups).unwrap_err();
        assert!(problem.contains("groups is empty"), "{problem}");
    }
}
