//! Reads, patches and deletes a remediation's target, also as a dry run, with the rights of its namespace.

mod access;

use jiff::Timestamp;
use kube::Client;
use serde_json::{Value, json};

use crate::discovery::ApiResourceList;
use api::{annotations::RULE_LABEL, remediation};
use base::Millis;
use ops::kube::{
    FIELD_MANAGER,
    accounts::{self, CoreAccount},
    call::{self, Call, MERGE_PATCH},
    failure::{Cause, Failure, Verb},
};

pub use self::access::Access;

/// Service account of a namespace's remediations. Its rights decide what they may change there.
pub const ACCOUNT: &str = "zen-remediator";

const PAGE_SIZE: usize = 500;

/// Changes objects as a namespace's `zen-remediator`, or elsewhere as an account in the core's namespace.
#[derive(Clone)]
pub struct Remediator {
    client: Client,
    namespace: String,
    core_account: Option<CoreAccount>,
}

/// The object that a remediation changes, with its API path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Name of the object in messages, such as `deployments.apps shop/web`.
    pub title: String,
    /// The API group; empty for the core group.
    pub group: String,
    /// Plural name of the object's kind, such as `deployments`.
    pub resource: String,
    /// The object's namespace; `None` for a cluster-wide kind.
    pub namespace: Option<String>,
    is_in_all_namespaces: bool,
    uri: String,
}

impl Found {
    /// Returns the same kind in another namespace, or with `None` in all. It serves only to ask for [`Access`].
    #[must_use]
    pub fn in_namespace(&self, namespace: Option<String>) -> Self {
        Self {
            is_in_all_namespaces: namespace.is_none(),
            namespace,
            ..self.clone()
        }
    }
}

impl std::fmt::Debug for Remediator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Remediator({})", self.namespace)
    }
}

impl Remediator {
    /// Creates a client that changes objects as the remediator of `namespace`. `core_account` is this core's service
    /// account. Without it, only the account in `namespace` is impersonated, also for objects elsewhere.
    #[must_use]
    pub const fn new(client: Client, namespace: String, core_account: Option<CoreAccount>) -> Self {
        Self {
            client,
            namespace,
            core_account,
        }
    }

    /// Resolves a remediation's target to its API path by discovery. Returns `None` if the API server has no such kind.
    pub async fn find(&self, target: &remediation::Target) -> Result<Option<Found>, Failure> {
        if let Some(found) = self.discover(target).await? {
            return Ok(Some(found));
        }
        // A starting API server doesn't list the kinds of CRDs yet.
        call::require_started(&self.client).await?;
        self.discover(target).await
    }

    async fn discover(&self, target: &remediation::Target) -> Result<Option<Found>, Failure> {
        let version = &target.api_version;
        let (group, api_root) = match version.split_once('/') {
            Some((group, _)) => (group, format!("/apis/{version}")),
            None => ("", format!("/api/{version}")),
        };
        let call = json_call(Verb::Get, version, api_root.clone(), &Value::Null);
        let list: ApiResourceList = match call::send_for(&self.client, call).await {
            Ok(list) => list,
            Err(failure) if failure.cause.code() == Some(404) => return Ok(None),
            Err(failure) => return Err(failure),
        };
        let mut resources = list.resources.iter().filter(|api| !api.name.contains('/'));
        let Some(found) = resources.find(|api| api.kind == target.kind) else {
            return Ok(None);
        };
        let (resource, name) = (&found.name, &target.name);
        let namespace = target.namespace.as_ref().unwrap_or(&self.namespace);
        let namespace = found.namespaced.then(|| namespace.clone());
        let (title_prefix, namespace_path) = match &namespace {
            Some(namespace) => (format!("{namespace}/"), format!("/namespaces/{namespace}")),
            None => (String::new(), String::new()),
        };
        let kind = if group.is_empty() {
            resource.clone()
        } else {
            format!("{resource}.{group}")
        };
        Ok(Some(Found {
            title: format!("{kind} {title_prefix}{name}"),
            group: group.to_owned(),
            resource: resource.clone(),
            is_in_all_namespaces: false,
            uri: format!("{api_root}{namespace_path}/{resource}/{name}"),
            namespace,
        }))
    }

    /// Returns a reference to `jobs` or `cronjobs` (API group `batch`) in this namespace: to the object `name`, or with
    /// an empty `name` to the collection. No call is made.
    #[must_use]
    pub fn batch(&self, resource: &str, name: &str) -> Found {
        let namespace = &self.namespace;
        let uri = format!("/apis/batch/v1/namespaces/{namespace}/{resource}/{name}");
        Found {
            title: format!("{resource}.batch {namespace}/{name}"),
            group: "batch".to_owned(),
            resource: resource.to_owned(),
            is_in_all_namespaces: false,
            namespace: Some(namespace.clone()),
            uri: uri.trim_end_matches('/').to_owned(),
        }
    }

    /// Starts a Job by creating it in the remediator's namespace. Fails with 409 if there is one of this name.
    pub async fn start(&self, name: &str, job: &Value) -> Result<(), Failure> {
        self.create_job(name, job, "").await
    }

    /// Asks by a dry run whether the API server would accept a Job. Fails as [`Self::start`] would.
    pub async fn dry_run_start(&self, name: &str, job: &Value) -> Result<(), Failure> {
        self.create_job(name, job, "&dryRun=All").await
    }

    async fn create_job(&self, name: &str, job: &Value, query: &str) -> Result<(), Failure> {
        let display_name = self.batch("jobs", name).title;
        let collection = self.batch("jobs", "");
        let uri = format!("{}?fieldManager={FIELD_MANAGER}{query}", collection.uri);
        let call = json_call(Verb::Create, &display_name, uri, job);
        self.send(&collection, call).await.map(drop)
    }

    /// Counts a `RemediationRule`'s unfinished Jobs. The selector excludes those with `completions` successful Pods.
    pub async fn unfinished(&self, rule: &str, completions: u64) -> Result<usize, Failure> {
        let fields = format!("status.successful%21%3D{completions}");
        let mut count = 0;
        let count_job = |job: &Value| count += usize::from(!has_ended(job));
        self.visit_jobs(rule, None, &fields, count_job).await?;
        Ok(count)
    }

    /// Returns when the Jobs of a `RemediationRule` were created, in no order.
    pub async fn start_times(&self, rule: &str) -> Result<Vec<Millis>, Failure> {
        let created_at = |job: &Value| {
            let text = job.pointer("/metadata/creationTimestamp")?.as_str()?;
            Some(Millis(text.parse::<Timestamp>().ok()?.as_millisecond()))
        };
        let mut times = Vec::new();
        let add_time = |job: &Value| times.extend(created_at(job));
        self.visit_jobs(rule, None, "", add_time).await?;
        Ok(times)
    }

    /// Calls `visit` for each Job of a `RemediationRule` that the label selector `labels` selects.
    pub async fn visit_labelled_jobs(
        &self,
        rule: &str,
        labels: &str,
        visit: impl FnMut(&Value),
    ) -> Result<(), Failure> {
        self.visit_jobs(rule, Some(labels), "", visit).await
    }

    /// Calls `visit` for each Job of a `RemediationRule` that `labels` and the percent-encoded `fields` select.
    async fn visit_jobs(
        &self,
        rule: &str,
        labels: Option<&str>,
        fields: &str,
        mut visit: impl FnMut(&Value),
    ) -> Result<(), Failure> {
        let collection = self.batch("jobs", "");
        let labels = match labels {
            Some(labels) => format!("{RULE_LABEL}={rule},{labels}"),
            None => format!("{RULE_LABEL}={rule}"),
        };
        let labels: String = labels.bytes().map(call::percent).collect();
        let query = format!("labelSelector={labels}&fieldSelector={fields}&limit={PAGE_SIZE}");
        let mut token = String::new();
        loop {
            let uri = format!("{}?{query}&continue={token}", collection.uri);
            let page = json_call(Verb::List, "jobs.batch", uri, &Value::Null);
            let page = self.send(&collection, page).await?;
            let items = page.pointer("/items").and_then(Value::as_array);
            items.into_iter().flatten().for_each(&mut visit);
            let next = page.pointer("/metadata/continue").and_then(Value::as_str);
            match next {
                Some(next) if !next.is_empty() => token = next.bytes().map(call::percent).collect(),
                _ => return Ok(()),
            }
        }
    }

    /// Reads the object that a remediation is to change, with a quorum read.
    pub async fn read(&self, target: &Found) -> Result<Value, Failure> {
        let call = json_call(Verb::Get, &target.title, target.uri.clone(), &Value::Null);
        self.send(target, call).await
    }

    /// Applies a merge patch to a remediation's target, and returns the result. A dry run stores nothing.
    ///
    /// # Errors
    /// The API server refuses the patch, with 409 if the object has changed since it was read.
    pub async fn patch(
        &self,
        target: &Found,
        patch: &Value,
        is_dry_run: bool,
    ) -> Result<Value, Failure> {
        let dry_run = if is_dry_run { "&dryRun=All" } else { "" };
        let uri = format!(
            "{}?fieldManager={FIELD_MANAGER}&fieldValidation=Strict{dry_run}",
            target.uri
        );
        let call = json_call(Verb::Patch, &target.title, uri, patch);
        self.send(target, call).await
    }

    /// Deletes a remediation's target if it still has this UID. A dry run only checks whether that is allowed.
    ///
    /// # Errors
    /// The API server refuses the deletion, with 404 if the object is gone, and 409 if another one has its name.
    pub async fn delete(&self, target: &Found, uid: &str, is_dry_run: bool) -> Result<(), Failure> {
        // `dryRun` goes into the body: the API server ignores it in the URL when a delete has a body.
        let dry_run: &[&str] = if is_dry_run { &["All"] } else { &[] };
        let options = json!({
            "apiVersion": "v1", "kind": "DeleteOptions", "dryRun": dry_run,
            "preconditions": { "uid": uid }, "propagationPolicy": "Background",
        });
        let call = json_call(Verb::Delete, &target.title, target.uri.clone(), &options);
        self.send(target, call).await.map(drop)
    }

    fn users_for(&self, target: &Found) -> Vec<String> {
        let is_own_namespace = target.namespace.as_ref() == Some(&self.namespace);
        let core_account = self.core_account.as_ref().filter(|_| !is_own_namespace);
        accounts::users(core_account, ACCOUNT, &self.namespace)
    }

    /// Sends a call as the service account `zen-remediator` of this namespace, and parses the JSON response. For a
    /// target elsewhere, first impersonates the account `zen-remediator.NAMESPACE` in the core's namespace.
    async fn send(&self, target: &Found, call: Call) -> Result<Value, Failure> {
        let (verb, object) = (call.verb, call.object.clone());
        let body = call::send_as(&self.client, call, &self.users_for(target)).await?;
        serde_json::from_slice(&body).map_err(|error| Failure {
            verb,
            object,
            cause: Cause::Garbled(error.to_string()),
        })
    }
}

/// Returns whether a Job has succeeded or failed.
#[must_use]
pub fn has_ended(job: &Value) -> bool {
    let conditions = job.pointer("/status/conditions").and_then(Value::as_array);
    conditions.into_iter().flatten().any(|condition| {
        let field = |name: &str| condition.get(name).and_then(Value::as_str);
        matches!(field("type"), Some("Complete" | "Failed")) && field("status") == Some("True")
    })
}

fn json_call(verb: Verb, object: &str, uri: String, body: &Value) -> Call {
    let mut call = Call::new(verb, object, uri);
    if verb == Verb::Patch {
        call.content_type = MERGE_PATCH;
    }
    if body.is_null() {
        call
    } else {
        call.with(body.to_string())
    }
}
