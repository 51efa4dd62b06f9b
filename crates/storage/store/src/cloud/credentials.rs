//! Renews credentials in a task of their own, so that no request waits for a token service.
//!
//! The library's providers renew during the last four or five minutes of a credential, and fail if that does. Here the
//! last credentials serve until a renewal succeeds, or the store rejects them.

use std::{convert::Infallible, fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use base::backoff::doubled;
use futures::{FutureExt as _, future::BoxFuture};
use object_store::CredentialProvider;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::failure::{Cause, Failure};

/// Interval at which the provider is asked. It makes a request only if its credentials expire soon.
const ASK_EVERY: Duration = Duration::from_secs(10);

/// Pause after a first failure. It is doubled up to [`ASK_EVERY`].
const FIRST_PAUSE: Duration = Duration::from_millis(500);

const TIMEOUT: Duration = Duration::from_secs(15);

/// Time for which a request waits for the first credentials. It ends before the request's own timeout, which would
/// blame the store.
const FIRST_WAIT: Duration = Duration::from_millis(800);

/// Where credentials come from, in the words of messages.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(super) name: &'static str,
    pub(super) remedy: &'static str,
    /// Name and value of the variable with the path of a token, which each renewal reads.
    pub(super) token_file: Option<(&'static str, String)>,
}

impl Source {
    pub(super) const VARIABLES: Self = Self::new("the variables", "Check them");

    pub(super) const fn new(name: &'static str, remedy: &'static str) -> Self {
        Self {
            name,
            remedy,
            token_file: None,
        }
    }

    async fn explain(&self, cause: Cause) -> String {
        let Self { name, remedy, .. } = self;
        if let Some((variable, path)) = &self.token_file
            && let Err(error) = tokio::fs::read(path).await
        {
            return format!(
                "no credentials from {name}: the file that {variable} names can't be read: {error}. Check the Pod's volumes, and restart it after you have changed its ServiceAccount"
            );
        }
        match cause {
            Cause::Response(response) => {
                format!("no credentials from {name}, which has refused ({response}). {remedy}")
            }
            Cause::Tls(why) => format!("no credentials from {name}: {why}"),
            Cause::Unreachable(why) => format!(
                "no credentials from {name}, which can't be reached ({why}). {remedy}. If that is right, check that network policies admit it"
            ),
            Cause::Unsendable | Cause::Other => format!("no credentials from {name}. {remedy}"),
        }
    }
}

pub(crate) trait Renewal: Send + Sync + 'static {
    fn run(&self) -> BoxFuture<'_, Infallible>;
    /// Returns why the last renewal has failed, if older credentials still serve.
    fn problem(&self) -> Option<String>;
}

pub(super) struct RenewedCredentials<T> {
    provider: Arc<dyn CredentialProvider<Credential = T>>,
    source: Source,
    latest: watch::Sender<Latest<T>>,
}

struct Latest<T> {
    credentials: Option<Arc<T>>,
    problem: Option<String>,
}

impl<T> fmt::Debug for RenewedCredentials<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.source.name)
    }
}

impl<T: Send + Sync + 'static> RenewedCredentials<T> {
    pub(super) fn new(
        provider: Arc<dyn CredentialProvider<Credential = T>>,
        source: Source,
    ) -> Arc<Self> {
        let latest = watch::Sender::new(Latest {
            credentials: None,
            problem: None,
        });
        Arc::new(Self {
            provider,
            source,
            latest,
        })
    }

    /// Returns whether the provider has given credentials.
    async fn renew(&self) -> bool {
        let cause = match timeout(TIMEOUT, self.provider.get_credential()).await {
            Ok(Ok(credentials)) => {
                let previous = self.latest.send_replace(Latest {
                    credentials: Some(credentials),
                    problem: None,
                });
                if previous.problem.is_some() {
                    info!(source = self.source.name, "has credentials for the store");
                }
                return true;
            }
            Ok(Err(error)) => Cause::of(&error),
            Err(_) => Cause::Unreachable(format!("no response within {TIMEOUT:?}")),
        };
        let problem = self.source.explain(cause).await;
        self.latest.send_modify(|latest| {
            if latest.problem.as_ref() != Some(&problem) {
                warn!(problem, "can't get new credentials for the store");
            }
            latest.problem = Some(problem);
        });
        false
    }
}

impl<T: Send + Sync + 'static> Renewal for RenewedCredentials<T> {
    fn run(&self) -> BoxFuture<'_, Infallible> {
        async {
            loop {
                let mut failures = 0_u32;
                while !self.renew().await {
                    sleep(doubled(FIRST_PAUSE, failures, ASK_EVERY)).await;
                    failures = failures.saturating_add(1);
                }
                sleep(ASK_EVERY).await;
            }
        }
        .boxed()
    }

    fn problem(&self) -> Option<String> {
        let latest = self.latest.borrow();
        latest
            .problem
            .clone()
            .filter(|_| latest.credentials.is_some())
    }
}

#[async_trait]
impl<T: Send + Sync + 'static> CredentialProvider for RenewedCredentials<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut latest = self.latest.subscribe();
        let has_outcome = latest.wait_for(|it| it.credentials.is_some() || it.problem.is_some());
        timeout(FIRST_WAIT, has_outcome.map(drop)).await.ok();
        let latest = latest.borrow();
        latest.credentials.clone().ok_or_else(|| {
            let name = self.source.name;
            let waiting = || format!("no credentials from {name} yet, which is slow to answer");
            let failure = Failure::Passing(latest.problem.clone().unwrap_or_else(waiting));
            object_store::Error::Generic {
                store: "credentials",
                source: Box::new(failure),
            }
        })
    }
}
