//! Finds the signatures and the signed text of a request by a user's description, for `hmac` and `publicKey`.
//!
//! Many providers sign like one of the others, under names of their own. So the signature's header may be a list with
//! several signatures, and the time may stand in it too, as in `t=1700000000,v1=5257a8…`.

mod signing;
mod template;

use api::ingestor::{HmacAuth, HmacEncoding, TimestampFormat};
use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE, BASE64_URL_SAFE_NO_PAD},
};

use self::template::{Template, TemplatePart, Values};
use super::{
    Accepted, AuthError, Demands, Rejected, Rejection, TOLERANCE, check_fresh, decode_lower_hex,
    delivery_id, header_name, list, optional_header, parse_time,
    pointer::{self, Pointer, Unreadable},
    request::Request,
    required_header,
    scheme::Header,
};

/// Text before the signed time if it shares a header with the signature, as in Stripe's scheme.
const TIME_PREFIX: &str = "t=";

/// Length of the longest valid signature, in characters: one of ECDSA in DER, in hexadecimal.
const MAX_SIGNATURE_CHARS: usize = 144;

/// How a sender signs, apart from the algorithm and the keys.
#[derive(Debug)]
pub(super) struct Recipe {
    signature: ValueSource,
    encoding: HmacEncoding,
    template: Template,
    time: Option<ValueSource>,
    time_format: Option<TimestampFormat>,
    id_header: Option<String>,
    /// Scheme and host of the URL to which senders send requests, because the signature may cover it.
    base_url: String,
    tolerance: u32,
}

/// Place of the signature or the time in a request.
#[derive(Debug)]
enum ValueSource {
    /// A header's name, and the text before the value in it.
    Header(String, String),
    Field(Pointer),
}

/// The fields of a body that a recipe names.
#[derive(Default)]
struct BodyFields {
    signature: Option<String>,
    time: Option<String>,
    signed: Vec<Option<String>>,
}

/// Returns what an entry with these settings demands of a request.
pub(super) fn demands(config: &HmacAuth) -> Demands {
    Demands {
        headers: headers(config),
        tolerance: tolerance(config),
    }
}

/// Returns by how many seconds the signed time may differ from now, or 0 if no time is signed.
fn tolerance(config: &HmacAuth) -> u32 {
    let signs_time = config.timestamp_header.is_some() || config.timestamp_field.is_some();
    let tolerance = config.tolerance_seconds.unwrap_or(TOLERANCE);
    if signs_time { tolerance } else { 0 }
}

/// Returns the configured headers: the signature's, which is never stored, and those of time and id, which are.
fn headers(config: &HmacAuth) -> Vec<Header> {
    let signature = config
        .signature_field
        .is_none()
        .then(|| Header::configured(&config.header, false));
    let others = [&config.timestamp_header, &config.id_header];
    let others = others.into_iter().flatten();
    let others = others.filter(|name| !name.eq_ignore_ascii_case(&config.header));
    let others = others.map(|name| Header::configured(name, true));
    signature.into_iter().chain(others).collect()
}

impl Recipe {
    /// Reads the settings, or says which contradict each other. `base_url` is the default of `publicUrl`.
    pub(super) fn new(config: &HmacAuth, base_url: &str) -> Result<Self, AuthError> {
        let template = Template::parse(config.template.as_deref().unwrap_or("{body}"));
        let template = template.map_err(|why| AuthError::configuration("hmac.template", why))?;
        if let Some((field, why)) = contradiction(config, &template) {
            return Err(AuthError::configuration(field, why));
        }
        let signature = match &config.signature_field {
            Some(pointer) => ValueSource::field("hmac.signatureField", pointer)?,
            None => ValueSource::Header(
                header_name("hmac.header", &config.header)?,
                config.prefix.clone().unwrap_or_default(),
            ),
        };
        let id_header = config.id_header.as_deref();
        let base_url = config.public_url.as_deref().unwrap_or(base_url);
        Ok(Self {
            signature,
            encoding: config.encoding,
            template,
            time: source_of_time(config)?,
            time_format: config.timestamp_format,
            id_header: id_header
                .map(|name| header_name("hmac.idHeader", name))
                .transpose()?,
            base_url: base_url.trim_end_matches('/').to_owned(),
            tolerance: tolerance(config),
        })
    }

    /// Verifies a request for the scheme with this name. `find_key` gets the signed text in pieces and the decoded
    /// signatures, and returns the index of the key that has made one of them, which is returned too.
    pub(super) fn verify<'a>(
        &self,
        scheme: &'static str,
        request: &Request<'a>,
        find_key: impl FnOnce(&[&[u8]], &[Vec<u8>]) -> Option<usize>,
    ) -> Result<(Accepted<'a>, usize), Rejection> {
        let fields = self.read_fields(request.body)?;
        let (signatures, prefix) = match &self.signature {
            ValueSource::Header(name, prefix) => (optional_header(request, name), prefix.as_str()),
            ValueSource::Field(_) => (fields.signature.as_ref().map(String::as_bytes), ""),
        };
        let signatures = signatures.ok_or(Rejected::MissingSignature)?;
        let time = self.fresh_time(request, &fields)?;
        let id = self
            .id_header
            .as_ref()
            .map(|name| delivery_id(request, name));
        let id = id.transpose()?;
        let signed = self.template.fill(&Values {
            body: request.body,
            time,
            id: id.unwrap_or_default(),
            method: request.method.as_str(),
            target: request.target,
            base_url: &self.base_url,
            fields: &fields.signed,
        });
        let signatures = list::signatures_between(b",; ", signatures, prefix.as_bytes())?;
        let decode = |text| decode_signature(self.encoding, text);
        let signatures: Vec<_> = signatures.into_iter().filter_map(decode).collect();
        let key_index = find_key(&signed, &signatures).ok_or_else(|| self.bad_signature())?;
        let accepted = Accepted {
            signed_id: id.map(Into::into),
            ..Accepted::new(scheme)
        };
        Ok((accepted, key_index))
    }

    pub(super) fn signs_body(&self) -> bool {
        self.template.has(&TemplatePart::Body)
    }

    fn bad_signature(&self) -> Rejection {
        match self.signature {
            // The default explanation names the header.
            ValueSource::Header(..) => Rejected::BadSignature.into(),
            ValueSource::Field(_) => Rejected::BadSignature.because(
                "signatureField isn't the signature of this request under any key of the endpoint",
            ),
        }
    }

    /// Returns the signed time as it is written, if it is within the tolerance. Empty: no time is signed.
    fn fresh_time<'a>(
        &self,
        request: &Request<'a>,
        fields: &'a BodyFields,
    ) -> Result<&'a [u8], Rejection> {
        let time = match &self.time {
            None => return Ok(&[]),
            Some(ValueSource::Header(name, prefix)) if prefix.is_empty() => {
                required_header(request, name)?
            }
            Some(ValueSource::Header(name, prefix)) => {
                list::single_timestamp(required_header(request, name)?, prefix.as_bytes())?
            }
            Some(ValueSource::Field(_)) => fields.time.as_deref().unwrap_or_default().as_bytes(),
        };
        check_fresh(
            parse_time(time, self.time_format)?,
            request.now,
            self.tolerance,
        )?;
        Ok(time)
    }

    /// Reads the fields that the recipe names. Most name none, and their bodies aren't parsed.
    fn read_fields(&self, body: &[u8]) -> Result<BodyFields, Rejection> {
        let (signature, time) = (
            self.signature.pointer(),
            self.time.as_ref().and_then(ValueSource::pointer),
        );
        let pointers: Vec<_> = self
            .template
            .pointers()
            .chain(signature)
            .chain(time)
            .collect();
        if pointers.is_empty() {
            return Ok(BodyFields::default());
        }
        let mut signed = pointer::read_all(body, &pointers).map_err(|why| match why {
            Unreadable::NoJson => {
                Rejected::MissingSignature.because("the body is no JSON, so it has no signed fields")
            }
            Unreadable::Ambiguous => Rejected::Malformed.because(
                "a signed field is repeated, is no single value, or lies in a list with a second element",
            ),
        })?;
        let time = time.and_then(|_| signed.pop()?);
        let signature = signature.and_then(|_| signed.pop()?);
        Ok(BodyFields {
            signature,
            time,
            signed,
        })
    }
}

impl ValueSource {
    fn field(setting: &'static str, pointer: &str) -> Result<Self, AuthError> {
        let pointer = Pointer::parse(pointer);
        pointer
            .map(Self::Field)
            .map_err(|why| AuthError::configuration(setting, why))
    }

    const fn pointer(&self) -> Option<&Pointer> {
        match self {
            Self::Field(pointer) => Some(pointer),
            Self::Header(..) => None,
        }
    }
}

fn decode_signature(encoding: HmacEncoding, text: &[u8]) -> Option<Vec<u8>> {
    if text.len() > MAX_SIGNATURE_CHARS {
        return None;
    }
    match encoding {
        HmacEncoding::Hex => {
            let mut bytes = vec![0; text.len() / 2];
            decode_lower_hex(text, &mut bytes)?;
            Some(bytes)
        }
        HmacEncoding::Base64 => BASE64_STANDARD.decode(text).ok(),
        HmacEncoding::Base64url | HmacEncoding::Base64urlUnpadded => {
            let padded = BASE64_URL_SAFE.decode(text);
            padded.or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(text)).ok()
        }
    }
}

/// Returns where the signed time is, or `None` if no time is signed.
fn source_of_time(config: &HmacAuth) -> Result<Option<ValueSource>, AuthError> {
    if let Some(pointer) = &config.timestamp_field {
        return ValueSource::field("hmac.timestampField", pointer).map(Some);
    }
    let Some(name) = config.timestamp_header.as_deref() else {
        return Ok(None);
    };
    let shares_header = name.eq_ignore_ascii_case(&config.header);
    let default_prefix = if shares_header { TIME_PREFIX } else { "" };
    let prefix = config.timestamp_prefix.as_deref().unwrap_or(default_prefix);
    let name = header_name("hmac.timestampHeader", name)?;
    Ok(Some(ValueSource::Header(name, prefix.to_owned())))
}

/// Returns the first setting that contradicts another, and why.
fn contradiction(config: &HmacAuth, template: &Template) -> Option<(&'static str, &'static str)> {
    let is_named = |setting: &Option<String>, header: &str| {
        setting
            .as_ref()
            .is_some_and(|name| name.eq_ignore_ascii_case(header))
    };
    let time_header = config.timestamp_header.as_deref().unwrap_or_default();
    let is_in_body = config.signature_field.is_some();
    let faults = [
        (
            config.header.is_empty() != is_in_body,
            "hmac.header",
            "is needed, unless signatureField names a signature in the body",
        ),
        (
            !template.has(&TemplatePart::Body) && !config.allow_unsigned_body,
            "hmac.template",
            "{body} must be signed, unless allowUnsignedBody is true",
        ),
        (
            is_in_body && (template.has(&TemplatePart::Body) || config.prefix.is_some()),
            "hmac.signatureField",
            "can't stand beside prefix, or {body} in the template: a body can't have its own signature",
        ),
        (
            config.timestamp_header.is_some() && config.timestamp_field.is_some(),
            "hmac.timestampField",
            "can't stand beside timestampHeader",
        ),
        (
            template.has(&TemplatePart::Timestamp) != (tolerance(config) > 0),
            "hmac",
            "timestampHeader and {timestamp} in the template go together: a time that is not signed proves nothing",
        ),
        (
            template.has(&TemplatePart::Id) != config.id_header.is_some(),
            "hmac",
            "idHeader and {id} in the template go together: idempotency.header names an id that is not signed",
        ),
        (
            is_named(&config.id_header, &config.header),
            "hmac.idHeader",
            "is the signature's header: it names no delivery",
        ),
        (
            is_named(&config.id_header, time_header),
            "hmac.idHeader",
            "is the time's header: two events of one second would have one id",
        ),
        (
            is_named(&config.timestamp_header, &config.header) && config.prefix.is_none(),
            "hmac.prefix",
            "is needed where time and signature share a header: it says which value is the signature, such as v1=",
        ),
    ];
    let mut faults = faults.into_iter();
    faults.find_map(|(is_fault, field, why)| is_fault.then_some((field, why)))
}
