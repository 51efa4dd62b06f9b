//! Follows the gateways as they come and go, for a server that asks them again and again.
//!
//! ```text
//!  request ─▶ the last sighting, if it is younger than 5 s
//!          └▶ a lookup: session, Pods, survey ─▶ its sighting, or the last one if it is slow
//! ```
//!
//! Nothing is looked up while nobody asks.

#[cfg(test)]
mod tests;

use std::{
    collections::HashMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use crate::{
    journals::{Gateways, Journals, LOCAL, Silent, Survey},
    process::Transport,
    session::{self, Levels, Session},
    teams_port::{self, NoPort},
};
use api::session::Level;
use base::{tasks::Tasks, time::Clock};
use command::Failure;
use wire::FleetNames;

/// Time for which a sighting is used, from the start of its lookup.
pub const INTERVAL: Duration = Duration::from_secs(5);

/// Longest wait for a lookup if there is an earlier one. It is a little more than a silent gateway costs.
const PATIENCE: Duration = Duration::from_millis(2_750);

/// Age up to which a sighting stands in for a slow lookup.
const MAX_AGE: Duration = Duration::from_secs(30);

/// Longest time for a lookup. Behind a lost connection, it would otherwise keep the next from finding a new one.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which the user's level is reviewed.
const REVIEW_EVERY: Duration = Duration::from_secs(30);

/// Time after which a namespace that nobody asks for is forgotten. Its session has then expired.
const FORGET_AFTER: Duration = Duration::from_mins(5);

/// A page shows what it may, and erases nothing.
const LEVELS: Levels = Levels {
    needed: Level::Events,
    wanted: Level::Resend,
};

/// How the gateways are reached.
#[derive(Clone)]
pub enum GatewayAccess {
    /// All gateways of a fleet, at their port for teams, with the rights of `api`.
    TeamsPorts {
        api: kube::Client,
        fleet: FleetNames,
    },
    /// One gateway, with a token.
    AdminPort(Arc<Transport>),
    /// None, for this reason.
    Closed(String),
}

impl fmt::Debug for GatewayAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TeamsPorts { .. } => f.write_str("TeamsPorts"),
            Self::AdminPort(_) => f.write_str("AdminPort"),
            Self::Closed(_) => f.write_str("Closed"),
        }
    }
}

/// The journals that one lookup has found for a namespace.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Sighting {
    pub journals: Journals,
    pub level: Level,
    /// The gateways' names, in the order of `survey`.
    pub gateways: Vec<String>,
    pub survey: Survey,
}

/// Reason why no gateway can be asked.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The user lacks a right, or the gateways have no port for teams.
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    NoNamespace(String),
    #[error("{0}")]
    Unreachable(String),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        use session::Error::{Call, MayNotCreate, MissingRight, NoNamespace, Random};
        let why = failure.in_one_line();
        match failure.find() {
            Some(MissingRight { .. } | MayNotCreate { .. }) => Self::Forbidden(why),
            Some(Call(call)) if call.cause.code() == Some(403) => Self::Forbidden(why),
            Some(NoNamespace(_)) => Self::NoNamespace(why),
            None if failure.find::<NoPort>().is_some() => Self::Forbidden(why),
            Some(Call(_) | Random(_)) | None => Self::Unreachable(why),
        }
    }
}

type Outcome = Result<Arc<Sighting>, Error>;

/// One user's view of the gateways.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Follower {
    access: GatewayAccess,
    clock: Arc<dyn Clock>,
    tasks: Tasks,
    namespaces: Mutex<HashMap<String, Followed>>,
}

/// The lookups for one namespace.
struct Followed {
    session: Arc<KeptSession>,
    latest: Lookup,
    previous: Option<Lookup>,
}

#[derive(Clone)]
struct Lookup {
    started_at: Instant,
    /// `None` while it runs.
    outcome: watch::Receiver<Option<Outcome>>,
}

/// A session, and when its level was reviewed. It outlives an outage of the API server, since gateways may be slow to
/// learn of a new one afterwards.
#[derive(Default)]
struct KeptSession(Mutex<Option<(Arc<Session>, Instant)>>);

impl Follower {
    #[must_use]
    pub fn new(access: GatewayAccess, clock: Arc<dyn Clock>, tasks: Tasks) -> Self {
        Self {
            access,
            clock,
            tasks,
            namespaces: Mutex::default(),
        }
    }

    /// Returns the journals of a namespace. The first call opens a session there.
    pub async fn current(&self, namespace: &str) -> Outcome {
        let (latest, stand_in) = self.lookups(namespace);
        match stand_in {
            Some(earlier) => timeout(PATIENCE, latest.end()).await.unwrap_or(earlier),
            None => latest.end().await,
        }
    }

    /// Starts a lookup if one is due. Returns the latest, and the outcome of a recent one before it.
    fn lookups(&self, namespace: &str) -> (Lookup, Option<Outcome>) {
        let now = self.clock.instant();
        let age = |lookup: &Lookup| now.saturating_duration_since(lookup.started_at);
        let mut namespaces = self.namespaces.lock();
        namespaces.retain(|_, it| age(&it.latest) < FORGET_AFTER);
        let followed = namespaces.entry(namespace.to_owned()).or_insert_with(|| {
            let session = Arc::default();
            Followed {
                latest: self.start_lookup(namespace, &session, now),
                previous: None,
                session,
            }
        });
        if age(&followed.latest) >= INTERVAL && !followed.latest.is_running() {
            let next = self.start_lookup(namespace, &followed.session, now);
            followed.previous = Some(std::mem::replace(&mut followed.latest, next));
        }
        let recent = followed.previous.as_ref().filter(|it| age(it) < MAX_AGE);
        let stand_in = recent.and_then(|it| it.outcome.borrow().clone());
        (followed.latest.clone(), stand_in)
    }

    fn start_lookup(&self, namespace: &str, session: &Arc<KeptSession>, now: Instant) -> Lookup {
        let (sender, outcome) = watch::channel(None);
        let (access, namespace) = (self.access.clone(), namespace.to_owned());
        let session = Arc::clone(session);
        self.tasks.spawn_contained("gateway-lookup", async move {
            let looking = Box::pin(look_up(access, &namespace, &session, now));
            let outcome = timeout(LOOKUP_TIMEOUT, looking).await.unwrap_or_else(|_| {
                Err(format!("cannot find the gateways: no answer within {LOOKUP_TIMEOUT:?}").into())
            });
            sender.send_replace(Some(outcome.map(Arc::new).map_err(Error::from)));
        });
        Lookup {
            started_at: now,
            outcome,
        }
    }
}

impl Lookup {
    /// The channel closes when the task ends, however it does.
    fn is_running(&self) -> bool {
        self.outcome.has_changed().is_ok()
    }

    async fn end(mut self) -> Outcome {
        let ended = self.outcome.wait_for(Option::is_some).await;
        ended.ok().and_then(|it| it.clone()).unwrap_or_else(|| {
            let why = "the lookup of the gateways has failed: the server's log says why";
            Err(Error::Unreachable(why.to_owned()))
        })
    }
}

impl KeptSession {
    /// Returns an open session at the level that the user has now.
    async fn open(
        &self,
        api: &kube::Client,
        namespace: &str,
        now: Instant,
    ) -> Result<Arc<Session>, session::Error> {
        let kept = self.0.lock().clone();
        let session = match kept {
            Some((session, reviewed_at)) if now < reviewed_at + REVIEW_EVERY => session,
            kept => {
                let fresh = Session::prepare(api.clone(), namespace, LEVELS).await?;
                let kept = kept.map(|(session, _)| session);
                let same = kept.filter(|it| it.spec.level == fresh.spec.level);
                let session = same.unwrap_or_else(|| Arc::new(fresh));
                *self.0.lock() = Some((Arc::clone(&session), now));
                session
            }
        };
        session.secret().await?;
        Ok(session)
    }
}

async fn look_up(
    access: GatewayAccess,
    namespace: &str,
    session: &KeptSession,
    now: Instant,
) -> Result<Sighting, Failure> {
    let (transports, api, level) = match access {
        GatewayAccess::Closed(why) => return Err(why.into()),
        GatewayAccess::AdminPort(transport) => {
            transport.refresh().await;
            (vec![transport], None, LEVELS.wanted)
        }
        GatewayAccess::TeamsPorts { api, fleet } => {
            let pods = teams_port::read_gateways(&api, &fleet).await?;
            let session = session.open(&api, namespace, now).await?;
            let ports = teams_port::followed(pods, &fleet, &session);
            let transports = ports.map(Transport::Teams).map(Arc::new).collect();
            (transports, Some(api), session.spec.level)
        }
    };
    let gateways = Gateways {
        transports,
        namespace: Some(namespace.to_owned()),
        api,
    };
    let survey = gateways.survey().await;
    let journals = gateways.journals(survey.clone(), Silent::Fails).await;
    let names = gateways
        .transports
        .iter()
        .map(|it| it.pod().unwrap_or(LOCAL));
    Ok(Sighting {
        journals,
        level,
        gateways: names.map(str::to_owned).collect(),
        survey,
    })
}
