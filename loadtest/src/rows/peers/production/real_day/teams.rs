//! Creates the webhooks of many teams, and divides the events among them.

use std::{path::Path, process::Command};

use base::testing::seeded::Seeded;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use harness::{
    endpoints::{SECRET, SECRETS},
    error::{Attempt as _, Result},
    objects::{DESTINATIONS, INGESTORS, Objects},
};
use serde_json::json;

use crate::rig::SECRETS_ROLE_BINDING;

const NAMESPACES: usize = 20;

/// Webhooks that are created at once. More would only wait in the API server.
const CREATED_AT_ONCE: usize = 8;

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

const TEAM_SECRET: &str = "team-webhook";

/// Says who has a Secret. Each costs every gateway a watch, with a connection to the API server.
#[derive(Clone, Copy)]
pub(super) enum Secrets {
    OfEachIngestor,
    OfEachNamespace,
}

#[derive(Clone, Copy)]
pub(super) struct Teams {
    pub(super) ingestors: usize,
    pub(super) work: Work,
    pub(super) secrets: Secrets,
}

impl Teams {
    /// Creates the Ingestors, each with a Destination to `url`. Returns their paths, which are equally long.
    pub(super) async fn create(
        self,
        binary: &Path,
        api: &Objects,
        url: &str,
    ) -> Result<Vec<String>> {
        let template = manifests_of_init(binary, url)?;
        for namespace in namespaces() {
            let team = api.in_namespace(&namespace);
            team.create_namespace().await?;
            team.apply(SECRETS_ROLE_BINDING).await?;
            create_secret(&team, TEAM_SECRET).await?;
        }
        let webhooks = namespaces().cycle().zip(0..self.ingestors);
        stream::iter(webhooks)
            .map(|(namespace, number)| self.create_webhook(api, &template, namespace, number))
            .buffered(CREATED_AT_ONCE)
            .try_collect()
            .await
    }

    async fn create_webhook(
        self,
        api: &Objects,
        template: &str,
        namespace: String,
        number: usize,
    ) -> Result<String> {
        let (team, name) = (api.in_namespace(&namespace), format!("github-{number:04}"));
        let secret = match self.secrets {
            Secrets::OfEachNamespace => TEAM_SECRET.to_owned(),
            Secrets::OfEachIngestor => {
                let secret = format!("{name}-webhook");
                create_secret(&team, &secret).await?;
                secret
            }
        };
        let manifests = template
            .replace("the-team", &namespace)
            .replace("the-name-webhook", &secret)
            .replace("the-name", &name);
        team.apply(&manifests).await?;
        let concurrency = json!({ "spec": { "http": { "concurrency": CONCURRENCY } } });
        team.merge(DESTINATIONS, &name, &concurrency).await?;
        if self.work == Work::LikeBento {
            let no_signing = json!({ "spec": { "http": { "sign": null } } });
            team.merge(DESTINATIONS, &name, &no_signing).await?;
            let no_history = json!({ "spec": { "output": { "keepFor": null } } });
            team.merge(INGESTORS, &name, &no_history).await?;
        }
        Ok(format!("/hooks/{namespace}/{name}"))
    }
}

pub(super) fn namespaces() -> impl Iterator<Item = String> + Clone {
    (0..NAMESPACES).map(|number| format!("team-{number:02}"))
}

async fn create_secret(team: &Objects, name: &str) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": name }, "stringData": { "secret": SECRET },
    });
    team.create(SECRETS, &secret).await.map(drop)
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
