//! Lists the Ingestors, Destinations and remediation rules that need attention, for `zen-fabric check` and the web UI.

mod conditions;

use kube::{
    Client, Resource as _,
    core::{ApiResource, DynamicObject, ListMeta},
};
use serde::Deserialize;
use serde_json::Value;

use self::conditions::Object;
pub use self::conditions::{HinderedEntry, Level, ObjectProblem, ObjectSummary};
use api::{Destination, Ingestor, RemediationRule, ingestor::ForwardTotals};
use base::Millis;
use ops::kube::{
    call::{self, Call},
    failure::{Cause, Failure, Verb},
};

/// Maximum number of problems that a report lists. Each has at most 2 KiB, and all are counted.
const MAX_LISTED: usize = 100;

/// Maximum number of objects of one kind that a report sums up, 3 KiB each at most.
const MAX_SUMMARIES: usize = 1_000;

/// Number of objects in one answer of the API server. So many Ingestors have about 2 MiB.
const PAGE_SIZE: usize = 500;

/// State of the Ingestors, Destinations and remediation rules of all namespaces.
#[derive(Debug, Default)]
pub struct HealthReport {
    /// One problem for each object that has any, and one for dead letters beside it. The failures come first.
    pub problems: Vec<ObjectProblem>,
    /// Number of objects that fail, with those for which `problems` has no room.
    pub failure_count: usize,
    /// Number of objects that have a warning, with those for which `problems` has no room.
    pub warning_count: usize,
    /// Kinds that couldn't be listed, each with the cause.
    pub unchecked: Vec<(String, Failure)>,
    /// Sums over all Ingestors. `None`: none forwards events.
    pub forwarded: Option<ForwardTotals>,
    /// The first objects of each kind, in the API server's order.
    pub objects: Vec<ObjectSummary>,
    /// Number of all objects, with those for which `objects` has no room.
    pub object_count: usize,
}

/// A [`HealthReport`], with the facts by which `check` tells each problem only once.
#[derive(Debug, Default)]
pub struct DetailedReport {
    pub health: HealthReport,
    /// For the Ingestors in `health.objects` that have both: the worst problem, and the entries that have a reason.
    pub hindered: Vec<(ObjectProblem, Vec<HinderedEntry>)>,
}

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    items: Vec<Value>,
}

impl HealthReport {
    /// Returns the number of problems of this level that are counted, but not listed.
    #[must_use]
    pub fn unlisted(&self, level: Level) -> usize {
        let count = match level {
            Level::Failure => self.failure_count,
            Level::Warning => self.warning_count,
        };
        count - self.problems.iter().filter(|it| it.level == level).count()
    }

    /// Counts a problem, and lists it unless `MAX_LISTED` others are at least as severe.
    pub fn add(&mut self, problem: ObjectProblem) {
        match problem.level {
            Level::Failure => self.failure_count += 1,
            Level::Warning => self.warning_count += 1,
        }
        let index = self
            .problems
            .partition_point(|it| it.level <= problem.level);
        self.problems.insert(index, problem);
        self.problems.truncate(MAX_LISTED);
    }
}

impl DetailedReport {
    /// Lists the objects of one namespace, or with `None` of all, and judges each by its status.
    pub async fn read(client: &Client, namespace: Option<&str>, now: Millis) -> Self {
        Self::read_with(client, namespace, now, |_, _| {}).await
    }

    /// Like [`DetailedReport::read`]. `visit` gets the kind and the JSON of each object that the report counts.
    pub async fn read_with(
        client: &Client,
        namespace: Option<&str>,
        now: Millis,
        mut visit: impl FnMut(&str, &Value) + Send,
    ) -> Self {
        let mut report = Self::default();
        let kinds = [
            ApiResource::erase::<Ingestor>(&()),
            ApiResource::erase::<Destination>(&()),
            ApiResource::erase::<RemediationRule>(&()),
        ];
        for kind in kinds {
            let adding = report.add_kind(client, &kind, namespace, now, &mut visit);
            // With 404, the kind isn't installed, so it has no objects.
            if let Err(failure) = adding.await
                && failure.cause.code() != Some(404)
            {
                report.health.unchecked.push((kind.kind, failure));
            }
        }
        report
    }

    fn add_summary(&mut self, kind: &str, object: &Object, now: Millis) {
        let (summary, entries) = (object.summary(kind, now), object.hindered_entries());
        if let Some(problem) = summary.problem.as_ref().filter(|_| !entries.is_empty()) {
            self.hindered.push((problem.clone(), entries));
        }
        self.health.objects.push(summary);
    }

    fn count(&mut self, kind: &str, object: &Object, now: Millis) {
        for problem in object.problems(kind, now) {
            self.health.add(problem);
        }
        self.health.object_count += 1;
        if let Some(own) = object.forwarded() {
            let sums = self.health.forwarded.get_or_insert_default();
            sums.sent = sums.sent.saturating_add(own.sent);
            sums.backlog = sums.backlog.saturating_add(own.backlog);
        }
    }

    async fn add_kind(
        &mut self,
        client: &Client,
        resource: &ApiResource,
        namespace: Option<&str>,
        now: Millis,
        visit: &mut (impl FnMut(&str, &Value) + Send),
    ) -> Result<(), Failure> {
        let (kind, path) = (&resource.kind, DynamicObject::url_path(resource, namespace));
        let scope = namespace.unwrap_or("all namespaces");
        let list_name = format!("{} of {scope}", resource.plural);
        let (mut next_page, mut room) = (String::new(), MAX_SUMMARIES);
        loop {
            let uri = format!("{path}?limit={PAGE_SIZE}{next_page}");
            let page: Page = call::send_for(client, Call::new(Verb::List, &list_name, uri)).await?;
            for json in &page.items {
                let object = Object::deserialize(json).map_err(|error| Failure {
                    verb: Verb::List,
                    object: list_name.clone(),
                    cause: Cause::Garbled(error.to_string()),
                })?;
                // A drill delays its events on purpose, and judges them itself.
                if object.is_from_drill() {
                    continue;
                }
                self.count(kind, &object, now);
                if room > 0 {
                    self.add_summary(kind, &object, now);
                    room -= 1;
                }
                visit(kind, json);
            }
            let Some(token) = page.metadata.continue_.filter(|token| !token.is_empty()) else {
                return Ok(());
            };
            let token: String = token.bytes().map(call::percent).collect();
            next_page = format!("&continue={token}");
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    fn page(count: usize, reason: &str, next: &str) -> Value {
        let degraded = json!({ "type": "Degraded", "status": "True", "reason": reason });
        let object = json!({ "status": { "conditions": [degraded] } });
        json!({ "metadata": { "continue": next }, "items": vec![object; count] })
    }

    #[tokio::test]
    async fn failures_of_later_pages_come_before_warnings() {
        let service = tower::service_fn(async |request: Request<Body>| {
            let (code, body) = match request.uri().to_string().rsplit('/').next().unwrap() {
                "ingestors?limit=500" => (200, page(120, "DeadLetters", "a=")),
                "ingestors?limit=500&continue=a%3D" => (200, page(3, "WritesHeld", "")),
                "destinations?limit=500" => (403, json!({})),
                _ => (404, json!({})),
            };
            let body = Body::from(body.to_string().into_bytes());
            Response::builder().status(code).body(body)
        });
        let report = DetailedReport::read(&Client::new(service, "default"), None, Millis(0))
            .await
            .health;
        assert_eq!((report.failure_count, report.warning_count), (3, 120));
        assert_eq!(report.problems[2].reason, "WritesHeld");
        let unlisted = [Level::Failure, Level::Warning].map(|level| report.unlisted(level));
        assert_eq!(unlisted, [0, 23]);
        let unchecked = report.unchecked.iter().map(|(kind, _)| kind);
        assert!(unchecked.eq(["Destination"]));
    }

    #[tokio::test]
    async fn only_entries_with_a_reason_are_hindered() {
        let service = tower::service_fn(async |request: Request<Body>| {
            let mut list = page(2, "DestinationBehind", "");
            if request.uri().path().ends_with("ingestors") {
                list["items"][0]["status"]["destinations"] =
                    json!([{ "name": "audit" }, { "name": "billing", "reason": "ReceiverFails" }]);
            }
            Response::builder().body(Body::from(list.to_string().into_bytes()))
        });
        let report = DetailedReport::read(&Client::new(service, "default"), None, Millis(0)).await;
        let [(problem, entries)] = &report.hindered[..] else {
            panic!("{:?}", report.hindered);
        };
        assert_eq!(problem.reason, "DestinationBehind");
        assert!(entries.iter().map(|it| &it.name).eq(["billing"]));
    }

    #[tokio::test]
    async fn a_drills_objects_do_not_count() {
        let service = tower::service_fn(async |_: Request<Body>| {
            let mut list = page(1, "DestinationBehind", "");
            list["items"][0]["metadata"] =
                json!({ "labels": { "app.kubernetes.io/managed-by": "zen-fabric-drill" } });
            Response::builder().body(Body::from(list.to_string().into_bytes()))
        });
        let report = DetailedReport::read(&Client::new(service, "default"), None, Millis(0))
            .await
            .health;
        assert!(report.unchecked.is_empty());
        assert_eq!((report.failure_count, report.object_count), (0, 0));
    }
}
