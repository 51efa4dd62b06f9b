//! Reads the catalogue of senders, `senders.yaml`. Only commands use it: a manifest spells out its sender's recipe.

pub(crate) mod sample;

use std::{collections::BTreeMap, ffi::OsStr, sync::LazyLock};

use clap::{
    builder::{PossibleValue, TypedValueParser},
    error::ErrorKind,
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The catalogue's words for a key that the user chooses.
pub(crate) const RANDOM_KEY: &str = "a random value that you also give the sender";

/// Number of similar names that the error about an unknown sender offers.
const SUGGESTIONS: usize = 3;

#[expect(
    clippy::expect_used,
    reason = "the file is in the program, and tests read all of it"
)]
pub(crate) static CATALOGUE: LazyLock<BTreeMap<String, Sender>> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("senders.yaml")).expect("a valid catalogue")
});

/// An entry of the catalogue, whose first lines explain the fields.
#[derive(Debug, Deserialize)]
pub(crate) struct Sender {
    pub(crate) title: String,
    /// The scheme's name, and its settings without the place of the key.
    auth: BTreeMap<String, Map<String, Value>>,
    #[serde(default)]
    pub(crate) webhook: Map<String, Value>,
    #[serde(default, rename = "type")]
    pub(crate) event_type_from: Vec<String>,
    pub(crate) key: Option<String>,
    #[serde(rename = "keyFirst")]
    is_key_first: Option<bool>,
    sign: Signing,
    #[serde(default)]
    pub(crate) svix: bool,
    #[serde(default)]
    pub(crate) http: Map<String, Value>,
    #[serde(default)]
    pub(crate) steps: Vec<String>,
    #[serde(default)]
    pub(crate) notes: Vec<String>,
    pub(crate) docs: Option<String>,
    pub(crate) retries: Option<String>,
    pub(crate) checked: Checked,
    pub(crate) sample: Option<String>,
}

/// How a Destination signs a sender's requests.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Signing {
    /// With the entry of `auth`.
    Same,
    /// With `standardWebhooks` and a second Secret, because the sender's signature can't be made anew.
    Own,
    /// With the entry of `auth` and these further fields.
    #[serde(untagged)]
    With(Map<String, Value>),
}

/// Best source that agrees with a recipe.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Checked {
    Library,
    Docs,
    SecondHand,
}

impl Sender {
    /// Returns the name of the scheme in `auth`.
    pub(crate) fn scheme(&self) -> &str {
        self.auth.keys().next().map_or("", String::as_str)
    }

    /// Returns whether the key is public, and so belongs into a `ConfigMap`.
    pub(crate) fn has_public_key(&self) -> bool {
        self.scheme() == "publicKey"
    }

    /// Returns whether the key exists before the webhook does. A sender whose handshake needs it can't make it later.
    pub(crate) fn has_key_beforehand(&self) -> bool {
        let has_handshake =
            self.webhook.contains_key("handshake") || self.webhook.contains_key("challenge");
        let is_random = self.key.as_deref() == Some(RANDOM_KEY);
        self.is_key_first.unwrap_or(has_handshake || is_random)
    }

    /// Returns whether the sender needs the service's own response.
    pub(crate) fn needs_reply(&self) -> bool {
        self.webhook.contains_key("reply")
    }

    /// Returns what users of a recipe with `split` must know.
    pub(crate) fn remark_on_batches(&self) -> Option<&'static str> {
        let remark = "Each entry of a batch becomes an event, whose body is a batch of one: see docs/batches.md.";
        self.webhook.contains_key("split").then_some(remark)
    }

    /// Returns whether a Destination signs with a Secret of its own.
    pub(crate) const fn needs_own_signature(&self) -> bool {
        matches!(self.sign, Signing::Own)
    }

    /// Returns the entry of `auth`, with the key in the Secret or `ConfigMap` of this name.
    pub(crate) fn auth_entry(&self, key_name: &str) -> Value {
        json!({ self.scheme(): self.settings(key_name) })
    }

    /// Returns the entry of `auth`, with the fields that make its signature look like the sender's.
    pub(crate) fn signing_entry(&self, key_name: &str) -> Value {
        let mut settings = self.settings(key_name);
        if let Signing::With(fields) = &self.sign {
            settings.extend(fields.clone());
        }
        json!({ self.scheme(): settings })
    }

    fn settings(&self, key_name: &str) -> Map<String, Value> {
        let mut settings = self.auth.values().next().cloned().unwrap_or_default();
        if self.has_public_key() {
            settings.insert(
                "keys".to_owned(),
                json!({ "configMapRef": { "name": key_name } }),
            );
        } else if self.key.is_some() {
            settings.insert("secretRef".to_owned(), json!({ "name": key_name }));
        }
        settings
    }
}

/// A sender of the catalogue, with its name.
pub(crate) type NamedSender = (&'static str, &'static Sender);

/// Parses the value of `--sender`, and gives the names to shell completion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SenderParser;

impl TypedValueParser for SenderParser {
    type Value = NamedSender;

    fn parse_ref(
        &self,
        _: &clap::Command,
        _: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<NamedSender, clap::Error> {
        let typed = value.to_string_lossy().to_lowercase();
        if let Some((name, sender)) = CATALOGUE.get_key_value(&typed) {
            return Ok((name, sender));
        }
        let nearest = nearest_names(&typed).join(", ");
        let message = format!(
            "there is no sender {typed:?}; the nearest are {nearest}. `zen-fabric init` lists all\n"
        );
        Err(clap::Error::raw(ErrorKind::InvalidValue, message))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let values = CATALOGUE
            .keys()
            .map(|name| PossibleValue::new(name.as_str()));
        Some(Box::new(values))
    }
}

/// Returns the most similar names. First come senders whose name or title has the text, as `gitea` has Forgejo.
fn nearest_names(typed: &str) -> Vec<&'static str> {
    let score = |(name, sender): (&'static String, &Sender)| {
        let is_part = name.contains(typed) || sender.title.to_lowercase().contains(typed);
        (
            f64::from(u8::from(is_part)) + strsim::jaro_winkler(typed, name),
            name.as_str(),
        )
    };
    let mut scored: Vec<_> = CATALOGUE.iter().map(score).collect();
    scored.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    scored
        .into_iter()
        .take(SUGGESTIONS)
        .map(|(_, name)| name)
        .collect()
}
