//! Shows the fleet (all gateways and cores of one installation) as one replica sees it, and drains that replica.
//!
//! ```text
//!  GET  /fleet          anyone who reaches the port: map, members, this one's gate and backlog;
//!                       with the token also which Ingestors follow objects or logs
//!  POST /fleet/drain    with the token: it gives its work away and stays
//!  POST /fleet/undrain  with the token: it may get work again
//! ```

use std::{collections::BTreeMap, fmt, sync::Arc};

use axum::{
    Json, Router,
    extract::{Request, State},
    middleware,
    routing::{get, post},
};
use serde::{Deserialize, Serialize};

use super::token::{self, Token};
use api::ingestor::{Followers, Missing};
use ops::admin_port::loopback;

/// Number of Observations, and the limit at which some namespaces' events wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredObservations {
    pub count: u64,
    pub limit: u64,
}

/// State of the fleet, as one of its replicas sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub fleet: String,
    /// Region of the replica that has made this answer.
    pub region: String,
    /// The replica that answers, as `pod#incarnation`. Absent at the start, until it has an incarnation.
    pub answered_by: Option<String>,
    /// Name of the Pod of the replica that has made this answer.
    pub pod: String,
    /// The replica that leads the others, as the leader Lease names it.
    pub leader: Option<String>,
    /// Term of the leader. It rises with each change of the leader.
    pub term: Option<u64>,
    /// Version of the `ShardMap` that the answering replica follows; 0: there is none yet.
    pub version: u64,
    /// Number of buckets into which the work is divided.
    pub buckets: u16,
    /// Number of buckets that are moving from one replica to another.
    pub moving: usize,
    /// All replicas: those in the `ShardMap`, and those that aren't in it yet.
    pub members: Vec<Member>,
    /// Gateways that don't answer although events wait in their journals.
    #[serde(default)]
    pub missing: Vec<Missing>,
    /// Number of Observations in the cluster, with its limit.
    #[serde(default)]
    pub observations: StoredObservations,
    /// Summary of the Ingestors that follow objects or logs of the cluster.
    #[serde(default)]
    pub sources: Followers,
    /// Reasons why the answering replica is not ready, one in each text. Empty if it is ready.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub waits: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    pub pod: String,
    /// Name of this run of the replica, as `pod#incarnation`.
    pub holder: String,
    /// `Active`, `Draining`, `Unreachable` or `Down`, as in the `ShardMap`; `Joining` if it isn't in the map yet.
    pub state: String,
    pub zone: String,
    pub build: String,
    pub leads: bool,
    /// Number of buckets that the replica owns.
    pub buckets: usize,
    /// The replica's buckets, by the version of the `ShardMap` that assigned them, such as `{"117": "0-3,9"}`.
    pub epochs: BTreeMap<u64, String>,
    /// State of the answering replica's connection to this one: `reached`, `refused`, or `silent`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub link: Option<String>,
    /// The replica's permission to write: `open` or `shut`. Only its own answer has this field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub gate: Option<String>,
    /// Number of events that wait for the replica to process them. Only the replica's own answer has this field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub backlog: Option<u64>,
}

/// A replica whose state the admin port shows, and that the admin port can drain.
pub trait Fleet: Send + Sync + fmt::Debug + 'static {
    /// Returns the state of the fleet, as this replica sees it.
    fn status(&self) -> Status;

    /// Tells the replica to give its buckets to others and to keep running.
    fn drain(&self);

    /// Tells a drained replica that it may get buckets again.
    fn undrain(&self);
}

/// Builds the router of the open (unauthenticated) route `/fleet`. Only callers that send `token` get the names of
/// Ingestors, because the list covers all tenants.
pub fn open(fleet: Arc<dyn Fleet>, token: Token) -> Router {
    Router::new()
        .route("/fleet", get(status))
        .layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .with_state((fleet, token))
}

/// Returns the routes that drain and undrain the replica. They need `token`.
pub fn guarded(fleet: Arc<dyn Fleet>, token: Token) -> Router {
    Router::new()
        .route("/fleet/drain", post(drain))
        .route("/fleet/undrain", post(undrain))
        .layer(middleware::from_fn_with_state(token, token::guard))
        .with_state(fleet)
}

/// Answers `GET /fleet`. The list of Ingestors in `sources.first` names tenants, so it is emptied for callers without
/// the token.
async fn status(
    State((fleet, token)): State<(Arc<dyn Fleet>, Token)>,
    request: Request,
) -> Json<Status> {
    let mut status = fleet.status();
    if !token.authorizes(&request) {
        status.sources.first.clear();
    }
    Json(status)
}

async fn drain(State(fleet): State<Arc<dyn Fleet>>) -> Json<Status> {
    fleet.drain();
    Json(fleet.status())
}

async fn undrain(State(fleet): State<Arc<dyn Fleet>>) -> Json<Status> {
    fleet.undrain();
    Json(fleet.status())
}

// === merging ===

impl Status {
    /// Merges the `/fleet` answers of several cores; `None` if there are none. The answer with the newest `ShardMap` is
    /// the base. Only a core itself knows its backlog and whether it may write (`gate`), so these come from its own
    /// answer. The reasons for not being ready are collected from all answers.
    #[must_use]
    pub fn merged(answers: Vec<Self>) -> Option<Self> {
        let self_reports: BTreeMap<String, Member> = answers
            .iter()
            .filter_map(|answer| {
                let core_id = answer.answered_by.as_ref()?;
                let member = answer
                    .members
                    .iter()
                    .find(|member| member.holder == *core_id)?;
                Some((core_id.clone(), member.clone()))
            })
            .collect();
        let unready_reasons = answers.iter().flat_map(|answer| answer.waits.clone());
        let unready_reasons = unready_reasons.collect();
        let mut newest = answers
            .into_iter()
            .max_by_key(|answer| (answer.version, answer.term))?;
        for member in &mut newest.members {
            if let Some(self_report) = self_reports.get(&member.holder) {
                member.gate.clone_from(&self_report.gate);
                member.backlog = self_report.backlog;
            }
        }
        newest.waits = unready_reasons;
        Some(newest)
    }
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use http_body_util::BodyExt as _;
    use tower::ServiceExt as _;

    use super::*;
    use api::ingestor::Follower;

    /// A replica whose status names one Ingestor.
    #[derive(Debug)]
    struct FleetWithSource;

    impl Fleet for FleetWithSource {
        fn status(&self) -> Status {
            let follower = Follower {
                ingestor: "warnings".to_owned(),
                ..Follower::default()
            };
            let sources = Followers {
                count: 1,
                behind: 0,
                first: vec![follower],
            };
            Status {
                sources,
                ..Status::default()
            }
        }

        fn drain(&self) {}

        fn undrain(&self) {}
    }

    #[tokio::test]
    async fn ingestor_names_need_the_token() {
        let dir = tempfile::tempdir().unwrap();
        let token = Token::write(dir.path(), ([127, 0, 0, 1], 8081).into()).unwrap();
        let routes = open(Arc::new(FleetWithSource), token.clone());
        let named = async |bearer: &str| {
            let request = Request::get("/fleet").header("authorization", bearer);
            let request = request.body(Body::empty()).unwrap();
            let answer = routes.clone().oneshot(request).await.unwrap();
            let body = answer.into_body().collect().await.unwrap().to_bytes();
            let status: Status = serde_json::from_slice(&body).unwrap();
            assert_eq!(status.sources.count, 1);
            status.sources.first.len()
        };
        assert_eq!(named("").await, 0);
        assert_eq!(named("Bearer nonsense").await, 0);
        assert_eq!(named(&token.bearer()).await, 1);
    }

    fn answer(by: &str, version: u64) -> Status {
        let member = |holder: &str| Member {
            holder: holder.to_owned(),
            gate: (holder == by).then(|| "open".to_owned()),
            backlog: (holder == by).then_some(version),
            ..Member::default()
        };
        Status {
            answered_by: Some(by.to_owned()),
            version,
            members: vec![member("a#1"), member("b#2"), member("c#1")],
            waits: vec![format!("{by} waits")],
            ..Status::default()
        }
    }

    #[test]
    fn merge_takes_newest_map_and_own_fields() {
        let merged = Status::merged(vec![answer("a#1", 7), answer("b#2", 8)]).unwrap();
        assert_eq!(merged.version, 8);
        let backlogs: Vec<_> = merged.members.iter().map(|member| member.backlog).collect();
        assert_eq!(backlogs, [Some(7), Some(8), None]);
        assert_eq!(merged.waits, ["a#1 waits", "b#2 waits"]);
        assert_eq!(Status::merged(Vec::new()), None);
    }
}
