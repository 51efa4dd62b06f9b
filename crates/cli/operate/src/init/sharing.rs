//! Makes the manifests of `init --share` and `init --subscribe`.

use serde_json::{Value, json};

use super::{Choices, Manifest, Setup, Step, numbered, parse_name, signing_entry};
use crate::senders::Sender;
use api::names::is_subdomain;
use command::{Failure, Streams};

/// The Destination to which an Ingestor subscribes.
#[derive(Clone, Debug)]
pub(super) struct Source {
    namespace: String,
    destination: String,
}

pub(super) fn parse_source(text: &str) -> Result<Source, String> {
    let parts = text.split_once('/').filter(|(_, name)| is_subdomain(name));
    let (namespace, destination) =
        parts.ok_or("want the shared Destination with its namespace, such as platform/github")?;
    Ok(Source {
        namespace: parse_name(namespace)?,
        destination: destination.to_owned(),
    })
}

impl Source {
    /// An Ingestor's name has no dots.
    pub(super) fn ingestor_name(&self) -> &str {
        self.destination.split('.').next().unwrap_or_default()
    }
}

impl Setup<'_> {
    pub(super) fn publisher(&self, sender_name: &str) -> Result<Manifest, Failure> {
        let Choices {
            name, namespace, ..
        } = self.choices;
        if self.sender.needs_reply() {
            let title = &self.sender.title;
            return Err(Failure::usage(format!(
                "{title} waits for one service's reply, so its events can't be shared: use --to"
            )));
        }
        let namespace = namespace.unwrap_or("NAMESPACE");
        let label = format!("subscribe.zen.io/{name}");
        let mut ingestor = self.ingestor();
        if let Some(Value::Object(output)) = ingestor.pointer_mut("/spec/output") {
            output.insert("destinations".to_owned(), json!([{ "name": name }]));
        }
        let selector =
            json!({ "matchLabels": { &label: namespace_or_true(self.choices.namespace) } });
        let destination = self.choices.object(
            "Destination",
            &json!({ "subscribers": { "namespaceSelector": selector } }),
        );
        let mut comments = self.comments();
        comments.extend([
            String::new(),
            "To admit a team, an administrator labels its namespace, or you list it in subscribers.namespaces:".to_owned(),
            format!("     kubectl label namespace TEAM {label}={}", namespace_or_true(self.choices.namespace)),
            "The team then runs:".to_owned(),
            format!("     zen-fabric init --subscribe {namespace}/{name} --sender {sender_name} -n TEAM --to URL"),
            "Each admitted team gets every event, until you set subscribers.when. Events wait here for a team that has no room.".to_owned(),
        ]);
        Ok(Manifest {
            comments,
            objects: self.choices.with_grant(vec![ingestor, destination]),
        })
    }
}

/// The label's value tells publishers of the same name apart.
fn namespace_or_true(namespace: Option<&str>) -> &str {
    namespace.unwrap_or("true")
}

impl Choices<'_> {
    pub(super) fn subscriber(
        &self,
        source: &Source,
        sender: Option<&Sender>,
        streams: &mut Streams<'_>,
    ) -> Result<Manifest, Failure> {
        let Source {
            namespace,
            destination,
        } = source;
        let mut subscription = json!({ "namespace": namespace, "destination": destination });
        let places = sender
            .map(|it| &it.event_type_from)
            .filter(|it| !it.is_empty());
        if let Some((fields, places)) = subscription.as_object_mut().zip(places) {
            fields.insert("eventTypeFrom".to_owned(), json!(places));
        }
        let output = match self.to {
            Some(_) => json!({ "destinations": [{ "name": self.name }], "keepFor": self.keep_for }),
            None => json!({ "keepFor": self.keep_for }),
        };
        let spec = json!({ "source": { "subscription": subscription }, "output": output });
        let mut objects = vec![self.object("Ingestor", &spec)];
        let mut steps = vec![Step {
            heading: format!(
                "Ask the owner of the Destination {namespace}/{destination} to admit your namespace."
            ),
            details: Vec::new(),
        }];
        steps.extend(self.permission_step(self.to.is_some(), false));
        if let Some(url) = &self.to {
            let (sign, step) = self.own_signature(sender, streams)?;
            objects.push(self.service(url.to_string(), sender, sign));
            steps.push(step);
        }
        let heading = "Apply this file. The Ingestor gets all events from when it is ready:";
        steps.push(Step::new(
            heading,
            format!("{} get ingestor {} -o wide", self.kubectl(), self.name),
        ));
        Ok(Manifest {
            comments: numbered(
                format!("Events that {namespace}/{destination} shares"),
                &steps,
            ),
            objects: self.with_grant(objects),
        })
    }

    /// The sender's own signature and Secret never reach a team.
    fn own_signature(
        &self,
        sender: Option<&Sender>,
        streams: &mut Streams<'_>,
    ) -> Result<(Value, Step), Failure> {
        let secret = format!("{}-signing", self.name);
        let imitated = sender.filter(|it| !it.needs_own_signature() && it.key.is_some());
        if let Some(sender) = sender.filter(|_| imitated.is_none()) {
            writeln!(
                streams.err,
                "note: only {} can make its signature, so the Destination signs by Standard Webhooks",
                sender.title
            )?;
        }
        let (sign, scheme) = match imitated {
            Some(sender) => (
                signing_entry(sender, &secret),
                format!("as it would verify {}", sender.title),
            ),
            None => (
                json!({ "standardWebhooks": { "secretRef": { "name": secret } } }),
                "by Standard Webhooks".to_owned(),
            ),
        };
        let value = match imitated.map(Sender::scheme) {
            None | Some("standardWebhooks") => "whsec_$(openssl rand -base64 24)",
            Some("basic") => "zen:$(openssl rand -hex 20)",
            Some(_) => "$(openssl rand -hex 20)",
        };
        let heading =
            format!("Create the Secret with which your service verifies the gateway, {scheme}:");
        let command = format!(
            "{} create secret generic {secret} --from-literal=secret=\"{value}\"",
            self.kubectl()
        );
        Ok((sign, Step::new(&heading, command)))
    }
}
