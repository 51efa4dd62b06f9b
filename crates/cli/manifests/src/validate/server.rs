//! Finds out whether an API server would accept an object, by a dry-run create in the store of the embedded API.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use serde_json::{Value, json};

use super::{Complaint, error};
use api::{GROUP, crds};
use base::Millis;
use command::cluster::text_at;
use embedded::store::{
    Action, Body, FieldValidation, Limits, Request, RequestContext, Store, Target, WriteOptions,
};

/// Time of every request. Any moment will do: nothing that is decided here depends on the clock.
const NOW: Millis = Millis(0);

/// Complaint about a field that the object's kind doesn't have.
const UNKNOWN_FIELD: &str = "is not a field of this kind";

/// Answer of the simulated API server to the creation of an object.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The object with its defaults and without unknown fields, and the complaints about those.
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
    /// Plural names of this project's kinds, by version and kind.
    plurals: BTreeMap<(String, String), String>,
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
    /// Creates a store in memory, and installs this project's CRDs in it.
    pub(super) fn new() -> Self {
        // Generating them takes longer than most validations.
        static CRDS: LazyLock<Vec<Value>> =
            LazyLock::new(|| crds().iter().map(|crd| json!(crd)).collect());

        let mut server = Self {
            store: Store::new(Limits::default()),
            request_count: 0,
            namespaces: BTreeSet::new(),
            plurals: BTreeMap::new(),
        };
        let context = server.next_context();
        server.store.create_default_namespaces(&context);
        for crd in CRDS.iter() {
            let text = |value: &Value, pointer: &str| text_at(value, pointer).to_owned();
            let versions = crd.pointer("/spec/versions").and_then(Value::as_array);
            for version in versions.into_iter().flatten() {
                let key = (text(version, "/name"), text(crd, "/spec/names/kind"));
                server.plurals.insert(key, text(crd, "/spec/names/plural"));
            }
            let target = Target {
                group: "apiextensions.k8s.io".to_owned(),
                version: "v1".to_owned(),
                plural: "customresourcedefinitions".to_owned(),
                ..Target::default()
            };
            server
                .create(target, crd.clone(), WriteOptions::default())
                .ok();
        }
        server
    }

    /// Returns what an API server would answer to the creation of `object`.
    pub(super) fn dry_run_create(&mut self, object: &Value) -> Verdict {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let (Some(version), Some(kind)) = (text("/apiVersion"), text("/kind")) else {
            let why = "apiVersion and kind must be given: this is no Kubernetes object";
            return Verdict::Refused(vec![error("", why)]);
        };
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let Some((plural, scope)) = self.plural_and_scope(group, version, kind) else {
            if group == GROUP {
                let why = format!("no matches for kind {kind:?} in version \"{group}/{version}\"");
                return Verdict::Refused(vec![error("", why)]);
            }
            // Other projects have kinds with these names, too, but not in a group such as `zen.io`.
            if group.starts_with("zen.") && self.plurals.keys().any(|(_, known)| known == kind) {
                let why = format!(
                    "the group of {kind} is {GROUP}; `zen-fabric migrate` converts objects of Zen Watcher"
                );
                return Verdict::Refused(vec![error("apiVersion", why)]);
            }
            return Verdict::Foreign;
        };
        let namespace = text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE);
        let namespace = (scope == Scope::Namespaced).then(|| namespace.to_owned());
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
        let write = |fields| WriteOptions {
            dry_run: true,
            fields,
            repeated: Vec::new(),
        };
        let complaints = match self.create(
            target.clone(),
            object.clone(),
            write(FieldValidation::Strict),
        ) {
            Ok(object) => return Verdict::Accepted(object, Vec::new()),
            Err(complaints) => complaints,
        };
        if complaints
            .iter()
            .any(|fault| fault.message != UNKNOWN_FIELD)
        {
            return Verdict::Refused(complaints);
        }
        // Strict validation stops at unknown fields. A second attempt ignores them, to find the other mistakes too.
        match self.create(target, object.clone(), write(FieldValidation::Ignore)) {
            Ok(object) => Verdict::Accepted(object, complaints),
            Err(others) => Verdict::Refused([complaints, others].concat()),
        }
    }

    fn plural_and_scope(&self, group: &str, version: &str, kind: &str) -> Option<(String, Scope)> {
        if group.is_empty() && version == "v1" {
            let (_, plural, scope) = BUILT_IN.into_iter().find(|(name, ..)| *name == kind)?;
            return Some((plural.to_owned(), scope));
        }
        let plural = self.plurals.get(&(version.to_owned(), kind.to_owned()))?;
        (group == GROUP).then(|| (plural.clone(), Scope::Namespaced))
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
        self.create(target, object, WriteOptions::default()).ok();
    }

    /// Creates an object, and returns it as it would be stored.
    fn create(
        &mut self,
        target: Target,
        object: Value,
        write: WriteOptions,
    ) -> Result<Value, Vec<Complaint>> {
        let (context, action) = (self.next_context(), Action::Create(object, write));
        let answer = self.store.apply(&context, Request { target, action });
        match answer
            .map(|answer| answer.body)
            .map_err(|refusal| refusal.status())
        {
            Ok(Body::Object(bytes)) => Ok(serde_json::from_slice(&bytes).unwrap_or_default()),
            Ok(Body::List(_) | Body::Status(_)) => Ok(Value::Null),
            // A Namespace may exist already, which is no error for `kubectl apply` either.
            Err(status) if text_at(&status, "/reason") == "AlreadyExists" => Ok(Value::Null),
            Err(status) => Err(complaints(&status)),
        }
    }

    /// Returns the time and the random seed for the next request to the store. The seed is a counter, so runs are
    /// equal.
    fn next_context(&mut self) -> RequestContext {
        self.request_count += 1;
        RequestContext {
            now: NOW,
            entropy: self.request_count,
        }
    }
}

/// Returns the complaints in a `Status`: its causes, else the unknown fields that its message lists, else the message.
fn complaints(status: &Value) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    let causes = status.pointer("/details/causes").and_then(Value::as_array);
    for cause in causes.into_iter().flatten() {
        let field = text_at(cause, "/field").replace("<nil>", "");
        let message = text_at(cause, "/message");
        let is_duration = message.contains(api::duration::PATTERN);
        let advice = is_duration
            .then_some(": write whole days, hours, minutes and seconds, such as 90s or 1h30m");
        complaints.push(error(
            field,
            format!("{message}{}", advice.unwrap_or_default()),
        ));
    }
    let message = text_at(status, "/message");
    if complaints.is_empty() {
        let mentions = message.split("unknown field \"").skip(1);
        let fields = mentions.filter_map(|rest| rest.split_once('"'));
        complaints.extend(fields.map(|(field, _)| error(field, UNKNOWN_FIELD)));
    }
    if complaints.is_empty() {
        complaints.push(error("", message));
    }
    complaints
}
