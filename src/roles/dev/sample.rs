//! Creates the objects that `zen-fabric dev` puts into the API at its first start: the CRDs and a sample Ingestor.

use std::{net::SocketAddr, time::Duration};

use futures::future::BoxFuture;
use k8s_openapi::{
    api::core::v1::{Namespace, Secret},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{Patch, PatchParams, PostParams},
    runtime::wait::{await_condition, conditions::is_crd_established},
};
use rand::RngExt as _;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::receiver::{SERVICE_PATH, service_url};
use api::{Destination, Ingestor};
use base::text::hex;

/// Namespace of the sample Ingestor that `dev` creates.
pub(super) const NAMESPACE: &str = "demo";
/// Name of the sample Ingestor, which is the last part of its endpoint's URL.
pub(super) const INGESTOR_NAME: &str = "github";
/// Name of the Secret with which events to the sample Ingestor are signed.
const SECRET_NAME: &str = "github-webhook";
const SECRET_KEY: &str = "secret";
/// YAML manifest of the sample Ingestor, as users would apply it.
const INGESTOR: &str = include_str!("../../../examples/quickstart.yaml");
const KEEP_FOR: &str = "7d";
/// Name of the sample Destination, which sends Observations to the terminal of `dev`, and of its Secret.
const DESTINATION: &str = "terminal";
/// Name of the Destination for forwarded events, which the printed commands create.
pub(super) const SERVICE: &str = "service";

/// Annotation in which `kubectl apply` stores the applied file, to learn which fields a newer one drops. Without it,
/// applying another Ingestor of the sample's name would give a mix of both, which the API server refuses.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Maximum time until the API server serves a newly installed CRD; a real one takes about a second.
const ESTABLISH_WITHIN: Duration = Duration::from_secs(30);

/// Reason why the CRDs or the sample objects could not be created.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot install the kind {name}")]
    Install {
        name: String,
        #[source]
        source: kube::Error,
    },
    #[error(
        "the kind {name} was installed, but the API server does not serve it after {ESTABLISH_WITHIN:?}"
    )]
    NotEstablished { name: String },
    #[error(
        "the API server does not know the kind {name}: install it with `zen-fabric crd | kubectl apply -f -`, or start with --install-crds"
    )]
    NotInstalled { name: String },
    #[error("cannot {attempt} {object}")]
    Sample {
        attempt: &'static str,
        object: String,
        #[source]
        source: kube::Error,
    },
    #[error("the sample Ingestor of this build is not valid YAML: {0}")]
    Malformed(String),
}

/// Installs this project's CRDs, or replaces older versions of them, and waits until all their kinds are served.
pub(in crate::roles) async fn install_crds(client: &Client) -> Result<(), Error> {
    let crds: Api<CustomResourceDefinition> = Api::all(client.clone());
    for mut crd in api::crds() {
        let name = crd.name_any();
        let install_error = |source| Error::Install {
            name: name.clone(),
            source,
        };
        let params = PostParams::default();
        let written = match crds.get_opt(&name).await.map_err(install_error)? {
            None => crds.create(&params, &crd).await,
            Some(existing) => {
                crd.metadata.resource_version = existing.metadata.resource_version;
                crds.replace(&name, &params, &crd).await
            }
        };
        written.map_err(install_error)?;
        let established = await_condition(crds.clone(), &name, is_crd_established());
        let Ok(Ok(_)) = tokio::time::timeout(ESTABLISH_WITHIN, established).await else {
            return Err(Error::NotEstablished { name });
        };
    }
    Ok(())
}

/// Checks that the cluster has this project's CRDs. The error says how to install one.
pub(super) async fn require_crds(client: &Client) -> Result<(), Error> {
    let crds: Api<CustomResourceDefinition> = Api::all(client.clone());
    // `dev` has no port for teams, so it works in a cluster without their sessions.
    let is_needed = |crd: &CustomResourceDefinition| crd.spec.names.kind != "EventSession";
    for crd in api::crds().into_iter().filter(is_needed) {
        let name = crd.name_any();
        match crds.get_opt(&name).await {
            Ok(Some(_)) => {}
            Ok(None) => return Err(Error::NotInstalled { name }),
            Err(source) => return Err(Error::Install { name, source }),
        }
    }
    Ok(())
}

/// Annotation on the sample's namespace: whether all sample objects were created. Absent if `dev` didn't create it.
const PROGRESS: &str = "zen.io/dev-sample";
/// Value of [`PROGRESS`] while sample objects may be missing, because their creation may have been interrupted.
const IN_PROGRESS: &str = "begun";
/// Value of [`PROGRESS`] once every sample object was created. One that a user deletes later isn't created again.
const COMPLETE: &str = "made";

/// Annotation with the digest of the generated value of the sample's Secret. A mismatch shows that a user replaced it.
const DIGEST_ANNOTATION: &str = "zen.io/dev-sample-sha256";

/// Creates the sample objects if the namespace `demo` does not exist yet, or was left half-made. A sample that was
/// changed or deleted stays as it is. Returns the value of the sample's Secret, if it exists and `dev` has
/// generated it. The sample Destinations send to `receiver`.
pub(super) fn seed(
    client: &Client,
    receiver: SocketAddr,
) -> BoxFuture<'_, Result<Option<String>, Error>> {
    // Boxed, since it calls the API for many kinds of objects, whose futures take 17 KiB together.
    Box::pin(create_sample(client, receiver))
}

/// Creates the sample's namespace, Secret, Ingestor and Destination, unless an earlier start has completed that.
/// Returns the generated webhook secret. `None`: the namespace isn't `dev`'s, the Ingestor or the Secret was deleted,
/// or a user has replaced the secret.
async fn create_sample(client: &Client, receiver: SocketAddr) -> Result<Option<String>, Error> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let stored = namespaces.get_opt(NAMESPACE).await;
    let namespace = match stored.map_err(sample_error("read the namespace", NAMESPACE))? {
        Some(namespace) => namespace,
        None => namespaces
            .create(&PostParams::default(), &new_namespace())
            .await
            .map_err(sample_error("create the namespace", NAMESPACE))?,
    };
    let secrets: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    let ingestors: Api<Ingestor> = Api::namespaced(client.clone(), NAMESPACE);
    let destinations: Api<Destination> = Api::namespaced(client.clone(), NAMESPACE);
    match namespace.annotations().get(PROGRESS).map(String::as_str) {
        Some(COMPLETE) => {}
        Some(IN_PROGRESS) => {
            create_if_missing(&secrets, SECRET_NAME, new_secret()).await?;
            create_if_missing(&ingestors, INGESTOR_NAME, new_ingestor()?).await?;
            create_if_missing(&destinations, DESTINATION, new_destination()?).await?;
            let patch = json!({ "metadata": { "annotations": { PROGRESS: COMPLETE } } });
            namespaces
                .patch(NAMESPACE, &PatchParams::default(), &Patch::Merge(patch))
                .await
                .map_err(sample_error("annotate the namespace", NAMESPACE))?;
        }
        // The namespace is somebody else's, whose Secret must not be printed.
        Some(_) | None => return Ok(None),
    }
    point_destination_at(&destinations, &secrets, &format!("http://{receiver}/")).await?;
    point_service_at(&destinations, &service_url(receiver)).await?;
    let stored = ingestors.get_opt(INGESTOR_NAME).await;
    let stored = stored.map_err(sample_error("read the Ingestor", INGESTOR_NAME))?;
    if stored.is_none() {
        return Ok(None);
    }
    let secret = secrets.get_opt(SECRET_NAME).await;
    let secret = secret.map_err(sample_error("read the Secret", SECRET_NAME))?;
    Ok(secret.and_then(generated_secret_value))
}

/// Writes `chat_url`, at which this process receives the sample Destination's messages, into the Secret that has the
/// Destination's name. The URL's port changes with each start.
async fn point_destination_at(
    destinations: &Api<Destination>,
    secrets: &Api<Secret>,
    chat_url: &str,
) -> Result<(), Error> {
    let destination = destinations.get_opt(DESTINATION).await;
    let destination = destination.map_err(sample_error("read the Destination", DESTINATION))?;
    if destination.is_some() {
        create_if_missing(secrets, DESTINATION, empty_object(DESTINATION)).await?;
        let url = Patch::Merge(json!({ "stringData": { "url": chat_url } }));
        let written = secrets
            .patch(DESTINATION, &PatchParams::default(), &url)
            .await;
        written.map_err(sample_error("write the Secret", DESTINATION))?;
    }
    Ok(())
}

/// Gives the Destination [`SERVICE`] the port of this start, unless a user has pointed it at a service of their own.
async fn point_service_at(destinations: &Api<Destination>, url: &str) -> Result<(), Error> {
    let service = destinations.get_opt(SERVICE).await;
    let service = service.map_err(sample_error("read the Destination", SERVICE))?;
    let http = service.and_then(|service| service.spec.http);
    if http.is_some_and(|http| http.url.ends_with(SERVICE_PATH)) {
        let url = Patch::Merge(json!({ "spec": { "http": { "url": url } } }));
        let written = destinations
            .patch(SERVICE, &PatchParams::default(), &url)
            .await;
        written.map_err(sample_error("write the Destination", SERVICE))?;
    }
    Ok(())
}

/// Creates the namespace `name`, unless it exists. The objects of the fleet, such as its Leases, are in it.
pub(in crate::roles) async fn ensure_namespace(client: &Client, name: &str) -> Result<(), Error> {
    create_if_missing::<Namespace>(&Api::all(client.clone()), name, empty_object(name)).await
}

/// Returns an object that has only a name.
fn empty_object<K: Resource + Default>(name: &str) -> K {
    let mut object = K::default();
    object.meta_mut().name = Some(name.to_owned());
    object
}

async fn create_if_missing<K>(api: &Api<K>, name: &str, object: K) -> Result<(), Error>
where
    K: Resource + Clone + std::fmt::Debug + Serialize + DeserializeOwned,
{
    let stored = api.get_opt(name).await;
    if stored.map_err(sample_error("read", name))?.is_none() {
        let created = api.create(&PostParams::default(), &object).await;
        created.map_err(sample_error("create", name))?;
    }
    Ok(())
}

fn sample_error(attempt: &'static str, object: &str) -> impl FnOnce(kube::Error) -> Error {
    let object = format!("{object} of the sample in {NAMESPACE}");
    move |source| Error::Sample {
        attempt,
        object,
        source,
    }
}

/// Returns the sample's namespace, marked as half-made.
fn new_namespace() -> Namespace {
    let mut namespace: Namespace = empty_object(NAMESPACE);
    let annotations = namespace.annotations_mut();
    annotations.insert(PROGRESS.to_owned(), IN_PROGRESS.to_owned());
    // Users apply example files that contain this Namespace too. With an empty last-applied configuration,
    // `kubectl apply` removes none of its fields.
    annotations.insert(LAST_APPLIED.to_owned(), "{}\n".to_owned());
    namespace
}

/// Returns the value of the sample's Secret, unless a user has replaced the generated one.
fn generated_secret_value(secret: Secret) -> Option<String> {
    let digest = secret.annotations().get(DIGEST_ANNOTATION).cloned()?;
    let value = secret.data?.remove(SECRET_KEY)?;
    let text = String::from_utf8(value.0).ok()?;
    (digest_of(&text) == digest).then_some(text)
}

fn digest_of(value: &str) -> String {
    hex(&Sha256::digest(value))
}

/// Returns the sample Ingestor, with the annotation that `kubectl apply` would have left.
fn new_ingestor() -> Result<Ingestor, Error> {
    let mut ingestor: Ingestor = parse_yaml(INGESTOR)?;
    // The file has no history, since a cluster's gateways keep none by default.
    ingestor.spec.output.keep_for = Some(KEEP_FOR.to_owned());
    if let Some(webhook) = &mut ingestor.spec.source.webhook {
        // The printed commands add a third output, and all together may store 64 MiB of an event.
        webhook.max_body_bytes = 16 * 1_024 * 1_024;
    }
    let annotations = ingestor.annotations_mut();
    annotations.insert(LAST_APPLIED.to_owned(), last_applied()?);
    Ok(ingestor)
}

fn new_destination() -> Result<Destination, Error> {
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": DESTINATION },
        "spec": { "slack": { "secretRef": { "name": DESTINATION } }, "every": "1s" },
    });
    serde_json::from_value(destination).map_err(|error| Error::Malformed(error.to_string()))
}

/// Returns the sample Ingestor's manifest in the form in which `kubectl apply` stores it.
fn last_applied() -> Result<String, Error> {
    parse_yaml::<serde_json::Value>(INGESTOR).map(|file| format!("{file}\n"))
}

/// Goes through JSON, because a YAML deserializer for a whole kind would be a third of this crate's machine code.
fn parse_yaml<T: DeserializeOwned>(file: &str) -> Result<T, Error> {
    let json = serde_saphyr::from_str(file).map_err(|error| Error::Malformed(error.to_string()))?;
    serde_json::from_value(json).map_err(|error| Error::Malformed(error.to_string()))
}

/// Builds the sample's Secret with 160 random bits in hex. An annotation has their digest, to detect later changes.
fn new_secret() -> Secret {
    let bytes: [u8; 20] = rand::rng().random();
    let value = hex(&bytes);
    let mut secret: Secret = empty_object(SECRET_NAME);
    secret.metadata.annotations = Some([(DIGEST_ANNOTATION.to_owned(), digest_of(&value))].into());
    secret.string_data = Some([(SECRET_KEY.to_owned(), value)].into());
    secret
}

#[cfg(test)]
mod tests;
