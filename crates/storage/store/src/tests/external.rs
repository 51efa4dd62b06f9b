//! Tests how a gateway of another cluster watches and takes a fleet's journals, and lends that gateway to the simulation.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::timeout;

use super::{
    KEY, OTHER_KEY,
    fleet::{Fleet, Gateway, MemoryCaches, settings},
    scenes::{empty, fleet_of},
};
use crate::{
    Bucket, ExternalState, ExternalStore, Location, cache::Caches, cloud::variables::Variables,
    head::Phase,
};

/// A gateway of another cluster, with the same name as one of the fleet's.
#[derive(Clone)]
pub(super) struct Rescuer {
    pub(super) gateway: Arc<Gateway>,
    store: Arc<ExternalStore>,
    caches: Arc<MemoryCaches>,
    pub(super) outcome: Arc<Mutex<Option<Outcome>>>,
}

/// How a recovery has ended: with the sentences about journals that were left out, or early.
type Outcome = Result<Vec<String>, String>;

impl Rescuer {
    /// Its own key is one that the fleet doesn't have.
    pub(super) fn start(fleet: &Fleet, cluster: &str) -> Self {
        Self::with_keys(fleet, cluster, &format!("{OTHER_KEY}\n{KEY}"))
    }

    fn with_keys(fleet: &Fleet, cluster: &str, keys: &str) -> Self {
        let (gateway, caches) = (fleet.new_gateway(), Arc::new(empty()));
        let bucket = gateway.link.bucket(keys);
        let mut own = settings("g0", bucket.clone());
        own.cluster = cluster.to_owned();
        let surroundings = (Arc::clone(&caches) as Arc<dyn Caches>, fleet.sizes);
        let clock = Arc::clone(&fleet.store.clock);
        let store = ExternalStore::start_in(surroundings, bucket, &own, clock, &gateway.tasks);
        Self {
            store: store.unwrap(),
            gateway,
            caches,
            outcome: Arc::default(),
        }
    }

    pub(super) async fn recover(&self, hold_for: Duration) -> Result<Vec<String>, String> {
        let stopped = self.store.wait_until_stopped().await?;
        let host = Arc::new(Arc::clone(&self.gateway));
        let mut takeover = self.store.prepare_takeover(stopped, host);
        let outcome = match takeover.open_all().await {
            Ok(()) => match timeout(hold_for, takeover.wait_for_loss()).await {
                Ok(loss) => Err(loss),
                Err(_) => Ok(takeover.left_out().to_vec()),
            },
            Err(why) => Err(why),
        };
        takeover.release().await;
        outcome
    }

    pub(super) fn recover_in_background(&self, hold_for: Duration) {
        let rescuer = self.clone();
        self.gateway.spawn(async move {
            let outcome = Box::pin(rescuer.recover(hold_for)).await;
            *rescuer.outcome.lock() = Some(outcome);
        });
    }

    fn state(&self) -> Option<ExternalState> {
        Some(self.store.status()?.state)
    }

    fn problem(&self) -> String {
        self.store.status().unwrap().problem.unwrap()
    }
}

const A_MOMENT: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn watching_changes_no_head_and_tells_a_live_fleet_from_a_stopped_one() {
    let (fleet, pods) = fleet_of(["g0", "g1"]).await;
    let rescuer = Rescuer::start(&fleet, "us");
    assert_eq!(rescuer.state(), None);
    fleet.run_for(10).await.unwrap();
    assert_eq!(rescuer.state(), Some(ExternalState::Live));
    let refusal = rescuer.recover(A_MOMENT).await.unwrap_err();
    assert!(refusal.contains("its gateway pod-g"), "{refusal}");
    pods.iter().for_each(|pod| pod.kill());
    fleet.run_for(70).await.unwrap();
    let status = rescuer.store.status().unwrap();
    assert_eq!((status.state, status.waiting), (ExternalState::Stopped, 14));
    assert_eq!(fleet.takeovers(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_store_is_unusable_without_heads_keys_or_the_permission_to_write() {
    let fleet = Fleet::new(1);
    let rescuer = Rescuer::start(&fleet, "us");
    fleet.run_for(5).await.unwrap();
    assert!(rescuer.problem().contains("has no journals"));

    let (fleet, [pod]) = fleet_of(["g0"]).await;
    pod.kill();
    fleet.store.weather.lock().is_full = true;
    let (without_key, read_only) = (
        Rescuer::with_keys(&fleet, "us", OTHER_KEY),
        Rescuer::start(&fleet, "us"),
    );
    fleet.run_for(15).await.unwrap();
    assert!(
        without_key
            .problem()
            .contains("append the other cluster's keys")
    );
    let problem = read_only.problem();
    assert!(problem.contains("cannot put"), "{problem}");
    assert!(problem.contains("/probe/…: "), "{problem}");
    assert!(read_only.recover(A_MOMENT).await.is_err());
    assert_eq!(fleet.takeovers(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_releases_the_heads_with_their_cluster_and_deletes_its_caches() {
    let (fleet, pods) = fleet_of(["g0", "g1"]).await;
    pods.iter().for_each(|pod| pod.kill());
    let rescuer = Rescuer::start(&fleet, "us");
    assert_eq!(rescuer.recover(A_MOMENT).await, Ok(Vec::new()));
    for head in ["g0", "g1"].map(|it| fleet.store.head(it)) {
        assert_eq!(
            (head.phase, head.epoch, head.key_ids.len()),
            (Phase::Released, 2, 1)
        );
        assert_eq!(
            (&*head.cluster, &*head.holder),
            ("cluster-1", "recovery-us-pod-g0")
        );
    }
    assert!(rescuer.caches.folders().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn of_two_recoveries_one_gets_the_journals_and_the_other_names_it() {
    for delay in [0, 5, 12] {
        let (fleet, pods) = fleet_of(["g0", "g1"]).await;
        pods.iter().for_each(|pod| pod.kill());
        let rescuers = ["us", "ap"].map(|cluster| Rescuer::start(&fleet, cluster));
        for rescuer in &rescuers {
            rescuer.recover_in_background(Duration::from_secs(30));
            fleet.run_for(delay).await.unwrap();
        }
        fleet.run_for(60).await.unwrap();
        let mut outcomes = rescuers.map(|it| it.outcome.lock().clone().unwrap());
        outcomes.sort();
        let [Ok(_), Err(refusal)] = &outcomes else {
            panic!("{outcomes:?}");
        };
        assert!(refusal.contains("another recovery holds"), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_journal_is_left_out() {
    let (fleet, pods) = fleet_of(["g0", "g1"]).await;
    pods.iter().for_each(|pod| pod.kill());
    let (mut lost, id) = (
        fleet.store.names_with("/checkpoint-"),
        fleet.store.head("g0").id,
    );
    lost.retain(|name| name.contains(&id));
    fleet.store.remove(&lost);
    let rescuer = Rescuer::start(&fleet, "us");
    let left_out = rescuer.recover(A_MOMENT).await.unwrap();
    assert!(
        matches!(&left_out[..], [it] if it.starts_with("journal g0 is left out")),
        "{left_out:?}"
    );
    assert!(rescuer.gateway.journals.lock().keys().eq(["g1"]));
}

#[tokio::test]
async fn an_external_url_may_name_its_region_and_endpoint_and_the_own_store_is_left_out() {
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(keys.path(), KEY).unwrap();
    let own = Location {
        url: "s3://acme/us".to_owned(),
        endpoint: Some("http://127.0.0.1:9".to_owned()),
        ..Location::default()
    };
    let open = |url| {
        let login = [
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ];
        let variables = Variables::new(
            login
                .map(|it| (it.0.to_owned(), it.1.to_owned()))
                .into_iter(),
        );
        let opened = Bucket::open_external_with(url, &own, keys.path(), variables);
        opened.map(|it| it.is_some()).map_err(|it| it.to_string())
    };
    for url in [
        "s3://acme/us/",
        "s3://acme/us?region=us-east-1",
        "s3://acme/us?endpoint=http://127.0.0.1:9/",
    ] {
        assert_eq!(open(url), Ok(false), "{url}");
    }
    for url in [
        "s3://acme/eu?region=eu-west-1",
        "s3://acme/us?endpoint=http://127.0.0.2:9",
    ] {
        assert_eq!(open(url), Ok(true), "{url}");
    }
    assert!(
        open("s3://acme/eu?regoin=x")
            .unwrap_err()
            .contains("`region` and `endpoint`")
    );
}
