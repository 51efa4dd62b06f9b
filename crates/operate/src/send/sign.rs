//! Signs a request as a provider of webhooks would, so that the receiver accepts it. Does no I/O.
//!
//! The flags are turned into an entry of `auth`, as an Ingestor would have it, and the scheme signs
//! for that.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use http::HeaderName;
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::{Map, Value, json};

use api::ingestor::{Auth, SecretAuth, SecretRef};
use verify::{Descriptor, GITHUB, Outgoing, SCHEMES, Signed, Verifier};

/// Command-line options of the signature schemes that have some. Each stands for a field of an Ingestor's `auth`.
#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Signature")]
pub(super) struct Options {
    /// Header of the signature or key (hmac, api-key)
    #[arg(long, value_name = "NAME")]
    signature_header: Option<HeaderName>,
    /// Hash function of the signature (hmac)
    #[arg(long, value_enum, default_value_t = Algorithm::Sha256)]
    algorithm: Algorithm,
    /// Encoding of the signature (hmac)
    #[arg(long, value_enum, default_value_t = Encoding::Hex)]
    encoding: Encoding,
    /// Text before the signature, such as `sha256=` (hmac)
    #[arg(long, default_value = "")]
    prefix: String,
    /// Template of the signed text: `{body}`, `{timestamp}`, `{id}`, `{method}`, `{path}` and `{url}` are replaced
    /// (hmac)
    #[arg(long, default_value = "{body}")]
    template: String,
    /// Header of the Unix time in seconds; it may be the signature's own (hmac)
    #[arg(long, value_name = "NAME")]
    timestamp_header: Option<HeaderName>,
    /// Text before the time in the timestamp's header, such as `ts=` (hmac)
    #[arg(long, value_name = "TEXT")]
    timestamp_prefix: Option<String>,
    /// Header of the delivery's id (hmac)
    #[arg(long, value_name = "NAME")]
    id_header: Option<HeaderName>,
    /// The tenant; default: the namespace in the URL (zen)
    #[arg(long)]
    tenant: Option<String>,
    /// Issuer of the token (jwt)
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Audience of the token (jwt)
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// A claim that the token has; may be given several times (jwt)
    #[arg(long = "claim", value_name = "NAME=VALUE", value_parser = parse_claim)]
    claims: Vec<(String, String)>,
    /// Public URL of the gateway, if --url has another address (twilio, hmac)
    #[arg(long, value_name = "URL")]
    public_url: Option<String>,
}

/// Hash function of an HMAC.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Sha1,
    Sha256,
    Sha512,
}

/// Encoding of a signature.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Hex,
    Base64,
    #[value(name = "base64url")]
    Base64Url,
}

/// Fields of an Ingestor's `auth` and the command-line flags that stand for them, so that an error names what was
/// typed.
const FLAGS: [(&str, &str); 8] = [
    ("timestampHeader", "--timestamp-header"),
    ("idHeader", "--id-header"),
    ("idempotency.header", "the header Idempotency-Key"),
    ("hmac.prefix", "--prefix"),
    ("hmac: ", ""),
    ("hmac.header", "--signature-header"),
    ("hmac.template", "--template"),
    ("apiKey.header", "--signature-header"),
];

/// A signature scheme with its settings and its secret.
#[derive(Clone, Debug)]
pub(crate) struct Scheme {
    descriptor: &'static Descriptor,
    auth: Auth,
    secret: SecretString,
}

/// Returns the parser for the value of `--scheme`, the name of a signature scheme.
pub(super) fn scheme_parser() -> impl TypedValueParser<Value = &'static Descriptor> {
    let values = SCHEMES.iter().map(|scheme| {
        let about = &scheme.about;
        PossibleValue::new(about.flag)
            .alias(about.name)
            .help(about.summary)
    });
    PossibleValuesParser::new(values).try_map(|name| {
        let mut schemes = SCHEMES.iter();
        let found = schemes.find(|scheme| [scheme.about.flag, scheme.about.name].contains(&&*name));
        found.ok_or("no such scheme")
    })
}

impl Options {
    /// Creates the signature scheme from the options, or says which flag is missing.
    pub(super) fn scheme(
        &self,
        descriptor: &'static Descriptor,
        secret: Option<&SecretString>,
    ) -> Result<Scheme, String> {
        let given = secret.filter(|secret| !secret.expose_secret().is_empty());
        if descriptor.about.secret.is_some() && given.is_none() {
            return Err(
                "this --scheme needs --secret, --secret-file or ZEN_SEND_SECRET".to_owned(),
            );
        }
        let entry = json!({ descriptor.about.name: self.auth_fields() });
        let auth: Auth =
            serde_json::from_value(entry).map_err(|error| missing_flag_message(&error))?;
        Verifier::check(&auth).map_err(|wrong| with_flag_names(&wrong.to_string()))?;
        Ok(Scheme {
            descriptor,
            auth,
            secret: given.cloned().unwrap_or_default(),
        })
    }

    /// Returns the options as fields of an Ingestor's `auth`. The fields are the same for every signature scheme,
    /// and each scheme reads those that it knows.
    fn auth_fields(&self) -> Map<String, Value> {
        let (algorithm, encoding) = (self.algorithm, self.encoding);
        let secret = json!({ "name": "send" });
        let claims = self.claims.iter();
        let claims = claims.map(|(name, value)| json!({ "name": name, "values": [value] }));
        let claims = claims.collect::<Value>();
        let fields = [
            ("secretRef", Some(secret.clone())),
            ("keys", Some(json!({ "secretRef": secret }))),
            ("ca", Some(json!({ "secretRef": secret }))),
            ("issuer", optional_value(self.issuer.as_ref())),
            (
                "audiences",
                self.audience.as_ref().map(|text| json!([text])),
            ),
            ("claims", Some(claims)),
            ("header", self.signature_header.as_ref().map(header_value)),
            ("algorithm", Some(choice_value(algorithm))),
            ("allowSha1", Some((algorithm == Algorithm::Sha1).into())),
            ("encoding", Some(choice_value(encoding))),
            ("prefix", non_empty_value(&self.prefix)),
            ("template", non_empty_value(&self.template)),
            (
                "timestampHeader",
                self.timestamp_header.as_ref().map(header_value),
            ),
            (
                "timestampPrefix",
                optional_value(self.timestamp_prefix.as_ref()),
            ),
            ("idHeader", self.id_header.as_ref().map(header_value)),
            ("tenant", optional_value(self.tenant.as_ref())),
            ("publicUrl", optional_value(self.public_url.as_ref())),
        ];
        let fields = fields.into_iter();
        fields
            .filter_map(|(field, value)| Some((field.to_owned(), value?)))
            .collect()
    }
}

impl Scheme {
    /// Creates GitHub's signature scheme with this secret.
    pub(crate) fn github(secret: SecretString) -> Self {
        Self {
            descriptor: &GITHUB,
            auth: Auth {
                github: Some(SecretAuth {
                    secret_ref: SecretRef {
                        name: "send".to_owned(),
                        key: None,
                    },
                }),
                ..Auth::default()
            },
            secret,
        }
    }

    /// Returns the headers that sign an event on its way to an endpoint.
    pub(super) fn headers(&self, outgoing: &Outgoing<'_>) -> Signed {
        let secret = self.secret.expose_secret().as_bytes();
        self.descriptor.sign(&self.auth, secret, outgoing)
    }
}

fn header_value(header: &HeaderName) -> Value {
    header.as_str().into()
}

fn parse_claim(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("`{text}` is not NAME=VALUE"))?;
    Ok((name.to_owned(), value.to_owned()))
}

fn optional_value(text: Option<&String>) -> Option<Value> {
    text.map(|text| text.as_str().into())
}

fn non_empty_value(text: &str) -> Option<Value> {
    (!text.is_empty()).then(|| text.into())
}

/// Returns the value of a command-line option, such as the signature's algorithm, as text for the Ingestor's
/// `auth`. Both use the same words.
fn choice_value(choice: impl clap::ValueEnum) -> Value {
    let value = choice.to_possible_value();
    value.map_or(Value::Null, |value| value.get_name().into())
}

/// Says which command-line flag is needed, if a field of an Ingestor's `auth` is missing.
fn missing_flag_message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let field = text.strip_prefix("missing field `");
    match field.and_then(|rest| rest.split('`').next()) {
        Some("header") => "this --scheme needs --signature-header".to_owned(),
        Some("issuer") => "this --scheme needs --issuer".to_owned(),
        Some("audiences") => "this --scheme needs --audience".to_owned(),
        Some("topicArns") => "only Amazon SNS can sign for this scheme".to_owned(),
        _ => text,
    }
}

fn with_flag_names(complaint: &str) -> String {
    let flags = FLAGS.iter();
    flags.fold(complaint.to_owned(), |text, (field, flag)| {
        text.replace(field, flag)
    })
}

#[cfg(test)]
mod tests;
