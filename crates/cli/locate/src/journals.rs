//! Turns the gateways that a command asks into their journals. Without a store, each gateway has one.
//!
//! ```text
//!  gateways ─▶ GET /journals ─┬─▶ each stored journal, at whichever gateway serves it
//!                             └─▶ each gateway's local journal, unless it is absent and holds nothing
//! ```

mod contents;
mod lists;
mod stored;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures::future::join_all;

use self::contents::Contents;
pub use self::{
    contents::History,
    lists::{Asked, Lists},
    stored::StoredJournal,
};
use crate::{
    process::{Client, Error, Journal, Transport},
    session::{Levels, Session},
};
use command::Failure;

/// Name under which a gateway is shown that is found by its data directory, and its local journal.
pub const LOCAL: &str = "local";

/// With a store, a gateway's local journal has the name of its Pod and this.
pub const LOCAL_SUFFIX: &str = "-local";

/// Stands for all stored journals while no gateway can list them.
const ALL_STORED: &str = "*";

/// The gateways that a command asks: all of a cluster, or the one of a data directory.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Gateways {
    /// At least one.
    pub transports: Vec<Arc<Transport>>,
    /// The only namespace whose events are asked for. `None`: those of all.
    pub namespace: Option<String>,
    /// The cluster's API server. `None`: the gateway is that of a data directory.
    pub api: Option<kube::Client>,
}

/// What the gateways have answered when they were asked for their journals.
#[derive(Debug)]
pub struct Survey {
    pub lists: Lists,
    /// For each gateway, why it hasn't answered.
    pub failures: Vec<Option<Error>>,
}

/// The journals of the gateways.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
#[derive(Clone)]
pub struct Journals {
    /// A client for each, the stored ones first.
    pub clients: Vec<Client>,
    /// What the skipped local journals of absent gateways may still have.
    pub skipped_histories: Vec<History>,
    /// The cluster's API server. `None`: the journals are those of a data directory.
    pub api: Option<kube::Client>,
}

/// What becomes of a gateway that hasn't answered the survey.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Silent {
    /// All its requests fail. If it answered them, its stored journals might be left out in silence.
    Fails,
    /// For commands that repeat the survey.
    IsAskedAgain,
}

impl Clone for Survey {
    fn clone(&self) -> Self {
        let copy = |error: &Error| Error::Missing(base::text::error_chain(error));
        Self {
            lists: Lists(self.lists.0.clone()),
            failures: self
                .failures
                .iter()
                .map(|it| it.as_ref().map(copy))
                .collect(),
        }
    }
}

impl Gateways {
    /// Returns the same gateways for another namespace. A survey of these holds for those.
    pub async fn for_namespace(&self, namespace: &str, levels: Levels) -> Result<Self, Failure> {
        let mut transports = self.transports.clone();
        if let Some(port) = self.transports.first().and_then(|it| it.teams_port())
            && port.session.namespace != namespace
        {
            let session =
                Arc::new(Session::prepare(port.session.client.clone(), namespace, levels).await?);
            let ports = self.transports.iter().filter_map(|it| it.teams_port());
            let ports = ports.map(|port| Transport::Teams(port.with_session(Arc::clone(&session))));
            transports = ports.map(Arc::new).collect();
        }
        Ok(Self {
            transports,
            namespace: Some(namespace.to_owned()),
            api: self.api.clone(),
        })
    }

    pub async fn survey(&self) -> Survey {
        let answers = join_all(self.transports.iter().map(|it| it.list_journals())).await;
        let split = |answer| match answer {
            Ok(list) => (list, None),
            Err(error) => (None, Some(error)),
        };
        let (lists, failures) = answers.into_iter().map(split).unzip();
        let lists = Lists(lists);
        Survey { lists, failures }
    }

    pub async fn journals(&self, survey: Survey, silent: Silent) -> Journals {
        let Survey { lists, failures } = survey;
        let mut clients = self.stored_clients(&lists);
        let contents = match &self.api {
            Some(api) if lists.has_store() => Contents::read(api, self.namespace.as_deref()).await,
            Some(_) | None => None,
        };
        for (gateway, failure) in self.transports.iter().zip(failures) {
            let name = local_name(gateway);
            let is_empty = contents
                .as_ref()
                .is_some_and(|it| !it.filled.contains(&name));
            if failure.is_some() && is_empty && is_absent(gateway, &lists).await {
                continue;
            }
            let journal = match failure {
                Some(error) if silent == Silent::Fails => {
                    Journal::Missing(Failure::from(error).in_one_line())
                }
                Some(_) | None => Journal::Local,
            };
            let name = lists.has_store().then_some(name);
            clients.push(self.client(gateway, name, journal));
        }
        let Contents { filled, histories } = contents.unwrap_or_default();
        for name in filled {
            if let Some(pod) = pod_of_unasked(&name, &clients, &lists) {
                let why = format!(
                    "there is no Pod {pod}, and its volume has events or dead letters. `zen-fabric check` says what to do"
                );
                clients.extend(self.client_of_any(&name, Journal::Missing(why)));
            }
        }
        let is_skipped = |it: &History| pod_of_unasked(&it.journal, &clients, &lists).is_some();
        Journals {
            skipped_histories: histories.into_iter().filter(is_skipped).collect(),
            api: self.api.clone(),
            clients,
        }
    }

    /// Returns the names of the journals that a survey has found.
    pub fn journal_names(&self, survey: &Survey) -> Vec<String> {
        let lists = self.transports.iter().zip(&survey.lists.0);
        let with_store = lists.filter(|(_, list)| list.is_some());
        let local = with_store.map(|(gateway, _)| local_name(gateway));
        let stored = survey.lists.expected(self.asked()).map(str::to_owned);
        stored.chain(local).collect()
    }

    /// Returns the stored journals that other gateways than these serve.
    pub fn journals_elsewhere<'a>(&self, survey: &'a Survey) -> Vec<&'a str> {
        let expected = survey.lists.expected(self.asked()).collect();
        survey
            .lists
            .names()
            .difference(&expected)
            .copied()
            .collect()
    }

    const fn asked(&self) -> Asked {
        match self.api {
            Some(_) => Asked::All,
            None => Asked::Some,
        }
    }

    fn stored_clients(&self, lists: &Lists) -> Vec<Client> {
        if lists.has_store() && lists.names().is_empty() {
            let mut problems = lists.0.iter().flatten().map(|it| it.problem.as_deref());
            let why = problems
                .find_map(|it| it)
                .unwrap_or("try again in a moment");
            let why = format!("no gateway has listed the journals in the store: {why}");
            return Vec::from_iter(self.client_of_any(ALL_STORED, Journal::Missing(why)));
        }
        let client = |name| {
            let journal = StoredJournal::new(name, &self.transports, lists);
            self.client_of_any(name, Journal::Stored(journal))
        };
        lists.expected(self.asked()).filter_map(client).collect()
    }

    fn client(&self, gateway: &Arc<Transport>, name: Option<String>, journal: Journal) -> Client {
        Client::of_journal(Arc::clone(gateway), self.namespace.clone(), name, journal)
    }

    /// Returns the client of a journal that belongs to none of the gateways in particular.
    fn client_of_any(&self, name: &str, journal: Journal) -> Option<Client> {
        let gateway = self.transports.first()?;
        Some(self.client(gateway, Some(name.to_owned()), journal))
    }
}

/// Returns the Pod of `journal`, if that is a local journal without a client.
fn pod_of_unasked<'a>(journal: &'a str, clients: &[Client], lists: &Lists) -> Option<&'a str> {
    let is_asked = clients.iter().any(|client| client.name() == Some(journal));
    let pod = journal.strip_suffix(LOCAL_SUFFIX)?;
    // With `--store-journal`, a gateway has another name than its Pod.
    (!is_asked && !lists.has_list_of(pod)).then_some(pod)
}

/// Returns whether a gateway that doesn't answer is gone, and not merely out of the user's reach: another serves its
/// stored journal, or it has no Pod.
async fn is_absent(gateway: &Transport, lists: &Lists) -> bool {
    let is_replaced = |pod| lists.holder_of(pod).is_ok();
    match gateway.teams_port() {
        _ if gateway.pod().is_some_and(is_replaced) => true,
        Some(port) => port.has_no_pod().await,
        None => false,
    }
}

fn local_name(gateway: &Transport) -> String {
    let of_pod = |pod| format!("{pod}{LOCAL_SUFFIX}");
    gateway.pod().map_or_else(|| LOCAL.to_owned(), of_pod)
}
