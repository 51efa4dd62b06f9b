//! Turns the flags of `send` and `listen` into an entry of `auth`, by which [`Signer`] signs. Does no I/O.

use bytes::Bytes;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use http::{HeaderName, Request, header::CONTENT_TYPE};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Serialize;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::payload::FORM;
use crate::senders::Sender;
use api::ingestor::{Auth, SecretAuth, SecretRef};
use base::Event;
use delivery::sign::{Attempt, SVIX_TWINS, Signer};
use verify::{Descriptor, SCHEMES, Verifier};

/// Command-line options of the signature schemes that have some. Each stands for a field of an Ingestor's `auth`.
#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Signature")]
pub(crate) struct Options {
    /// Header of the signature or key (hmac, public-key, api-key)
    #[arg(long, value_name = "NAME")]
    signature_header: Option<HeaderName>,
    /// Hash function of the signature (hmac); public-key signs with Ed25519, or with ecdsa-p256-sha256
    #[arg(long, value_enum, default_value_t = Algorithm::Sha256)]
    algorithm: Algorithm,
    /// Encoding of the signature (hmac)
    #[arg(long, value_enum, default_value_t = Encoding::Hex)]
    encoding: Encoding,
    /// Text before the signature, such as `sha256=` (hmac)
    #[arg(long, default_value = "")]
    prefix: String,
    /// Template of the signed text: `{body}`, `{timestamp}`, `{id}`, `{method}`, `{path}`, `{url}` and
    /// `{decodedUrl}` are replaced (hmac)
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
    /// A claim to put in the token; may be given several times (jwt)
    #[arg(long = "claim", value_name = "NAME=VALUE", value_parser = parse_claim)]
    claims: Vec<(String, String)>,
    /// Public URL of the gateway, if --url has another address (twilio, hmac)
    #[arg(long, value_name = "URL")]
    public_url: Option<String>,
}

/// Hash function of an HMAC, or the algorithm of `publicKey` if that isn't Ed25519.
#[derive(clap::ValueEnum, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Algorithm {
    Sha1,
    Sha256,
    Sha512,
    #[value(name = "ecdsa-p256-sha256")]
    EcdsaP256Sha256,
}

/// Encoding of a signature.
#[derive(clap::ValueEnum, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Encoding {
    Hex,
    Base64,
    #[value(name = "base64url")]
    Base64Url,
}

/// Fields of an Ingestor's `auth` and the flags that stand for them, so that an error names what was typed.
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
pub struct Scheme {
    /// `None`: nothing is signed.
    descriptor: Option<&'static Descriptor>,
    auth: Auth,
    secret: SecretString,
    /// True if the headers of Standard Webhooks get the names that Svix has for them.
    has_svix_names: bool,
}

/// Returns the parser for the value of `--scheme`, the name of a signature scheme.
pub(crate) fn scheme_parser() -> impl TypedValueParser<Value = &'static Descriptor> {
    let values = SCHEMES.iter().map(|scheme| {
        let about = &scheme.about;
        PossibleValue::new(about.flag)
            .alias(about.name)
            .help(about.summary)
    });
    PossibleValuesParser::new(values).try_map(|name| {
        let mut schemes = SCHEMES.iter();
        let named = schemes.find(|scheme| [scheme.about.flag, scheme.about.name].contains(&&*name));
        named.ok_or("no such scheme")
    })
}

impl Options {
    /// Creates the signature scheme from the options, or says which flag is missing.
    pub(crate) fn scheme(
        &self,
        descriptor: &'static Descriptor,
        secret: Option<&SecretString>,
    ) -> Result<Scheme, String> {
        let secret = secret.filter(|secret| !secret.expose_secret().is_empty());
        if descriptor.about.secret.is_some() && secret.is_none() {
            return Err(
                "this --scheme needs --secret, --secret-file or ZEN_SEND_SECRET".to_owned(),
            );
        }
        if matches!(descriptor.about.name, "hmac" | "apiKey") && self.signature_header.is_none() {
            return Err("this --scheme needs --signature-header".to_owned());
        }
        let mut fields = self.auth_fields();
        if descriptor.about.name == "publicKey" {
            let is_ecdsa = self.algorithm == Algorithm::EcdsaP256Sha256;
            fields.insert(
                "algorithm".to_owned(),
                json!(if is_ecdsa {
                    "ecdsa-p256-sha256"
                } else {
                    "ed25519"
                }),
            );
        }
        let entry = json!({ descriptor.about.name: fields });
        let auth: Auth =
            serde_json::from_value(entry).map_err(|error| missing_flag_message(&error))?;
        Verifier::check(&auth).map_err(|error| with_flag_names(&error.to_string()))?;
        Ok(Scheme::new(auth, secret.cloned().unwrap_or_default()))
    }

    /// Creates the scheme with which a sender of the catalogue signs. Of the options, only `--public-url` applies.
    pub(crate) fn scheme_of_sender(
        &self,
        sender: &Sender,
        secret: Option<&SecretString>,
    ) -> Result<Scheme, String> {
        if sender.key.is_none() {
            return Err(format!(
                "only {} has the key for its signature: cause an event there",
                sender.title
            ));
        }
        let secret = secret.filter(|secret| !secret.expose_secret().is_empty());
        let secret = secret.ok_or("--sender needs --secret, --secret-file or ZEN_SEND_SECRET")?;
        let auth = serde_json::from_value(sender.signing_entry("send"));
        let auth = auth.map_err(|error| error.to_string())?;
        Ok(Scheme {
            has_svix_names: sender.svix,
            ..self.scheme_of_entry(auth, secret.clone())
        })
    }

    /// Creates the scheme of an entry of `auth`. Of the options, only `--public-url` applies.
    pub(crate) fn scheme_of_entry(&self, mut auth: Auth, secret: SecretString) -> Scheme {
        let of_hmac = auth.hmac.as_mut().map(|it| &mut it.public_url);
        let of_twilio = auth.twilio.as_mut().map(|it| &mut it.public_url);
        if let Some((field, url)) = of_hmac.or(of_twilio).zip(self.public_url.clone()) {
            *field = Some(url);
        }
        Scheme::new(auth, secret)
    }

    /// Returns a warning about the flags that have no effect with this value of `--scheme`, if any is given.
    pub(crate) fn unused_flags(&self, scheme: Option<&Descriptor>) -> Option<String> {
        let name = scheme.map_or("", |it| it.about.name);
        let is_recipe = matches!(name, "hmac" | "publicKey");
        let has_header = is_recipe || matches!(name, "apiKey" | "jwt");
        // Each flag, whether it is given, and whether the scheme reads it.
        let flags = [
            (
                "--signature-header",
                self.signature_header.is_some(),
                has_header,
            ),
            (
                "--algorithm",
                self.algorithm != Algorithm::Sha256,
                is_recipe,
            ),
            ("--encoding", self.encoding != Encoding::Hex, is_recipe),
            ("--prefix", !self.prefix.is_empty(), is_recipe),
            ("--template", self.template != "{body}", is_recipe),
            (
                "--timestamp-header",
                self.timestamp_header.is_some(),
                is_recipe,
            ),
            (
                "--timestamp-prefix",
                self.timestamp_prefix.is_some(),
                is_recipe,
            ),
            ("--id-header", self.id_header.is_some(), is_recipe),
            ("--tenant", self.tenant.is_some(), name == "zen"),
            ("--issuer", self.issuer.is_some(), name == "jwt"),
            ("--audience", self.audience.is_some(), name == "jwt"),
            ("--claim", !self.claims.is_empty(), name == "jwt"),
        ];
        let unused = flags
            .iter()
            .filter(|(_, is_given, is_read)| *is_given && !is_read);
        let unused = unused
            .map(|(flag, ..)| *flag)
            .collect::<Vec<_>>()
            .join(", ");
        (!unused.is_empty())
            .then(|| format!("ignoring {unused}: --help says which --scheme takes each"))
    }

    /// Returns the options as fields of an Ingestor's `auth`. Each signature scheme reads those that it knows.
    fn auth_fields(&self) -> Map<String, Value> {
        // The reference is a placeholder: the secret comes from the command line.
        let secret = json!({ "name": "send" });
        let claims = self.claims.iter();
        let claims = claims.map(|(name, value)| json!({ "name": name, "values": [value] }));
        let non_empty = |text: &String| (!text.is_empty()).then(|| text.clone());
        let fields = json!({
            "secretRef": secret,
            "keys": { "secretRef": secret },
            "ca": { "secretRef": secret },
            "issuer": self.issuer,
            "audiences": self.audience.as_ref().map(|audience| [audience]),
            "claims": claims.collect::<Value>(),
            "header": self.signature_header.as_ref().map(HeaderName::as_str),
            "algorithm": self.algorithm,
            "allowSha1": self.algorithm == Algorithm::Sha1,
            "encoding": self.encoding,
            "prefix": non_empty(&self.prefix),
            "template": non_empty(&self.template),
            "timestampHeader": self.timestamp_header.as_ref().map(HeaderName::as_str),
            "timestampPrefix": self.timestamp_prefix,
            "idHeader": self.id_header.as_ref().map(HeaderName::as_str),
            "tenant": self.tenant,
            "publicUrl": self.public_url,
        });
        let mut fields = fields.as_object().cloned().unwrap_or_default();
        fields.retain(|_, value| !value.is_null());
        fields
    }
}

impl Scheme {
    /// Creates GitHub's signature scheme with this secret.
    pub fn github(secret: SecretString) -> Self {
        let secret_ref = SecretRef {
            name: "send".to_owned(),
            key: None,
        };
        let auth = Auth {
            github: Some(SecretAuth { secret_ref }),
            ..Auth::default()
        };
        Self::new(auth, secret)
    }

    pub(crate) fn none() -> Self {
        Self::new(Auth::default(), SecretString::default())
    }

    fn new(auth: Auth, secret: SecretString) -> Self {
        Self {
            descriptor: Descriptor::find(&auth),
            auth,
            secret,
            has_svix_names: false,
        }
    }

    pub(crate) const fn auth(&self) -> &Auth {
        &self.auth
    }

    /// Returns the scheme's name as `--scheme` takes it. `None`: it uses no secret.
    pub(crate) fn signs_as(&self) -> Option<&'static str> {
        let about = &self.descriptor?.about;
        about.secret.map(|_| about.flag)
    }

    /// Returns the header that `--event` sets, if the scheme has one.
    pub(super) fn event_header(&self) -> Option<&'static str> {
        self.descriptor?.about.event
    }

    /// Checks that the secret has the form that the scheme needs, by signing a request with it.
    pub(crate) fn check_secret(&self) -> Result<(), String> {
        // Some schemes sign only a form, and others only JSON. This body passes as either.
        let request = Request::post("http://localhost/").header(CONTENT_TYPE, FORM);
        let request = request.body(Bytes::from_static(b"{}"));
        let mut request = request.map_err(|error| error.to_string())?;
        self.sign(&mut request, Attempt::new(&Uuid::nil().to_string(), 0))
    }

    /// Signs a new event as its sender would.
    pub(super) fn sign(
        &self,
        request: &mut Request<Bytes>,
        attempt: Attempt<'_>,
    ) -> Result<(), String> {
        if let Some(signer) = self.signer() {
            signer.sign_as_sender(request, attempt)?;
        }
        if self.has_svix_names {
            let headers = request.headers_mut();
            for (standard, twin) in SVIX_TWINS {
                if let Some(value) = headers.remove(standard) {
                    headers.insert(twin, value);
                }
            }
        }
        Ok(())
    }

    /// Signs the request for the copy of a stored event as a Destination would.
    pub(super) fn sign_forwarded(
        &self,
        request: &mut Request<Bytes>,
        copy: &Event,
        unix_seconds: i64,
    ) -> Result<(), String> {
        if let Some(signer) = self.signer() {
            signer.sign_forwarded(request, copy, unix_seconds)?;
        }
        Ok(())
    }

    fn signer(&self) -> Option<Signer<'_>> {
        self.descriptor.map(|_| Signer {
            auth: &self.auth,
            key: &self.secret,
            other_keys: &[],
        })
    }
}

fn parse_claim(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("`{text}` is not NAME=VALUE"))?;
    Ok((name.to_owned(), value.to_owned()))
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
        Some("webhookId") => "only PayPal can sign for this scheme".to_owned(),
        _ => text,
    }
}

/// Replaces the names of `auth` fields in an error message by the flags that set them.
fn with_flag_names(complaint: &str) -> String {
    let flags = FLAGS.iter();
    flags.fold(complaint.to_owned(), |text, (field, flag)| {
        text.replace(field, flag)
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use http::HeaderMap;

    use super::*;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        options: Options,
    }

    /// Creates the scheme that `flags` describe, which begin with its name.
    fn scheme(flags: &str, secret: &str) -> Result<Scheme, String> {
        let name = flags.split(' ').next().unwrap();
        let descriptor = SCHEMES.iter().find(|scheme| scheme.about.flag == name);
        let options = CommandLine::parse_from(flags.split(' ')).options;
        options.scheme(descriptor.unwrap(), Some(&secret.into()))
    }

    fn sign(flags: &str, secret: &str, id: &str, now: i64, body: &str) -> HeaderMap {
        let mut request = Request::new(Bytes::from(body.to_owned()));
        let scheme = scheme(flags, secret).unwrap();
        scheme.sign(&mut request, Attempt::new(id, now)).unwrap();
        request.headers().clone()
    }

    #[test]
    fn standard_webhooks_matches_reference() {
        // The case that the reference implementations of standard-webhooks/standard-webhooks share.
        let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let (id, body) = ("msg_p5jXN8AQM9LWM0D4loKWxJek", r#"{"test": 2432232314}"#);
        let headers = sign("standard-webhooks", secret, id, 1_614_265_330, body);
        let signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        assert_eq!(headers["webhook-signature"], signature);
    }

    #[test]
    fn an_hmac_template_signs_timestamp_and_body() {
        let plain = "hmac --signature-header x-sig --prefix v1=";
        let flags = format!("{plain} --template {{timestamp}}:{{body}}");
        let refused = scheme(&flags, "key").unwrap_err();
        assert!(refused.contains("--timestamp-header"), "{refused}");
        let flags = format!("{flags} --timestamp-header x-time");
        let headers = sign(&flags, "key", "id", 7, "body");
        let expected = sign(plain, "key", "id", 7, "7:body");
        assert_eq!(headers["x-sig"], expected["x-sig"]);
        assert_eq!(headers["x-time"], "7");
        assert!(headers["x-sig"].as_bytes().starts_with(b"v1="));
    }

    #[test]
    fn missing_flags_are_named_and_secrets_hidden() {
        for descriptor in SCHEMES {
            // Only their providers can sign for `sns` and `paypal`.
            let needs_secret = descriptor.about.name != "none";
            let without_secret = scheme(descriptor.about.flag, "");
            assert_eq!(without_secret.is_err(), needs_secret, "{descriptor:?}");
        }
        let refused = scheme("api-key", "hunter2").unwrap_err();
        assert!(refused.contains("--signature-header"), "{refused}");
        let scheme = scheme("github", "hunter2").unwrap();
        assert!(!format!("{scheme:?}").contains("hunter2"));
    }
}
