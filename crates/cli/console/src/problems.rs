//! Answers `GET /api/problems`: what `zen-fabric check` finds wrong with the objects of all namespaces that the caller
//! may see, and the open proposals. It opens no session.

pub(crate) mod leader;
pub(crate) mod problem;
pub(crate) mod proposals;
pub(crate) mod statuses;

use axum::{Router, routing::get};
use futures::{StreamExt as _, stream};
use serde::Serialize;

use self::{
    problem::{Link, Problem, Problems},
    statuses::Statuses,
};
use crate::{
    answer::{Answer, ApiError},
    caller::{Asking, Caller},
};
use operate::check::missing_journals;
use ops::kube::failure::Failure;

/// Number of namespaces that are listed at once for a caller who may not list them all together.
const PARALLEL_NAMESPACES: usize = 8;

#[derive(Serialize)]
struct FirstPage {
    /// Why statuses may be out of date. `None`: a core keeps them current.
    doubt: Option<String>,
    /// The namespaces that were asked. `None`: all.
    namespaces: Option<Vec<String>>,
    /// Number of Ingestors, Destinations and rules.
    objects: usize,
    problems: Vec<Problem>,
}

#[derive(Default)]
struct Checked {
    problems: Problems,
    objects: usize,
    namespaces: Option<Vec<String>>,
}

pub(crate) fn routes() -> Router {
    Router::new().route("/api/problems", get(first_page))
}

async fn first_page(Asking(caller): Asking) -> Result<Answer<FirstPage>, ApiError> {
    let (doubt, checked, proposals) = tokio::join!(
        leader::doubt(&caller),
        Box::pin(check_objects(&caller)),
        Box::pin(list_proposals(&caller))
    );
    let mut checked = checked?;
    checked.problems.append(proposals);
    Ok(checked.problems.answer(&caller, |problems| FirstPage {
        doubt,
        namespaces: checked.namespaces,
        objects: checked.objects,
        problems,
    }))
}

fn is_forbidden(failure: &Failure) -> bool {
    failure.cause.code() == Some(403)
}

async fn check_objects(caller: &Caller) -> Result<Checked, ApiError> {
    let statuses = match Statuses::read(caller, None, |_, _| {}).await {
        Err(failure) if is_forbidden(&failure) => return check_offered(caller).await,
        read => read?,
    };
    let mut problems = statuses.problems();
    for finding in missing_journals::check(caller.api()).await {
        let title = "A gateway with events is missing";
        problems.extend(Problem::of_finding(title, finding).map(|it| it.linked(Link::Fleet)));
    }
    Ok(Checked {
        problems,
        objects: statuses.report.health.object_count,
        namespaces: None,
    })
}

async fn check_offered(caller: &Caller) -> Result<Checked, ApiError> {
    let (namespaces, failure) = caller.list_namespaces().await;
    if let Some(failure) = failure {
        return Err(failure.into());
    }
    let check = |namespace: String| async move {
        let statuses = Statuses::read(caller, Some(&namespace), |_, _| {}).await;
        let counted = statuses.map(|it| (it.problems(), it.report.health.object_count));
        (namespace, counted)
    };
    let mut checked = Checked::default();
    let mut results = stream::iter(namespaces.clone())
        .map(check)
        .buffered(PARALLEL_NAMESPACES);
    while let Some((namespace, result)) = results.next().await {
        match result {
            Ok((problems, objects)) => {
                checked.problems.append(problems);
                checked.objects += objects;
            }
            Err(failure) => {
                let source = format!("the namespace {namespace}");
                checked.problems.lacks(source, failure.to_string());
            }
        }
    }
    checked.namespaces = Some(namespaces);
    Ok(checked)
}

async fn list_proposals(caller: &Caller) -> Problems {
    let mut problems = Problems::default();
    match proposals::list(caller, None).await {
        Err(failure) if is_forbidden(&failure) && caller.scope().is_none() => {
            let list = |name: String| async move { proposals::list(caller, Some(&name)).await };
            let lists = stream::iter(caller.namespaces().await).map(list);
            let mut lists = lists.buffered(PARALLEL_NAMESPACES);
            while let Some(listed) = lists.next().await {
                proposals::add(&mut problems, listed);
            }
        }
        listed => proposals::add(&mut problems, listed),
    }
    problems
}
