//! Tells a replica's engine to read the journals that appear at gateways, and to stop reading those that leave.

use std::sync::Arc;

use super::Replica;
use engine::start::JournalRole;
use peer::Credentials;
use remote::{client::Remote, contacts::Contacts, resolve};

impl Replica {
    /// Follows the gateways that these entries (`host:port`) name.
    pub(super) fn follow_gateways(
        &self,
        entries: Vec<String>,
        credentials: Arc<Credentials>,
    ) -> Arc<Contacts> {
        let network = Arc::new(resolve::Peers::new(credentials));
        let contacts = Arc::<Contacts>::default();
        let mut changes = resolve::follow(entries, network, Arc::clone(&contacts), &self.tasks);
        let engine = self.engine.clone();
        engine.set_contacts(Arc::clone(&contacts));
        self.tasks.spawn("replica: logs", async move {
            while let Some(change) = changes.recv().await {
                match change.client {
                    Some(client) => {
                        let source = Arc::<Remote>::clone(&client);
                        engine.attach_as(source, move || role_of(&client));
                    }
                    None => engine.detach(change.log),
                }
            }
        });
        contacts
    }
}

fn role_of(client: &Remote) -> JournalRole {
    match client.is_accepting() {
        None if client.is_idle() => JournalRole::LeftEmpty,
        None => JournalRole::Only,
        Some(is_accepting) if client.is_stored() => JournalRole::Stored {
            is_accepting,
            is_withdrawn: client.is_withdrawn(),
        },
        Some(is_accepting) => JournalRole::Local {
            is_accepting,
            is_idle: client.is_idle(),
        },
    }
}
