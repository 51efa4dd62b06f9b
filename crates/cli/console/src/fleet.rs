//! Answers `GET /api/fleet` with as much of `zen-fabric status` as the caller may read, and `check`'s test of the leader.
//!
//! ```text
//!  a gateway, dev       ─▶ the ShardMap, the takeovers and the store, as that process sees them
//!  who may list Pods    ─▶ status
//!  teams, hosted        ─▶ which gateways answer, and who serves which journal
//! ```

mod buckets;
mod store;

use axum::{Router, routing::get};
use serde::Serialize;

pub use self::buckets::FleetHistory;
use self::{buckets::Buckets, store::JournalRow};
use crate::{
    answer::Answer,
    caller::{Asking, Caller, Kind},
    own::OwnGateway,
    problems::{
        leader,
        problem::{Level, Problem, Problems},
    },
};
use admin::fleet::{Member, Status, StoredObservations};
use command::Failure;
use locate::{
    admin_pods,
    following::{self, Sighting},
    journals::Lists,
};
use operate::{
    check::{self, metrics::left_store_message},
    status::{
        overview::{GatewayRow, GatewayState, describe_store},
        survey,
    },
};

const STORE: &str = "Store";
const BUCKETS: &str = "Buckets";

/// Number of namespaces in which a team's session is tried. Any one shows all gateways.
const MAX_TRIED: usize = 8;

#[derive(Serialize)]
struct Fleet {
    leader: Leader,
    problems: Vec<Problem>,
    #[serde(flatten)]
    parts: Parts,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Leader {
    /// `None`: its Lease can't be read.
    is_alive: Option<bool>,
    text: String,
}

/// What the caller may not read stays empty.
#[derive(Default, Serialize)]
struct Parts {
    /// Each is a label and a text, as `status` prints them.
    facts: Vec<(&'static str, String)>,
    gateways: Vec<GatewayRow>,
    journals: Vec<JournalRow>,
    cores: Vec<Core>,
    /// Only a gateway and `dev` follow the buckets.
    buckets: Option<Buckets>,
}

#[derive(Debug, Serialize)]
struct Core {
    name: String,
    state: String,
    zone: String,
    build: Option<String>,
    leads: bool,
    buckets: usize,
    backlog: Option<u64>,
    /// The numbers of its buckets, if `Parts::buckets` is there.
    owned: Vec<u16>,
}

pub(crate) fn routes() -> Router {
    Router::new().route("/api/fleet", get(fleet))
}

async fn fleet(Asking(caller): Asking) -> Answer<Fleet> {
    let mut problems = Problems::default();
    let (tested, mut parts) = tokio::join!(
        leader::test(&caller),
        Box::pin(read(&caller, &mut problems))
    );
    let leader = match tested {
        Ok(finding) => Leader {
            is_alive: Some(finding.ok),
            text: finding.text,
        },
        Err(failure) => Leader {
            is_alive: None,
            text: leader::describe_unread(&failure),
        },
    };
    if leader.is_alive != Some(true) {
        // Only the leader writes the cores' states.
        for core in &mut parts.cores {
            (core.state, core.leads) = ("Unknown".to_owned(), false);
        }
        parts.facts.retain(|(label, _)| *label != BUCKETS);
    }
    problems.answer(&caller, |problems| Fleet {
        leader,
        problems,
        parts,
    })
}

async fn read(caller: &Caller, problems: &mut Problems) -> Parts {
    if let Some(gateway) = caller.own_gateway() {
        return of_own_gateway(caller, gateway, problems);
    }
    let fleet = caller.fleet();
    let sees_pods = *caller.kind() == Kind::Kubeconfig
        && admin_pods::list_names(&fleet, "gateway")
            .await
            .is_ok_and(|it| !it.is_empty());
    if sees_pods {
        return of_status(Box::pin(survey::of_cluster(&fleet)).await, problems);
    }
    let mut refusal = "you are offered no namespace".to_owned();
    for namespace in caller.namespaces().await.iter().take(MAX_TRIED) {
        match caller.sighting(namespace).await {
            Ok(sighting) => return of_team(&sighting, problems),
            Err(following::Error::Forbidden(why) | following::Error::NoNamespace(why)) => {
                refusal = why;
            }
            Err(following::Error::Unreachable(why)) => {
                problems.lacks("the gateways", why);
                return Parts::default();
            }
        }
    }
    problems.note(format!(
        "The gateways and the store aren't shown: {refusal}"
    ));
    Parts::default()
}

fn of_own_gateway(caller: &Caller, gateway: &OwnGateway, problems: &mut Problems) -> Parts {
    let name = match caller.kind() {
        Kind::Gateway { name } => name,
        Kind::Dev | Kind::Kubeconfig | Kind::Hosted => "this gateway",
    };
    let lists = Lists(vec![gateway.store.as_ref().map(|status| status())]);
    let mut parts = Parts {
        facts: vec![(STORE, describe_store(Some(&lists)))],
        journals: store::journals(&lists),
        ..Parts::default()
    };
    if let Some(status) = lists.0.iter().flatten().next() {
        problems.extend(store::problems(name, status));
        let local = format!("{} undelivered events", status.local_waiting);
        parts.facts.push(("Local journal", local));
    }
    if let Some(url) = gateway.fleet.left_store() {
        let (level, store) = match url {
            "" => (Level::Warning, "its earlier store"),
            url => (Level::Failure, url),
        };
        let title = format!("{name} runs without {store}");
        problems.extend([Problem::new(level, title, left_store_message(name, store))]);
    }
    let (map, buckets) = gateway.fleet.read(caller.clock().now());
    if let Some(map) = map {
        let finding = check::check_bucket_owners(&map);
        parts.facts.push((BUCKETS, finding.text.clone()));
        problems.extend(Problem::of_finding("Buckets have no core", finding));
        parts.cores = buckets::cores(&map);
    } else if *caller.kind() == Kind::Dev {
        parts
            .facts
            .push((BUCKETS, "this process does all the work".to_owned()));
    }
    parts.buckets = Some(buckets);
    problems.note(format!("This is what {name} sees."));
    parts
}

fn of_status(report: survey::Report, problems: &mut Problems) -> Parts {
    let overview = &report.overview;
    let (lists, gateways) = (overview.store_lists(), overview.gateway_rows());
    for (gateway, status) in gateways.iter().zip(&lists.0) {
        problems.extend(
            status
                .iter()
                .flat_map(|it| store::problems(&gateway.name, it)),
        );
    }
    let mut parts = Parts {
        facts: vec![
            (STORE, overview.describe_store()),
            ("Waiting", overview.describe_waiting()),
        ],
        journals: store::journals(&lists),
        gateways,
        ..Parts::default()
    };
    for problem in &overview.problems {
        problems.note(problem);
    }
    for warning in report.warnings {
        problems.lacks("a core", warning);
    }
    match report.cores {
        Ok(status) => add_cores(status, &mut parts, problems),
        Err(failure) => problems.lacks("the cores", failure.in_one_line()),
    }
    parts
}

fn add_cores(status: Status, parts: &mut Parts, problems: &mut Problems) {
    parts
        .facts
        .push((BUCKETS, operate::status::describe_map(&status)));
    if let StoredObservations {
        count,
        limit: limit @ 1..,
    } = status.observations
    {
        parts
            .facts
            .push(("Stored", format!("{count} of at most {limit} Observations")));
    }
    problems.extend(status.missing.iter().map(|it| {
        Problem::new(
            Level::Failure,
            "A gateway with events is missing",
            operate::status::describe_missing(it),
        )
    }));
    let unready = status.waits.into_iter();
    problems.extend(unready.map(|why| Problem::new(Level::Warning, "A core isn't ready", why)));
    let core = |member: Member| Core {
        name: member.pod,
        state: member.state,
        zone: member.zone,
        build: Some(member.build),
        leads: member.leads,
        buckets: member.buckets,
        backlog: member.backlog,
        owned: Vec::new(),
    };
    parts.cores = status.members.into_iter().map(core).collect();
}

fn of_team(sighting: &Sighting, problems: &mut Problems) -> Parts {
    let survey = sighting.survey.clone();
    let row = |(name, failure): (&String, Option<_>)| GatewayRow {
        name: name.clone(),
        state: if failure.is_some() {
            GatewayState::NoAnswer
        } else {
            GatewayState::Answers
        },
        waiting: None,
        dead_letters: None,
        copies_to: None,
        remark: failure
            .map(|it| Failure::from(it).in_one_line())
            .unwrap_or_default(),
    };
    let gateways: Vec<_> = sighting
        .gateways
        .iter()
        .zip(survey.failures)
        .map(row)
        .collect();
    let has_answer = gateways.iter().any(|it| it.state == GatewayState::Answers);
    let outage = check::team_gateways::judge_store(&survey.lists);
    problems.extend(outage.and_then(|it| Problem::of_finding("The store can't be used", it)));
    // A gateway tells a team no counts, since they are those of all namespaces.
    let journals = store::journals(&survey.lists).into_iter();
    Parts {
        facts: vec![(STORE, describe_store(has_answer.then_some(&survey.lists)))],
        gateways,
        journals: journals.map(JournalRow::without_count).collect(),
        ..Parts::default()
    }
}
