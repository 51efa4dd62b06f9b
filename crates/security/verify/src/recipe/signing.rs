//! Signs a request by a recipe, as its sender would.

use api::ingestor::{HmacAuth, HmacEncoding, Separator, TimestampFormat};
use base::text::hex;
use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE, BASE64_URL_SAFE_NO_PAD},
};
use jiff::Timestamp;
use serde_json::Value;

use super::{Recipe, ValueSource, template::Values};
use crate::{
    request::Outgoing,
    scheme::{HeadersResult, to_headers},
};

/// Function that signs a text, which is given in pieces.
type Sign<'a> = &'a dyn Fn(&[&[u8]]) -> Result<Vec<u8>, String>;

impl Recipe {
    /// Returns the headers with the signature, the time and the id, as far as those aren't in the body.
    pub(crate) fn sign_headers(
        config: &HmacAuth,
        outgoing: &Outgoing<'_>,
        sign: Sign<'_>,
    ) -> HeadersResult {
        let recipe = Self::new(config, &outgoing.origin()).map_err(|error| error.to_string())?;
        let time = recipe.time_text(outgoing.now);
        let id_header = config.id_header.as_deref().unwrap_or("idempotency-key");
        let mut headers = vec![(id_header, outgoing.id.to_owned())];
        if let Some(ValueSource::Header(name, prefix)) = &recipe.time {
            headers.push((name, format!("{prefix}{time}")));
        }
        if let ValueSource::Header(name, prefix) = &recipe.signature {
            let signature = format!("{prefix}{}", recipe.signature_of(outgoing, sign)?);
            let separator = match config.separator {
                Some(Separator::Semicolon) => ";",
                Some(Separator::CommaAndSpace) => ", ",
                Some(_) | None => ",",
            };
            match headers.iter_mut().find(|(other, _)| other == name) {
                Some((_, list)) => *list = format!("{list}{separator}{signature}"),
                None => headers.push((name, signature)),
            }
        }
        let headers: Vec<_> = headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        to_headers(&headers)
    }

    /// Returns the body with the time and the signature in it. `None`: the recipe puts neither there.
    pub(crate) fn sign_body(
        config: &HmacAuth,
        outgoing: &Outgoing<'_>,
        sign: Sign<'_>,
    ) -> Result<Option<Vec<u8>>, String> {
        if config.signature_field.is_none() && config.timestamp_field.is_none() {
            return Ok(None);
        }
        let recipe = Self::new(config, &outgoing.origin()).map_err(|error| error.to_string())?;
        let mut document: Value = serde_json::from_slice(outgoing.body)
            .map_err(|error| format!("the body must be JSON, to hold its signature: {error}"))?;
        if let Some(ValueSource::Field(pointer)) = &recipe.time {
            pointer.write(&mut document, &recipe.time_text(outgoing.now));
        }
        if let ValueSource::Field(pointer) = &recipe.signature {
            let body = document.to_string();
            let outgoing = Outgoing {
                body: body.as_bytes(),
                ..*outgoing
            };
            pointer.write(&mut document, &recipe.signature_of(&outgoing, sign)?);
        }
        Ok(Some(document.to_string().into_bytes()))
    }

    fn time_text(&self, now: i64) -> String {
        let time = Timestamp::from_second(now).unwrap_or_default();
        match self.time_format {
            Some(TimestampFormat::Milliseconds) => now.saturating_mul(1_000).to_string(),
            Some(TimestampFormat::Rfc3339) => time.to_string(),
            Some(TimestampFormat::Rfc3339WithoutZone) => {
                time.strftime("%Y-%m-%dT%H:%M:%S%.6f").to_string()
            }
            Some(_) | None => now.to_string(),
        }
    }

    /// Returns the encoded signature, without its prefix.
    fn signature_of(&self, outgoing: &Outgoing<'_>, sign: Sign<'_>) -> Result<String, String> {
        let fields = self
            .read_fields(outgoing.body)
            .map_err(|it| it.detail.into_owned())?;
        let time = self.time_text(outgoing.now);
        let signature = sign(&self.template.fill(&Values {
            body: outgoing.body,
            time: time.as_bytes(),
            id: outgoing.id,
            method: outgoing.method.as_str(),
            target: outgoing.target(),
            base_url: &self.base_url,
            fields: &fields.signed,
        }))?;
        Ok(match self.encoding {
            HmacEncoding::Hex => hex(&signature),
            HmacEncoding::Base64 => BASE64_STANDARD.encode(signature),
            HmacEncoding::Base64url => BASE64_URL_SAFE.encode(signature),
            HmacEncoding::Base64urlUnpadded => BASE64_URL_SAFE_NO_PAD.encode(signature),
        })
    }
}
