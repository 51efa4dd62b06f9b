//! Reads (by quorum) and writes (with strict validation) Observations, and reads their namespaces and Ingestors.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::join_all;
use k8s_openapi::{
    api::core::v1::Namespace,
    apimachinery::pkg::apis::meta::v1::{Preconditions, Time as MetaTime},
    jiff::Timestamp,
};
use kube::{Client, Resource as _};
use serde::Deserialize;
use serde_json::{json, value::RawValue};

use api::{
    Ingestor, Observation,
    annotations::{ABSENT_LABEL, UNTIL_ABSENT_FOR},
    observation::{Applied, Lifecycle, Severity, State},
};
use base::Millis;

use ops::kube::{
    FIELD_MANAGER,
    call::{self, Call, percent},
    failure::{Failure, Verb},
};

#[derive(Clone)]
pub struct Observations {
    client: Client,
}

impl std::fmt::Debug for Observations {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Observations").finish_non_exhaustive()
    }
}

/// The part of an Observation that tells who made it. The rest, above all the managed fields, isn't decoded.
#[derive(Clone, Debug, Deserialize)]
pub struct Stored {
    pub metadata: StoredMeta,
    #[serde(default)]
    pub spec: StoredSpec,
}

/// Metadata of a [`Stored`] Observation.
#[derive(Clone, Debug, Deserialize)]
pub struct StoredMeta {
    /// UID of the Observation. Every stored object has one: an answer without it is no Observation.
    pub uid: String,
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
}

/// The part of the `spec` of a [`Stored`] Observation by which an alert's end is told from its beginning.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct StoredSpec {
    pub ended: Option<bool>,
}

/// The part of an Observation that is needed to count, end and delete it. The rest, which may be 64 KiB, isn't kept.
#[derive(Clone, Debug, Deserialize)]
pub struct Aging {
    pub metadata: kube::core::ObjectMeta,
    pub spec: AgingSpec,
}

impl Aging {
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&str> {
        Some(self.metadata.annotations.as_ref()?.get(name)?)
    }

    #[must_use]
    pub fn label(&self, name: &str) -> Option<&str> {
        Some(self.metadata.labels.as_ref()?.get(name)?)
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.spec.lifecycle.as_ref().is_some_and(Lifecycle::is_open)
    }

    #[must_use]
    pub fn is_finding(&self) -> bool {
        self.annotation(UNTIL_ABSENT_FOR).is_some()
    }

    /// Returns whether it is a finding that hasn't ended. One that 0.7.0 has written has only the label for that.
    #[must_use]
    pub fn is_open_finding(&self) -> bool {
        let lifecycle = self.spec.lifecycle.as_ref();
        self.is_finding()
            && lifecycle.map_or_else(|| self.label(ABSENT_LABEL).is_none(), Lifecycle::is_open)
    }

    /// Returns whether it is a finding whose end is more than a lack of reports.
    #[must_use]
    pub fn has_ended_by_evidence(&self) -> bool {
        let lifecycle = self.spec.lifecycle.as_ref();
        self.is_finding() && lifecycle.is_some_and(|it| !it.is_open() && !it.is(State::Unreported))
    }

    /// Returns the time from which its age counts: its end, or else its creation. An end that has waited in a journal
    /// may be earlier than the creation.
    #[must_use]
    pub fn aging_since(&self) -> Option<Millis> {
        let created = self.metadata.creation_timestamp.as_ref()?;
        let ended = self
            .spec
            .lifecycle
            .as_ref()
            .and_then(|it| it.ended_at.as_ref());
        let since = ended.map_or(created, |ended| ended.max(created));
        Some(Millis(since.0.as_millisecond()))
    }
}

/// The `spec` of an [`Aging`] Observation.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AgingSpec {
    pub source: String,
    pub severity: Severity,
    pub event_type: String,
    pub ended: Option<bool>,
    pub lifecycle: Option<Lifecycle>,
    pub ttl_seconds_after_creation: Option<u32>,
    /// For an Observation that counts events: the last item that it has counted from each journal.
    pub applied: Vec<Applied>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(from = "SizedPage")]
pub struct Page {
    pub items: Vec<Aging>,
    sizes: Vec<usize>,
    metadata: PageMeta,
    date: Option<Millis>,
}

#[derive(Deserialize)]
struct SizedPage {
    items: Vec<SizedItem>,
    #[serde(default)]
    metadata: PageMeta,
}

/// An Observation of a list, with the length of its JSON in bytes.
#[derive(Deserialize)]
#[serde(try_from = "Box<RawValue>")]
struct SizedItem(Aging, usize);

impl TryFrom<Box<RawValue>> for SizedItem {
    type Error = serde_json::Error;

    fn try_from(json: Box<RawValue>) -> Result<Self, Self::Error> {
        Ok(Self(serde_json::from_str(json.get())?, json.get().len()))
    }
}

impl From<SizedPage> for Page {
    fn from(page: SizedPage) -> Self {
        let (items, sizes) = page.items.into_iter().map(|it| (it.0, it.1)).unzip();
        Self {
            items,
            sizes,
            metadata: page.metadata,
            date: None,
        }
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
struct PageMeta {
    #[serde(rename = "continue", default)]
    next: Option<String>,
    #[serde(rename = "remainingItemCount", default)]
    remaining: usize,
}

impl Page {
    /// Returns each Observation of the page with the length of its JSON in bytes, which is about its size in etcd.
    pub fn into_sized_items(self) -> impl Iterator<Item = (Aging, usize)> {
        self.items.into_iter().zip(self.sizes)
    }

    /// Returns the token with which the next page is read, or `None` after the last page.
    #[must_use]
    pub fn next(&self) -> Option<&str> {
        let next = self.metadata.next.as_deref()?;
        (!next.is_empty()).then_some(next)
    }

    /// Returns the API server's time when it sent this page of the list of Observations, rounded down to the
    /// second. The objects' creation times are by the same clock. `None` if the answer has no date.
    #[must_use]
    pub const fn date(&self) -> Option<Millis> {
        self.date
    }
}

impl Observations {
    #[must_use]
    pub const fn new(client: Client) -> Self {
        Self { client }
    }

    /// Creates the Observation whose JSON is `body`.
    pub async fn create(
        &self,
        namespace: &str,
        name: &str,
        body: Bytes,
    ) -> Result<Stored, Failure> {
        let created = self.create_sized(namespace, name, body).await;
        created.map(|(stored, _)| stored)
    }

    /// Creates the Observation whose JSON is `body`. Also returns the length of the stored JSON in bytes.
    pub async fn create_sized(
        &self,
        namespace: &str,
        name: &str,
        body: Bytes,
    ) -> Result<(Stored, usize), Failure> {
        let uri = create_uri(namespace);
        let call = call_with_body(Verb::Create, namespace, name, uri, body);
        call::send_for_sized(&self.client, call).await
    }

    /// Asks whether the API server would create the Observation whose JSON is `body`.
    pub async fn dry_run(&self, namespace: &str, name: &str, body: Bytes) -> Result<(), Failure> {
        let uri = create_uri(namespace) + "&dryRun=All";
        let call = call_with_body(Verb::DryRun, namespace, name, uri, body);
        call::send(&self.client, call).await.map(drop)
    }

    /// Reads one Observation with a quorum read, never from a cache that may lag.
    pub async fn get(&self, namespace: &str, name: &str) -> Result<Observation, Failure> {
        call::send_for(&self.client, get_call(namespace, name)).await
    }

    /// Reads one Observation as [`Self::get`] does, but decodes only the part that tells who made it.
    pub async fn look(&self, namespace: &str, name: &str) -> Result<Stored, Failure> {
        call::send_for(&self.client, get_call(namespace, name)).await
    }

    /// Replaces the Observation. Fails with 409 if it no longer has the `resourceVersion` that `body` names.
    pub async fn update(&self, namespace: &str, name: &str, body: Bytes) -> Result<(), Failure> {
        let query = format!("?fieldManager={FIELD_MANAGER}&fieldValidation=Strict");
        let uri = object_path(namespace, name) + &query;
        let call = call_with_body(Verb::Update, namespace, name, uri, body);
        let stored: Result<Stored, Failure> = call::send_for(&self.client, call).await;
        stored.map(drop)
    }

    /// Deletes the Observation that has this UID. Fails with 404 if it is gone, and 409 if another one has its name.
    pub async fn delete(&self, namespace: &str, name: &str, uid: &str) -> Result<(), Failure> {
        self.delete_version(namespace, name, uid, None).await
    }

    /// Deletes as [`Self::delete`] does. With a `version`, it also fails with 409 if the Observation has changed since.
    pub async fn delete_version(
        &self,
        namespace: &str,
        name: &str,
        uid: &str,
        version: Option<&str>,
    ) -> Result<(), Failure> {
        let preconditions = Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: version.map(str::to_owned),
        };
        let options = json!({
            "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions,
        });
        let body = Bytes::from(options.to_string());
        let uri = object_path(namespace, name);
        let call = call_with_body(Verb::Delete, namespace, name, uri, body);
        call::send(&self.client, call).await.map(drop)
    }

    /// Reads one page of the Observations of all namespaces. Fails with 410 if `token` is too old.
    pub async fn page(&self, limit: u32, token: Option<&str>) -> Result<Page, Failure> {
        self.selected(None, "", limit, token).await
    }

    /// Lists one page of the Observations that `namespace` (`None`: all) and a `query` such as `&labelSelector=a%3Db`
    /// select. The page includes the API server's time.
    pub async fn selected(
        &self,
        namespace: Option<&str>,
        query: &str,
        limit: u32,
        continue_token: Option<&str>,
    ) -> Result<Page, Failure> {
        let path = Observation::url_path(&(), namespace);
        let mut uri = format!("{path}?limit={limit}{query}");
        if let Some(continue_token) = continue_token {
            uri.push_str("&continue=");
            uri.extend(continue_token.bytes().map(percent));
        }
        let call = Call::new(Verb::List, "observations", uri);
        let (page, date): (Page, _) = call::send_for_dated(&self.client, call).await?;
        Ok(Page { date, ..page })
    }

    /// Returns how many Observations a namespace has, or the cluster. The answer has only one of them, but the API
    /// server copies a pointer to each: about 80 bytes for every stored Observation.
    pub async fn count(&self, namespace: Option<&str>) -> Result<u64, Failure> {
        // With a selector the API server wouldn't say how many remain.
        let page = self.selected(namespace, "", 1, None).await?;
        let count = page.items.len().saturating_add(page.metadata.remaining);
        Ok(u64::try_from(count).unwrap_or(u64::MAX))
    }

    /// Opens `count` connections to the API server for later calls, by as many cheap requests at once.
    pub async fn connect(&self, count: usize) {
        let requests = (0..count).map(|_| {
            let call = Call::new(Verb::Get, "version", "/version");
            call::send(&self.client, call)
        });
        // The answers don't matter: each came over a connection. One that can't be opened now is made later.
        drop(join_all(requests).await);
    }

    /// Reads the UID of the namespace `name` with a quorum read.
    pub async fn namespace_uid(&self, name: &str) -> Result<String, Failure> {
        let uri = format!("{}/{name}", Namespace::url_path(&(), None));
        let call = Call::new(Verb::Get, format!("namespace {name}"), uri);
        let namespace: Namespace = call::send_for(&self.client, call).await?;
        Ok(namespace.metadata.uid.unwrap_or_default())
    }

    /// Reads an Ingestor with a quorum read.
    pub async fn ingestor(&self, namespace: &str, name: &str) -> Result<Ingestor, Failure> {
        let uri = format!("{}/{name}", Ingestor::url_path(&(), Some(namespace)));
        let call = Call::new(Verb::Get, format!("ingestor {namespace}/{name}"), uri);
        call::send_for(&self.client, call).await
    }
}

/// Converts a time to the type that Kubernetes objects use.
#[must_use]
pub fn time(at: Millis) -> MetaTime {
    // Only a broken clock is beyond the year 9999 or before −9999; the epoch is then as good as any.
    MetaTime(Timestamp::from_millisecond(at.0).unwrap_or(Timestamp::UNIX_EPOCH))
}

fn create_uri(namespace: &str) -> String {
    let path = Observation::url_path(&(), Some(namespace));
    format!("{path}?fieldManager={FIELD_MANAGER}&fieldValidation=Strict")
}

fn object_path(namespace: &str, name: &str) -> String {
    let path = Observation::url_path(&(), Some(namespace));
    format!("{path}/{name}")
}

fn object_title(namespace: &str, name: &str) -> String {
    format!("observation {namespace}/{name}")
}

fn get_call(namespace: &str, name: &str) -> Call {
    let uri = object_path(namespace, name);
    Call::new(Verb::Get, object_title(namespace, name), uri)
}

fn call_with_body(verb: Verb, namespace: &str, name: &str, uri: String, body: Bytes) -> Call {
    Call::new(verb, object_title(namespace, name), uri).with(body)
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use http::{Request, Response};
    use kube::client::Body;
    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn connections_open_concurrently() {
        let (asked, together) = (Arc::new(AtomicUsize::new(0)), Arc::new(Barrier::new(4)));
        let counting = Arc::clone(&asked);
        let service = tower::service_fn(move |request: Request<Body>| {
            counting.fetch_add(1, Ordering::SeqCst);
            let together = Arc::clone(&together);
            async move {
                assert_eq!(request.uri().path(), "/version");
                // Would wait for ever if the requests came one after the other.
                together.wait().await;
                Ok::<_, std::convert::Infallible>(Response::new(Body::empty()))
            }
        });
        let observations = Observations::new(Client::new(service, "default"));
        let connecting = observations.connect(4);
        let waited = tokio::time::timeout(std::time::Duration::from_secs(60), connecting);
        waited.await.expect("they are not asked for at once");
        assert_eq!(asked.load(Ordering::SeqCst), 4);
    }
}
