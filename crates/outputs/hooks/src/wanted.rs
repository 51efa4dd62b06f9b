//! Describes the hook that an Ingestor wants, and checks that its token may be sent.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use secrecy::{ExposeSecret as _, SecretString};
use sha2::{Digest as _, Sha256};

use crate::Failure;
use api::ingestor::{HOOK_SECRET, HOOK_TOKEN, HookProvider, Register};
use base::text::hex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use verify::SecretBytes;

/// Shortest `hook-secret`, in bytes. The hook's URL has a hash of it, so it must be too long to guess.
const MIN_SECRET_BYTES: usize = 32;

/// Parameter of the hook's URL that says which secret the hook has. No provider shows the secret itself.
const KEY_PARAMETER: &str = "key=";
const KEY_BYTES: usize = 4;

const GITHUB_COM: &str = "https://api.github.com";
const GITLAB_COM: &str = "https://gitlab.com";

/// The only two values of a Secret that a provider gets.
#[derive(Clone, Debug)]
pub struct Credentials {
    pub token: SecretString,
    pub secret: SecretString,
}

impl PartialEq for Credentials {
    fn eq(&self, other: &Self) -> bool {
        self.token.expose_secret() == other.token.expose_secret()
            && self.secret.expose_secret() == other.secret.expose_secret()
    }
}

impl Credentials {
    /// Takes the two values from a Secret. The error completes the sentence "Secret NAME …".
    pub fn of(data: &BTreeMap<String, SecretBytes>) -> Result<Self, String> {
        let text = |key: &str, meaning: &str| {
            let value = data.get(key);
            let value = value.ok_or_else(|| format!("has no key {key}: add it, with {meaning}"))?;
            let text = std::str::from_utf8(value.expose_secret()).unwrap_or_default();
            let text = base::secret::trimmed(text);
            if text.is_empty() || !text.chars().all(|char| char.is_ascii_graphic()) {
                return Err(format!(
                    "has a {key} that is empty or has characters other than visible ASCII: put in {meaning}"
                ));
            }
            Ok(text)
        };
        let token = text(HOOK_TOKEN, "a token that may write the provider's hooks")?;
        let advice = "what `openssl rand -hex 32` prints";
        let secret = text(HOOK_SECRET, advice)?;
        if secret.len() < MIN_SECRET_BYTES {
            return Err(format!(
                "has a {HOOK_SECRET} of less than {MIN_SECRET_BYTES} bytes: put in {advice}"
            ));
        }
        if secret == token {
            return Err(format!("has the token as {HOOK_SECRET}: put in {advice}"));
        }
        Ok(Self {
            token: token.into(),
            secret: secret.into(),
        })
    }
}

/// A hook as it should be, and where.
#[derive(Clone, Debug, PartialEq)]
pub struct Wanted {
    pub provider: HookProvider,
    /// Empty: there should be no hook.
    pub events: BTreeSet<String>,
    pub redeliver_within: Duration,
    pub credentials: Credentials,
    endpoint: String,
    /// `register`'s `url` or its default, without a slash at the end.
    api: String,
    /// Name of the repository, project, organization or group.
    owner: String,
    /// True for an organization or a group.
    is_group: bool,
}

impl Wanted {
    #[must_use]
    pub fn new(register: &Register, endpoint: &str, credentials: Credentials) -> Self {
        let of_gitlab = register.gitlab.clone();
        let of_gitlab = of_gitlab.map(|place| (place.url, place.project, place.group));
        let of_others = register.gitea.clone().or_else(|| register.github.clone());
        let of_others = of_others.map(|place| (place.url, place.repository, place.organization));
        let (url, single, group) = of_gitlab.or(of_others).unwrap_or_default();
        let default_url = match register.provider() {
            HookProvider::Github => GITHUB_COM,
            HookProvider::Gitlab => GITLAB_COM,
            HookProvider::Gitea => "",
        };
        let api = url.as_deref().unwrap_or(default_url);
        Self {
            provider: register.provider(),
            events: register.events.iter().cloned().collect(),
            redeliver_within: register.redelivery_window(),
            credentials,
            endpoint: endpoint.to_owned(),
            api: api.trim_end_matches('/').to_owned(),
            is_group: single.is_none(),
            owner: single.or(group).unwrap_or_default(),
        }
    }

    /// Checks that the token may be sent, given the origins of `--hook-hosts`, and that the hook would be safe.
    pub fn check(&self, allowed_origins: &[String]) -> Result<(), Failure> {
        let origin = origin(&self.api);
        let refused = |why| Err(Failure::Refused(why));
        if !allowed_origins.iter().any(|it| self::origin(it) == origin) {
            return refused(format!(
                "the gateways send no token to {origin}: an operator can add it to their --hook-hosts (the chart's gateway.hookHosts)"
            ));
        }
        let mut segments = self.owner.split('/');
        if segments.any(|segment| segment.chars().all(|char| char == '.')) {
            return refused(format!("{:?} is not a valid name: correct it", self.owner));
        }
        if self.provider == HookProvider::Gitea && self.events.contains("*") {
            return refused("Gitea has no event `*`: name each one in register.events".to_owned());
        }
        let is_public = [GITHUB_COM, GITLAB_COM].contains(&&*origin);
        if is_public && !self.events.is_empty() && !self.endpoint.starts_with("https://") {
            return refused(format!(
                "{} would send events over the internet to {}: set the gateways' --public-url (the chart's gateway.publicUrl) to an https URL that it can reach",
                self.host(),
                self.endpoint
            ));
        }
        Ok(())
    }

    /// Returns the URL that the hook should have: the endpoint, and a short hash of endpoint and secret.
    #[must_use]
    pub fn url(&self) -> String {
        let digest = Sha256::new()
            .chain_update(&self.endpoint)
            .chain_update(self.credentials.secret.expose_secret())
            .finalize();
        let key = hex(digest.get(..KEY_BYTES).unwrap_or_default());
        format!("{}?{KEY_PARAMETER}{key}", self.endpoint)
    }

    /// Returns whether a hook with this URL is the Ingestor's, whoever has made it.
    #[must_use]
    pub fn owns(&self, url: &str) -> bool {
        url.split('?').next() == Some(&self.endpoint)
    }

    /// Returns the provider's host, as people know it.
    #[must_use]
    pub fn host(&self) -> String {
        match &*origin(&self.api) {
            GITHUB_COM => "github.com".to_owned(),
            origin => origin.rsplit('/').next().unwrap_or_default().to_owned(),
        }
    }

    /// Returns the hook's place for messages, such as `github.com/octo/shop`.
    #[must_use]
    pub fn place(&self) -> String {
        format!("{}/{}", self.host(), self.owner)
    }

    /// Returns the rights that the token needs, for messages.
    pub(crate) const fn needed_rights(&self) -> &'static str {
        match (self.provider, self.is_group) {
            (HookProvider::Github, _) => "write access to Webhooks",
            (HookProvider::Gitlab, false) => "the scope api and the role Maintainer",
            (HookProvider::Gitlab, true) => "the scope api and the role Owner",
            (HookProvider::Gitea, false) => "the scope write:repository, as an administrator",
            (HookProvider::Gitea, true) => "the scope write:organization, as an owner",
        }
    }

    /// Returns the URL of the API's list of hooks.
    pub(crate) fn hooks_url(&self) -> String {
        let collection = match (self.provider, self.is_group) {
            (HookProvider::Github, false) => "repos",
            (HookProvider::Github, true) => "orgs",
            (HookProvider::Gitlab, false) => "api/v4/projects",
            (HookProvider::Gitlab, true) => "api/v4/groups",
            (HookProvider::Gitea, false) => "api/v1/repos",
            (HookProvider::Gitea, true) => "api/v1/orgs",
        };
        let owner = match self.owner.split_once('/') {
            Some((owner, name)) if self.provider != HookProvider::Gitlab => {
                format!("{}/{}", percent_encoded(owner), percent_encoded(name))
            }
            Some(_) | None => percent_encoded(&self.owner).to_string(),
        };
        format!("{}/{collection}/{owner}/hooks", self.api)
    }
}

/// Returns whether a parameter of a request's query, with its name, is the one that [`Wanted::url`] adds.
#[must_use]
pub fn is_key_parameter(parameter: &str) -> bool {
    let key = parameter.strip_prefix(KEY_PARAMETER).unwrap_or_default();
    key.len() == 2 * KEY_BYTES && key.chars().all(|char| char.is_ascii_hexdigit())
}

/// Returns a URL's scheme, host and port in lower case, without the default port.
fn origin(url: &str) -> String {
    let url = url.to_ascii_lowercase();
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let authority = rest.split('/').next().unwrap_or_default();
    let default_port = if scheme == "http" { ":80" } else { ":443" };
    let authority = authority.strip_suffix(default_port).unwrap_or(authority);
    format!("{scheme}://{authority}")
}

fn percent_encoded(text: &str) -> PercentEncode<'_> {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED)
}
