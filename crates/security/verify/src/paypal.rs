//! Verifies PayPal's signature, with the certificate that a request names. That is fetched only from PayPal itself.

use api::ingestor::{Auth, PaypalAuth, TimestampFormat};
use base64::Engine as _;

use super::{
    Abilities, Accepted, AuthError, BASE64, Demands, KeyPlaces, LearnsKeys, Rejected, Rejection,
    certificates::Certificates,
    check_fresh, delivery_id, optional_header, parse_time,
    request::{Outgoing, Request},
    required_header,
    scheme::{Bad, Header, HeadersResult, JSON, KeyMaterial, Provider, Scheme, SchemeInfo},
    time_text,
};

const SIGNATURE: &str = "paypal-transmission-sig";
const ID: &str = "paypal-transmission-id";
const TIME: &str = "paypal-transmission-time";
const CERTIFICATE_URL: &str = "paypal-cert-url";

const LIVE_HOSTS: [&str; 2] = ["api.paypal.com", "api-m.paypal.com"];
const SANDBOX_HOSTS: [&str; 2] = ["api.sandbox.paypal.com", "api-m.sandbox.paypal.com"];
const CERTIFICATE_PATH: &str = "/v1/notifications/certs/";

/// PayPal retries for three days, perhaps with the first signature.
const TOLERANCE: u32 = 3 * 24 * 3_600;

/// Verifies requests for the `auth` entry `paypal`.
#[derive(Debug)]
pub(super) struct Paypal {
    webhook_id: String,
    hosts: [&'static str; 2],
    certificates: Certificates,
}

impl Scheme for Paypal {
    type Config = PaypalAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "paypal",
        flag: "paypal",
        summary: "PayPal's signature of id, time, webhook and a CRC-32 of the body",
        secret: None,
        headers: &[],
        event: None,
        provider: Some(Provider::new("PayPal", &[JSON])),
        blind: &[Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&PaypalAuth> {
        auth.paypal.as_ref()
    }

    fn key_places(_: &PaypalAuth) -> KeyPlaces<'_> {
        KeyPlaces::NONE
    }

    fn demands(_: &PaypalAuth) -> Demands {
        // The headers of `ABOUT` are removed at every endpoint, also where the service verifies them. So these are here.
        let stored = [ID, TIME, CERTIFICATE_URL].map(Header::stored);
        let headers = stored.into_iter().chain([Header::hidden(SIGNATURE)]);
        Demands {
            headers: headers.collect(),
            tolerance: TOLERANCE,
        }
    }

    fn new(config: &PaypalAuth, _material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        if !config.allow_unsigned_body {
            let why = "must be true: PayPal signs only a CRC-32 of the body";
            return Err(AuthError::configuration("paypal.allowUnsignedBody", why));
        }
        Ok(Self {
            webhook_id: config.webhook_id.clone(),
            hosts: if config.sandbox {
                SANDBOX_HOSTS
            } else {
                LIVE_HOSTS
            },
            certificates: Certificates::default(),
        })
    }

    /// Returns 1 for the webhook's id, which stands in for a key because this scheme has no Secret.
    fn keys(&self) -> usize {
        1
    }

    /// There is no Secret.
    fn unfit(_: &PaypalAuth, _: &[u8]) -> Option<String> {
        None
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let signature = optional_header(request, SIGNATURE).ok_or(Rejected::MissingSignature)?;
        let (id, time) = (delivery_id(request, ID)?, required_header(request, TIME)?);
        check_fresh(
            parse_time(time, Some(TimestampFormat::Rfc3339))?,
            request.now,
            TOLERANCE,
        )?;
        let url = self.certificate_url(request).ok_or_else(|| {
            Rejected::Malformed
                .because("PayPal-Cert-Url names no certificate at PayPal: check `sandbox`")
        })?;
        let certificate = self.certificates.get(url).ok_or(Rejected::UnknownKey)?;
        let checksum = crc32fast::hash(request.body);
        let signed = format!("{id}|{}|{}|{checksum}", time_text(time), self.webhook_id);
        let signature = BASE64.decode(signature).unwrap_or_default();
        if !certificate.verifies_sha256(signed.as_bytes(), &signature, request.now) {
            let why =
                "PayPal-Transmission-Sig isn't the signature of this request: check `webhookId`";
            return Err(Rejected::BadSignature.because(why));
        }
        Ok(Accepted::new(Self::ABOUT.name).with_signed_id(id))
    }

    fn sign(_config: &PaypalAuth, _secret: &[u8], _outgoing: &Outgoing<'_>) -> HeadersResult {
        Err("only PayPal has the key: cause an event in its sandbox".to_owned())
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            fetched_keys: Some(self),
            ..Abilities::NONE
        }
    }
}

impl LearnsKeys for Paypal {
    fn lacks(&self, request: &Request<'_>) -> Option<String> {
        let url = self.certificate_url(request)?;
        self.certificates.get(url).is_none().then(|| url.to_owned())
    }

    fn learn(&self, url: &str, text: &[u8]) -> bool {
        self.certificates.add(url, text)
    }
}

impl Paypal {
    /// Returns the URL of the request's certificate, if it is one at which PayPal publishes them.
    fn certificate_url<'a>(&self, request: &Request<'a>) -> Option<&'a str> {
        let url = str::from_utf8(optional_header(request, CERTIFICATE_URL)?).ok()?;
        let (host, name) = url.strip_prefix("https://")?.split_once(CERTIFICATE_PATH)?;
        let is_plain = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        (self.hosts.contains(&host) && (1..=128).contains(&name.len()) && is_plain).then_some(url)
    }
}
