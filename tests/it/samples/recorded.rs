//! Tests the mappings of samples with the payloads of other projects: recorded webhooks of eight products, and all
//! examples that GitHub publishes. Golden tables have the Observations.
//!
//! With `UPDATE_GOLDEN=1` the tables are written anew; look at the difference.

use std::{collections::BTreeMap, fs};

use api::Ingestor;
use base::testing::provided;
use bytes::Bytes;
use cluster::samples;
use decide::pipeline::{Compiled, Verdict};
use serde_json::json;

use super::{compiled, verdicts, written};
use crate::repository::assert_golden;

/// Products that send webhooks, each with the header that has the event's type.
const SENDERS: [(&str, &str); 8] = [
    ("azuredevops", ""),
    ("bitbucket-server", "x-event-key"),
    ("bitbucket", "x-event-key"),
    ("docker", ""),
    ("gitea", "x-gitea-event"),
    ("github", "x-github-event"),
    ("gitlab", "x-gitlab-event"),
    ("gogs", "x-gogs-event"),
];

fn mapping(sender: &str) -> Compiled {
    let ingestor: Ingestor = match sender {
        // No sample is for these.
        "azuredevops" | "docker" | "gogs" => {
            let path = format!("tests/data/go-playground/{sender}.yaml");
            serde_saphyr::from_str(&samples::text(&path)).unwrap()
        }
        "bitbucket-server" => samples::ingestor("bitbucket"),
        _ => samples::ingestor(sender),
    };
    compiled(ingestor)
}

/// Returns the columns of a golden table that tell which Observation an event becomes; `None` if a filter drops it.
fn outcome(mapping: &Compiled, header: &str, event: &str, body: Bytes) -> Option<[String; 5]> {
    let mut headers = vec![("content-type", "application/json"), (header, event)];
    headers.retain(|(name, _)| !name.is_empty());
    let [verdict] = verdicts(mapping, "1", &headers, body)
        .try_into()
        .expect("one item");
    if let Verdict::Filtered { .. } = verdict {
        return None;
    }
    let spec = json!(written(verdict).spec);
    let columns = [
        "/eventType",
        "/resource/kind",
        "/resource/name",
        "/severity",
        "/category",
    ];
    Some(columns.map(|column| {
        let value = spec.pointer(column).and_then(|value| value.as_str());
        value.unwrap_or("-").to_owned()
    }))
}

#[test]
#[ignore = "needs go-playground: make test-ignored"]
fn recorded_payloads_have_their_golden_observations() {
    const TABLE: &str = "tests/data/go-playground/golden.tsv";
    let folder = provided::find("go-playground").unwrap();
    let golden = samples::text(TABLE);
    let (header, rows) = golden.split_once('\n').unwrap();
    let (mut made, mut count) = (format!("{header}\n"), 0);
    for (sender, event_header) in SENDERS {
        let mapping = mapping(sender);
        let of_sender = |row: &&str| row.starts_with(&format!("{sender}/"));
        for row in rows.lines().filter(of_sender) {
            let columns: Vec<&str> = row.split('\t').collect();
            let body = fs::read(folder.join(columns[0])).unwrap();
            let outcome = outcome(&mapping, event_header, columns[1], body.into());
            let outcome =
                outcome.map_or_else(|| "filtered".to_owned(), |columns| columns.join("\t"));
            made += &format!("{}\t{}\t{outcome}\n", columns[0], columns[1]);
            count += 1;
        }
        count -= fs::read_dir(folder.join(sender)).unwrap().count();
    }
    assert_eq!(count, 0, "the table has a row for each payload");
    assert_golden(TABLE, &made);
}

#[test]
#[ignore = "needs octokit: make test-ignored"]
fn githubs_examples_have_their_golden_observations() {
    let payloads = samples::github_payloads();
    assert_eq!(payloads.len(), 329);
    let github = mapping("github");
    let mut outcomes: BTreeMap<String, usize> = BTreeMap::new();
    for payload in payloads {
        let (event, action) = (&payload.event, &payload.action);
        let outcome = outcome(&github, "x-github-event", event, payload.body).expect("no filter");
        let [kind, resource, about, severity, category] = outcome;
        assert!(!["-", "", "unknown"].contains(&&*about), "{event} {action}");
        let columns = [event, action, &kind, &resource, &severity, &category];
        let row = columns.map(String::as_str).join("\t");
        *outcomes.entry(row).or_default() += 1;
    }
    let mut table = "event\taction\teventType\tresource\tseverity\tcategory\tpayloads\n".to_owned();
    for (row, count) in outcomes {
        table += &format!("{row}\t{count}\n");
    }
    assert_golden("tests/data/octokit/golden.tsv", &table);
}
