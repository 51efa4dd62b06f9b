//! Tests that this release opens the data of earlier releases without a loss.
//!
//! `tests/data/released/format-1.tar.gz` is what format 1 of the journal and of the embedded API's store
//! looked like after a day of use: events that became Observations, and events that still wait.

use std::{collections::BTreeMap, path::Path, process::Command};

use kube::{Api, ResourceExt as _};
use serde_json::json;
use zen_fabric::api::{Ingestor, Observation, annotations::INGESTOR_UID};

use super::dev::Dev;
use crate::common::{api::ApiExt as _, eventually, root, stdout_of};

/// Unpacks the archived data of an earlier release into the layout of a data directory.
fn unpack(archive: &str, into: &Path) {
    let archive = root().join("tests/data/released").join(archive);
    std::fs::create_dir_all(into).unwrap();
    let mut tar = Command::new("tar");
    stdout_of(tar.arg("-xzf").arg(archive).arg("-C").arg(into));
}

/// Returns the number of Observations for each Ingestor, with the number of accepted events in the Ingestor's status.
async fn stored(dev: &Dev) -> BTreeMap<String, (usize, Option<i64>)> {
    let client = dev.client().await;
    let observations: Vec<Observation> = Api::all(client.clone()).items().await;
    let ingestors: Vec<Ingestor> = Api::all(client).items().await;
    let counts = |ingestor: &Ingestor| {
        let (name, uid) = (ingestor.name_any(), ingestor.uid());
        let is_own = |item: &&Observation| item.annotations().get(INGESTOR_UID) == uid.as_ref();
        let count = observations.iter().filter(is_own).count();
        let counters = ingestor.status.clone().and_then(|status| status.counters);
        (name, (count, counters.map(|counters| counters.accepted)))
    };
    ingestors.iter().map(counts).collect()
}

#[tokio::test]
async fn data_of_format_1_opens_whole() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    unpack("format-1.tar.gz", &data);
    let dev = Dev::start(&data).await;
    // Observations, and accepted events: of `counting` all became one, of `dead` none could be mapped,
    // and `waiting` is paused.
    let mut expected: BTreeMap<String, (usize, Option<i64>)> = [
        ("counting", (1, 20)),
        ("dead", (0, 3)),
        ("done", (20, 20)),
        ("gh", (0, 0)),
        ("github", (0, 0)),
        ("waiting", (0, 50)),
    ]
    .map(|(name, (observed, accepted))| (name.to_owned(), (observed, Some(accepted))))
    .into();
    eventually("all is there", async || stored(&dev).await == expected).await;

    let ingestors: Api<Ingestor> = Api::namespaced(dev.client().await, "holdout");
    let go_on = json!({ "spec": { "output": { "observation": { "maxPerMinute": null } } } });
    ingestors.merge_patch("waiting", go_on).await;
    expected.insert("waiting".to_owned(), (50, Some(50)));
    eventually("it is processed", async || stored(&dev).await == expected).await;
}
