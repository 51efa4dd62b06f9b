//! Test environment of one conformance case: a Kubernetes client and a namespace. It sends raw requests, so that
//! the case sees every status, reason, cause and header.

use std::{collections::BTreeSet, future::ready, time::Duration};

use cluster::finalize_namespace;
use futures::{AsyncBufReadExt as _, StreamExt as _, stream::BoxStream};
use http::{HeaderMap, Method, Request, header};
use http_body_util::BodyExt as _;
use kube::{Client, client::Body};
use serde_json::{Value, json};

/// Maximum time to wait for an answer of the API server. It is longer than any answer takes, even on a machine that
/// is busy with builds.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const WIDGET: &str = include_str!("data/widget.yaml");
pub(crate) const GADGET: &str = include_str!("data/gadget.yaml");

/// Kubernetes client with a new namespace, for one conformance test of the API server.
pub(crate) struct Bench {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    pub(crate) cleaner: NamespaceCleaner,
    /// Values that must live as long as the test case, such as the API server.
    pub(crate) keep_alive: Option<Box<dyn std::any::Any + Send + Sync>>,
}

/// Component that deletes the objects in a deleted namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NamespaceCleaner {
    /// The API server under test deletes the objects in a deleted namespace, as the controllers of a cluster would.
    Server,
    /// The test itself deletes the objects in a deleted namespace, because no controller runs beside the real API
    /// server.
    Test,
}

/// Types of Kubernetes patches, each with its own content type.
#[derive(Clone, Copy)]
pub(crate) enum Patch {
    Merge,
    Json,
    Strategic,
}

impl Bench {
    /// Creates the namespace of the test case. Also creates the tests' own `CustomResourceDefinition`s if they
    /// don't exist yet.
    pub(crate) async fn new(client: Client, cleaner: NamespaceCleaner) -> Self {
        let bench = Self::in_namespace(client, &unique("case"), cleaner);
        bench.install(&from_yaml(WIDGET)).await;
        bench.install(&from_yaml(GADGET)).await;
        bench.new_namespace(&bench.namespace).await;
        bench
    }

    /// Uses a namespace that exists already, and sends no request.
    pub(crate) fn in_namespace(client: Client, namespace: &str, cleaner: NamespaceCleaner) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
            cleaner,
            keep_alive: None,
        }
    }

    pub(crate) async fn new_namespace(&self, name: &str) {
        let body = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
        self.ensure("/api/v1/namespaces", &body).await;
    }

    /// Creates a `CustomResourceDefinition` if it is missing, and waits until its kind is served.
    pub(crate) async fn install(&self, definition: &Value) {
        self.ensure(DEFINITIONS, definition).await;
        let name = definition["metadata"]["name"].as_str().unwrap();
        self.wait_established(name).await;
    }

    /// Waits until the API server answers requests for every served version of a `CustomResourceDefinition`.
    pub(crate) async fn wait_established(&self, definition: &str) {
        let path = format!("{DEFINITIONS}/{definition}");
        let holds = async || is_condition_true(&self.get(&path).await.ok(), "Established");
        self.until("the definition is established", holds).await;
        let stored = self.get(&path).await.ok();
        for version in stored["spec"]["versions"].as_array().unwrap() {
            if version["served"] == true {
                let list = format!(
                    "/apis/{}/{}/{}",
                    text(&stored["spec"]["group"]),
                    text(&version["name"]),
                    text(&stored["spec"]["names"]["plural"]),
                );
                // A real server reports the definition as established a moment before it serves the kind.
                self.until_code(&list, 200).await;
            }
        }
    }

    /// Waits until discovery and OpenAPI describe these custom resources, because kubectl asks both. A real API
    /// server updates them a while after it serves a kind.
    pub(crate) async fn wait_published(&self, group_version: &str, plurals: &[&str]) {
        let discovery = format!("/apis/{group_version}");
        let openapi = format!("/openapi/v3/apis/{group_version}");
        self.eventually("the kinds are published", async || {
            let (listed, described) = (self.get(&discovery).await, self.get(&openapi).await);
            if listed.code != 200 || described.code != 200 {
                return None;
            }
            let (listed, described) = (listed.json(), described.json());
            let published = |plural: &&str| {
                let list_path = format!("/apis/{group_version}/{plural}");
                let resources = listed["resources"].as_array().unwrap();
                resources
                    .iter()
                    .any(|resource| resource["name"] == **plural)
                    && !described["paths"][&list_path].is_null()
            };
            plurals.iter().all(published).then_some(())
        })
        .await;
    }

    /// Returns the API path of the widgets, a test resource, in the test case's namespace.
    pub(crate) fn widgets(&self) -> String {
        widgets_in(&self.namespace)
    }

    pub(crate) fn widget(&self, name: &str) -> String {
        format!("{}/{name}", self.widgets())
    }

    /// Returns the API path of a core kind, such as `secrets`, in the test case's namespace.
    pub(crate) fn core(&self, plural: &str) -> String {
        format!("/api/v1/namespaces/{}/{plural}", self.namespace)
    }

    /// Returns the API path of one of this project's kinds, such as `ingestors`, in the test case's namespace.
    pub(crate) fn zen(&self, plural: &str) -> String {
        self.path("zen.watcher.io", plural)
    }

    /// Returns the API path of a kind of any group in the test case's namespace.
    pub(crate) fn path(&self, group: &str, plural: &str) -> String {
        format!("/apis/{group}/v1/namespaces/{}/{plural}", self.namespace)
    }

    /// Creates a widget, an object of the tests' custom resource, with this name and size.
    pub(crate) async fn make(&self, name: &str, size: u32) -> Value {
        self.create(name, json!({ "size": size })).await.created()
    }

    /// Asks the API server to create a widget with this spec.
    pub(crate) async fn create(&self, name: &str, spec: Value) -> Answer {
        self.post(&self.widgets(), &widget(name, spec)).await
    }

    /// Asks the API server to create a widget with another field in its metadata.
    pub(crate) async fn create_with(&self, name: &str, field: &str, value: Value) -> Answer {
        let mut body = small_widget(name);
        body["metadata"][field] = value;
        self.post(&self.widgets(), &body).await
    }

    /// Creates a ConfigMap with one entry.
    pub(crate) async fn make_config_map(&self, name: &str) -> Value {
        let answer = self.create_core("configmaps", &config_map(name)).await;
        answer.created()
    }

    /// Asks the API server to create an object of a core kind in the test case's namespace.
    pub(crate) async fn create_core(&self, plural: &str, object: &Value) -> Answer {
        self.post(&self.core(plural), object).await
    }

    /// Lists the widgets in the test case's namespace.
    pub(crate) async fn list(&self, query: &str) -> Answer {
        self.get(&format!("{}?{query}", self.widgets())).await
    }

    pub(crate) async fn merge(&self, path: &str, patch: &Value) -> Answer {
        self.patch(path, Patch::Merge, patch).await
    }

    /// Creates an object, unless another test case has created it already.
    pub(crate) async fn ensure(&self, collection: &str, object: &Value) {
        let answer = self.post(collection, object).await;
        let exists = answer.code == 201 || answer.reason() == "AlreadyExists";
        assert!(exists, "{answer}");
    }

    /// Waits until a GET request is answered with this status code.
    pub(crate) async fn until_code(&self, path: &str, code: u16) {
        let holds = async || self.get(path).await.code == code;
        self.until(&format!("{path} answers {code}"), holds).await;
    }

    pub(crate) async fn until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        self.eventually(what, async || holds().await.then_some(()))
            .await;
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, &[], String::new()).await
    }

    /// Requests an object or list in the representation that the header `accept` asks for, such as a table.
    pub(crate) async fn get_as(&self, path: &str, accept: &str) -> Answer {
        self.send(Method::GET, path, &[("accept", accept)], String::new())
            .await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Answer {
        self.send_json(Method::POST, path, body).await
    }

    pub(crate) async fn put(&self, path: &str, body: &Value) -> Answer {
        self.send_json(Method::PUT, path, body).await
    }

    pub(crate) async fn patch(&self, path: &str, patch: Patch, body: &Value) -> Answer {
        let content_type = match patch {
            Patch::Merge => "application/merge-patch+json",
            Patch::Json => "application/json-patch+json",
            Patch::Strategic => "application/strategic-merge-patch+json",
        };
        self.send_as(Method::PATCH, path, content_type, body).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Answer {
        self.send(Method::DELETE, path, &[], String::new()).await
    }

    pub(crate) async fn delete_with(&self, path: &str, options: &Value) -> Answer {
        self.send_json(Method::DELETE, path, options).await
    }

    async fn send_json(&self, method: Method, path: &str, body: &Value) -> Answer {
        self.send_as(method, path, "application/json", body).await
    }

    /// Sends a request whose body has this content type.
    pub(crate) async fn send_as(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: impl ToString,
    ) -> Answer {
        let headers = [("content-type", content_type)];
        self.send(method, path, &headers, body.to_string()).await
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Answer {
        let request_text = format!("{method} {path} {body}");
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Body::from(body.into_bytes())).unwrap();
        let exchange = async {
            let response = self.client.send(request).await.unwrap();
            let (head, body) = response.into_parts();
            let bytes = body.collect().await.unwrap().to_bytes();
            Answer {
                code: head.status.as_u16(),
                headers: head.headers,
                text: String::from_utf8_lossy(&bytes).into_owned(),
                request: request_text.chars().take(600).collect(),
            }
        };
        tokio::time::timeout(PATIENCE, exchange)
            .await
            .unwrap_or_else(|_| panic!("no answer within {PATIENCE:?} to {request_text}"))
    }

    /// Watches the objects under an API path; `query` is appended to `watch=true`.
    pub(crate) async fn watch(&self, path: &str, query: &str) -> Watch {
        self.watch_as(path, query, "application/json").await
    }

    pub(crate) async fn watch_as(&self, path: &str, query: &str, accept: &str) -> Watch {
        let request = Request::get(format!("{path}?watch=true{query}"))
            .header(header::ACCEPT, accept)
            .body(Vec::new())
            .unwrap();
        let reader = tokio::time::timeout(PATIENCE, self.client.request_stream(request))
            .await
            .expect("the watch is answered")
            .unwrap();
        // A connection that breaks ends the watch; only a whole line is an event.
        let events = reader
            .lines()
            .take_while(|line| ready(line.is_ok()))
            .filter_map(|line| ready(line.ok().filter(|line| !line.trim().is_empty())))
            .map(|line| serde_json::from_str(&line).unwrap_or_else(|e| panic!("{e}: {line}")))
            .boxed();
        Watch { events }
    }

    /// Calls `check` repeatedly until it returns a value. Panics if that takes too long.
    pub(crate) async fn eventually<T>(&self, what: &str, check: impl AsyncFn() -> Option<T>) -> T {
        let poll = async {
            loop {
                if let Some(found) = check().await {
                    return found;
                }
                tokio::time::sleep(Duration::from_millis(25)).await;
            }
        };
        tokio::time::timeout(PATIENCE, poll)
            .await
            .unwrap_or_else(|_| panic!("not within {PATIENCE:?}: {what}"))
    }

    /// Deletes a namespace with its objects, and waits until it is gone.
    pub(crate) async fn delete_namespace(&self, name: &str) {
        let path = format!("/api/v1/namespaces/{name}");
        self.delete(&path).await.accepted();
        if self.cleaner == NamespaceCleaner::Test {
            self.delete(&widgets_in(name)).await.accepted();
            finalize_namespace(&self.client, name).await.unwrap();
        }
        self.until_code(&path, 404).await;
    }
}

/// Cause in the error for an invalid object whose kind has CEL rules. With it, an API server says that it has not
/// checked these rules.
pub(crate) const UNCHECKED: &str = "FieldValueInvalid <nil>: Invalid value: null: some validation \
    rules were not checked because the object was invalid; correct the existing errors to complete \
    validation";

pub(crate) const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// Answer of the API server. It also has the request, which the messages of failed assertions show.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) code: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
    request: String,
}

impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text: String = self.text.chars().take(4000).collect();
        write!(f, "{}\n→ {} {text}", self.request, self.code)
    }
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    pub(crate) fn reason(&self) -> String {
        text(&self.json()["reason"])
    }

    #[track_caller]
    pub(crate) fn ok(self) -> Value {
        assert_eq!(self.code, 200, "{self}");
        self.json()
    }

    #[track_caller]
    pub(crate) fn created(self) -> Value {
        assert_eq!(self.code, 201, "{self}");
        self.json()
    }

    /// Asserts that the API server has deleted the object (200) or begun to delete it (202); returns the body.
    #[track_caller]
    pub(crate) fn accepted(self) -> Value {
        assert!(matches!(self.code, 200 | 202), "{self}");
        self.json()
    }

    /// Asserts that the API server refused the request with this status code and reason.
    #[track_caller]
    pub(crate) fn refused(self, code: u16, reason: &str) -> Refusal {
        let request_text = self.to_string();
        assert_eq!(self.code, code, "{request_text}");
        Refusal::new(self.json(), code, reason, request_text)
    }

    /// Asserts that the API server refused the request as `Invalid`, with this text in its message.
    #[track_caller]
    pub(crate) fn invalid(self, part: &str) -> Refusal {
        self.refused(422, "Invalid").mentioning(part)
    }

    /// Asserts that the API server refused the request as `Invalid`, with exactly these causes.
    #[track_caller]
    pub(crate) fn invalid_for(self, causes: &[&str]) -> Refusal {
        self.refused(422, "Invalid").caused_by(causes)
    }

    /// Asserts that the API server refused the request as `Forbidden`, with this text in its message.
    #[track_caller]
    pub(crate) fn forbidden(self, part: &str) -> Refusal {
        self.refused(403, "Forbidden").mentioning(part)
    }

    /// Asserts that the API server refused the request as `BadRequest`, with this text in its message.
    #[track_caller]
    pub(crate) fn bad_request(self, part: &str) -> Refusal {
        self.refused(400, "BadRequest").mentioning(part)
    }

    /// Returns the texts of the answer's `Warning` headers.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.headers
            .get_all(header::WARNING)
            .iter()
            .map(|value| value.to_str().unwrap().to_owned())
            .collect()
    }
}

/// The `Status` object with which the API server refused a request.
pub(crate) struct Refusal {
    status: Value,
    request: String,
}

impl Refusal {
    #[track_caller]
    pub(crate) fn new(status: Value, code: u16, reason: &str, request_text: String) -> Self {
        assert_eq!(status["kind"], "Status", "{request_text}");
        assert_eq!(status["apiVersion"], "v1", "{request_text}");
        assert_eq!(status["status"], "Failure", "{request_text}");
        assert_eq!(status["code"], code, "{request_text}");
        assert_eq!(text(&status["reason"]), reason, "{request_text}");
        Self {
            status,
            request: request_text,
        }
    }

    pub(crate) fn message(&self) -> String {
        text(&self.status["message"])
    }

    #[track_caller]
    pub(crate) fn saying(self, message: &str) -> Self {
        assert_eq!(self.message(), message, "{}", self.request);
        self
    }

    #[track_caller]
    pub(crate) fn mentioning(self, part: &str) -> Self {
        let (message, request_text) = (self.message(), &self.request);
        assert!(
            message.contains(part),
            "{part:?} is missing: {request_text}"
        );
        self
    }

    /// Asserts that the `details` of the refusal name this object: resource, group and name.
    #[track_caller]
    pub(crate) fn about(self, kind: &str, group: &str, name: &str) -> Self {
        let details = &self.status["details"];
        let actual = ["kind", "group", "name"].map(|field| text(&details[field]));
        assert_eq!(actual, [kind, group, name], "{}", self.request);
        self
    }

    /// Asserts that the API server gives exactly these causes for its refusal, each written as "reason field:
    /// message", in any order. A cause may occur several times in the answer.
    #[track_caller]
    pub(crate) fn caused_by(self, expected: &[&str]) -> Self {
        let line = |cause: &Value| {
            let [reason, field, message] =
                ["reason", "field", "message"].map(|name| text(&cause[name]));
            format!("{reason} {field}: {message}")
        };
        let causes = self.status["details"]["causes"].as_array();
        let actual: BTreeSet<String> = causes.into_iter().flatten().map(line).collect();
        let expected: BTreeSet<String> = expected.iter().map(ToString::to_string).collect();
        assert_eq!(actual, expected, "{}", self.request);
        self
    }
}

/// An open watch request, from which a test reads the events in the order in which the API server sends them.
pub(crate) struct Watch {
    events: BoxStream<'static, Value>,
}

impl Watch {
    pub(crate) async fn next(&mut self) -> Value {
        self.next_or_end().await.expect("the watch goes on")
    }

    /// Returns the next event of the watch, or `None` if the API server has ended it.
    pub(crate) async fn next_or_end(&mut self) -> Option<Value> {
        tokio::time::timeout(PATIENCE, self.events.next())
            .await
            .unwrap_or_else(|_| panic!("no event within {PATIENCE:?}"))
    }

    /// Returns the next `n` events of the watch as "TYPE name".
    pub(crate) async fn names(&mut self, n: usize) -> Vec<String> {
        let mut names = Vec::new();
        for _ in 0..n {
            let event = self.next().await;
            let (kind, name) = (&event["type"], &event["object"]["metadata"]["name"]);
            names.push(format!("{} {}", text(kind), text(name)));
        }
        names
    }
}

/// Returns a widget, an object of the tests' custom resource.
pub(crate) fn widget(name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "conformance.test/v1", "kind": "Widget",
        "metadata": { "name": name }, "spec": spec,
    })
}

/// Returns the smallest valid widget.
pub(crate) fn small_widget(name: &str) -> Value {
    widget(name, json!({ "size": 1 }))
}

pub(crate) fn widgets_in(namespace: &str) -> String {
    format!("/apis/conformance.test/v1/namespaces/{namespace}/widgets")
}

/// Returns a ConfigMap with one entry.
pub(crate) fn config_map(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name }, "data": { "a": "1" },
    })
}

pub(crate) fn from_yaml(yaml: &str) -> Value {
    serde_saphyr::from_str(yaml).unwrap()
}

/// Returns a name with this prefix that no other test case uses.
pub(crate) fn unique(prefix: &str) -> String {
    let id = uuid::Uuid::new_v4().simple().to_string();
    format!("{prefix}-{}", &id[..10])
}

/// Returns the text of a JSON string, or an empty string for any other JSON value.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn name_of(object: &Value) -> String {
    text(&object["metadata"]["name"])
}

/// Returns the resource version of an object or list as a number.
pub(crate) fn version(object: &Value) -> u64 {
    text(&object["metadata"]["resourceVersion"])
        .parse()
        .unwrap()
}

/// Returns the names of a list's items in their order.
pub(crate) fn names(list: &Value) -> Vec<String> {
    list["items"]
        .as_array()
        .unwrap_or_else(|| panic!("a list: {list}"))
        .iter()
        .map(name_of)
        .collect()
}

/// Returns whether the object's status has this condition, and it is true.
pub(crate) fn is_condition_true(object: &Value, type_: &str) -> bool {
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions.any(|condition| condition["type"] == type_ && condition["status"] == "True")
}
