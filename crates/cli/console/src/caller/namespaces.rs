//! Decides which namespaces a caller is offered.

use std::{
    collections::BTreeSet,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::http::StatusCode;
use futures::future::BoxFuture;
use kube::Resource as _;
use serde_json::Value;

use super::{Caller, Kind};
use crate::answer::ApiError;
use api::{Ingestor, names::is_subdomain};
use command::{
    Failure,
    cluster::{self, text_at},
};

/// Shortest time for which a list of namespaces is used.
const MIN_KEPT: Duration = Duration::from_secs(4);

/// A list is used at least this many times as long as it took, to spare the API server of a large cluster.
const KEPT_FACTOR: u32 = 10;

/// Longest wait for a list. A thousand Ingestors take about a second.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub enum Offer {
    /// Only these. The page starts with the first.
    Named(Vec<String>),
    /// Any. The page lists `first`, and those with Ingestors.
    Any { first: Option<String> },
    /// Only those that the source names now.
    From(Arc<dyn NamespaceSource>),
}

pub trait NamespaceSource: fmt::Debug + Send + Sync {
    /// It is called for each request, so it keeps its result.
    fn namespaces(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>>;
}

/// The namespaces that had Ingestors when these were last listed.
#[derive(Debug, Default)]
pub(super) struct Listing {
    names: parking_lot::Mutex<BTreeSet<String>>,
    /// Locked while they are listed.
    valid_until: tokio::sync::Mutex<Option<Instant>>,
}

impl Caller {
    /// Returns the namespaces that the page lists.
    pub async fn namespaces(&self) -> Vec<String> {
        self.list_namespaces().await.0
    }

    /// Returns whether namespaces that the page doesn't list are offered too.
    pub const fn is_offered_all(&self) -> bool {
        matches!(self.offer, Offer::Any { .. })
    }

    /// Returns the namespaces that the page lists, and why some may be missing.
    pub async fn list_namespaces(&self) -> (Vec<String>, Option<Failure>) {
        match &self.offer {
            Offer::Named(names) => (names.clone(), None),
            Offer::Any { first } => {
                let failure = self.refresh_listing().await.err();
                let listed = self.listing.names.lock();
                let others = listed.iter().filter(|it| Some(*it) != first.as_ref());
                (first.iter().chain(others).cloned().collect(), failure)
            }
            Offer::From(source) => match source.namespaces().await {
                Ok(names) => (names, None),
                Err(failure) => (Vec::new(), Some(failure)),
            },
        }
    }

    pub(crate) async fn require_offered(&self, namespace: &str) -> Result<(), ApiError> {
        if !is_subdomain(namespace) {
            let detail = format!("{namespace:?} is not the name of a namespace");
            return Err(ApiError::new(StatusCode::BAD_REQUEST, detail));
        }
        if self.is_offered_all() {
            return Ok(());
        }
        match self.list_namespaces().await {
            (names, _) if names.iter().any(|it| it == namespace) => Ok(()),
            (_, Some(failure)) => Err(failure.into()),
            (_, None) if self.kind == Kind::Hosted => {
                let detail = format!(
                    "you may not see the namespace {namespace}, or there is none: ask its admin to bind your group to the ClusterRole zen-fabric-view"
                );
                Err(ApiError::new(StatusCode::FORBIDDEN, detail))
            }
            (_, None) => {
                let detail = format!(
                    "this page doesn't show the namespace {namespace}: start `zen-fabric ui` with `--also {namespace}`"
                );
                Err(ApiError::new(StatusCode::NOT_FOUND, detail))
            }
        }
    }

    async fn refresh_listing(&self) -> Result<(), Failure> {
        let refreshing = async {
            let mut valid_until = self.listing.valid_until.lock().await;
            let start = self.clock().instant();
            if valid_until.is_some_and(|until| start < until) {
                return Ok(());
            }
            let path = Ingestor::url_path(&(), None);
            let namespace_of = |it: &Value| Some(text_at(it, "/metadata/namespace").to_owned());
            let names = cluster::list(&self.api, "ingestors", &path, namespace_of).await?;
            *self.listing.names.lock() = names.into_iter().collect();
            let took = self.clock().instant().saturating_duration_since(start);
            *valid_until = Some(start + (took * KEPT_FACTOR).max(MIN_KEPT));
            Ok(())
        };
        let refreshed = tokio::time::timeout(LIST_TIMEOUT, refreshing).await;
        refreshed.unwrap_or_else(|_elapsed| {
            Err(
                format!("the API server hasn't listed the Ingestors within {LIST_TIMEOUT:?}")
                    .into(),
            )
        })
    }
}
