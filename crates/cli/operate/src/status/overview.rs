//! Sums up the gateways, the store and all waiting events, with which `zen-fabric status` begins. It does no I/O.

use std::{collections::BTreeMap, fmt};

use serde::Serialize;

use crate::{
    check::metrics::waiting_events,
    journals::{Asked, LOCAL_SUFFIX, Lists},
    terminal::{or_dash, table},
};
use admin::{
    gateway::Status,
    journals::{ExternalStoreStatus, StoreStatus},
    second_copies::SecondCopies,
};
use api::ingestor::Waiting;
use resources::health::ObjectProblem;

/// Number of problems in the text, so that the gateways stay on the screen.
const MAX_PRINTED: usize = 5;

pub(super) const ASK_THE_CLUSTER: &str = "run `zen-fabric status` with --context or --kubeconfig";

/// One gateway, with its status or else the reason why it gave none.
#[derive(Debug, Serialize)]
pub(super) struct GatewayAnswer {
    name: String,
    status: Option<Status>,
    /// Events that wait for a core or a Destination. `status.waiting` also counts the copies for the history.
    waiting: Option<u64>,
    error: Option<String>,
}

/// One line of the table of gateways.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayRow {
    pub name: String,
    pub state: GatewayState,
    pub waiting: Option<u64>,
    pub dead_letters: Option<u64>,
    pub copies_to: Option<String>,
    /// Why it isn't ready, or to which Destinations it can't deliver. Empty: all is well.
    pub remark: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum GatewayState {
    Ready,
    /// It responds to a team, which can't learn whether it is ready.
    Answers,
    NotReady,
    NoAnswer,
}

/// What the overview needs of an Ingestor's status.
pub(super) struct IngestorReport {
    pub(super) problems: Vec<ObjectProblem>,
    pub(super) waiting: Vec<Waiting>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub(super) gateways: Vec<GatewayAnswer>,
    /// Events that wait for a core or a Destination. A journal that didn't answer counts with its last known number.
    waiting: u64,
    /// What couldn't be asked, and then what is wrong with Ingestors, the failures first.
    pub problems: Vec<String>,
    /// Only a core was asked, so the empty lists and the zero say nothing about the gateways.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_of_core: bool,
}

impl GatewayAnswer {
    pub(super) fn new(name: String, answer: Result<Status, String>) -> Self {
        Self {
            name,
            error: answer.as_ref().err().cloned(),
            status: answer.ok(),
            waiting: None,
        }
    }

    /// Takes the number of waiting events from the gateway's answer to `GET /metrics`.
    pub(super) fn with_metrics(mut self, metrics: Option<&[u8]>) -> Self {
        self.waiting = metrics.and_then(|it| waiting_events(&String::from_utf8_lossy(it)));
        self
    }

    /// Without metrics, the count of the status is an upper bound. `None`: the gateway didn't answer.
    fn count(&self) -> Option<u64> {
        let status = self.status.as_ref()?;
        Some(self.waiting.unwrap_or(status.waiting))
    }

    fn store(&self) -> Option<&StoreStatus> {
        self.status.as_ref()?.store.as_ref()
    }

    fn is_ready(&self) -> bool {
        self.status.as_ref().is_some_and(|it| it.waits.is_empty())
    }

    /// Returns whether the gateway's own count includes this journal.
    fn has_counted(&self, journal: &str) -> bool {
        let Some(store) = self.store() else {
            return self.status.is_some() && self.name == journal;
        };
        let mut served = store.journals.iter().filter(|it| it.state.is_served_here());
        journal.strip_suffix(LOCAL_SUFFIX) == Some(self.name.as_str())
            || served.any(|it| it.name == journal)
    }

    fn copies(&self) -> Option<&SecondCopies> {
        self.store()?.second_copies.as_ref()
    }

    fn row(&self) -> GatewayRow {
        let status = self.status.as_ref();
        let (state, remark) = match status {
            None => (
                GatewayState::NoAnswer,
                self.error.clone().unwrap_or_default(),
            ),
            Some(it) if !self.is_ready() => (GatewayState::NotReady, it.waits.join("; ")),
            Some(it) => (
                GatewayState::Ready,
                describe_failing(&it.failing_destinations),
            ),
        };
        GatewayRow {
            name: self.name.clone(),
            state,
            waiting: self.count(),
            dead_letters: status.map(|it| it.letters),
            copies_to: self.copies().map(copies_to),
            remark,
        }
    }
}

impl GatewayRow {
    fn into_cells(self) -> [String; 6] {
        [
            self.name,
            format!("{:?}", self.state),
            or_dash(self.waiting),
            or_dash(self.dead_letters),
            or_dash(self.copies_to),
            self.remark,
        ]
    }
}

/// Says which gateways would take second copies.
pub(super) fn copies_to(copies: &SecondCopies) -> String {
    let takers: Vec<_> = copies.takers().map(|it| it.gateway.as_str()).collect();
    match (copies, takers.as_slice()) {
        (SecondCopies::NotNeeded, _) => "not needed".to_owned(),
        (SecondCopies::Draining, _) => "none (drain)".to_owned(),
        (SecondCopies::NoRing, _) => "none (no ring)".to_owned(),
        (SecondCopies::Made { .. }, []) => "none".to_owned(),
        (SecondCopies::Made { .. }, [only]) => (*only).to_owned(),
        (SecondCopies::Made { .. }, _) => format!("{} gateways", takers.len()),
    }
}

fn describe_failing(destinations: &[String]) -> String {
    match destinations {
        [] => String::new(),
        [only] => format!("can't deliver to {only}"),
        [first, others @ ..] => format!("can't deliver to {first} and {} more", others.len()),
    }
}

/// Adds the gateways' own counts and, for each other journal, what the statuses or the store last knew.
fn count_waiting(gateways: &[GatewayAnswer], ingestors: &[IngestorReport]) -> u64 {
    let mut last_known = BTreeMap::<&str, u64>::new();
    for entry in ingestors.iter().flat_map(|it| &it.waiting) {
        *last_known.entry(entry.gateway.as_str()).or_default() +=
            u64::try_from(entry.events).unwrap_or(0);
    }
    let stores = gateways.iter().filter_map(GatewayAnswer::store);
    for journal in stores.flat_map(|store| &store.journals) {
        let count = last_known.entry(journal.name.as_str()).or_default();
        *count = journal.waiting.max(*count);
    }
    last_known.retain(|journal, _| !gateways.iter().any(|it| it.has_counted(journal)));
    gateways
        .iter()
        .filter_map(GatewayAnswer::count)
        .chain(last_known.into_values())
        .sum()
}

impl Overview {
    pub(super) fn new(
        gateways: Result<Vec<GatewayAnswer>, String>,
        ingestors: Result<Vec<IngestorReport>, String>,
    ) -> Self {
        let mut problems = Vec::new();
        if let Err(why) = &gateways {
            problems.push(format!("no gateway was found: {why}"));
        }
        if let Err(why) = &ingestors {
            problems.push(format!("Ingestors weren't read: {why}"));
        }
        let (gateways, ingestors) = (gateways.unwrap_or_default(), ingestors.unwrap_or_default());
        let is_inexact = |it: &&GatewayAnswer| it.waiting.is_none() && it.count() > Some(0);
        if let count @ 1.. = gateways.iter().filter(is_inexact).count() {
            problems.push(format!(
                "the metrics of {count} gateways weren't read, so their numbers may include copies for the history"
            ));
        }
        let waiting = count_waiting(&gateways, &ingestors);
        let mut troubled: Vec<_> = ingestors.into_iter().flat_map(|it| it.problems).collect();
        troubled.sort_by_key(|it| it.level);
        let describe =
            |it: &ObjectProblem| format!("Ingestor {} {}: {}", it.name, it.summary, it.reason);
        problems.extend(troubled.iter().map(describe));
        Self {
            gateways,
            waiting,
            problems,
            is_of_core: false,
        }
    }

    /// For a core's Pod, where no gateway is expected.
    pub(super) fn of_core(ingestors: Result<Vec<IngestorReport>, String>) -> Self {
        Self {
            is_of_core: true,
            ..Self::new(Ok(Vec::new()), ingestors)
        }
    }

    pub fn gateway_rows(&self) -> Vec<GatewayRow> {
        self.gateways.iter().map(GatewayAnswer::row).collect()
    }

    /// Returns what each gateway that answers knows about the store.
    pub fn store_lists(&self) -> Lists {
        Lists(self.gateways.iter().map(|it| it.store().cloned()).collect())
    }

    pub fn describe_waiting(&self) -> String {
        let (gateways, waiting) = (&self.gateways, self.waiting);
        if gateways.is_empty() || gateways.iter().any(|it| it.status.is_none()) {
            format!("{waiting} events are known; gateways that didn't answer may have more")
        } else {
            format!("{waiting} events")
        }
    }

    pub fn describe_store(&self) -> String {
        let has_answer = self.gateways.iter().any(|it| it.status.is_some());
        describe_store(has_answer.then(|| self.store_lists()).as_ref())
    }
}

/// Sums up what the gateways say about the store. `None`: no gateway answers.
pub fn describe_store(lists: Option<&Lists>) -> String {
    let Some(lists) = lists else {
        return "unknown, since no gateway answers".to_owned();
    };
    let stores: Vec<_> = lists.0.iter().flatten().collect();
    if stores.is_empty() {
        return "none: events are on the gateways' volumes".to_owned();
    }
    let mut parts = vec![match stores.iter().filter(|it| !it.available).count() {
        0 => "is available".to_owned(),
        count => format!("can't be used by {count} of {} gateways", stores.len()),
    }];
    parts.extend(stores.iter().find_map(|it| it.problem.clone()));
    parts.extend(lists.unserved(Asked::Some));
    if let count @ 1.. = stores.iter().map(|it| it.local_waiting).sum::<u64>() {
        parts.push(format!("{count} events are in local journals"));
    }
    parts.join("; ")
}

pub(super) fn describe_external(store: &ExternalStoreStatus) -> String {
    let (name, state, waiting) = (&store.name, &store.state, store.waiting);
    match &store.problem {
        Some(problem) => format!("{name} is {state}: {problem}"),
        None => format!("{name} is {state}; its heads count {waiting} waiting events"),
    }
}

impl Overview {
    fn write_totals(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let gateways = &self.gateways;
        let ready = gateways.iter().filter(|it| it.is_ready()).count();
        match gateways.len() {
            0 => writeln!(f, "gateways  none found")?,
            count => writeln!(f, "gateways  {ready} of {count} are ready")?,
        }
        writeln!(f, "store     {}", self.describe_store())?;
        writeln!(f, "waiting   {}", self.describe_waiting())?;
        let stores: Vec<_> = gateways.iter().map(GatewayAnswer::store).collect();
        // Each gateway reads an external store by itself, and may see another state.
        let mut by_state = BTreeMap::new();
        for external in stores.iter().flatten().flat_map(|it| &it.external) {
            let state = (&external.name, &external.state, &external.problem);
            by_state.insert(state, external);
        }
        for external in by_state.into_values() {
            writeln!(f, "external  {}", describe_external(external))?;
        }
        f.write_str(&super::keys::describe(&stores))
    }
}

impl fmt::Display for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (gateways, problems) = (&self.gateways, &self.problems);
        if self.is_of_core {
            writeln!(f, "gateways  aren't asked from a core: {ASK_THE_CLUSTER}")?;
        } else {
            self.write_totals(f)?;
        }
        for problem in problems.iter().take(MAX_PRINTED) {
            writeln!(f, "problem   {problem}")?;
        }
        if let count @ 1.. = problems.len().saturating_sub(MAX_PRINTED) {
            writeln!(f, "problem   and {count} more: `zen-fabric check`")?;
        }
        if !gateways.is_empty() {
            let head = [
                "GATEWAY",
                "STATE",
                "WAITING",
                "DEAD LETTERS",
                "COPIES TO",
                "",
            ];
            write!(
                f,
                "\n{}",
                table(head, gateways.iter().map(|it| it.row().into_cells()))
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn gateway(store: Value) -> GatewayAnswer {
        let status = Status {
            waiting: 150,
            store: serde_json::from_value(store).unwrap(),
            ..Status::default()
        };
        let metrics = r#"
zen_fabric_journal_backlog_records 1
zen_fabric_journal_backlog_records{journal="gw-0"} 2
zen_fabric_forward_backlog 7
zen_fabric_forward_backlog{journal="gw-0"} 20
"#;
        GatewayAnswer::new("gw-0".to_owned(), Ok(status)).with_metrics(Some(metrics.as_bytes()))
    }

    #[test]
    fn copies_for_the_history_count_only_with_a_warning() {
        let overview = |answer| Overview::new(Ok(vec![answer]), Ok(Vec::new()));
        let exact = overview(gateway(Value::Null));
        assert_eq!((exact.waiting, exact.problems.len()), (30, 0));
        let inexact = overview(gateway(Value::Null).with_metrics(None));
        assert_eq!((inexact.waiting, inexact.problems.len()), (150, 1));
    }

    #[test]
    fn a_store_that_refuses_is_named() {
        let store = json!({ "available": false, "problem": "connection refused", "localWaiting": 7, "journals": [] });
        assert_eq!(
            Overview::new(Ok(vec![gateway(store)]), Ok(Vec::new())).to_string(),
            "\
gateways  1 of 1 are ready
store     can't be used by 1 of 1 gateways; connection refused; 7 events are in local journals
waiting   30 events

GATEWAY  STATE  WAITING  DEAD LETTERS  COPIES TO
gw-0     Ready  30       0             -
"
        );
    }

    #[test]
    fn a_core_without_a_gateway_beside_it_has_no_problem() {
        let overview = Overview::of_core(Ok(Vec::new()));
        assert_eq!(
            overview.to_string(),
            format!("gateways  aren't asked from a core: {ASK_THE_CLUSTER}\n")
        );
        assert_eq!(json!(overview)["isOfCore"], true);
    }

    #[test]
    fn each_state_of_an_external_store_is_shown_once() {
        let seeing = |state: &str, problem: Option<&str>| {
            let eu = json!({ "name": "eu", "state": state, "waiting": 3, "problem": problem });
            gateway(
                json!({ "available": true, "localWaiting": 0, "journals": [], "external": [eu] }),
            )
        };
        let gateways = vec![
            seeing("Stopped", None),
            seeing("Unusable", Some("access denied")),
            seeing("Stopped", None),
            seeing("Unusable", Some("timed out")),
        ];
        let text = Overview::new(Ok(gateways), Ok(Vec::new())).to_string();
        let lines = text.lines().filter_map(|it| it.strip_prefix("external  "));
        assert_eq!(
            lines.collect::<Vec<_>>(),
            [
                "eu is Stopped; its heads count 3 waiting events",
                "eu is Unusable: access denied",
                "eu is Unusable: timed out"
            ]
        );
    }

    #[test]
    fn each_journal_counts_once() {
        let journals = [("gw-0", "Own"), ("gw-1", "Adopted"), ("gw-2", "Unserved")]
            .map(|(name, state)| json!({ "name": name, "holder": "gw", "epoch": 1, "waiting": 10, "state": state }));
        let store = json!({ "available": true, "localWaiting": 0, "journals": journals });
        let waiting = ["gw-0", "gw-0-local", "gw-1", "gw-1-local", "gw-2"].map(|name| Waiting {
            gateway: name.to_owned(),
            events: 4,
            ..Waiting::default()
        });
        let ingestor = IngestorReport {
            problems: Vec::new(),
            waiting: waiting.into(),
        };
        // The gateway counts 30, the store has 10 in gw-2, and only the status knows of gw-1-local.
        assert_eq!(count_waiting(&[gateway(store)], &[ingestor]), 44);
    }

    #[test]
    fn only_peers_that_would_take_a_copy_are_shown() {
        let peer = |name: &str, problem: Option<&str>| json!({ "gateway": name, "isOnSameNode": false, "problem": problem });
        for (peers, expected) in [
            (vec![peer("gw-1", Some("retired"))], "none"),
            (
                vec![peer("gw-1", Some("retired")), peer("gw-2", None)],
                "gw-2",
            ),
            (vec![peer("gw-1", None), peer("gw-2", None)], "2 gateways"),
        ] {
            let copies = json!({ "state": "Made", "peers": peers });
            let store = json!({ "available": true, "localWaiting": 0, "journals": [], "secondCopies": copies });
            assert_eq!(gateway(store).row().into_cells()[4], expected);
        }
    }
}
