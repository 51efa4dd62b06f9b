//! Tests which endpoints the gateway serves after changes of Ingestors, namespaces and Secrets.

mod forwarding;
mod incremental;
mod partial_keys;
mod tenants;
mod x_keys;

use secrecy::SecretSlice;
use serde_json::{Value, json};

use super::*;
use base::SpecDigest;
use endpoint::{
    problem::Kind,
    routes::{Route, State},
};
use journal::SpecText;
use reports::facts::{IngestorState, Refusal, SecretState};

/// Returns an Ingestor that takes its key from the Secret `hook`, changed by `patch`.
fn ingestor(name: &str, patch: Value) -> Ingestor {
    let mut value = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": {
            "name": name, "namespace": "team", "uid": format!("uid-{name}"),
            "generation": 1, "creationTimestamp": "2026-01-01T00:00:00Z",
        },
        "spec": {
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "hook" } } }] } },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "info" },
                "eventType": { "value": "x" },
            },
        },
    });
    json_merge(&mut value, &patch);
    serde_json::from_value(value).unwrap()
}

fn json_merge(into: &mut Value, patch: &Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (key, value) in patch {
                json_merge(into.entry(key.clone()).or_insert(json!(null)), value);
            }
        }
        (into, patch) => *into = patch.clone(),
    }
}

fn found(name: &str, patch: Value) -> WatchedIngestor {
    WatchedIngestor {
        ingestor: ingestor(name, patch),
        in_force: None,
        queues_in_force: Vec::new(),
    }
}

/// Returns an Ingestor whose decision spec the journal has already, in this dialect or in the present one.
fn stored(name: &str, patch: Value, dialect: Option<u32>) -> WatchedIngestor {
    let ingestor = ingestor(name, patch);
    let mut spec = api::DecisionSpec::of(&ingestor, "ns-uid");
    spec.dialect = dialect.unwrap_or(spec.dialect);
    let text: Arc<str> = spec.to_text().unwrap().into();
    let digest = SpecDigest::of(&text);
    let in_force = Some(SpecText { digest, text });
    WatchedIngestor {
        ingestor,
        in_force,
        queues_in_force: Vec::new(),
    }
}

fn applied(name: &str, patch: Value) -> Input {
    Input::IngestorApplied(found(name, patch))
}

fn listed(found: WatchedIngestor) -> Input {
    Input::IngestorsListed(Listing {
        found: vec![found],
        ..Listing::default()
    })
}

/// Returns a patch that sets one field of an Ingestor's webhook.
fn webhook(field: &str, value: impl Into<Value>) -> Value {
    json!({ "spec": { "source": { "webhook": { field: value.into() } } } })
}

/// Returns a patch by which an Ingestor has this scheme, and takes its keys from this Secret.
fn auth(scheme: &str, secret: &str) -> Value {
    let entry = json!({ scheme: { "secretRef": { "name": secret } } });
    webhook("auth", [entry])
}

fn values(secrets: &[&str]) -> SecretRead {
    let values = secrets.iter().enumerate().map(|(n, secret)| {
        let bytes = Arc::new(SecretSlice::from(secret.as_bytes().to_vec()));
        (format!("key-{n}"), bytes)
    });
    SecretRead::Values(values.collect())
}

/// Reports that a Secret has a usable key.
fn usable(secret: &str) -> Input {
    Input::Secret(in_team(secret), values(&["a long secret"]))
}

fn in_team(name: &str) -> Name {
    ("team".to_owned(), name.to_owned())
}

fn uid(name: &str) -> IngestorUid {
    IngestorUid(format!("uid-{name}").into())
}

/// Catalog of Ingestors for tests, which has read all Ingestors and one namespace. Whatever the catalog writes to
/// the journal counts as stored at once.
#[derive(Default)]
struct World {
    catalog: Catalog,
    table: Table,
    facts: HashMap<IngestorUid, IngestorState>,
    /// For each Ingestor whose events come from inside the cluster: its namespace (tenant) with the limits.
    sources: HashMap<IngestorUid, Arc<Tenant>>,
    forgotten: Vec<IngestorUid>,
    /// Secrets that the gateway must read because of the last changes of Ingestors.
    unread: BTreeSet<Name>,
    puts: usize,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            catalog: Catalog::new("https://hooks.example.test/", &[]),
            ..Self::default()
        };
        let namespace = NamespaceRead {
            uid: "ns-uid".into(),
            allowance: TenantLimits::default(),
        };
        world.apply(Input::NamespacesListed(vec![("team".into(), namespace)]));
        world.apply(Input::IngestorsListed(Listing::default()));
        world
    }

    /// Returns a catalog that serves the Ingestor `first`.
    fn with_secret() -> Self {
        let mut world = Self::new();
        world.apply(applied("first", json!({})));
        world.apply(usable("hook"));
        world
    }

    fn apply(&mut self, input: Input) {
        self.catalog.apply(input);
        self.settle();
    }

    fn settle(&mut self) {
        self.unread.clear();
        loop {
            let settled = self.catalog.reconcile();
            let unread = settled.unread.into_iter();
            self.unread.extend(unread.map(|(_, name)| name));
            if let Some(table) = settled.table {
                self.table = table;
            }
            for (uid, facts) in settled.facts {
                match facts {
                    Some(facts) => self.facts.insert(uid, facts),
                    None => self.facts.remove(&uid),
                };
            }
            for (uid, tenant) in settled.sources {
                match tenant {
                    Some(tenant) => self.sources.insert(uid, tenant),
                    None => self.sources.remove(&uid),
                };
            }
            if settled.actions.is_empty() {
                return;
            }
            for action in settled.actions {
                match action {
                    Action::Forget { ingestor, .. } => self.forgotten.push(ingestor),
                    Action::PutSpec { ingestor, text } => {
                        self.puts += 1;
                        let put = Some(SpecDigest::of(&text));
                        self.catalog.apply(Input::SpecPut { ingestor, put });
                    }
                }
            }
        }
    }

    fn route(&self, path: &str) -> &Arc<Route> {
        self.table.find(&format!("/hooks/team/{path}")).unwrap()
    }

    /// Returns the UID of the Ingestor that accepts events at this path, or why they are refused.
    fn serves(&self, path: &str) -> Result<String, Kind> {
        let route = self.table.find(&format!("/hooks/team/{path}"))?;
        match &route.state {
            State::Open { .. } => Ok(route.ingestor.to_string()),
            State::Closed(kind) => Err(*kind),
        }
    }

    fn secret_watches(&self) -> &BTreeSet<WatchKey> {
        let secrets = self.catalog.key_objects.get(KeySource::Secret);
        secrets.references.watches()
    }

    fn facts(&self, name: &str) -> &IngestorState {
        &self.facts[&uid(name)]
    }
}

#[test]
fn placed_ingestor_is_found_by_name() {
    let placed = |path: &str| {
        let mut patch = webhook("path", path);
        patch["spec"]["placement"] = json!({});
        applied("hook", patch)
    };
    let mut world = World::with_secret();
    for path in ["one", "two"] {
        world.apply(placed(path));
        assert!(
            world.table.find_by_ingestor("team", "hook").is_some(),
            "{path}"
        );
        assert!(world.serves(path).is_ok());
        assert_eq!(world.table.len(), 2);
    }
    world.apply(applied("hook", json!({})));
    assert!(world.table.find_by_ingestor("team", "hook").is_none());
    world.apply(placed("one"));
    world.apply(Input::IngestorDeleted(in_team("hook")));
    assert!(world.table.find_by_ingestor("team", "hook").is_none());
    assert_eq!(world.table.len(), 1);
}

#[test]
fn serves_once_secret_and_spec_are_there() {
    let mut world = World::new();
    world.apply(applied("first", json!({})));
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    assert_eq!(world.catalog.waiting(), Some("Secrets are being read"));
    world.apply(usable("hook"));
    assert_eq!(world.serves("first"), Ok("uid-first".into()));
    assert_eq!(world.catalog.waiting(), None);
    let facts = world.facts("first");
    assert!(facts.serving);
    let endpoint = "https://hooks.example.test/hooks/team/first";
    assert_eq!(facts.endpoint.as_deref(), Some(endpoint));
}

#[test]
fn unknown_path_is_not_404_before_first_list() {
    let mut catalog = Catalog::new("http://x", &[]);
    assert!(catalog.reconcile().table.is_none());
    assert_eq!(World::default().serves("a"), Err(Kind::NotInSync));
    catalog.apply(Input::IngestorsListed(Listing::default()));
    let table = catalog.reconcile().table.unwrap();
    assert_eq!(table.find("/hooks/a/b").unwrap_err(), Kind::NotFound);
}

#[test]
fn unusable_secret_closes_endpoint() {
    let name = || "hook".to_owned();
    let why = "its value is too short: at least 8 bytes are needed".into();
    let too_short = SecretState::Unfit { name: name(), why };
    let forbidden = SecretState::Forbidden { name: name() };
    for (read, state) in [
        (SecretRead::Missing, SecretState::Missing { name: name() }),
        (SecretRead::Forbidden, forbidden),
        (values(&["hunter2"]), too_short),
    ] {
        let mut world = World::with_secret();
        world.apply(Input::Secret(in_team("hook"), read));
        assert_eq!(world.serves("first"), Err(Kind::Closed));
        assert_eq!(world.facts("first").secret, state);
        world.apply(usable("hook"));
        assert!(world.serves("first").is_ok());
    }
}

#[test]
fn unused_secret_values_are_reported() {
    let mut world = World::with_secret();
    let key = "5ff1a6c1f0a8d0c2b7b1f0d9a3a9c4e1d2f3b4a5";
    let placeholder = "<the webhook's secret>";
    for (secrets, unused, message) in [
        (vec![key, placeholder], 1, "its key is key-0"),
        (vec![key; 20], 4, "its keys are key-0, key-1, key-10"),
        (vec![key, key], 0, "its keys are key-0, key-1"),
        (vec![key, "48213377"], 0, "1 of its values may be public"),
    ] {
        world.apply(Input::Secret(in_team("hook"), values(&secrets)));
        assert!(world.serves("first").is_ok());
        let facts = world.facts("first");
        assert!(facts.keys[0].contains(message), "{:?}", facts.keys);
        let first = facts.unused.first();
        assert_eq!(first.map_or(0, |unused| unused.values), unused);
        assert!(first.is_none_or(|unused| unused.secret == "hook"));
    }
    world.apply(applied("first", auth("standardWebhooks", "hook")));
    let secrets = [
        "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "not-Base64-At-All-8a61f9b3a7aba766",
    ];
    world.apply(Input::Secret(in_team("hook"), values(&secrets)));
    assert_eq!(world.facts("first").unused[0].values, 1);
}

#[test]
fn oldest_ingestor_owns_path() {
    let mut world = World::with_secret();
    for (name, day) in [("a-young", 3), ("old", 2)] {
        let mut patch = webhook("path", "shared");
        patch["metadata"] = json!({ "creationTimestamp": format!("2026-01-0{day}T00:00:00Z") });
        world.apply(applied(name, patch));
    }
    assert_eq!(world.serves("shared"), Ok("uid-old".into()));
    assert!(!world.facts("a-young").serving);
    assert_eq!(world.facts("a-young").endpoint, None);
    world.apply(Input::IngestorDeleted(in_team("old")));
    assert_eq!(world.serves("shared"), Ok("uid-a-young".into()));
    assert_eq!(world.forgotten, [uid("old")]);
}

#[test]
fn disabled_ingestor_keeps_its_path() {
    let mut world = World::with_secret();
    world.apply(applied("first", json!({ "spec": { "enabled": false } })));
    world.apply(applied("other", webhook("path", "first")));
    assert_eq!(world.serves("first"), Err(Kind::NotFound));
    // What the status makes of exactly this is tested there.
    let expected = IngestorState {
        endpoint: Some("https://hooks.example.test/hooks/team/first".into()),
        ..IngestorState::default()
    };
    assert_eq!(world.facts("first"), &expected);
}

#[test]
fn held_writes_are_read_from_status() {
    let held = json!({ "status": { "conditions": [{
        "type": "Degraded", "status": "True", "reason": "WritesHeld", "message": "no room",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }] } });
    let mut world = World::with_secret();
    world.apply(applied("first", held));
    assert_eq!(world.facts("first").writes_held.as_deref(), Some("no room"));
}

#[test]
fn invalid_spec_leaves_last_one_in_force() {
    let bad = json!({ "spec": { "filters": [{ "name": "f", "keepIf": "body." }] } });
    let mut world = World::with_secret();
    world.apply(applied("first", bad.clone()));
    assert!(world.serves("first").is_ok());
    let refused = &world.facts("first").refused;
    assert!(matches!(refused, Some(Refusal::Expression(why)) if why.contains("filters")));
    world.apply(applied("first", json!({})));
    assert_eq!(world.facts("first").refused, None);
    assert_eq!(world.puts, 1);

    world.apply(applied("new", bad));
    assert_eq!(world.serves("new"), Err(Kind::Closed));
}

#[test]
fn stored_spec_is_reused_after_restart() {
    let mut world = World::new();
    world.apply(Input::IngestorApplied(stored("first", json!({}), None)));
    world.apply(usable("hook"));
    assert!(world.serves("first").is_ok());
    assert_eq!(world.puts, 0);
}

#[test]
fn only_new_spec_is_linted() {
    let severity = json!({ "value": null, "expression": "'hihg'" });
    let wrong = json!({ "spec": { "normalize": { "severity": severity } } });
    let mut world = World::new();
    world.apply(applied("new", wrong.clone()));
    let refused = &world.facts("new").refused;
    assert!(matches!(refused, Some(Refusal::Expression(why)) if why.contains("hihg")));
    let earlier = stored("earlier", wrong, Some(0));
    let text = &earlier.in_force.as_ref().unwrap().text;
    assert!(!text.contains("dialect"), "as the first releases wrote it");
    world.apply(Input::IngestorApplied(earlier));
    assert_eq!(world.facts("earlier").refused, None);
    assert_eq!(world.puts, 1, "it is recorded in today's dialect");
}

#[test]
fn failed_spec_write_is_retried() {
    let mut world = World::with_secret();
    world.catalog.apply(applied("b", json!({})));
    let actions = world.catalog.reconcile().actions;
    assert!(matches!(*actions, [Action::PutSpec { .. }]));
    let waiting = world.catalog.waiting();
    assert_eq!(waiting, Some("decision specs are being recorded"));
    let (ingestor, put) = (uid("b"), None);
    world.catalog.apply(Input::SpecPut { ingestor, put });
    assert_eq!(world.catalog.reconcile().actions, actions);
}

fn recreated() -> WatchedIngestor {
    found("first", json!({ "metadata": { "uid": "uid-again" } }))
}

#[test]
fn generation_is_served_once_spec_is_stored() {
    let mut world = World::with_secret();
    assert_eq!(world.facts("first").generation, Some(1));
    let mut edited = json!({
        "metadata": { "generation": 2 },
        "spec": { "normalize": { "eventType": { "value": "another" } } },
    });
    world.catalog.apply(applied("first", edited.clone()));
    let settled = world.catalog.reconcile();
    let [Action::PutSpec { ingestor, text }] = &*settled.actions else {
        panic!("{:?}", settled.actions);
    };
    let facts = settled.facts.into_iter().find_map(|(_, facts)| facts);
    assert!(facts.is_none_or(|facts| facts.generation == Some(1) && facts.serving));
    world.apply(Input::SpecPut {
        ingestor: ingestor.clone(),
        put: Some(SpecDigest::of(text)),
    });
    assert_eq!(world.facts("first").generation, Some(2));
    // What decides nothing is served at once.
    edited["metadata"]["generation"] = json!(3);
    edited["spec"]["output"] = json!({ "observation": { "maxPerMinute": 60 } });
    world.apply(applied("first", edited));
    assert_eq!(world.facts("first").generation, Some(3));
}

#[test]
fn relisted_or_recreated_ingestor_keeps_secret() {
    let mut world = World::with_secret();
    world.apply(listed(found("first", json!({}))));
    assert_eq!(world.serves("first"), Ok("uid-first".into()));
    assert_eq!(world.unread, [].into());
    world.apply(listed(recreated()));
    assert_eq!(world.serves("first"), Ok("uid-again".into()));
    assert_eq!(world.forgotten, [uid("first")]);
    assert_eq!(world.unread, [].into());
}

#[test]
fn secret_changed_while_unreferenced_is_read_again() {
    let all = BTreeMap::from([("hook".to_owned(), values(&["the next secret"]))]);
    for change in [usable("hook"), Input::SecretsListed("team".into(), all)] {
        let mut world = World::with_secret();
        let deletion = Input::IngestorDeleted(in_team("first"));
        world.catalog.apply(deletion);
        world.catalog.apply(change);
        world.apply(Input::IngestorApplied(recreated()));
        assert_eq!(world.serves("first"), Err(Kind::NotInSync));
        assert_eq!(world.unread, [in_team("hook")].into());
    }
}

#[test]
fn secret_skipped_by_namespace_watch_is_requested() {
    let mut world = World::new();
    let names: Vec<String> = (0..10).map(|n| format!("n{n}")).collect();
    let with_secret = |name: &str| applied(name, auth("github", name));
    let read = || names.iter().map(|it| (it.clone(), values(&["a secret"])));
    for name in &names[..9] {
        world.apply(with_secret(name));
    }
    let watches = world.secret_watches().clone();
    assert_eq!(watches.len(), 1);
    world.apply(Input::SecretsListed("team".into(), read().collect()));
    assert_eq!(world.serves("n8"), Ok("uid-n8".into()));

    world.apply(with_secret("n9"));
    let tenth = in_team("n9");
    assert_eq!(world.serves("n9"), Err(Kind::NotInSync));
    assert_eq!(world.unread, [tenth.clone()].into());
    assert_eq!(*world.secret_watches(), watches);
    assert!(watches.contains(&world.catalog.watch_of(KeySource::Secret, &tenth)));
    world.apply(Input::SecretsListed("team".into(), read().collect()));
    assert_eq!(world.serves("n9"), Ok("uid-n9".into()));
    assert_eq!(world.unread, [].into());
}

/// Returns an Ingestor with the name `first` that can't be parsed.
fn unreadable(uid: IngestorUid) -> Unreadable {
    let name = in_team("first");
    Unreadable { name, uid }
}

fn only_unreadable(uid: IngestorUid) -> Input {
    Input::IngestorsListed(Listing {
        found: Vec::new(),
        unreadable: vec![unreadable(uid)],
    })
}

#[test]
fn unparsable_ingestor_keeps_its_route() {
    let mut world = World::with_secret();
    for input in [
        Input::IngestorUnreadable(unreadable(uid("first"))),
        only_unreadable(uid("first")),
    ] {
        world.apply(input);
        assert_eq!(world.serves("first"), Ok("uid-first".into()));
        assert!(world.catalog.knows(&uid("first")));
    }
    assert_eq!(world.forgotten, []);
    // Made anew it is another, readable or not.
    world.apply(only_unreadable(uid("again")));
    assert_eq!(world.serves("first"), Err(Kind::NotFound));
    assert_eq!(world.forgotten, [uid("first")]);
}

#[test]
fn never_parsed_ingestor_is_forgotten_on_deletion() {
    let mut world = World::new();
    world.apply(only_unreadable(uid("strange")));
    assert!(world.catalog.knows(&uid("strange")));
    world.apply(Input::IngestorsListed(Listing::default()));
    assert!(!world.catalog.knows(&uid("strange")));
    assert_eq!(world.forgotten, [uid("strange")]);

    world.apply(only_unreadable(uid("strange")));
    world.apply(Input::IngestorApplied(recreated()));
    assert_eq!(world.forgotten, [uid("strange"), uid("strange")]);
}

#[test]
fn failed_forget_is_retried_only_for_deleted_ingestor() {
    let mut world = World::with_secret();
    let attempt = 3;
    for ingestor in [uid("gone"), uid("first")] {
        let failure = Input::NotForgotten { ingestor, attempt };
        world.catalog.apply(failure);
    }
    let ingestor = uid("gone");
    let again = Action::Forget { ingestor, attempt };
    assert_eq!(world.catalog.reconcile().actions, [again]);
    assert_eq!(world.catalog.reconcile().actions, []);
}

#[test]
fn invalid_configuration_serves_nothing() {
    let mut world = World::with_secret();
    world.apply(applied("bad", webhook("allowedCIDRs", ["10.0.0.0/33"])));
    assert_eq!(world.serves("bad"), Err(Kind::NotFound));
    let refused = &world.facts("bad").refused;
    assert!(matches!(refused, Some(Refusal::Configuration(why)) if why.contains("allowedCIDRs")));
}

#[test]
fn unreferenced_secret_is_wiped() {
    let mut world = World::with_secret();
    for input in [Input::IngestorDeleted(in_team("first")), usable("hook")] {
        world.apply(input);
        let secrets = world.catalog.key_objects.get(KeySource::Secret);
        assert!(secrets.contents.is_empty());
        assert!(world.secret_watches().is_empty());
    }
}
