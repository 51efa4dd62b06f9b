//! Shows the request that an `http` Destination would get for an event, with Secrets hidden.

use std::collections::BTreeMap;

use http::{HeaderValue, Request, header::AUTHORIZATION};
use serde::Serialize;

use crate::{objects::kind, validate::Document};
use api::{Destination, Ingestor, destination::Http};
use base::Event;
use delivery::shape::{Shape, Warning};
use verify::Descriptor;

/// An `http` Destination of the files.
pub(super) struct Service {
    name: String,
    namespace: Option<String>,
    spec: Http,
    shape: Shape,
}

#[derive(Serialize)]
pub(super) struct ShownRequest {
    destination: String,
    method: String,
    url: String,
    headers: BTreeMap<String, String>,
    body: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl Service {
    pub(super) fn all_in(documents: &[Document]) -> Vec<Self> {
        let read = |document: &Document| {
            let Destination { metadata, spec, .. } =
                serde_json::from_value(document.object.clone()).ok()?;
            let spec = spec.http?;
            Some(Self {
                name: metadata.name?,
                namespace: metadata.namespace,
                shape: Shape::new(&spec).ok()?,
                spec,
            })
        };
        let destinations = documents
            .iter()
            .filter(|it| kind(&it.object) == "Destination");
        destinations.filter_map(read).collect()
    }

    /// Returns whether this is the Destination that an entry names. Files may leave the namespace to `kubectl apply`.
    pub(super) fn is_named(&self, ingestor: &Ingestor, name: &str) -> bool {
        let namespaces = self
            .namespace
            .as_ref()
            .zip(ingestor.metadata.namespace.as_ref());
        self.name == name && namespaces.is_none_or(|(own, other)| own == other)
    }

    /// Returns the request for the copy of an event, or why there would be none.
    pub(super) fn request(&self, copy: &Event) -> Result<ShownRequest, String> {
        let references = self
            .spec
            .headers
            .iter()
            .filter_map(|it| it.secret_ref.as_ref());
        let secrets: Vec<_> = references
            .map(|it| placeholder(&format!("Secret {}", it.name)))
            .collect();
        let request = self.shape.request(copy, &secrets);
        let mut request = request
            .map_err(|why| format!("the Destination {} would get no request: {why}", self.name))?;
        self.add_credentials(&mut request);
        let mut headers = BTreeMap::new();
        for name in request.headers().keys() {
            let values = request.headers().get_all(name).iter();
            let values: Vec<_> = values
                .map(|it| String::from_utf8_lossy(it.as_bytes()))
                .collect();
            headers.insert(name.to_string(), values.join(", "));
        }
        Ok(ShownRequest {
            destination: self.name.clone(),
            method: request.method().to_string(),
            url: request.uri().to_string(),
            headers,
            body: String::from_utf8_lossy(request.body()).into_owned(),
            warning: request.extensions_mut().remove().map(|Warning(text)| text),
        })
    }

    /// Adds placeholders for the token, and for the header with the signature.
    fn add_credentials<B>(&self, request: &mut Request<B>) {
        if self.spec.oauth2.is_some() {
            request
                .headers_mut()
                .insert(AUTHORIZATION, placeholder("token of oauth2"));
        }
        let signature = self.spec.sign.as_ref().and_then(|sign| {
            let scheme = Descriptor::find(sign)?;
            let header = scheme.headers(sign).find(|header| !header.stored)?;
            Some((
                header.to_name()?,
                placeholder(&format!("sign.{}", scheme.about.name)),
            ))
        });
        request.headers_mut().extend(signature);
    }
}

fn placeholder(text: &str) -> HeaderValue {
    HeaderValue::try_from(format!("<{text}>"))
        .unwrap_or_else(|_invalid| HeaderValue::from_static("<hidden>"))
}

impl ShownRequest {
    /// Returns the request in the form of HTTP, without line ends.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}"));
        let head = [format!("{} {}", self.method, self.url)]
            .into_iter()
            .chain(headers);
        head.chain([String::new()])
            .chain(self.body.lines().map(str::to_owned))
            .chain(self.warning.iter().map(|it| format!("warning: {it}")))
    }
}
