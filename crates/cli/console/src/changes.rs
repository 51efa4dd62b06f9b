//! Retries, resends and cancels events with the code of the commands, and suspends Destinations.
//!
//! ```text
//!  POST plan ──▶ count, until, run ──▶ POST apply ──▶ plans again ──▶ changes the events, in a task of its own
//!                                      GET {run} ◀── progress, and the result
//! ```

mod actions;
mod room;
mod runs;
mod suspend;

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::Path,
    http::StatusCode,
    routing::{get, post},
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::timeout};

pub(crate) use self::{
    actions::{Rights, actions_of, actions_of_list},
    suspend::suspend_action,
};
use self::{
    room::{AllPlans, MAX_PLAN_BYTES, OwnPlans, Room},
    runs::{Begun, Run, Runs, State},
};
use crate::{
    answer::{Answer, ApiError},
    caller::{Caller, InNamespace},
    notes::with_notes,
};
use admin::history::parse_run_name;
use command::Failure;
use locate::namespace::Namespace;
use operate::verbs::{
    change::{DeliveryChange, Progress, Request, Summary, Verb, random_run_name},
    filter::{Filter, FilterJson},
    find::Finder,
};

/// Times for which `apply` waits for the count, and then for the change. An admin port ends a request after 10 s.
const WAIT_FOR_COUNT: Duration = Duration::from_secs(6);
const WAIT_FOR_END: Duration = Duration::from_secs(2);

/// What a user wants done, and to which events.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Wish {
    verb: Verb,
    filter: FilterJson,
    /// The Destination that gets the copies of a resend, instead of the filter's.
    to: Option<String>,
}

#[derive(Serialize)]
struct Planned {
    #[serde(flatten)]
    summary: Summary,
    /// Names the change. The webhook-ids of a resend are derived from it.
    run: String,
}

/// A wish, with what `plan` has answered to it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Confirmed {
    verb: Verb,
    filter: FilterJson,
    to: Option<String>,
    count: usize,
    since: Option<Timestamp>,
    until: Timestamp,
    run: String,
}

#[derive(Deserialize)]
struct RunPath {
    run: String,
}

pub(crate) fn routes() -> Router {
    Router::new()
        .route("/api/namespaces/{namespace}/changes/plan", post(plan))
        .route("/api/namespaces/{namespace}/changes/apply", post(apply))
        .route("/api/namespaces/{namespace}/changes/{run}", get(progress))
        .merge(suspend::routes())
}

/// Counts the events, as the commands do before they ask.
async fn plan(
    InNamespace { caller, namespace }: InNamespace,
    Json(wish): Json<Wish>,
) -> Result<Answer<Planned>, ApiError> {
    let run = random_run_name();
    let request = wish.request(&caller, &namespace.name, &run).await?;
    let (change, mut finder, _room) = make_plan(&caller, namespace, request).await?;
    let summary = change.summary(&finder);
    let answer = Answer::new(&caller, Planned { summary, run });
    Ok(with_notes(answer, finder.take_notes()))
}

/// Starts a change, unless the same run is under way or has ended well.
async fn apply(
    InNamespace { caller, namespace }: InNamespace,
    Json(confirmed): Json<Confirmed>,
) -> Result<Answer<State>, ApiError> {
    let run = parse_run_name(&confirmed.run).map_err(Failure::usage)?;
    let wish = Wish {
        verb: confirmed.verb,
        filter: confirmed.filter,
        to: confirmed.to,
    };
    let mut request = wish.request(&caller, &namespace.name, &run).await?;
    request.keep_within(confirmed.since, confirmed.until);
    let runs = caller.state::<Runs>();
    let Begun { mut seen, reporter } = runs.begin(&namespace.name, &run, wish)?;
    if let Some(reporter) = reporter {
        let work = carry_out(
            Arc::clone(&caller),
            namespace,
            request,
            confirmed.count,
            reporter,
        );
        caller.tasks().spawn_contained("change", Box::pin(work));
    }
    // Both waits also end with the task.
    let counted = seen.wait_for(|it| it.state != State::Counting);
    drop(timeout(WAIT_FOR_COUNT, counted).await);
    drop(timeout(WAIT_FOR_END, seen.wait_for(Run::has_ended)).await);
    match Run::of(&seen) {
        Run {
            state: State::Refused { status, problem },
            ..
        } => Err(ApiError::new(status, problem)),
        Run { state, notes } => Ok(with_notes(Answer::new(&caller, state), notes)),
    }
}

async fn progress(
    InNamespace { caller, namespace }: InNamespace,
    Path(RunPath { run }): Path<RunPath>,
) -> Result<Answer<State>, ApiError> {
    let Some(Run { state, notes }) = caller.state::<Runs>().find(&namespace.name, &run) else {
        let why = "this server doesn't know that change: it has never come, has ended long ago, or runs at another replica";
        return Err(ApiError::new(StatusCode::NOT_FOUND, why));
    };
    Ok(with_notes(Answer::new(&caller, state), notes))
}

impl Wish {
    async fn request(
        &self,
        caller: &Caller,
        namespace: &str,
        run: &str,
    ) -> Result<Request, ApiError> {
        // It says best why there is no level at all.
        caller.journals(namespace).await?;
        if let Some(why) = Rights::of(caller, namespace).await.why_not(self.verb) {
            return Err(ApiError::new(StatusCode::FORBIDDEN, why));
        }
        let now = Timestamp::from_millisecond(caller.clock().now().0).map_err(Failure::from)?;
        let mut request = Request::new(self.verb, Filter::from_json(&self.filter, now)?)?;
        request.run_name = (self.verb == Verb::Resend).then(|| run.to_owned());
        if let Some(to) = &self.to {
            request.send_to(to)?;
        }
        Ok(request)
    }
}

pub(crate) async fn make_plan(
    caller: &Caller,
    namespace: Namespace,
    mut request: Request,
) -> Result<(DeliveryChange, Finder, Room), ApiError> {
    let room = Room::take(&caller.state::<OwnPlans>(), &caller.shared::<AllPlans>()).await?;
    request.max_bytes = Some(MAX_PLAN_BYTES);
    let journals = caller.journals(&namespace.name).await?;
    let mut finder = Finder::open(namespace, journals, &request.filter).await?;
    let change = Box::pin(DeliveryChange::plan(request, &mut finder)).await?;
    Ok((change, finder, room))
}

/// Plans again, and changes the events unless there are more than the user has `confirmed`.
async fn carry_out(
    caller: Arc<Caller>,
    namespace: Namespace,
    request: Request,
    confirmed: usize,
    reporter: watch::Sender<Run>,
) {
    let refuse = |status, problem| {
        reporter.send_modify(|run| run.state = State::Refused { status, problem });
    };
    let (mut change, mut finder, _room) = match make_plan(&caller, namespace, request).await {
        Ok(planned) => planned,
        Err(ApiError { status, detail }) => return refuse(status, detail),
    };
    let count = change.count();
    if count > confirmed {
        let why =
            format!("the filter now finds {count} events, and you have confirmed {confirmed}");
        return refuse(StatusCode::CONFLICT, why);
    }
    reporter.send_modify(|run| run.advance(0, count, finder.take_notes()));
    let mut report = |Progress { done, notes, .. }| {
        reporter.send_modify(|run| run.advance(done, count, notes));
        Ok(())
    };
    let result = change.apply(&mut finder, &mut report).await;
    let tally = change.tally(&finder);
    let mut notes = finder.take_notes();
    notes.extend(change.complaints());
    reporter.send_modify(|run| run.end(tally, notes, result.err()));
}
