//! Words the first steps in a namespace. They stay until an event is delivered. It does no I/O.

use serde::Serialize;

use super::{
    objects::{Auth, Ingestor, Objects},
    traffic::Counts,
};
use crate::caller::{Caller, Kind};
use command::output::shell_word;

/// Schemes for which `send` needs further flags, or keys that only the sender has.
const NEED_MORE_THAN_A_SECRET: [&str; 5] = ["hmac", "apiKey", "jwt", "mtls", "sns"];

/// The file in which the steps keep the signing secret.
const SECRET_FILE: &str = "secret.txt";

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Start {
    title: String,
    steps: Vec<Step>,
    /// True once a request has come, so that the charts have something to show.
    has_traffic: bool,
}

#[derive(Debug, Serialize)]
struct Step {
    title: &'static str,
    text: String,
    /// Commands, or a URL, to copy.
    snippets: Vec<String>,
    /// What went wrong at the last try.
    problem: Option<String>,
}

/// Who follows the steps, and where.
pub(super) struct Reader<'a> {
    namespace: &'a str,
    /// For the commands that ask no cluster.
    program: &'a str,
    zen_fabric: &'a str,
    kubectl: &'a str,
    is_dev: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn of(caller: &'a Caller, namespace: &'a str) -> Self {
        Self {
            namespace,
            program: caller.program(),
            zen_fabric: caller.command_prefix(),
            kubectl: caller.kubectl_prefix(),
            is_dev: *caller.kind() == Kind::Dev,
        }
    }

    fn kubectl(&self, rest: &str) -> String {
        format!("{} -n {} {rest}", self.kubectl, self.namespace)
    }

    fn create_secret(&self, name: &str, key: &str) -> Step {
        let text = format!(
            "Put the signing secret from the sender's dashboard into the file `{SECRET_FILE}`. For a trial, any long random text will do."
        );
        let source = shell_word(&format!("{key}={SECRET_FILE}"));
        let command = self.kubectl(&format!(
            "create secret generic {name} --from-file={source}"
        ));
        Step::new("Create the Secret", text, command)
    }

    fn first_steps(&self) -> Vec<Step> {
        let Self {
            namespace, program, ..
        } = self;
        let text = "The Ingestor opens an endpoint for the sender, and the Destination names your service. Put in your own sender and URL: `zen-fabric init` lists the senders, and sources of findings such as Falco.";
        let service = if self.is_dev {
            "http://localhost:3000/".to_owned()
        } else {
            format!("http://billing.{namespace}.svc:8080/")
        };
        let init = format!("{program} init stripe -n {namespace} --to {service} > stripe.yaml");
        let rest = "Its first lines name what else this sender needs, such as the gateways' right to read the Secret.";
        vec![
            Step::new("Create an Ingestor and a Destination", text, init),
            self.create_secret("stripe-webhook", "secret"),
            Step::new("Apply the file", rest, self.kubectl("apply -f stripe.yaml")),
        ]
    }

    fn steps_for(&self, ingestor: &Ingestor) -> Vec<Step> {
        let secret = ingestor.auth.as_ref().and_then(|it| it.secret.as_ref());
        let lacks_secret = ingestor
            .health
            .problem
            .iter()
            .any(|it| it.reason == "SecretMissing");
        let mut steps = Vec::from_iter(
            secret
                .filter(|_| lacks_secret)
                .map(|(name, key)| self.create_secret(name, key)),
        );
        if !delivers(ingestor) {
            let text = "The Ingestor delivers its events nowhere. Name a Destination in its `spec.output.destinations`: `zen-fabric init SENDER --to URL` prints both objects.";
            steps.push(Step::without_snippet("Add a Destination", text));
        }
        if ingestor.keep_for.is_none() {
            let text = "With it you can find events, see their delivery attempts, and resend them.";
            let patch = r#"'{"spec":{"output":{"keepFor":"7d"}}}'"#;
            let command = self.kubectl(&format!(
                "patch ingestor {} --type merge -p {patch}",
                ingestor.name
            ));
            steps.push(Step::new("Turn on the history", text, command));
        }
        if let Some(shared) = ingestor.subscription() {
            let text = format!("Its owner chooses the events in `{shared}`.");
            steps.push(Step::without_snippet("Wait for the shared webhook", text));
        }
        if let Some(url) = ingestor.url() {
            steps.extend(self.steps_at(ingestor, url));
        }
        steps
    }

    fn steps_at(&self, ingestor: &Ingestor, url: &str) -> Vec<Step> {
        let auth = ingestor
            .auth
            .as_ref()
            .filter(|it| !NEED_MORE_THAN_A_SECRET.contains(&&*it.scheme));
        let mut steps = Vec::from_iter(auth.map(|it| self.test_event(ingestor, it, url)));
        steps.push(Step::new(
            "Give the sender this URL",
            "Enter it in the sender's webhook settings.",
            url,
        ));
        if let (Some(first), Some(refused)) =
            (steps.first_mut(), ingestor.status.refused_requests.first())
        {
            first.problem = Some(format!(
                "A request was refused as {}: {}",
                refused.reason, refused.message
            ));
        }
        let listen = format!(
            "{} listen -n {} {} --to http://localhost:3000",
            self.zen_fabric, self.namespace, ingestor.name
        );
        steps.push(Step::new(
            "If you like, get the events on your laptop too",
            "It runs until you stop it.",
            listen,
        ));
        steps
    }

    fn test_event(&self, ingestor: &Ingestor, auth: &Auth, url: &str) -> Step {
        let mut text = match ingestor.destinations.as_slice() {
            [] => "It is processed like a real one.".to_owned(),
            names => format!("It is delivered to {} like a real one.", names.join(", ")),
        };
        let mut lines = Vec::new();
        let mut send = vec![format!("{} send --url {}", self.program, shell_word(url))];
        if let Some((name, key)) = &auth.secret {
            text = format!(
                "{text} The first command copies the signing secret from the Secret `{name}`."
            );
            let template = shell_word(&format!(
                "go-template={{{{index .data {key:?} | base64decode}}}}"
            ));
            lines.push(self.kubectl(&format!("get secret {name} -o {template} > {SECRET_FILE}")));
            send.push(format!(
                "--scheme {} --secret-file {SECRET_FILE}",
                auth.scheme
            ));
        }
        send.extend((auth.scheme == "github").then(|| "--event ping".to_owned()));
        send.push(r#"--data '{"id":"evt_1"}'"#.to_owned());
        lines.push(send.join(" "));
        Step {
            snippets: lines,
            ..Step::without_snippet("Send a test event", text)
        }
    }
}

impl Step {
    fn without_snippet(title: &'static str, text: impl Into<String>) -> Self {
        Self {
            title,
            text: text.into(),
            snippets: Vec::new(),
            problem: None,
        }
    }

    fn new(title: &'static str, text: impl Into<String>, snippet: impl Into<String>) -> Self {
        Self {
            snippets: vec![snippet.into()],
            ..Self::without_snippet(title, text)
        }
    }
}

impl Start {
    /// Returns `None` once an event has reached its end, and for a namespace that only sends notifications.
    pub(super) fn of(objects: &Objects, counts: &Counts, reader: &Reader<'_>) -> Option<Self> {
        let ingestors = &objects.ingestors;
        let has_traffic = counts.requests.values().any(|it| it.good() + it.bad() > 0)
            || counts
                .queues
                .values()
                .flatten()
                .any(|(_, it)| it.waiting + it.dead_letters > 0)
            || ingestors
                .iter()
                .any(|it| has_accepted(it, counts) || !it.status.refused_requests.is_empty());
        let has_sent = objects.destinations.iter().any(|it| it.status.sent > 0);
        if has_sent
            || ingestors
                .iter()
                .any(|it| has_delivered(it, objects, counts))
        {
            return None;
        }
        let namespace = reader.namespace;
        let with_endpoint = || ingestors.iter().filter(|it| it.status.endpoint.is_some());
        let tried = with_endpoint()
            .find(|it| has_accepted(it, counts) || !it.status.refused_requests.is_empty());
        let steps = match tried.or_else(|| with_endpoint().next()) {
            Some(ingestor) => reader.steps_for(ingestor),
            // Sources inside the cluster need no steps.
            None if !ingestors.is_empty()
                || objects.destinations.iter().any(|it| it.is_notified) =>
            {
                return None;
            }
            None => reader.first_steps(),
        };
        let title = if has_traffic {
            format!("No event of {namespace} is delivered yet")
        } else {
            format!("No events in {namespace} yet")
        };
        Some(Self {
            title,
            steps,
            has_traffic,
        })
    }
}

const fn delivers(ingestor: &Ingestor) -> bool {
    ingestor.has_mapping || !ingestor.destinations.is_empty()
}

fn has_accepted(ingestor: &Ingestor, counts: &Counts) -> bool {
    let counted = counts.requests.get(&ingestor.name);
    ingestor.status.last_event_time.is_some() || counted.is_some_and(|it| it.good() > 0)
}

/// An Ingestor that only keeps its events is done when it has accepted one.
fn has_delivered(ingestor: &Ingestor, objects: &Objects, counts: &Counts) -> bool {
    if !delivers(ingestor) {
        return has_accepted(ingestor, counts);
    }
    let Ingestor {
        name,
        status,
        has_mapping,
        ..
    } = ingestor;
    let mut queues = counts.queues.get(name).into_iter().flatten();
    queues.any(|(to, it)| objects.is_delivering(name, to) && it.attempts.good() > 0)
        || status.forwarded.is_some_and(|it| it.sent > 0)
        || (*has_mapping && status.counters.is_some_and(|it| it.observed > 0))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::problems::statuses::INGESTOR;

    fn start(mut status: Value) -> Option<Start> {
        let spec = json!({
            "source": { "webhook": { "auth": [{ "stripe": { "secretRef": { "name": "key" } } }] } },
            "output": { "keepFor": "7d", "destinations": [{ "name": "billing" }] },
        });
        status["endpoint"] = "https://hooks.example.com/hooks/shop/stripe".into();
        let mut objects = Objects::default();
        objects.add_ready(INGESTOR, "stripe", spec, status);
        let reader = Reader {
            namespace: "shop",
            program: "zen-fabric",
            zen_fabric: "zen-fabric",
            kubectl: "kubectl",
            is_dev: false,
        };
        Start::of(&objects, &Counts::default(), &reader)
    }

    #[test]
    fn the_steps_stay_until_an_event_is_delivered() {
        let time = "1970-01-01T00:00:00Z";
        assert!(!start(json!({})).unwrap().has_traffic);
        let refused = json!({ "reason": "bad_signature", "count": 1, "lastTime": time, "message": "no key fits", "client": "", "requestID": "" });
        let steps = start(json!({ "refusedRequests": [refused] }))
            .unwrap()
            .steps;
        let expected = "A request was refused as bad_signature: no key fits";
        assert_eq!(steps[0].problem.as_deref(), Some(expected));
        let waiting = json!({ "lastEventTime": time, "forwarded": { "sent": 0, "backlog": 1 } });
        assert!(start(waiting).unwrap().has_traffic);
        assert!(start(json!({ "forwarded": { "sent": 1, "backlog": 0 } })).is_none());
    }
}
