//! Finds out whether an API server would accept an object: asks the store of the embedded API to create the object,
//! and to keep nothing.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use api::{GROUP, crds};
use base::Millis;
use command::cluster::text_at;
use embedded::store::{Action, At, Body, Fields, Limits, Request, Store, Target, Write};

/// Time of every request to the simulated API server. Any moment will do: nothing that is decided here depends on
/// the clock.
const NOW: Millis = Millis(0);

/// A complaint about a field of an object; the empty path stands for the whole object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Complaint {
    pub(super) field: String,
    pub(super) message: String,
}

/// Complaint about a field that the object's kind doesn't have.
const UNKNOWN_FIELD: &str = "is no field of this kind";

/// Answer of the simulated API server to the creation of an object.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Verdict {
    /// The object is accepted. Complaints, if there are any, are about unknown fields. The value is the object
    /// without these fields, and with defaults.
    Accepted(Value, Vec<Complaint>),
    /// The object is refused, for each of these reasons.
    Refused(Vec<Complaint>),
    /// The object's kind doesn't belong to this project, so the object isn't validated.
    Foreign,
}

/// Simulated API server that knows the kinds of this build.
#[derive(Debug)]
pub(super) struct Server {
    store: Store,
    request_count: u128,
    namespaces: BTreeSet<String>,
}

/// Kinds of Kubernetes that usually stand in the same files as the project's own.
const BUILT_IN: [(&str, &str, Scope); 3] = [
    ("Namespace", "namespaces", Scope::Cluster),
    ("Secret", "secrets", Scope::Namespaced),
    ("ConfigMap", "configmaps", Scope::Namespaced),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Cluster,
    Namespaced,
}

/// Namespace of objects that name none, as with `kubectl` without a context.
pub(super) const DEFAULT_NAMESPACE: &str = "default";

impl Server {
    pub(super) fn new() -> Self {
        let mut server = Self {
            store: Store::new(Limits::default()),
            request_count: 0,
            namespaces: BTreeSet::new(),
        };
        let at = server.next_request();
        server.store.prepare(&at);
        for crd in crds() {
            let target = Target {
                group: "apiextensions.k8s.io".to_owned(),
                version: "v1".to_owned(),
                plural: "customresourcedefinitions".to_owned(),
                ..Target::default()
            };
            let definition = serde_json::to_value(&crd).unwrap_or_default();
            server.create(target, definition, Write::default());
        }
        server
    }

    /// Returns what an API server would answer to the creation of `object`.
    pub(super) fn judge(&mut self, object: &Value) -> Verdict {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let (Some(version), Some(kind)) = (text("/apiVersion"), text("/kind")) else {
            return rejection(
                "",
                "apiVersion and kind must be given: this is no Kubernetes object",
            );
        };
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let Some((plural, scope)) = plural_and_scope(group, version, kind) else {
            if group == GROUP {
                return rejection(
                    "",
                    &format!("no matches for kind {kind:?} in version \"{group}/{version}\""),
                );
            }
            return Verdict::Foreign;
        };
        let namespace = (scope == Scope::Namespaced).then(|| {
            text("/metadata/namespace")
                .unwrap_or(DEFAULT_NAMESPACE)
                .to_owned()
        });
        if let Some(namespace) = &namespace {
            self.ensure_namespace(namespace);
        }
        let target = Target {
            group: group.to_owned(),
            version: version.to_owned(),
            plural,
            namespace,
            ..Target::default()
        };
        let write = |fields| Write {
            dry_run: true,
            fields,
            repeated: Vec::new(),
        };
        let strict = self.create(target.clone(), object.clone(), write(Fields::Strict));
        let Verdict::Refused(mut complaints) = strict else {
            return strict;
        };
        if complaints
            .iter()
            .any(|complaint| complaint.message != UNKNOWN_FIELD)
        {
            return Verdict::Refused(complaints);
        }
        // A server stops at unknown fields. Other mistakes are to be found at once, too.
        match self.create(target, object.clone(), write(Fields::Ignore)) {
            Verdict::Refused(others) => {
                complaints.extend(others);
                Verdict::Refused(complaints)
            }
            Verdict::Accepted(object, _) => Verdict::Accepted(object, complaints),
            Verdict::Foreign => Verdict::Foreign,
        }
    }

    fn ensure_namespace(&mut self, name: &str) {
        if !self.namespaces.insert(name.to_owned()) {
            return;
        }
        let target = Target {
            version: "v1".to_owned(),
            plural: "namespaces".to_owned(),
            ..Target::default()
        };
        let object = json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name },
        });
        // The answer doesn't matter: the namespace may exist already, and where its name is
        // invalid, the object that names it is refused.
        self.create(target, object, Write::default());
    }

    fn create(&mut self, target: Target, object: Value, write: Write) -> Verdict {
        let at = self.next_request();
        let request = Request {
            target,
            action: Action::Create(object, write),
        };
        match self.store.apply(&at, request) {
            Ok(answer) => match answer.body {
                Body::Object(bytes) => {
                    let object = serde_json::from_slice(&bytes).unwrap_or_default();
                    Verdict::Accepted(object, Vec::new())
                }
                Body::List(_) | Body::Status(_) => Verdict::Accepted(Value::Null, Vec::new()),
            },
            Err(refusal) => {
                let status = refusal.status();
                // Only namespaces are kept here. `kubectl apply` is content with one that is there.
                let exists = status.get("reason").and_then(Value::as_str) == Some("AlreadyExists");
                if exists {
                    Verdict::Accepted(Value::Null, Vec::new())
                } else {
                    Verdict::Refused(complaints(&status))
                }
            }
        }
    }

    fn next_request(&mut self) -> At {
        self.request_count += 1;
        At {
            now: NOW,
            entropy: self.request_count,
        }
    }
}

fn plural_and_scope(group: &str, version: &str, kind: &str) -> Option<(String, Scope)> {
    if group.is_empty() && version == "v1" {
        let found = BUILT_IN.iter().find(|(known, ..)| *known == kind)?;
        return Some((found.1.to_owned(), found.2));
    }
    let crd = crds().into_iter().find(|crd| {
        crd.spec.group == group
            && crd.spec.names.kind == kind
            && crd.spec.versions.iter().any(|v| v.name == version)
    })?;
    Some((crd.spec.names.plural, Scope::Namespaced))
}

fn rejection(field: &str, message: &str) -> Verdict {
    Verdict::Refused(vec![Complaint {
        field: field.to_owned(),
        message: message.to_owned(),
    }])
}

/// Returns the complaints in an API server's answer of the kind `Status`: its causes, else the unknown fields that
/// its message lists, else the message.
fn complaints(status: &Value) -> Vec<Complaint> {
    let causes: Vec<Complaint> = status
        .pointer("/details/causes")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .map(|cause| Complaint {
            field: text_at(cause, "/field").replace("<nil>", ""),
            message: text_at(cause, "/message").to_owned(),
        })
        .collect();
    if !causes.is_empty() {
        return causes;
    }
    let message = text_at(status, "/message").to_owned();
    let unknown: Vec<Complaint> = message
        .split("unknown field \"")
        .skip(1)
        .filter_map(|rest| rest.split_once('"'))
        .map(|(field, _)| Complaint {
            field: field.to_owned(),
            message: UNKNOWN_FIELD.to_owned(),
        })
        .collect();
    if unknown.is_empty() {
        let field = String::new();
        vec![Complaint { field, message }]
    } else {
        unknown
    }
}
