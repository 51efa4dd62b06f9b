//! Creates the webhooks of many teams, and divides the events among them.

use std::{path::Path, process::Command};

use harness::{
    endpoints::{SECRET, SECRETS},
    error::{Attempt as _, Result},
    objects::{DESTINATIONS, INGESTORS, Objects},
};
use serde_json::json;
use zen_fabric::testing::seeded::Seeded;

const NAMESPACES: usize = 20;

/// Number of events after which the order of the paths repeats. The last of 1,000 Ingestors gets about 13 of them.
const CYCLE: usize = 100_000;

/// Requests that a gateway may have open for one Destination. With the default of 32, the busiest of 50 Destinations
/// would cap the fleet at 3,450 events a second. Bento has 1,024 for all.
const CONCURRENCY: u32 = 64;

/// The work that gateways do for an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    /// All that `zen-fabric init` sets up.
    Recommended,
    /// Without the history and the signing of deliveries, which Bento doesn't do either.
    LikeBento,
}

const SECRETS_ROLE_BINDING: &str = include_str!(concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/rbac/secrets.yaml"
));

/// Creates so many Ingestors, each with a Secret and a Destination to `url`. Returns their paths, which are equally long.
pub(super) async fn create(
    binary: &Path,
    api: &Objects,
    url: &str,
    ingestors: usize,
    work: Work,
) -> Result<Vec<String>> {
    let template = manifests_of_init(binary, url)?;
    let mut paths = Vec::new();
    for number in 0..ingestors {
        let namespace = format!("team-{:02}", number % NAMESPACES);
        let name = format!("github-{number:04}");
        let team = api.in_namespace(&namespace);
        if number < NAMESPACES {
            team.create_namespace().await?;
            team.apply(SECRETS_ROLE_BINDING).await?;
        }
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": { "name": format!("{name}-webhook") }, "stringData": { "secret": SECRET },
        });
        team.create(SECRETS, &secret).await?;
        let manifests = template.replace("the-team", &namespace);
        team.apply(&manifests.replace("the-name", &name)).await?;
        let concurrency = json!({ "spec": { "http": { "concurrency": CONCURRENCY } } });
        team.merge(DESTINATIONS, &name, &concurrency).await?;
        if work == Work::LikeBento {
            let no_signing = json!({ "spec": { "http": { "sign": null } } });
            team.merge(DESTINATIONS, &name, &no_signing).await?;
            let no_history = json!({ "spec": { "output": { "keepFor": null } } });
            team.merge(INGESTORS, &name, &no_history).await?;
        }
        paths.push(format!("/hooks/{namespace}/{name}"));
    }
    Ok(paths)
}

fn manifests_of_init(binary: &Path, url: &str) -> Result<String> {
    let attempt = "run `zen-fabric init github`";
    let args = ["init", "github", "-n", "the-team", "--name=the-name"];
    let output = Command::new(binary).args(args).args(["--to", url]).output();
    let output = output.attempt(attempt)?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned()).attempt(attempt);
    }
    String::from_utf8(output.stdout).attempt(attempt)
}

/// Returns a random sequence of the paths, in which the n-th comes 1/n as often as the first.
pub(super) fn skewed(paths: &[String]) -> Vec<String> {
    let mut lots = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        lots.extend(std::iter::repeat_n(path, CYCLE / (index + 1)));
    }
    let mut random = Seeded::new(1);
    let draw = |_| lots[random.index(lots.len())].clone();
    (0..CYCLE).map(draw).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nth_path_gets_an_nth_of_the_first() {
        let paths = ["a", "b", "c", "d"].map(String::from);
        let sequence = skewed(&paths);
        for (path, percent) in paths.iter().zip([48, 24, 16, 12]) {
            let events = sequence.iter().filter(|it| *it == path).count();
            assert!(
                events.abs_diff(CYCLE * percent / 100) < CYCLE / 100,
                "{path}: {events}"
            );
        }
    }
}
