//! Serves the two routes by which the page learns who looks, and at which objects. Admin ports and `zen-fabric ui` have
//! them.

use axum::{
    Json, Router,
    extract::{Query, State},
    http::StatusCode,
    routing::get,
};
use kube::{Client, Resource};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    path::{self, Path},
    sync::Arc,
};

use admin::journals::{JournalState, JournalStatus};
use api::{Destination, Ingestor, names::is_subdomain, session::Level};
use base::{Millis, time::Clock};
use ops::{
    admin_port::ErrorResponse,
    kube::{
        call::{self, Call},
        failure::Verb,
    },
};
use resources::health::{self, ObjectSummary};

/// Maximum number of a namespace's Ingestors, and of its Destinations, that the page shows.
const MAX_OBJECTS: usize = 500;

/// Who looks at the page, and through which gateways.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Context {
    pub user: String,
    pub namespaces: Vec<String>,
    pub level: Level,
    /// Takes the place of `level` in the namespaces that it has.
    pub levels: BTreeMap<String, Level>,
    /// The namespaces in which the user may suspend and resume Destinations.
    pub may_suspend_in: Vec<String>,
    /// What the page asks for events: gateways, or with a store their journals.
    pub gateways: Vec<String>,
    /// Those of `gateways` that are stored journals.
    pub stored_journals: Vec<String>,
    /// Why the gateway that serves the page can't use the store, so that `stored_journals` may lack some.
    pub store_problem: Option<String>,
    /// Why `zen-fabric ui` has started without gateways, so that the page has no events.
    pub gateway_problem: Option<String>,
    /// True if the one gateway itself serves the page, with the views Mapping, Objects and Fleet.
    pub is_admin_port: bool,
}

/// Returns the names of the stored journals that no other gateway holds, the gateway's own first. Those that aren't
/// served are among them, so that the page says that their events are missing.
pub(crate) fn journals_to_ask(mut journals: Vec<JournalStatus>) -> Vec<String> {
    journals.retain(|journal| journal.state != JournalState::Elsewhere);
    journals.sort_by_key(|journal| journal.state != JournalState::Own);
    journals.into_iter().map(|journal| journal.name).collect()
}

/// Tells the page what its user may see.
pub struct Viewer {
    pub context: Box<dyn Fn() -> Context + Send + Sync>,
    /// The only namespaces whose objects the page gets. `None`: any.
    pub namespaces: Option<Vec<String>>,
    /// The flags, such as `--context=prod`, with which the user's commands reach the cluster of `client`. `None`:
    /// `client` is a gateway's and not the user's, so the page has no Observations and remediations.
    pub cluster_flags: Option<Vec<String>>,
    pub client: Client,
    pub clock: Arc<dyn Clock>,
}

impl std::fmt::Debug for Viewer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Viewer").finish_non_exhaustive()
    }
}

/// Returns the flags for [`Viewer::cluster_flags`].
#[must_use]
pub fn cluster_flags(kubeconfig: Option<&Path>, context: Option<&str>) -> Vec<String> {
    // The user may paste a command in another folder.
    let file = kubeconfig.map(|file| path::absolute(file).unwrap_or_else(|_| file.to_owned()));
    let file = file.map(|file| format!("--kubeconfig={}", file.display()));
    let context = context.map(|name| format!("--context={name}"));
    file.into_iter().chain(context).collect()
}

/// The answer of `GET /ui/context`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ContextAnswer {
    #[serde(flatten)]
    context: Context,
    cluster_flags: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct ObjectsQuery {
    namespace: String,
}

#[derive(Serialize)]
struct Objects {
    ingestors: Vec<IngestorView>,
    destinations: Vec<ObjectView>,
    /// True if the namespace has more objects.
    incomplete: bool,
}

#[derive(Serialize)]
struct ObjectView {
    name: String,
    enabled: bool,
    status: Value,
    #[serde(flatten)]
    health: Health,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct IngestorView {
    #[serde(flatten)]
    object: ObjectView,
    keep_for: Option<String>,
    /// Name of the first entry of `auth`. `None`: the source is no webhook.
    scheme: Option<String>,
    has_mapping: bool,
    has_placement: bool,
    /// Names of the entries of `output.destinations`.
    destinations: Vec<String>,
}

/// The judgement of an object's status.
#[derive(Serialize)]
pub(crate) struct Health {
    state: HealthState,
    /// The state in words.
    health: &'static str,
    reason: Option<String>,
    /// The reason with its message.
    pub(crate) problem: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum HealthState {
    Failing,
    Warning,
    Working,
    Disabled,
}

impl Health {
    pub(crate) fn of(object: &ObjectSummary) -> Self {
        let problem = object.problem.as_ref();
        let (state, health) = match problem.map(|problem| problem.level) {
            Some(health::Level::Failure) => (HealthState::Failing, "Not working"),
            Some(health::Level::Warning) => (HealthState::Warning, "Warning"),
            None if object.is_enabled => (HealthState::Working, "Works"),
            None => (HealthState::Disabled, "Disabled"),
        };
        Self {
            state,
            health,
            reason: problem.map(|it| it.reason.clone()),
            problem: problem.map(|it| format!("{}: {}", it.reason, it.message)),
        }
    }
}

impl Viewer {
    /// Returns the routes, which the caller protects with a token.
    pub fn routes(self) -> Router {
        let context = async |State(viewer): State<Arc<Self>>| {
            Json(ContextAnswer {
                context: (viewer.context)(),
                cluster_flags: viewer.cluster_flags.clone(),
            })
        };
        let viewer = Arc::new(self);
        Router::new()
            .route("/ui/context", get(context))
            .route("/ui/objects", get(objects))
            .with_state(viewer)
    }

    /// Returns the first objects of a kind, and whether there are more.
    async fn list<K: Resource<DynamicType = ()>>(
        &self,
        namespace: &str,
    ) -> Result<(Vec<Value>, bool), ErrorResponse> {
        let uri = format!("{}?limit={MAX_OBJECTS}", K::url_path(&(), Some(namespace)));
        let name = format!("{} of {namespace}", K::plural(&()));
        let listed = call::send_for(&self.client, Call::new(Verb::List, name, uri)).await;
        let mut list: Value =
            listed.map_err(|why| ErrorResponse(StatusCode::BAD_GATEWAY, why.to_string()))?;
        let has_more = text_at(&list, "/metadata/continue").is_some_and(|it| !it.is_empty());
        let items = list.get_mut("items").and_then(Value::as_array_mut);
        Ok((items.map(std::mem::take).unwrap_or_default(), has_more))
    }
}

async fn objects(
    State(viewer): State<Arc<Viewer>>,
    Query(ObjectsQuery { namespace }): Query<ObjectsQuery>,
) -> Result<Json<Objects>, ErrorResponse> {
    let is_foreign = viewer
        .namespaces
        .iter()
        .any(|own| !own.contains(&namespace));
    if is_foreign || !is_subdomain(&namespace) {
        return Err(no_such_namespace());
    }
    let ((ingestors, more_ingestors), (destinations, more_destinations)) = tokio::try_join!(
        viewer.list::<Ingestor>(&namespace),
        viewer.list::<Destination>(&namespace)
    )?;
    let now = viewer.clock.now();
    let destinations = destinations.iter();
    Ok(Json(Objects {
        ingestors: ingestors.iter().map(|it| ingestor_view(it, now)).collect(),
        destinations: destinations
            .map(|it| object_view("Destination", it, now))
            .collect(),
        incomplete: more_ingestors || more_destinations,
    }))
}

pub(crate) fn no_such_namespace() -> ErrorResponse {
    let detail = "this page doesn't show that namespace: name it with `zen-fabric ui --namespace`";
    ErrorResponse(StatusCode::NOT_FOUND, detail.to_owned())
}

pub(crate) fn text_at(object: &Value, pointer: &str) -> Option<String> {
    object.pointer(pointer)?.as_str().map(str::to_owned)
}

fn object_view(kind: &str, object: &Value, now: Millis) -> ObjectView {
    let status = object.get("status").cloned();
    ObjectView {
        name: text_at(object, "/metadata/name").unwrap_or_default(),
        enabled: object.pointer("/spec/enabled") != Some(&Value::Bool(false)),
        status: status.unwrap_or_else(|| serde_json::json!({})),
        health: Health::of(&ObjectSummary::of(kind, object, now)),
    }
}

fn ingestor_view(object: &Value, now: Millis) -> IngestorView {
    let auth = object.pointer("/spec/source/webhook/auth/0");
    let entries = object.pointer("/spec/output/destinations");
    let entries = entries.and_then(Value::as_array).into_iter().flatten();
    IngestorView {
        object: object_view("Ingestor", object, now),
        keep_for: text_at(object, "/spec/output/keepFor"),
        scheme: auth.and_then(|auth| auth.as_object()?.keys().next().cloned()),
        has_mapping: ["/spec/normalize", "/spec/mapping"]
            .iter()
            .any(|path| object.pointer(path).is_some()),
        has_placement: object.pointer("/spec/placement").is_some(),
        destinations: entries.filter_map(|it| text_at(it, "/name")).collect(),
    }
}
