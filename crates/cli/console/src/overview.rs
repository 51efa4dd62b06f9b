//! Answers `GET /api/namespaces/{namespace}/overview`: what `zen-fabric check -n` finds, the state of each Ingestor and
//! Destination, and the traffic of all journals.

mod flows;
mod objects;
mod start;
mod state;
mod traffic;

use std::time::Duration;

use axum::{Router, extract::Query, routing::get};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use self::{
    flows::{DestinationRow, Flow, Totals},
    objects::{Objects, Refusal, Repeats},
    start::Start,
    state::Judge,
    traffic::{Charts, Counts, Range},
};
use crate::{
    answer::{Action, Answer, ApiError},
    caller::{Caller, InNamespace},
    changes::suspend_action,
    problems::{
        leader,
        problem::{Problem, Problems},
        proposals,
        statuses::{DESTINATION, Statuses},
    },
};
use command::Failure;
use locate::{following, process::Client, team::journal_name};
use operate::{
    check::team_gateways,
    traffic::{Queue, Traffic},
};

/// Longest wait for a journal's counts, which are in its gateway's memory.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Choice {
    range: Range,
    /// Leaves in the charts, the refusals and the repeats only this Ingestor.
    ingestor: Option<String>,
    /// Leaves in the chart of attempts only this Destination.
    destination: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Overview {
    /// Why statuses may be out of date. `None`: a core keeps them current.
    doubt: Option<String>,
    problems: Vec<Problem>,
    /// The first steps, until an event is delivered.
    start: Option<Start>,
    /// Why the caller may not ask the gateways.
    no_access: Option<String>,
    totals: Totals,
    /// `None`: no journal has answered.
    charts: Option<Charts>,
    flows: Vec<Flow>,
    destinations: Vec<DestinationRow>,
    refusals: Vec<Refusal>,
    repeats: Vec<Repeats>,
}

/// What the gateways have said.
#[derive(Default)]
struct Asked {
    counts: Counts,
    /// The counts by minute, whatever the range is.
    last_hour: Vec<Queue>,
    no_access: Option<String>,
    problems: Problems,
}

pub(crate) fn routes() -> Router {
    Router::new().route("/api/namespaces/{namespace}/overview", get(overview))
}

async fn overview(
    InNamespace { caller, namespace }: InNamespace,
    Query(choice): Query<Choice>,
) -> Result<Answer<Overview>, ApiError> {
    let (namespace, now) = (namespace.name.as_str(), caller.clock().now());
    let mut objects = Objects::default();
    let (doubt, statuses, proposals, asked, actions) = tokio::join!(
        leader::doubt(&caller),
        Statuses::read(&caller, Some(namespace), |kind, it| objects
            .add(kind, it, now)),
        proposals::list(&caller, Some(namespace)),
        Box::pin(ask_gateways(&caller, namespace, choice.range)),
        suspend_actions(&caller, namespace),
    );
    let statuses = statuses?;
    let mut problems = statuses.problems();
    proposals::add(&mut problems, proposals);
    problems.append(asked.problems);
    let unreported = team_gateways::judge_queues(&asked.last_hour, &statuses.report);
    problems.extend(Problem::of_finding("Deliveries fail", unreported));
    if let Some(reason) = objects.why_incomplete() {
        problems.lacks("the list of objects", reason);
    }
    let judge = Judge {
        objects: &objects,
        are_statuses_current: doubt.is_none(),
        are_destinations_listed: statuses.is_checked(DESTINATION),
        last_hour: &asked.last_hour,
    };
    let flows = flows::list(&judge, &asked.counts);
    Ok(problems.answer(&caller, |problems| Overview {
        doubt,
        problems,
        start: Start::of(
            &objects,
            &asked.counts,
            &start::Reader::of(&caller, namespace),
        ),
        no_access: asked.no_access,
        totals: Totals::of(&flows, &objects, &asked.counts),
        charts: asked.counts.charts(&choice, &objects),
        destinations: flows::list_destinations(&judge, &flows, &actions),
        flows,
        refusals: objects.refusals(choice.ingestor.as_deref()),
        repeats: objects.repeats(choice.ingestor.as_deref()),
    }))
}

/// Returns the action for a suspended Destination, and that for an enabled one.
async fn suspend_actions(caller: &Caller, namespace: &str) -> [Action; 2] {
    let (is_enabled, is_suspended) = (true, false);
    [
        suspend_action(caller, namespace, is_suspended).await,
        suspend_action(caller, namespace, is_enabled).await,
    ]
}

async fn ask_gateways(caller: &Caller, namespace: &str, range: Range) -> Asked {
    let mut asked = Asked::default();
    let sighting = match caller.sighting(namespace).await {
        Ok(sighting) => sighting,
        Err(following::Error::Forbidden(why) | following::Error::NoNamespace(why)) => {
            asked.no_access = Some(why);
            return asked;
        }
        Err(following::Error::Unreachable(why)) => {
            asked.problems.lacks("the gateways", why);
            return asked;
        }
    };
    // One gateway can't tell whether the others can use the store.
    let is_one_gateway = caller.scope().is_some();
    let outage = team_gateways::judge_store(&sighting.survey.lists).filter(|_| !is_one_gateway);
    asked
        .problems
        .extend(outage.and_then(|it| Problem::of_finding("The store can't be used", it)));
    let clients = &sighting.journals.clients;
    let answers = join_all(clients.iter().map(|it| ask_journal(it, range))).await;
    let mut answered = Vec::new();
    for (client, answer) in clients.iter().zip(answers) {
        let name = journal_name(client);
        match answer {
            Ok((traffic, last_hour)) => {
                asked.last_hour.extend(last_hour);
                answered.push((name.to_owned(), traffic));
            }
            Err(why) => asked
                .problems
                .lacks(format!("{} {name}", client.noun()), why),
        }
    }
    asked.counts = Counts {
        has_silent: answered.len() < clients.len(),
        is_one_gateway,
        ..Counts::merge(answered, range)
    };
    asked
}

/// Returns a journal's traffic in the range, and its queues' counts of the last hour.
async fn ask_journal(client: &Client, range: Range) -> Result<(Traffic, Vec<Queue>), String> {
    let asking = async {
        let hour: Traffic = client.traffic(Range::Hour.name()).await?;
        Ok::<_, Failure>(match range {
            Range::Hour => (hour.clone(), hour.destinations),
            Range::Day => (client.traffic(range.name()).await?, hour.destinations),
        })
    };
    let answer = tokio::time::timeout(PATIENCE, Box::pin(asking)).await;
    let answer = answer.map_err(|_elapsed| format!("it doesn't answer within {PATIENCE:?}"))?;
    answer.map_err(|failure| failure.in_one_line())
}
