//! Builds the verifier of an entry of `auth` from the cached keys, or says why there is none.

use super::key_objects::KeyCaches;
use crate::catalog::secrets::{KeySource, SecretRead};
use api::ingestor::{Auth, without_hook_token};
use reports::facts::{SecretState, Unused, how_to_grant};
use verify::{AuthError, Descriptor, EndpointInfo, Source, Verifier};

/// Reason why an entry of `auth` has no verifier.
pub(super) enum NoVerifier {
    KeysNotRead,
    Secret(SecretState),
    Configuration(String),
}

/// Creates the verifier for one `auth` entry from the cached Secret, `ConfigMap` or URL with its keys. Also returns two
/// notes for the Ingestor's status: how many of the Secret's values are unused, and which of several are keys.
pub(super) fn build_verifier(
    info: EndpointInfo<'_>,
    auth: &Auth,
    key_objects: &KeyCaches,
    has_register: bool,
) -> Result<(Verifier, Option<Unused>, Option<String>), NoVerifier> {
    let Some((kind, name)) = key_source(auth) else {
        // This entry references no keys, so its verifier is built from an empty list.
        return Verifier::at(info, auth, &[])
            .map(|verifier| (verifier, None, None))
            .map_err(|error| NoVerifier::Configuration(error.to_string()));
    };
    let fault = |fault| NoVerifier::Secret(key_fault_status(kind, name, fault));
    let contents = &key_objects.get(kind).contents;
    let values_read = match contents.get(&(info.namespace.to_owned(), name.to_owned())) {
        None => return Err(NoVerifier::KeysNotRead),
        Some(SecretRead::Missing) => return Err(fault(KeyFault::Missing)),
        Some(SecretRead::Forbidden) => return Err(fault(KeyFault::Forbidden)),
        // `Away`: the keys couldn't be fetched from their URL.
        Some(SecretRead::Away(why)) => return Err(fault(KeyFault::NoUsableKeys(why.clone()))),
        Some(SecretRead::Values(values)) => without_hook_token(values, has_register),
    };
    let (verifier, key_usage) =
        Verifier::with_held(info, auth, &values_read).map_err(|error| match error {
            AuthError::Secret { unfit, .. } => fault(KeyFault::NoUsableKeys(unfit.to_string())),
            AuthError::Configuration(error) => NoVerifier::Configuration(error.to_string()),
        })?;
    let unused = (key_usage.unused > 0 && kind == KeySource::Secret).then(|| Unused {
        secret: name.to_owned(),
        values: key_usage.unused,
    });
    let keys_note = key_usage
        .several
        .map(|several| format!("secret {name}: {several}"));
    Ok((verifier, unused, keys_note))
}

/// Returns the Secret, `ConfigMap` or URL that holds the keys of an `auth` entry, as its kind and name.
pub(super) fn key_source(auth: &Auth) -> Option<(KeySource, &str)> {
    Some(match Descriptor::find(auth)?.source(auth)? {
        Source::Secret(secret) => (KeySource::Secret, &*secret.name),
        Source::ConfigMap(map) => (KeySource::ConfigMap, &*map.name),
        Source::Url(url) => (KeySource::Url, url),
    })
}

/// Reason why a Secret, `ConfigMap` or URL can't be used as the source of an endpoint's keys.
enum KeyFault {
    Missing,
    Forbidden,
    NoUsableKeys(String),
}

/// Converts the reason why a Secret, `ConfigMap` or URL gives no verification keys to its form in the Ingestor's
/// status.
fn key_fault_status(kind: KeySource, name: &str, fault: KeyFault) -> SecretState {
    let name = name.to_owned();
    let why = match (kind, fault) {
        (KeySource::Secret, KeyFault::Missing) => return SecretState::Missing { name },
        (KeySource::Secret, KeyFault::Forbidden) => return SecretState::Forbidden { name },
        (KeySource::Secret, KeyFault::NoUsableKeys(why)) => {
            return SecretState::Unfit { name, why };
        }
        (KeySource::ConfigMap, KeyFault::Missing) => {
            format!("ConfigMap {name} doesn't exist in the Ingestor's namespace")
        }
        (KeySource::ConfigMap, KeyFault::Forbidden) => {
            format!(
                "the gateway may not read ConfigMap {name}: {}",
                how_to_grant("configmap", &name)
            )
        }
        (KeySource::ConfigMap, KeyFault::NoUsableKeys(why)) => {
            format!("ConfigMap {name} can't be used: {why}")
        }
        (KeySource::Url, KeyFault::NoUsableKeys(why)) => format!("{name} gives no keys: {why}"),
        (KeySource::Url, KeyFault::Missing | KeyFault::Forbidden) => {
            format!("{name} gives no keys")
        }
    };
    SecretState::NoKeys { why }
}
