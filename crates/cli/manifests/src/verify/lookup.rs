//! Finds the Ingestor of a captured request, and the keys of its `auth`, in a file or in a cluster.

use std::{collections::BTreeMap, path::Path, time::Duration};

use kube::{Client, Resource as _, ResourceExt as _};
use serde_json::Value;

use crate::objects::{kind, secret, secret_data};
use api::{Ingestor, ingestor::Auth, paths};
use command::{
    Failure,
    cluster::{get_optional, list},
};
use decide::documents::{self, Input};
use ops::kube::failure::Failure as ApiFailure;
use verify::{Descriptor, Request, SecretBytes, Source, Verifier};

/// Limits for the download of public keys (a JWKS) or a certificate, for which the user waits.
const FETCH_BOUNDS: fetch::Bounds = fetch::Bounds {
    bytes: 256 * 1_024,
    time: Duration::from_secs(10),
};

/// Place where the Ingestor and its Secrets are looked for: a file or a cluster.
pub(super) enum ObjectSource {
    File(Vec<Value>),
    Cluster(Client),
}

/// Keys with which an entry of an Ingestor's `auth` verifies requests.
pub(super) enum AuthKeys {
    /// Values of the referenced Secret or `ConfigMap`.
    SecretData(BTreeMap<String, SecretBytes>),
    /// Secrets or public keys that the user has given, or that were downloaded.
    List(Vec<SecretBytes>),
    /// The referenced Secret or `ConfigMap`, which the text names, doesn't exist.
    Missing(String),
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0:?} is no NAMESPACE/NAME of an Ingestor")]
    Name(String),
    #[error("there is no Ingestor {0}")]
    NoIngestor(String),
    #[error("{0}: name the Ingestor with --ingestor NAMESPACE/NAME")]
    Ambiguous(&'static str),
    #[error("{0} can't be read: give its value with --secret-file, or in ZEN_VERIFY_SECRET")]
    Unreadable(String, #[source] Option<Box<ApiFailure>>),
    #[error("{0} gives no keys: give them with --secret-file")]
    FetchFailed(String, #[source] Box<fetch::Error>),
    #[error("an Ingestor of the file can't be read")]
    Ingestor(#[source] serde_json::Error),
}

impl ObjectSource {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let bytes = super::read_file(path)?;
        let text = decide::media::decode_file(&bytes)
            .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?
            .into_owned();
        let documents = documents::read(&Input { name, text }).map_err(Failure::usage)?;
        let objects = documents.into_iter().map(|document| document.object);
        Ok(Self::File(objects.collect()))
    }

    /// Returns the Ingestor that `reference` names, or else the one whose endpoint has the `path`.
    pub(super) async fn find_ingestor(
        &self,
        reference: Option<&str>,
        path: Option<(&str, &str)>,
    ) -> Result<Option<Ingestor>, Failure> {
        if let Some(reference) = reference {
            let default = match self {
                Self::File(_) => "default",
                Self::Cluster(client) => client.default_namespace(),
            };
            let (namespace, name) = reference.split_once('/').unwrap_or((default, reference));
            if ![namespace, name].into_iter().all(is_object_name) {
                return Err(Failure::usage(Error::Name(reference.to_owned())));
            }
            let object = self.get_object("ingestor", namespace, name).await?;
            let missing = || Failure::usage(Error::NoIngestor(format!("{namespace}/{name}")));
            return Ok(Some(parse_ingestor(object.ok_or_else(missing)?)?));
        }
        let ingestors = match self {
            Self::File(objects) => {
                let manifests = objects.iter().filter(|object| kind(object) == "Ingestor");
                let parsed = manifests.cloned().map(parse_ingestor);
                parsed.collect::<Result<Vec<_>, _>>()?
            }
            Self::Cluster(client) => {
                let no_path = || Error::Ambiguous("the request's path is not that of an endpoint");
                let (namespace, _) = path.ok_or_else(no_path).map_err(Failure::usage)?;
                let uri = Ingestor::url_path(&(), Some(namespace));
                let object_name = format!("ingestors of namespace {namespace}");
                let parse = |object: &Value| serde_json::from_value(object.clone()).ok();
                let listed = list(client, &object_name, &uri, parse).await;
                listed.map_err(Failure::usage)?
            }
        };
        // A file's only Ingestor is used whatever the path is: a request bin captures requests at a path of its own.
        if let ([only], Self::File(_)) = (ingestors.as_slice(), self) {
            return Ok(Some(only.clone()));
        }
        let Some(path) = path else {
            let ambiguous = Error::Ambiguous("the file has several Ingestors, or none");
            return Err(Failure::usage(ambiguous));
        };
        // If several Ingestors have the same path, the oldest one owns it.
        let owners = paths::owners(&ingestors);
        let wants_path = |ingestor: &&Ingestor| paths::path_of(ingestor) == Some(path);
        let owns_path = |ingestor: &&Ingestor| owners.conflict(ingestor).is_none();
        Ok(ingestors.iter().filter(wants_path).find(owns_path).cloned())
    }

    async fn get_object(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, Failure> {
        let client = match self {
            Self::File(objects) => {
                let is_wanted = |object: &&Value| {
                    let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
                    let its_namespace = text("/metadata/namespace").unwrap_or(namespace);
                    self::kind(object).eq_ignore_ascii_case(kind)
                        && text("/metadata/name") == Some(name)
                        && its_namespace == namespace
                };
                return Ok(objects.iter().find(is_wanted).cloned());
            }
            Self::Cluster(client) => client,
        };
        let collection = match kind {
            "ingestor" => Ingestor::url_path(&(), Some(namespace)),
            kind => format!("/api/v1/namespaces/{namespace}/{kind}s"),
        };
        let object_name = format!("{kind} {namespace}/{name}");
        let result =
            get_optional(client, object_name.clone(), format!("{collection}/{name}")).await;
        result.map_err(|failure| {
            Failure::usage(Error::Unreadable(object_name, Some(Box::new(failure))))
        })
    }

    /// Returns the keys with which an entry of an Ingestor's `auth` verifies requests.
    pub(super) async fn auth_keys(
        &self,
        ingestor: &Ingestor,
        auth: &Auth,
    ) -> Result<AuthKeys, Failure> {
        let Some(source) = Descriptor::find(auth).and_then(|scheme| scheme.source(auth)) else {
            return Ok(AuthKeys::List(Vec::new()));
        };
        let namespace = ingestor.namespace().unwrap_or_default();
        let (kind, name) = match source {
            Source::Secret(secret) => ("secret", &secret.name),
            Source::ConfigMap(map) => ("configmap", &map.name),
            Source::Url(url) => return Ok(AuthKeys::List(vec![secret(fetch_keys(url).await?)])),
        };
        let object_name = format!("{kind} {namespace}/{name}");
        match self.get_object(kind, &namespace, name).await? {
            Some(object) => Ok(AuthKeys::SecretData(secret_data(&object))),
            // Manifests rarely contain their Secrets, so the user is asked for the value.
            None if matches!(self, Self::File(_)) => {
                Err(Failure::usage(Error::Unreadable(object_name, None)))
            }
            None => Ok(AuthKeys::Missing(object_name)),
        }
    }
}

async fn fetch_keys(url: &str) -> Result<Vec<u8>, Failure> {
    let guard = fetch::SsrfGuard::new(fetch::Options::default());
    let answer = guard.get(url, FETCH_BOUNDS).await;
    let fetch_failed = |error| Failure::usage(Error::FetchFailed(url.to_owned(), Box::new(error)));
    Ok(answer.map_err(fetch_failed)?.to_vec())
}

/// Adds to each verifier the public key that it needs for this request and doesn't have yet. The keys come from the
/// user, or else are downloaded from the URL that the verifier names.
pub(super) async fn load_missing_keys(
    verifiers: &[Verifier],
    request: &Request<'_>,
    user_keys: &[SecretBytes],
) -> Result<(), Failure> {
    use secrecy::ExposeSecret as _;
    for verifier in verifiers {
        let Some(key_url) = verifier.lacks(request) else {
            continue;
        };
        let mut key_texts: Vec<_> = user_keys.iter().map(|text| text.expose_secret()).collect();
        let fetched = if key_texts.is_empty() {
            fetch_keys(&key_url).await?
        } else {
            Vec::new()
        };
        key_texts.push(&fetched);
        for text in key_texts {
            // A text without a new key, such as an empty one, changes nothing.
            let _has_new_key = verifier.learn(&key_url, text);
        }
    }
    Ok(())
}

fn parse_ingestor(mut object: Value) -> Result<Ingestor, Failure> {
    // As `kubectl apply` does with a file that names no namespace.
    if object.pointer("/metadata/namespace").is_none()
        && let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut)
    {
        metadata.insert("namespace".to_owned(), "default".into());
    }
    serde_json::from_value(object).map_err(|error| Failure::usage(Error::Ingestor(error)))
}

/// Returns whether `text` can be the name of a Kubernetes object, and so a part of a URL.
fn is_object_name(text: &str) -> bool {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed) && !text.starts_with('.')
}
