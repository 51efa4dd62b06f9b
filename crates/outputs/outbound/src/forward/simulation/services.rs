//! Responds to the gateways' requests in place of the network.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{Mistake, cluster::DestinationName, ledger::Ledger};
use crate::testing::{Receivers, set_receivers};

/// Carries a copy's number in the ledger.
pub(super) const NUMBER_HEADER: &str = "copy-number";

pub(super) const RESPONSE_TIME: Duration = Duration::from_millis(20);

/// A service never responds at this URL.
pub(super) const HANGING_URL: &str = "https://service.test/hangs";

pub(super) fn number_of(request: &Request<Full<Bytes>>) -> usize {
    let number = request.headers()[NUMBER_HEADER].to_str().unwrap();
    number.parse().unwrap()
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Behaviour {
    /// Accepts all events but the poisonous ones.
    #[default]
    Healthy,
    Slow,
    Responds(u16),
    RefusesConnections,
    Hangs,
}

pub(super) struct Services {
    ledger: Arc<Ledger>,
    behaviours: Mutex<BTreeMap<DestinationName, Behaviour>>,
    /// The indices of the ledger's requests that went to [`HANGING_URL`].
    pub(super) hanging_requests: Mutex<Vec<usize>>,
}

impl Receivers for Services {
    fn respond(
        &self,
        request: Request<Full<Bytes>>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Response<Bytes>, fetch::Error>> {
        Box::pin(self.behave(request, timeout))
    }
}

impl Services {
    pub(super) fn start(ledger: Arc<Ledger>) -> Arc<Self> {
        let services = Arc::new(Self {
            ledger,
            behaviours: Mutex::default(),
            hanging_requests: Mutex::default(),
        });
        set_receivers(Arc::<Self>::downgrade(&services));
        services
    }

    pub(super) fn set(&self, destination: DestinationName, behaviour: Behaviour) {
        self.behaviours.lock().insert(destination, behaviour);
    }

    async fn behave(
        &self,
        request: Request<Full<Bytes>>,
        timeout: Duration,
    ) -> Result<Response<Bytes>, fetch::Error> {
        let number = number_of(&request);
        let (event, _open) = self.ledger.begin_request(number);
        let mut behaviour = *self.behaviours.lock().entry(event.destination).or_default();
        if request.uri() == HANGING_URL {
            behaviour = Behaviour::Hangs;
            let index = self.ledger.requests.lock().len() - 1;
            self.hanging_requests.lock().push(index);
        }
        let host = "service.test".to_owned();
        sleep(RESPONSE_TIME).await;
        let status = match behaviour {
            Behaviour::Healthy => event.poison.unwrap_or(204),
            Behaviour::Slow => {
                sleep(timeout / 4).await;
                204
            }
            Behaviour::Responds(status) => status,
            Behaviour::RefusesConnections
                if Mistake::FailedConnectionsDoubleTheWait.is_planted() =>
            {
                500
            }
            Behaviour::RefusesConnections => {
                let source = io::ErrorKind::ConnectionRefused.into();
                return Err(fetch::Error::Connect { host, source });
            }
            Behaviour::Hangs => {
                sleep(timeout - RESPONSE_TIME).await;
                return Err(fetch::Error::Timeout {
                    host,
                    time: timeout,
                });
            }
        };
        if status == 204 {
            self.ledger.note_delivery(number);
        }
        Ok(Response::builder()
            .status(status)
            .body(number.to_string().into())
            .unwrap())
    }
}
