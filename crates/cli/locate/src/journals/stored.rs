//! Sends requests to one stored journal, at whichever gateway serves it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::join_all;
use http::{Method, StatusCode};
use parking_lot::Mutex;

use super::Lists;
use crate::process::{Error, Transport};
use admin::journals::{NOT_SERVED, PATH};

/// Pause before a journal that has left its gateway is looked for again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Number of those pauses: 10 s, the longest that a planned move stops a journal.
const MAX_RETRIES: u32 = 20;

#[derive(Clone, Debug)]
pub struct StoredJournal {
    name: String,
    gateways: Vec<Arc<Transport>>,
    /// Index of the gateway that served it last. `None`: the gateways must be asked.
    holder: Arc<Mutex<Option<usize>>>,
}

impl StoredJournal {
    /// `lists` has the answers of `gateways`, in their order.
    pub(super) fn new(name: &str, gateways: &[Arc<Transport>], lists: &Lists) -> Self {
        Self {
            name: name.to_owned(),
            gateways: gateways.to_vec(),
            holder: Arc::new(Mutex::new(lists.holder_of(name).ok())),
        }
    }

    /// Sends a request, and follows the journal if it has moved: its cursors and ids hold at every gateway. The
    /// request is repeated only after [`NOT_SERVED`], which proves that nothing was done.
    pub async fn exchange(
        &self,
        method: Method,
        path: &str,
        json: String,
    ) -> Result<(StatusCode, Bytes), Error> {
        let path = format!("{PATH}/{}{path}", self.name);
        let mut retries = 0;
        loop {
            let why = match self.find_holder().await {
                Ok(holder) => match holder.exchange(method.clone(), &path, json.clone()).await {
                    Ok((NOT_SERVED, _)) => "it has left its gateway".to_owned(),
                    Ok(answer) => return Ok(answer),
                    Err(error) => {
                        *self.holder.lock() = None;
                        return Err(error);
                    }
                },
                // Only a move is worth waiting for. Else each request of `ui` would wait for a lost journal.
                Err(why) if retries == 0 => return Err(not_served(&why)),
                Err(why) => why,
            };
            *self.holder.lock() = None;
            if retries == MAX_RETRIES {
                return Err(not_served(&why));
            }
            retries += 1;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the gateway that serves the journal, or why none does.
    async fn find_holder(&self) -> Result<&Transport, String> {
        let known = *self.holder.lock();
        let index = if let Some(index) = known {
            index
        } else {
            let answers = join_all(self.gateways.iter().map(|it| it.list_journals())).await;
            let lists = answers.into_iter().map(Result::unwrap_or_default);
            let index = Lists(lists.collect()).holder_of(&self.name)?;
            *self.holder.lock() = Some(index);
            index
        };
        let holder = self.gateways.get(index).map(Arc::as_ref);
        holder.ok_or_else(|| "its gateway is unknown".to_owned())
    }
}

fn not_served(why: &str) -> Error {
    Error::Missing(format!(
        "it is not served: {why}. Try again in a moment; `zen-fabric check` says more"
    ))
}
