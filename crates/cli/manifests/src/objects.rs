//! Reads the kind and the secret values of Kubernetes objects in their JSON form.

use std::{collections::BTreeMap, sync::Arc};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use secrecy::SecretSlice;
use serde_json::Value;

use command::cluster::text_at;
use verify::SecretBytes;

pub(crate) fn kind(object: &Value) -> &str {
    text_at(object, "/kind")
}

pub(crate) fn secret(bytes: impl Into<Vec<u8>>) -> SecretBytes {
    Arc::new(SecretSlice::from(bytes.into()))
}

/// Returns the values of a Secret or a `ConfigMap`.
pub(crate) fn secret_data(object: &Value) -> BTreeMap<String, SecretBytes> {
    let (encoded, plain) = match kind(object) {
        "Secret" => ("data", "stringData"),
        _ => ("binaryData", "data"),
    };
    let entries = |field: &str| {
        let entries = object
            .get(field)
            .and_then(Value::as_object)
            .into_iter()
            .flatten();
        entries.filter_map(|(name, value)| Some((name.clone(), value.as_str()?)))
    };
    let decoded = entries(encoded).filter_map(|(name, value)| {
        let value = BASE64_STANDARD.decode(value).ok()?;
        Some((name, secret(value)))
    });
    let texts = entries(plain).map(|(name, value)| (name, secret(value)));
    decoded.chain(texts).collect()
}
