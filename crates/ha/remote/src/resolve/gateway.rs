//! Follows the list of journals at one address, and keeps a client for each journal in it.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use tokio_util::sync::DropGuard;
use tonic::{Status, transport::Channel};
use tracing::{info, warn};

use crate::{
    client::{
        self, Remote,
        listed::{Activity, JournalKey, Listed, parse_entry},
    },
    contacts::{Contacts, MAX_LISTED},
    pb::{self, directory_client::DirectoryClient},
};
use base::tasks::Tasks;
use reports::Queues as _;

/// Wait before trying a gateway again. It is short because the gRPC channel has its own backoff, of up to a second.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// Time without a list after which the journals of a gateway with a store count as gone: three lists are missed.
const SILENCE: Duration = Duration::from_secs(3);

type List = BTreeMap<JournalKey, Activity>;

/// The clients of all journals at all addresses.
#[derive(Debug, Default)]
pub(super) struct Clients {
    table: Mutex<ClientTable>,
    pub(super) changed: Notify,
}

#[derive(Debug, Default)]
struct ClientTable {
    by_id: BTreeMap<u64, Arc<Remote>>,
    next_id: u64,
}

/// Keeps a client in [`Clients`], until it is dropped.
struct Offered<'a> {
    clients: &'a Clients,
    id: u64,
}

impl Clients {
    /// Returns each client by a number that no other ever has.
    pub(super) fn all(&self) -> BTreeMap<u64, Arc<Remote>> {
        self.table.lock().by_id.clone()
    }

    fn offer(&self, client: Arc<Remote>) -> Offered<'_> {
        let mut table = self.table.lock();
        let id = table.next_id;
        table.next_id += 1;
        table.by_id.insert(id, client);
        drop(table);
        self.changed.notify_one();
        Offered { clients: self, id }
    }
}

impl Drop for Offered<'_> {
    fn drop(&mut self) {
        let client = self.clients.table.lock().by_id.remove(&self.id);
        // Calls to a stored journal hang while the store is down, and a source would wait for their timeout.
        if let Some(client) = client.filter(|client| client.is_stored()) {
            client.close();
        }
        self.clients.changed.notify_one();
    }
}

/// One address of a gateway.
#[derive(Clone)]
pub(super) struct Gateway {
    pub(super) address: SocketAddr,
    pub(super) contacts: Arc<Contacts>,
    pub(super) channel: Channel,
    pub(super) clients: Arc<Clients>,
    pub(super) tasks: Tasks,
}

/// A listed journal, whose task ends when this is dropped.
struct FollowedJournal {
    activity: watch::Sender<Activity>,
    _task: DropGuard,
}

impl Gateway {
    /// Offers the journals at this address to the core, until the result is dropped.
    pub(super) fn start(self, network: Arc<dyn super::Network>) -> DropGuard {
        self.spawn("gateway's journals", async move |mut gateway| {
            loop {
                let (sender, lists) = watch::channel(List::new());
                tokio::select! {
                    biased;
                    () = gateway.receive_lists(sender) => {}
                    () = gateway.follow_lists(lists) => {}
                }
                // After lost packets, TCP would hold the next list back for as long again as the silence has lasted.
                gateway.channel = network.channel(gateway.address);
            }
        })
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(
        &self,
        name: &'static str,
        task: impl FnOnce(Self) -> F,
    ) -> DropGuard {
        let stop = self.tasks.token().child_token();
        let (guard, task) = (stop.clone().drop_guard(), Box::pin(task(self.clone())));
        self.tasks.spawn(name, async move {
            stop.run_until_cancelled(task).await;
        });
        guard
    }

    /// Passes on each list that the gateway sends, and asks again after each break.
    async fn receive_lists(&self, lists: watch::Sender<List>) {
        let mut is_logged = false;
        while !lists.is_closed() {
            let status = self.receive_until_break(&lists).await;
            self.contacts.note_break(self.address);
            // Once there was a list, the clients of its journals log the breaks.
            if lists.borrow().is_empty() && !std::mem::replace(&mut is_logged, true) {
                warn!(address = %self.address, %status, "a gateway can't be reached; it is tried again");
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    async fn receive_until_break(&self, lists: &watch::Sender<List>) -> Status {
        let mut client = DirectoryClient::new(self.channel.clone());
        let mut messages = match client.journals(pb::JournalsRequest {}).await {
            Ok(response) => response.into_inner(),
            Err(status) => return status,
        };
        loop {
            match messages.message().await {
                Ok(Some(list)) => {
                    self.contacts.note_list(self.address, list.clone());
                    let entries = list.journals.into_iter().take(MAX_LISTED);
                    lists.send_replace(entries.map(parse_entry).collect());
                }
                Ok(None) => return Status::unavailable("the gateway ended the stream"),
                Err(status) => return status,
            }
        }
    }

    /// Keeps a task running for each journal of the last list, until a gateway with a store falls silent.
    ///
    /// A silent gateway with a store loses its journals: others adopt the stored ones, nobody need wait for an idle
    /// one, and none may keep the memory that they all share. The only journal of any other gateway stays.
    async fn follow_lists(&self, mut lists: watch::Receiver<List>) {
        let mut followed = BTreeMap::<JournalKey, FollowedJournal>::new();
        loop {
            match timeout(SILENCE, lists.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_closed)) => return,
                Err(_elapsed) => {
                    if followed.keys().any(|key| key.has_store) {
                        warn!(address = %self.address, "a gateway has sent no list for {SILENCE:?}; its journals are read again when a gateway lists them");
                        self.contacts.note_silence(self.address);
                        return;
                    }
                    self.contacts.note_break(self.address);
                    continue;
                }
            }
            let list = lists.borrow_and_update().clone();
            for (_, journal) in followed.extract_if(.., |key, _| !list.contains_key(key)) {
                journal.activity.send_modify(|it| it.is_withdrawn = true);
            }
            for (key, activity) in list {
                let journal = followed
                    .entry(key)
                    .or_insert_with_key(|key| self.follow_journal(key.clone(), activity));
                journal.activity.send_replace(activity);
            }
        }
    }

    fn follow_journal(&self, key: JournalKey, activity: Activity) -> FollowedJournal {
        let (sender, activity) = watch::channel(activity);
        let listed = Listed { key, activity };
        let task = self.spawn("gateway's journal", async move |gateway| {
            gateway.keep_offered(listed).await;
        });
        FollowedJournal {
            activity: sender,
            _task: task,
        }
    }

    /// Offers a client of the journal, and a new one whenever the gateway has restarted with another journal.
    async fn keep_offered(&self, listed: Listed) -> ! {
        loop {
            let client = self.connect(&listed).await;
            let _offered = self.clients.offer(Arc::clone(&client));
            client.wait_for_new_journal().await;
        }
    }

    async fn connect(&self, listed: &Listed) -> Arc<Remote> {
        let (address, journal) = (self.address, &listed.key.name);
        let mut is_logged = false;
        loop {
            match client::connect_to(self.channel.clone(), listed.clone(), &self.tasks).await {
                Ok(client) => {
                    let log = client.log();
                    // Otherwise the list is outdated, and the next one ends this task.
                    if listed.key.log == Some(log) {
                        info!(%address, %log, journal, "a gateway is reached");
                        return client;
                    }
                }
                Err(error) if !is_logged => {
                    is_logged = true;
                    warn!(%address, journal, %error, "a gateway can't be reached; it is tried again");
                }
                Err(_again) => {}
            }
            sleep(RECONNECT_DELAY).await;
        }
    }
}
