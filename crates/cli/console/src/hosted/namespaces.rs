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
use tokio::sync::Mutex;

use crate::caller::NamespaceSource;
use api::GROUP;
use base::time::Clock;
use command::{
    Failure,
    cluster::{self, text_at},
};
use locate::session::is_allowed;

/// Time after which a right that was granted or removed shows in the offer.
const REVIEW_EVERY: Duration = Duration::from_mins(5);

/// Somebody without any namespace is probably waiting for a `RoleBinding`.
const REVIEW_EMPTY_EVERY: Duration = Duration::from_secs(15);

/// Longest wait for a review, also for that of somebody else. The page gives a request 20 s.
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// Number of namespaces that are reviewed at once.
const PARALLEL_REVIEWS: usize = 16;

/// Every role for the console's groups may list one of these.
const RESOURCES: [&str; 2] = ["destinations", "zenagentremediations"];

/// The last review for a set of groups. RBAC doesn't tell people with the same groups apart, so they share it.
#[derive(Debug, Default)]
pub(super) struct LastReview(Mutex<Option<Review>>);

#[derive(Debug)]
struct Review {
    namespaces: Vec<String>,
    valid_until: Instant,
}

/// Names one person's namespaces, after a new review if the last is too old.
pub(super) struct Reviewer {
    /// The Pod's client.
    pub(super) own: Client,
    pub(super) person: Client,
    pub(super) clock: Arc<dyn Clock>,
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
            let reviewed = tokio::time::timeout(TIME_LIMIT, self.current()).await;
            reviewed.map_err(|_elapsed| {
                format!(
                    "the API server hasn't said within {TIME_LIMIT:?} which namespaces you may see"
                )
            })?
        })
    }
}

impl Reviewer {
    async fn current(&self) -> Result<Vec<String>, Failure> {
        let mut last = self.last.0.lock().await;
        let now = self.clock.instant();
        if let Some(review) = last.as_ref().filter(|it| now < it.valid_until) {
            return Ok(review.namespaces.clone());
        }
        let namespaces = review(&self.own, &self.person).await?;
        let valid_for = if namespaces.is_empty() {
            REVIEW_EMPTY_EVERY
        } else {
            REVIEW_EVERY
        };
        *last = Some(Review {
            namespaces: namespaces.clone(),
            valid_until: now + valid_for,
        });
        Ok(namespaces)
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
