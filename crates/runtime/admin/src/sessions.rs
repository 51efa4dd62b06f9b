//! Finds out what the holder of a session's secret may do (ADR 0026).
//!
//! ```text
//!  command ──create EventSession──▶ API server, admission policy ──watch──▶ table
//!     └───────secret, through pods/proxy──▶ gateway ──hash──────────────────▶ │ ──first use──▶ Scope
//! ```

mod cleanup;
mod first_use;
mod table;

use std::{fmt, pin::pin, sync::Arc, time::Duration};

use futures::StreamExt as _;
use http::StatusCode;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client,
    api::ObjectMeta,
    core::DeserializeGuard,
    runtime::{
        WatchStreamExt as _,
        watcher::{Event, watcher},
    },
};
use ops::{
    admin_port::ErrorResponse,
    kube::{call, client, failure::Failure, trouble::LogThrottle, waits::WatchBackoff},
};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;

pub use self::cleanup::delete_old;
use self::table::Table;
use api::{
    EventSession, EventSessionSpec,
    decision::Identity,
    session::{Level, NAME_DIGITS},
};
use base::{Millis, time::Clock};

/// Header in which a command sends its session's secret.
pub const HEADER: &str = "zen-session";

/// Name of the `ValidatingAdmissionPolicy` that checks the user and the level of a session, and of its binding.
pub const POLICY: &str = "zen-fabric-sessions";

/// Sessions in one page of a list. Annotations may bring each to 256 KiB, and so a page to 25 MiB.
const PAGE_SIZE: u32 = 100;

/// Interval at which expired sessions are forgotten. They take about 1 KiB each until then.
const FORGET_EVERY: Duration = Duration::from_mins(1);

/// Returns the name of the session that has this secret.
#[must_use]
pub fn name_of(secret: &[u8]) -> String {
    base::text::hex_of_first(NAME_DIGITS / 2, &Sha256::digest(secret))
}

/// Who asks, and which events they may see or send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// Name of the namespace, for messages and to find objects. Only its UID says what belongs to it.
    pub namespace: String,
    pub namespace_uid: String,
    /// An Ingestor can outlive a namespace whose finalizer was removed by hand. Its earlier events stay hidden.
    pub namespace_created_at: Millis,
    pub level: Level,
    pub user: String,
    /// True if lists have all that is still in a file, such as expired events.
    pub is_for_erasure: bool,
}

impl Scope {
    /// Reads the namespace that has this name now. `None`: there is none.
    pub async fn read(
        client: &Client,
        namespace: &str,
        user: &str,
        level: Level,
    ) -> Result<Option<Self>, Failure> {
        let metadata = match call::get::<Namespace>(client, None, namespace).await {
            Err(failure) if failure.cause.is_object_missing() => return Ok(None),
            result => result?.metadata,
        };
        let Some((namespace_created_at, namespace_uid)) = created_at(&metadata).zip(metadata.uid)
        else {
            return Ok(None);
        };
        Ok(Some(Self {
            namespace: namespace.to_owned(),
            namespace_uid,
            namespace_created_at,
            level,
            user: user.to_owned(),
            is_for_erasure: false,
        }))
    }

    /// Stands for a namespace that no longer exists, for an administrator's erasure.
    #[must_use]
    pub fn of_deleted(namespace: &str, namespace_uid: String, user: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            namespace_uid,
            namespace_created_at: Millis(0),
            level: Level::Erase,
            user: user.to_owned(),
            is_for_erasure: true,
        }
    }

    /// Returns whether the events of this Ingestor belong to the namespace.
    #[must_use]
    pub fn includes(&self, ingestor: &Identity) -> bool {
        ingestor.namespace_uid == self.namespace_uid
    }

    /// Returns whether the user may learn what senders and receivers have written.
    #[must_use]
    pub fn has_payloads(&self) -> bool {
        self.level >= Level::Payloads
    }
}

fn created_at(metadata: &ObjectMeta) -> Option<Millis> {
    let at = metadata.creation_timestamp.as_ref()?;
    Some(Millis(at.0.as_millisecond()))
}

/// The sessions of all namespaces, as a gateway knows them.
pub struct Sessions {
    client: Client,
    clock: Arc<dyn Clock>,
    /// `None` until the watch has listed them.
    table: Mutex<Option<Table<Arc<Session>>>>,
}

#[derive(Debug)]
struct Session {
    spec: EventSessionSpec,
    created_at: Millis,
    /// Result of the check at its first use. A refusal is final, too.
    verdict: OnceCell<Result<Scope, first_use::Refusal>>,
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sessions").finish_non_exhaustive()
    }
}

impl Sessions {
    /// Returns a table that is empty until [`Self::watch`] runs.
    #[must_use]
    pub fn new(client: Client, clock: Arc<dyn Clock>) -> Self {
        Self {
            client,
            clock,
            table: Mutex::default(),
        }
    }

    /// Returns what the holder of `secret` may do in `namespace`. An unknown secret causes no call to the API server.
    pub async fn scope(&self, namespace: &str, secret: &[u8]) -> Result<Scope, ErrorResponse> {
        let session = self.find(namespace, &name_of(secret))?;
        let check = || first_use::check(&self.client, namespace, &session);
        let verdict = session.verdict.get_or_try_init(check).await;
        let verdict = verdict.map_err(|failure| {
            let detail = format!("the gateway cannot check the session, so try again: {failure}");
            ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail)
        })?;
        Ok(verdict.clone()?)
    }

    fn find(&self, namespace: &str, name: &str) -> Result<Arc<Session>, ErrorResponse> {
        let table = self.table.lock();
        let Some(table) = &*table else {
            let detail = "the gateway hasn't read the EventSessions yet: try again. If this lasts, its log says why";
            return Err(ErrorResponse(
                StatusCode::SERVICE_UNAVAILABLE,
                detail.to_owned(),
            ));
        };
        let session = table.get(namespace, name, self.clock.now());
        session.cloned().ok_or_else(|| {
            let detail = format!(
                "the gateway knows no such EventSession in {namespace}: it has expired, was deleted, or hasn't arrived yet. Run the command again"
            );
            ErrorResponse(StatusCode::UNAUTHORIZED, detail)
        })
    }

    /// Follows the sessions of all namespaces, for ever.
    pub async fn watch(&self) {
        let api: Api<DeserializeGuard<EventSession>> = Api::all(self.client.clone());
        let config = client::watch_config().page_size(PAGE_SIZE);
        let mut events = pin!(watcher(api, config).backoff(WatchBackoff::default()));
        let mut forgetting = tokio::time::interval(FORGET_EVERY);
        let (mut listing, mut errors) = (Table::default(), LogThrottle::default());
        loop {
            let event = tokio::select! {
                event = events.next() => event,
                _ = forgetting.tick() => {
                    if let Some(table) = &mut *self.table.lock() {
                        table.forget_expired(self.clock.now());
                    }
                    continue;
                }
            };
            match event {
                None => return,
                Some(Ok(event)) => self.apply(event, &mut listing),
                Some(Err(error)) => {
                    let now = self.clock.instant();
                    tokio::time::sleep(errors.log_interruption("EventSessions", &error, now)).await;
                }
            }
        }
    }

    /// Applies an event of the watch. A list is collected in `listing`, and replaces the table when it is complete.
    fn apply(
        &self,
        event: Event<DeserializeGuard<EventSession>>,
        listing: &mut Table<Arc<Session>>,
    ) {
        let (mut table, now) = (self.table.lock(), self.clock.now());
        // A session that can't be read has a level of a later release, and opens nothing here.
        match (event, &mut *table) {
            (Event::Init, _) => *listing = Table::default(),
            (Event::InitApply(DeserializeGuard(Ok(object))), _) => insert(listing, object, now),
            (Event::InitDone, table) => *table = Some(std::mem::take(listing)),
            (Event::Apply(DeserializeGuard(Ok(object))), Some(table)) => insert(table, object, now),
            (Event::Delete(DeserializeGuard(Ok(object))), Some(table)) => {
                let (namespace, name) = key_of(&object.metadata);
                table.remove(namespace, name);
            }
            (Event::InitApply(_) | Event::Apply(_) | Event::Delete(_), _) => {}
        }
    }
}

/// Returns the namespace and the name of an object.
fn key_of(metadata: &ObjectMeta) -> (&str, &str) {
    let (namespace, name) = (metadata.namespace.as_deref(), metadata.name.as_deref());
    (namespace.unwrap_or_default(), name.unwrap_or_default())
}

/// Adds a session, or removes one that is being deleted.
fn insert(table: &mut Table<Arc<Session>>, object: EventSession, now: Millis) {
    let EventSession { metadata, spec, .. } = object;
    let (namespace, name) = key_of(&metadata);
    let is_deleted = metadata.deletion_timestamp.is_some();
    let Some(created_at) = created_at(&metadata).filter(|_| !is_deleted) else {
        return table.remove(namespace, name);
    };
    let session = Session {
        spec,
        created_at,
        verdict: OnceCell::new(),
    };
    table.insert(namespace, name, created_at, Arc::new(session), now);
}
