//! Tests that the time after which a commit is sent again follows the store's speed, up and down.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use base::{Millis, testing::clock::RuntimeClock};
use bytes::Bytes;
use object_store::{PutMode, UpdateVersion};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, Opts};
use tokio::time::{sleep, timeout};

use super::KEY;
use crate::{
    Bucket,
    client::Client,
    keys::Keys,
    objects::{Listed, Object, Objects, Request},
    pulse::Pulse,
};

/// Takes every write, each after the next of these times.
#[derive(Default)]
struct Delays(Mutex<VecDeque<Duration>>);

impl Objects for Delays {
    fn put(&self, _: &str, _: Bytes, _: PutMode) -> Request<'_, Option<UpdateVersion>> {
        let delay = self.0.lock().pop_front().unwrap();
        Box::pin(async move {
            sleep(delay).await;
            Ok(Some(UpdateVersion {
                e_tag: None,
                version: None,
            }))
        })
    }

    fn get(&self, _: &str) -> Request<'_, Option<Object>> {
        panic!("no write is refused")
    }

    fn list(&self, _: &str) -> Request<'_, Vec<Listed>> {
        panic!("a commit lists nothing")
    }

    fn delete(&self, _: &[String]) -> Request<'_, ()> {
        panic!("a commit deletes nothing")
    }

    fn keeps_versions(&self) -> bool {
        false
    }
}

struct Writer {
    delays: Arc<Delays>,
    client: Client,
}

impl Writer {
    fn new() -> Self {
        let (delays, keys) = (Arc::<Delays>::default(), Keys::parse(KEY).unwrap());
        let bucket = Bucket::of("s3://test/fleet", Arc::<Delays>::clone(&delays), keys);
        let pulse = Pulse::new(Arc::new(RuntimeClock::at(Millis(0))));
        let options = Opts::new("requests", "Requests to the store.");
        let requests = IntCounterVec::new(options, &["operation", "result"]).unwrap();
        let client = Client::new(&bucket, pulse, requests);
        Self { delays, client }
    }

    /// Returns the number of attempts, of which the first takes `first`, and each other one `later`.
    async fn commit(&self, first: Duration, later: Duration) -> usize {
        let delays = [first, later, later];
        *self.delays.0.lock() = delays.into();
        let bytes = Bytes::from_static(b"changes");
        self.client.create_commit("commit", bytes, || {}).await;
        delays.len() - self.delays.0.lock().len()
    }
}

#[tokio::test(start_paused = true)]
async fn after_eight_commits_only_one_that_is_slow_for_this_store_is_repeated() {
    for earlier in [10, 110, 900, 1_500].map(Duration::from_millis) {
        for usual in [10, 110, 900].map(Duration::from_millis) {
            let writer = Writer::new();
            for (time, count) in [(earlier, 15), (usual, 8)] {
                for _ in 0..count {
                    writer.commit(time, time).await;
                }
            }
            let case = format!("{earlier:?}, then {usual:?}");
            assert_eq!(writer.commit(usual, usual).await, 1, "{case}");
            let hanging = writer.commit(Duration::from_mins(1), usual);
            let limit = usual * 4 + Duration::from_millis(100);
            assert_eq!(timeout(limit, hanging).await, Ok(2), "{case}");
        }
    }
}
