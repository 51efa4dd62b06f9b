//! Finds the namespaces that are offered to a person. Teams may not list namespaces, so the Pod lists them, and asks
//! the API server in the person's name about each.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use kube::Client;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::caller::NamespaceSource;
use api::GROUP;
use base::{tasks::Tasks, time::Clock};
use command::{
    Failure,
    cluster::{self, text_at},
};
use locate::session::is_allowed;

/// Time for which a review is believed.
const VALID_FOR: Duration = Duration::from_mins(5);

/// Age at which a review is renewed. The old one still serves, so that no open page has to wait.
const RENEW_AFTER: Duration = Duration::from_mins(4);

/// Somebody without any namespace is probably waiting for a `RoleBinding`.
const RENEW_EMPTY_AFTER: Duration = Duration::from_secs(15);

/// Longest wait of a request for a review. The page gives a request 20 s.
const LONGEST_WAIT: Duration = Duration::from_secs(15);

/// Number of namespaces that are reviewed at once.
const PARALLEL_REVIEWS: usize = 16;

/// Every role for the console's groups may list one of these.
const RESOURCES: [&str; 2] = ["destinations", "zenagentremediations"];

/// The last review for a set of groups. RBAC doesn't tell people with the same groups apart, so they share it.
#[derive(Debug, Default)]
pub(super) struct LastReview(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    review: Option<Review>,
    is_running: bool,
    /// Why the last attempt has given no review.
    failure: Option<String>,
}

#[derive(Debug)]
struct Review {
    namespaces: Vec<String>,
    ended_at: Instant,
}

/// Names one person's namespaces, after a new review if the last is too old.
#[derive(Clone)]
pub(super) struct Reviewer {
    /// The Pod's client.
    pub(super) own: Client,
    pub(super) person: Client,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) tasks: Tasks,
    pub(super) last: Arc<LastReview>,
}

impl fmt::Debug for Reviewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reviewer").finish_non_exhaustive()
    }
}

impl NamespaceSource for Reviewer {
    fn namespaces(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(async {
            self.renew_if_due();
            let mut states = self.last.0.subscribe();
            let is_settled =
                |it: &State| !it.is_running || it.valid(self.clock.instant()).is_some();
            drop(tokio::time::timeout(LONGEST_WAIT, states.wait_for(is_settled)).await);
            let state = states.borrow();
            match (state.valid(self.clock.instant()), &state.failure) {
                (Some(review), _) => Ok(review.namespaces.clone()),
                (None, Some(why)) => Err(why.clone().into()),
                (None, None) => {
                    Err("the API server is still being asked which namespaces you may see".into())
                }
            }
        })
    }
}

impl Reviewer {
    /// Begins a review, which outlives the request: with thousands of namespaces it takes longer than a page waits.
    fn renew_if_due(&self) {
        let now = self.clock.instant();
        let claim = |state: &mut State| {
            let is_due = state.review.as_ref().is_none_or(|it| it.is_due(now));
            is_due && !std::mem::replace(&mut state.is_running, true)
        };
        if !self.last.0.send_if_modified(claim) {
            return;
        }
        let (reviewer, stop) = (self.clone(), self.tasks.token());
        self.tasks.spawn_contained("ui-review", async move {
            let reviewing = stop.run_until_cancelled(review(&reviewer.own, &reviewer.person));
            let outcome = reviewing.await;
            let outcome = outcome.unwrap_or_else(|| Err("this replica is stopping".into()));
            let now = reviewer.clock.instant();
            reviewer.last.0.send_modify(|it| it.record(outcome, now));
        });
    }
}

impl State {
    fn valid(&self, now: Instant) -> Option<&Review> {
        let review = self.review.as_ref();
        review.filter(|it| now.duration_since(it.ended_at) < VALID_FOR)
    }

    fn record(&mut self, outcome: Result<Vec<String>, Failure>, ended_at: Instant) {
        self.is_running = false;
        self.failure = outcome.as_ref().err().map(Failure::in_one_line);
        if let Ok(namespaces) = outcome {
            self.review = Some(Review {
                namespaces,
                ended_at,
            });
        }
    }
}

impl Review {
    fn is_due(&self, now: Instant) -> bool {
        let renew_after = if self.namespaces.is_empty() {
            RENEW_EMPTY_AFTER
        } else {
            RENEW_AFTER
        };
        now.duration_since(self.ended_at) >= renew_after
    }
}

async fn review(own: &Client, person: &Client) -> Result<Vec<String>, Failure> {
    let name_of = |namespace: &Value| Some(text_at(namespace, "/metadata/name").to_owned());
    let all = cluster::list(own, "namespaces", "/api/v1/namespaces", name_of).await?;
    // The empty name stands for the whole cluster.
    if may_see(person, "").await? {
        return Ok(all);
    }
    let if_offered = |name: String| async move {
        Ok::<_, Failure>(may_see(person, &name).await?.then_some(name))
    };
    let reviews = stream::iter(all).map(if_offered).buffered(PARALLEL_REVIEWS);
    let offered: Vec<_> = reviews.try_collect().await?;
    Ok(offered.into_iter().flatten().collect())
}

async fn may_see(person: &Client, namespace: &str) -> Result<bool, Failure> {
    for resource in RESOURCES {
        let list =
            json!({ "namespace": namespace, "verb": "list", "group": GROUP, "resource": resource });
        if is_allowed(person, list).await? {
            return Ok(true);
        }
    }
    Ok(false)
}
