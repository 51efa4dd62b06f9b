//! Finds the Secret that a Destination references, and the value in it. It does no I/O.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use secrecy::{ExposeSecret as _, SecretString};

use super::errors::not_sent;
use api::{
    DestinationSpec,
    destination::{DestinationReason, ValueRef},
    ingestor::{Auth, HOOK_TOKEN, SecretKey, is_hook_secret, without_hook_token},
    receiver::ReceiverSpec,
};
use base::secret::trimmed;
use reports::outgoing::NotSent;
use verify::{Descriptor, GuessedKeys, SecretBytes, basic};

/// Types of Secrets that nobody means to send anywhere: keys of accounts and servers, and releases of Helm.
const FORBIDDEN_SECRET_TYPES: [&str; 3] = [
    "kubernetes.io/service-account-token",
    "kubernetes.io/tls",
    "helm.sh/release.v1",
];

/// Maximum number of a Secret's values by which a request is signed. A rotation needs two.
const MAX_SIGNING_KEYS: usize = 4;

/// Returns the Secret that an HTTP receiver references.
pub(crate) fn referenced_secret(spec: &DestinationSpec) -> Option<ValueRef> {
    let receiver = spec.receiver()?;
    let own = match receiver {
        ReceiverSpec::Slack(chat) | ReceiverSpec::Teams(chat) => Some(&chat.secret_ref),
        ReceiverSpec::PagerDuty(pager) => Some(&pager.secret_ref),
        ReceiverSpec::Webhook(webhook) => webhook.secret_ref.as_ref(),
        ReceiverSpec::Forward(_) => None,
    };
    if own.is_some() {
        return own.cloned();
    }
    // Otherwise the Secret is that of the signature scheme. The one of `mtls` holds no signing key.
    let (sign, _) = receiver.sign().filter(|(sign, _)| sign.mtls.is_none())?;
    let secret = Descriptor::find(sign)?.secret(sign)?;
    // The reference may list several keys, such as a new and an old one. The first is used for signing.
    let keys = secret.key.as_ref().map(SecretKey::names);
    Some(ValueRef {
        name: secret.name.clone(),
        key: keys.map(|keys| keys.first().cloned().unwrap_or_default()),
    })
}

/// Returns `user:password` from a Secret of the type `kubernetes.io/basic-auth`, which has them under two keys. `None`:
/// the Destination doesn't use Basic auth, or sets `secretRef.key`.
pub(super) fn basic_credentials(
    spec: &DestinationSpec,
    secret_data: &BTreeMap<String, ByteString>,
) -> Option<ByteString> {
    let basic = spec.receiver()?.sign()?.0.basic.as_ref();
    basic.filter(|basic| basic.secret_ref.key.is_none())?;
    let credentials = basic::credentials_from_secret(&to_secret_bytes(secret_data))?;
    Some(ByteString(credentials.expose_secret().to_vec()))
}

fn to_secret_bytes(secret_data: &BTreeMap<String, ByteString>) -> BTreeMap<String, SecretBytes> {
    let convert = |(name, value): (&String, &ByteString)| {
        (name.clone(), SecretBytes::new(value.0.clone().into()))
    };
    secret_data.iter().map(convert).collect()
}

/// Returns the keys for `sign`, in the order of their names. Without `secretRef.key`, these are the values that an
/// endpoint would take for keys: several during a rotation.
pub(super) fn signing_keys(
    sign: &Auth,
    secret: &ValueRef,
    secret_data: &BTreeMap<String, ByteString>,
) -> Result<Vec<SecretString>, NotSent> {
    if secret.key.is_some() {
        return Ok(vec![shared_secret(secret, secret_data.clone())?]);
    }
    let has_register = false;
    let values = without_hook_token(secret_data, has_register).into_owned();
    let guess = GuessedKeys::of(sign, &to_secret_bytes(&values));
    let Some(guess) = guess.filter(|guess| !guess.keys.is_empty()) else {
        return Ok(vec![shared_secret(secret, values)?]);
    };
    let value = |key| {
        let (name, key) = (secret.name.clone(), Some(key));
        shared_secret(&ValueRef { name, key }, values.clone())
    };
    guess
        .keys
        .into_iter()
        .take(MAX_SIGNING_KEYS)
        .map(value)
        .collect()
}

/// Checks that a Secret is one that may be sent to a receiver.
pub(crate) fn check_secret_type(secret: &Secret) -> Result<(), NotSent> {
    let secret_type = secret.type_.as_deref().unwrap_or_default();
    if FORBIDDEN_SECRET_TYPES.contains(&secret_type) {
        let name = secret.metadata.name.as_deref().unwrap_or_default();
        let message = format!(
            "Secret {name} has the type {secret_type}, which is never sent: name another one"
        );
        return Err(not_sent(DestinationReason::SecretUnusable, &message));
    }
    Ok(())
}

/// Returns the referenced value of a Secret, without what editors add at either end.
pub(crate) fn secret_value(
    secret: &ValueRef,
    secret_data: BTreeMap<String, ByteString>,
) -> Result<SecretString, NotSent> {
    Ok(trimmed(shared_secret(secret, secret_data)?.expose_secret()).into())
}

/// Returns a signing key or a password, without white space at its end. Its beginning stays as it is, because a
/// receiver that reads the same Secret expects that.
pub(crate) fn shared_secret(
    secret: &ValueRef,
    mut secret_data: BTreeMap<String, ByteString>,
) -> Result<SecretString, NotSent> {
    let unusable = |why: &str| {
        not_sent(
            DestinationReason::SecretUnusable,
            &format!("Secret {} {why}", secret.name),
        )
    };
    if secret.key.as_deref() == Some(HOOK_TOKEN) && is_hook_secret(&secret_data) {
        let why = "has hook-token for register, which goes to no Destination: name another key";
        return Err(unusable(why));
    }
    let count = secret_data.len();
    let value = match &secret.key {
        Some(key) => secret_data
            .remove(key)
            .ok_or_else(|| format!("has no key {key}")),
        None if count == 1 => Ok(secret_data.into_values().next().unwrap_or_default()),
        None => Err(format!("has {count} keys: name one in secretRef.key")),
    };
    let ByteString(bytes) = value.map_err(|why| unusable(&why))?;
    let text =
        String::from_utf8(bytes).map_err(|_binary| unusable("holds no text: save it as UTF-8"))?;
    let bare = trimmed(&text);
    if bare.is_empty() || (bare.starts_with('<') && bare.ends_with('>')) {
        let why = "still has a placeholder: put in the value that it describes";
        return Err(unusable(why));
    }
    Ok(text.trim_end().into())
}
