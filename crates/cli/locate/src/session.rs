//! Proves to gateways what the user may do in a namespace, by an `EventSession` there (ADR 0026).

use std::time::Duration;

use kube::{Client, Resource as _};
use rand::{TryRng as _, rngs::SysRng};
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::{Value, json};

use admin::sessions;
use api::{EventSession, EventSessionSpec, GROUP, session::Level};
use base::{
    Millis,
    time::{Clock as _, SystemClock},
};
use command::{cluster::create, user::own_name};
use ops::kube::failure::Failure;

/// Age at which a session is replaced, a minute before gateways refuse it.
const RENEW_AFTER: Duration = Duration::from_mins(4);

/// Backup tools can't restore a session, since the admission policy refuses another user's name.
const NO_BACKUP_LABEL: &str = "velero.io/exclude-from-backup";

/// The levels that a command can work with.
#[derive(Clone, Copy, Debug)]
pub struct Levels {
    /// Below it, the command can do nothing.
    pub needed: Level,
    /// Above it, the command would show no more.
    pub wanted: Level,
}

impl Levels {
    /// For a command that shows more with payloads, and works without.
    pub const LISTING: Self = Self {
        needed: Level::Events,
        wanted: Level::Payloads,
    };

    pub const fn exactly(level: Level) -> Self {
        Self {
            needed: level,
            wanted: level,
        }
    }
}

/// Reason why there is no session.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{}", missing_right(user, namespace, *level))]
    MissingRight {
        user: String,
        namespace: String,
        level: Level,
    },
    #[error("{user} may not create eventsessions in the namespace {namespace}: {}", ask_for_role(*needed))]
    MayNotCreate {
        user: String,
        namespace: String,
        needed: Level,
    },
    #[error("there is no namespace {0}: check --namespace")]
    NoNamespace(String),
    #[error("cannot open an EventSession")]
    Call(#[from] Failure),
    #[error("cannot make the secret of an EventSession: {0}")]
    Random(String),
}

/// Says which right a user lacks for a level above `events`, and how to get it.
pub fn missing_right(user: &str, namespace: &str, level: Level) -> String {
    let advice = ask_for_role(level);
    format!("{user} may not use ingestors/{level} in the namespace {namespace}: {advice}")
}

fn ask_for_role(level: Level) -> String {
    let granter = if level == Level::Erase {
        "an administrator of the cluster"
    } else {
        "its admin"
    };
    format!("ask {granter} for a RoleBinding to the ClusterRole zen-fabric-{level}")
}

/// The sessions of one command, one after the other.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Session {
    pub client: Client,
    pub namespace: String,
    pub spec: EventSessionSpec,
    /// The lowest level with which the command works.
    needed: Level,
    current: tokio::sync::Mutex<Option<Secret>>,
}

#[derive(Clone, Debug)]
pub struct Secret {
    pub text: SecretString,
    /// By the wall clock, which goes on while a laptop sleeps.
    created_at: Millis,
}

impl Secret {
    pub fn age(&self) -> Duration {
        SystemClock.now().since(self.created_at)
    }
}

impl Session {
    /// Asks the API server who the user is, and chooses the highest of `levels` that it allows. Creates nothing yet.
    pub async fn prepare(client: Client, namespace: &str, levels: Levels) -> Result<Self, Error> {
        let allows = async |level| {
            let is_wanted = level <= levels.wanted;
            Ok(is_wanted && may_use(&client, namespace, level).await?)
        };
        let (user, has_payloads, has_resend, has_erase) = tokio::try_join!(
            own_name(&client),
            allows(Level::Payloads),
            allows(Level::Resend),
            allows(Level::Erase)
        )?;
        let level = match (has_payloads, has_resend) {
            (true, _) if has_erase => Level::Erase,
            (true, true) => Level::Resend,
            (true, false) => Level::Payloads,
            (false, _) => Level::Events,
        };
        let namespace = namespace.to_owned();
        if level < levels.needed {
            return Err(Error::MissingRight {
                user,
                namespace,
                // Who may resend lacks only the payloads.
                level: if has_resend && !has_payloads {
                    Level::Payloads
                } else {
                    levels.needed
                },
            });
        }
        Ok(Self {
            client,
            namespace,
            spec: EventSessionSpec::new(user, level),
            needed: levels.needed,
            current: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the secret of a session that is valid for another minute, and creates one if there is none.
    pub async fn secret(&self) -> Result<Secret, Error> {
        let mut current = self.current.lock().await;
        if let Some(secret) = current.as_ref().filter(|it| it.age() < RENEW_AFTER) {
            return Ok(secret.clone());
        }
        Ok(current.insert(self.create().await?).clone())
    }

    /// Makes the next request create a session, unless another has already replaced the one with this secret.
    pub(crate) async fn discard(&self, refused: &Secret) {
        let mut current = self.current.lock().await;
        current.take_if(|it| it.text.expose_secret() == refused.text.expose_secret());
    }

    async fn create(&self) -> Result<Secret, Error> {
        let mut random = [0_u8; 32];
        let filled = SysRng.try_fill_bytes(&mut random);
        filled.map_err(|error| Error::Random(error.to_string()))?;
        let text = SecretString::from(base::text::hex(&random));
        let name = sessions::name_of(text.expose_secret().as_bytes());
        let mut session = EventSession::new(&name, self.spec.clone());
        session.metadata.labels = Some([(NO_BACKUP_LABEL.to_owned(), "true".to_owned())].into());
        let namespace = self.namespace.clone();
        let uri = EventSession::url_path(&(), Some(&namespace));
        let object = format!("EventSession in {namespace}");
        match create(&self.client, object, uri, &json!(session)).await {
            Ok(_) => Ok(Secret {
                text,
                created_at: SystemClock.now(),
            }),
            Err(failure) if failure.cause.is_object_missing() => Err(Error::NoNamespace(namespace)),
            // These are RBAC's words. Those of a quota or a policy are passed on.
            Err(failure) if failure.to_string().contains("cannot create resource") => {
                Err(Error::MayNotCreate {
                    user: self.spec.user.clone(),
                    namespace,
                    needed: self.needed,
                })
            }
            Err(failure) => Err(failure.into()),
        }
    }
}

/// Returns whether the user may `use` the subresource of Ingestors that has the level's name.
async fn may_use(client: &Client, namespace: &str, level: Level) -> Result<bool, Failure> {
    let attributes = json!({
        "namespace": namespace, "verb": "use", "group": GROUP, "resource": "ingestors", "subresource": level,
    });
    is_allowed(client, attributes).await
}

/// Returns whether the user may do what these `resourceAttributes` describe.
pub async fn is_allowed(client: &Client, attributes: Value) -> Result<bool, Failure> {
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
        "spec": { "resourceAttributes": attributes },
    });
    let uri = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews".to_owned();
    let review = create(client, "SelfSubjectAccessReview".to_owned(), uri, &review).await?;
    Ok(review.pointer("/status/allowed") == Some(&Value::Bool(true)))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    #[tokio::test]
    async fn a_session_is_replaced_after_four_minutes() {
        let created = Arc::<Mutex<Vec<Value>>>::default();
        let log = Arc::clone(&created);
        let server = tower::service_fn(move |request: Request<Body>| {
            let log = Arc::clone(&log);
            async move {
                let body = request.into_body().collect_bytes().await.unwrap();
                log.lock()
                    .unwrap()
                    .push(serde_json::from_slice(&body).unwrap());
                Response::builder().body(Body::from(body))
            }
        });
        let session = Session {
            client: Client::new(server, "default"),
            namespace: "shop".to_owned(),
            spec: EventSessionSpec::new("ann".to_owned(), Level::Events),
            needed: Level::Events,
            current: tokio::sync::Mutex::default(),
        };
        let secret = async || {
            session
                .secret()
                .await
                .unwrap()
                .text
                .expose_secret()
                .to_owned()
        };
        let first = secret().await;
        assert_eq!((first.len(), &secret().await), (64, &first));
        session.current.lock().await.as_mut().unwrap().created_at.0 -= 240_000;
        assert_ne!(secret().await, first);

        let created = created.lock().unwrap();
        assert_eq!(created.len(), 2);
        let metadata = &created[0]["metadata"];
        assert_eq!(metadata["name"], sessions::name_of(first.as_bytes()));
        assert_eq!(metadata["labels"][NO_BACKUP_LABEL], "true");
        assert!(!created[0].to_string().contains(&first));
    }

    #[tokio::test]
    async fn refused_session_names_the_role_that_the_command_needs() {
        let server = tower::service_fn(|_: Request<Body>| async {
            let status = kube::core::Status::failure("ann cannot create resource", "Forbidden");
            let body = serde_json::to_vec(&status.with_code(403)).unwrap();
            Response::builder().status(403).body(Body::from(body))
        });
        for needed in [Level::Events, Level::Payloads, Level::Resend] {
            let session = Session {
                client: Client::new(server, "default"),
                namespace: "shop".to_owned(),
                spec: EventSessionSpec::new("ann".to_owned(), Level::Resend),
                needed,
                current: tokio::sync::Mutex::default(),
            };
            let message = session.secret().await.err().unwrap().to_string();
            assert!(
                message.ends_with(&format!("zen-fabric-{needed}")),
                "{message}"
            );
        }
    }
}
