//! Says under which name a client acts, and has the names by which the API server knows the hosted console.
//!
//! The chart's roles and admission policies have the same names.

use kube::Client;
use serde_json::{Value, json};

use crate::cluster::{create, text_at};
use ops::kube::failure::Failure;

/// The only user whom the hosted console may impersonate.
pub const CONSOLE_USER: &str = "zen-fabric:ui";

/// Beginning of each group that the hosted console may impersonate. A key of the chart's `ui.groups` follows.
pub const CONSOLE_GROUP_PREFIX: &str = "zen-fabric:ui:";

/// Key of the extra of [`CONSOLE_USER`] that names the logged-in person.
pub const PERSON_EXTRA: &str = "zen.watcher.io/person";

/// Name of the admission policy that narrows what [`CONSOLE_USER`] may write, and of its binding.
pub const CONSOLE_POLICY: &str = "zen-fabric-ui";

/// `ClusterRole` that lets a group of the console decide remediations.
pub const APPROVE_ROLE: &str = "zen-fabric-ui-approve";

/// `ClusterRole` that lets a group of the console suspend and resume Destinations.
pub const SUSPEND_ROLE: &str = "zen-fabric-ui-suspend";

/// Returns the name that approvals, sessions and audit lines have for a person who is logged in to the hosted console.
#[must_use]
pub fn name_of_person(person: &str) -> String {
    format!("ui:{person}")
}

/// Returns the name that the admission policies demand in this client's approvals and sessions. It is `dev` for the
/// API of `dev`, which has no users.
pub async fn own_name(client: &Client) -> Result<String, Failure> {
    let review = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview" });
    let uri = "/apis/authentication.k8s.io/v1/selfsubjectreviews".to_owned();
    match create(client, "SelfSubjectReview".to_owned(), uri, &review).await {
        Ok(review) => Ok(name_in(&review)),
        Err(failure) if failure.cause.code() == Some(404) => Ok("dev".to_owned()),
        Err(failure) => Err(failure),
    }
}

/// Reads a `SelfSubjectReview` as the policies' variable `caller` reads a request.
fn name_in(review: &Value) -> String {
    let user = text_at(review, "/status/userInfo/username");
    let extra = review.pointer("/status/userInfo/extra");
    let person = extra.and_then(|extra| extra.get(PERSON_EXTRA)?.get(0)?.as_str());
    let person = person.filter(|_| user == CONSOLE_USER);
    person.map_or_else(|| user.to_owned(), name_of_person)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_consoles_user_acts_under_a_persons_name() {
        let ann = json!({ PERSON_EXTRA: ["ann@example.com"] });
        for (user, extra, expected) in [
            (CONSOLE_USER, &ann, "ui:ann@example.com"),
            (CONSOLE_USER, &Value::Null, CONSOLE_USER),
            ("bo", &ann, "bo"),
        ] {
            let review = json!({ "status": { "userInfo": { "username": user, "extra": extra } } });
            assert_eq!(name_in(&review), expected);
        }
    }
}
