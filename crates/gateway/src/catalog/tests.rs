//! Tests which endpoints the gateway serves after changes of Ingestors, namespaces and Secrets.

mod incremental;
mod partial_keys;
mod tenants;

use secrecy::SecretSlice;
use serde_json::json;

use super::*;
use base::SpecDigest;
use endpoint::{problem::Kind, routes::State};
use journal::{
    SpecText,
    facts::{Facts, Refusal, SecretState},
};

fn ingestor(name: &str, created: &str, patch: &serde_json::Value) -> Ingestor {
    let mut value = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": {
            "name": name, "namespace": "team", "uid": format!("uid-{name}"),
            "generation": 1, "creationTimestamp": created,
        },
        "spec": {
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "hook" } } }] } },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "info" },
                "eventType": { "value": "x" },
            },
        },
    });
    json_merge(&mut value, patch);
    serde_json::from_value(value).unwrap()
}

fn json_merge(into: &mut serde_json::Value, patch: &serde_json::Value) {
    match (into, patch) {
        (serde_json::Value::Object(into), serde_json::Value::Object(patch)) => {
            for (key, value) in patch {
                json_merge(into.entry(key.clone()).or_insert(json!(null)), value);
            }
        }
        (into, patch) => *into = patch.clone(),
    }
}

fn plain(name: &str, created: &str) -> Ingestor {
    ingestor(name, created, &json!({}))
}

fn found(ingestor: Ingestor) -> Found {
    Found {
        ingestor,
        in_force: None,
    }
}

/// Reports an Ingestor that differs from the plain one by `patch`.
fn applied(name: &str, patch: &serde_json::Value) -> Input {
    Input::IngestorApplied(found(ingestor(name, "2026-01-01T00:00:00Z", patch)))
}

fn listing(found: Found) -> Listing {
    Listing {
        found: vec![found],
        ..Listing::default()
    }
}

fn values(secret: &str) -> SecretRead {
    let bytes = Arc::new(SecretSlice::from(secret.as_bytes().to_vec()));
    SecretRead::Values([("key".to_owned(), bytes)].into())
}

fn hook() -> Name {
    ("team".to_owned(), "hook".to_owned())
}

/// Catalog of Ingestors for tests, which has read all Ingestors and one namespace. Whatever the catalog writes to
/// the journal counts as stored at once.
struct World {
    catalog: Catalog,
    table: Table,
    facts: HashMap<IngestorUid, Facts>,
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
            table: Table::default(),
            facts: HashMap::new(),
            sources: HashMap::new(),
            forgotten: Vec::new(),
            unread: BTreeSet::new(),
            puts: 0,
        };
        world.apply(Input::NamespacesListed(vec![(
            "team".into(),
            NamespaceRead {
                uid: "ns-uid".into(),
                allowance: Allowance::default(),
            },
        )]));
        world.apply(Input::IngestorsListed(Listing::default()));
        world
    }

    fn with_secret() -> Self {
        let mut world = Self::new();
        world.apply(applied("first", &json!({})));
        world.apply(Input::Secret(hook(), values("a long secret")));
        world
    }

    fn apply(&mut self, input: Input) {
        self.catalog.apply(input);
        self.settle();
    }

    fn settle(&mut self) {
        self.unread.clear();
        loop {
            let mut settled = self.catalog.settle();
            let unread = std::mem::take(&mut settled.unread).into_iter();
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

    fn serves(&self, path: &str) -> Result<String, Kind> {
        let route = self.table.find(&format!("/hooks/team/{path}"))?;
        match &route.state {
            State::Open { .. } => Ok(route.ingestor.to_string()),
            State::Closed(kind) => Err(*kind),
        }
    }

    fn secret_watches(&self) -> &BTreeSet<WatchKey> {
        let secrets = self.catalog.key_objects.for_kind(Holder::Secret);
        secrets.references.watches()
    }

    fn facts(&self, name: &str) -> &Facts {
        &self.facts[&IngestorUid(format!("uid-{name}").into())]
    }
}

#[test]
fn placed_ingestor_is_found_by_name() {
    let placed = |path: &str| {
        let spec = json!({ "placement": {}, "source": { "webhook": { "path": path } } });
        ingestor("hook", "2026-01-01T00:00:00Z", &json!({ "spec": spec }))
    };
    let mut world = World::with_secret();
    assert!(
        world.table.placed("team", "first").is_none(),
        "it has no placement"
    );
    for path in ["one", "two"] {
        world.apply(Input::IngestorApplied(found(placed(path))));
        assert!(world.table.placed("team", "hook").is_some(), "{path}");
        assert!(world.table.find(&format!("/hooks/team/{path}")).is_ok());
        assert_eq!(world.table.len(), 2);
    }
    let plain = plain("hook", "2026-01-01T00:00:00Z");
    world.apply(Input::IngestorApplied(found(plain)));
    assert!(world.table.placed("team", "hook").is_none());
    world.apply(Input::IngestorApplied(found(placed("one"))));
    world.apply(Input::IngestorDeleted(("team".into(), "hook".into())));
    assert!(world.table.placed("team", "hook").is_none());
    assert_eq!(world.table.len(), 1);
}

#[test]
fn serves_once_secret_and_spec_are_there() {
    let mut world = World::new();
    world.apply(applied("first", &json!({})));
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    assert_eq!(world.catalog.waiting(), Some("Secrets are being read"));
    world.apply(Input::Secret(hook(), values("a long secret")));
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
    assert!(catalog.settle().table.is_none());
    assert_eq!(
        Table::default().find("/hooks/a/b").unwrap_err(),
        Kind::NotInSync
    );
    catalog.apply(Input::IngestorsListed(Listing::default()));
    let table = catalog.settle().table.unwrap();
    assert_eq!(table.find("/hooks/a/b").unwrap_err(), Kind::NotFound);
}

#[test]
fn unusable_secret_closes_endpoint() {
    for (read, state) in [
        (
            SecretRead::Missing,
            SecretState::Missing {
                name: "hook".into(),
            },
        ),
        (
            SecretRead::Forbidden,
            SecretState::Forbidden {
                name: "hook".into(),
            },
        ),
        (
            values("hunter2"),
            SecretState::Unfit {
                name: "hook".into(),
                why: "its value is too short: at least 8 bytes are needed".into(),
            },
        ),
    ] {
        let mut world = World::with_secret();
        world.apply(Input::Secret(hook(), read));
        assert_eq!(world.serves("first"), Err(Kind::Closed));
        assert_eq!(world.facts("first").secret, state);
        world.apply(Input::Secret(hook(), values("another secret")));
        assert!(world.serves("first").is_ok());
    }
}

#[test]
fn unused_secret_values_are_reported() {
    let read = |values: &[&str]| {
        let values = values.iter().enumerate().map(|(n, value)| {
            let bytes = Arc::new(SecretSlice::from(value.as_bytes().to_vec()));
            (format!("key-{n}"), bytes)
        });
        SecretRead::Values(values.collect())
    };
    let mut world = World::with_secret();
    let key = "5ff1a6c1f0a8d0c2b7b1f0d9a3a9c4e1d2f3b4a5";
    let placeholder = "<the webhook's secret>";
    for (values, unused, told) in [
        (vec![key, placeholder], 1, "its key is key-0"),
        (vec![key; 20], 4, "its keys are key-0, key-1, key-10"),
        (vec![key, key], 0, "its keys are key-0, key-1"),
        (vec![key, "48213377"], 0, "1 of its values may be public"),
    ] {
        world.apply(Input::Secret(hook(), read(&values)));
        assert!(world.serves("first").is_ok());
        let facts = world.facts("first");
        assert!(facts.keys[0].contains(told), "{:?}", facts.keys);
        let first = facts.unused.first();
        assert_eq!(first.map_or(0, |unused| unused.values), unused);
        assert!(first.is_none_or(|unused| unused.secret == "hook"));
    }
    let scheme = json!({ "spec": { "source": { "webhook": {
        "auth": [{ "standardWebhooks": { "secretRef": { "name": "hook" } } }],
    } } } });
    let standard = ingestor("first", "2026-01-01T00:00:00Z", &scheme);
    world.apply(Input::IngestorApplied(found(standard)));
    let secrets = [
        "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "not-Base64-At-All-8a61f9b3a7aba766",
    ];
    world.apply(Input::Secret(hook(), read(&secrets)));
    assert_eq!(world.facts("first").unused[0].values, 1);
}

#[test]
fn oldest_ingestor_owns_path() {
    let mut world = World::with_secret();
    let on_path = |name: &str, created: &str| {
        let patch = json!({ "spec": { "source": { "webhook": { "path": "shared" } } } });
        found(ingestor(name, created, &patch))
    };
    world.apply(Input::IngestorApplied(on_path(
        "young",
        "2026-01-03T00:00:00Z",
    )));
    world.apply(Input::IngestorApplied(on_path(
        "old",
        "2026-01-02T00:00:00Z",
    )));
    assert_eq!(world.serves("shared"), Ok("uid-old".into()));
    assert!(!world.facts("young").serving);
    assert_eq!(world.facts("young").endpoint, None);
    world.apply(Input::IngestorDeleted(("team".into(), "old".into())));
    assert_eq!(world.serves("shared"), Ok("uid-young".into()));
    assert_eq!(world.forgotten, [IngestorUid("uid-old".into())]);
}

#[test]
fn disabled_ingestor_keeps_its_path() {
    let mut world = World::with_secret();
    let disabled = ingestor(
        "first",
        "2026-01-01T00:00:00Z",
        &json!({ "spec": { "enabled": false } }),
    );
    let other = json!({ "spec": { "source": { "webhook": { "path": "first" } } } });
    world.apply(Input::IngestorApplied(found(disabled)));
    world.apply(Input::IngestorApplied(found(ingestor(
        "other",
        "2026-01-02T00:00:00Z",
        &other,
    ))));
    assert_eq!(world.serves("first"), Err(Kind::NotFound));
    // What the status makes of exactly this is tested there.
    let expected = Facts {
        endpoint: Some("https://hooks.example.test/hooks/team/first".into()),
        ..Facts::default()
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
    let ingestor = ingestor("first", "2026-01-01T00:00:00Z", &held);
    world.apply(Input::IngestorApplied(found(ingestor)));
    assert_eq!(world.facts("first").writes_held.as_deref(), Some("no room"));
}

#[test]
fn invalid_spec_leaves_last_one_in_force() {
    let bad = json!({ "spec": { "filters": [{ "name": "f", "keepIf": "body." }] } });
    let mut world = World::with_secret();
    world.apply(applied("first", &bad));
    assert!(world.serves("first").is_ok());
    assert!(
        matches!(&world.facts("first").refused, Some(Refusal::Expression(why)) if why.contains("filters"))
    );
    world.apply(applied("first", &json!({})));
    assert_eq!(world.facts("first").refused, None);
    assert_eq!(world.puts, 1);

    world.apply(applied("new", &bad));
    assert_eq!(world.serves("new"), Err(Kind::Closed));
}

#[test]
fn stored_spec_is_reused_after_restart() {
    let plain = plain("first", "2026-01-01T00:00:00Z");
    let text: Arc<str> = api::DecisionSpec::of(&plain, "ns-uid")
        .to_text()
        .unwrap()
        .into();
    let in_force = Some(SpecText {
        digest: SpecDigest::of(&text),
        text,
    });
    let mut world = World::new();
    world.apply(Input::IngestorApplied(Found {
        ingestor: plain,
        in_force,
    }));
    world.apply(Input::Secret(hook(), values("a long secret")));
    assert!(world.serves("first").is_ok());
    assert_eq!(world.puts, 0);
}

#[test]
fn spec_of_earlier_dialect_is_not_linted_again() {
    // No severity that is known: a new spec would be refused for this.
    let wrong = json!({ "normalize": { "severity": { "expression": "'hihg'" } } });
    let ingestor = ingestor("first", "2026-01-01T00:00:00Z", &wrong);
    let mut earlier = api::DecisionSpec::of(&ingestor, "ns-uid");
    earlier.dialect = 0;
    let text: Arc<str> = earlier.to_text().unwrap().into();
    assert!(!text.contains("dialect"), "as the first releases wrote it");
    let in_force = Some(SpecText {
        digest: SpecDigest::of(&text),
        text,
    });
    let mut world = World::new();
    world.apply(Input::IngestorApplied(Found { ingestor, in_force }));
    assert_eq!(world.facts("first").refused, None);
    assert_eq!(world.puts, 1, "it is recorded in today's dialect");
}

#[test]
fn failed_spec_write_is_retried() {
    let mut world = World::with_secret();
    world.catalog.apply(applied("b", &json!({})));
    let asked = |settled: &Settled| {
        settled
            .actions
            .iter()
            .any(|a| matches!(a, Action::PutSpec { .. }))
    };
    assert!(asked(&world.catalog.settle()));
    assert_eq!(
        world.catalog.waiting(),
        Some("decision specs are being recorded")
    );
    let ingestor = IngestorUid("uid-b".into());
    world.catalog.apply(Input::SpecPut {
        ingestor,
        put: None,
    });
    assert!(asked(&world.catalog.settle()));
}

fn recreated() -> Found {
    let uid = json!({ "metadata": { "uid": "uid-again" } });
    found(ingestor("first", "2026-02-01T00:00:00Z", &uid))
}

fn first() -> Name {
    ("team".to_owned(), "first".to_owned())
}

#[test]
fn generation_is_served_once_spec_is_stored() {
    let mut world = World::with_secret();
    let first = |extra: &serde_json::Value| applied("first", extra);
    world.apply(first(&json!({})));
    assert_eq!(world.facts("first").generation, Some(1));
    let edited = json!({
        "metadata": { "generation": 2 },
        "spec": { "normalize": { "eventType": { "value": "another" } } },
    });
    world.catalog.apply(first(&edited));
    let settled = world.catalog.settle();
    let [Action::PutSpec { ingestor, text }] = &*settled.actions else {
        panic!("{:?}", settled.actions);
    };
    let told = settled.facts.into_iter().find_map(|(_, facts)| facts);
    assert!(told.is_none_or(|facts| facts.generation == Some(1) && facts.serving));
    world.apply(Input::SpecPut {
        ingestor: ingestor.clone(),
        put: Some(SpecDigest::of(text)),
    });
    assert_eq!(world.facts("first").generation, Some(2));
    // What decides nothing is served at once.
    let faster = json!({
        "metadata": { "generation": 3 },
        "spec": {
            "normalize": { "eventType": { "value": "another" } },
            "output": { "observation": { "maxPerMinute": 60 } },
        },
    });
    world.apply(first(&faster));
    assert_eq!(world.facts("first").generation, Some(3));
}

#[test]
fn recreated_ingestor_reuses_secret() {
    let mut world = World::with_secret();
    world.apply(Input::IngestorsListed(listing(recreated())));
    assert_eq!(world.serves("first"), Ok("uid-again".into()));
    assert_eq!(world.forgotten, [IngestorUid("uid-first".into())]);
    assert_eq!(world.unread, [].into());
}

#[test]
fn secret_changed_while_unreferenced_is_read_again() {
    let mut world = World::with_secret();
    world.catalog.apply(Input::IngestorDeleted(first()));
    world
        .catalog
        .apply(Input::Secret(hook(), values("the next secret")));
    world.apply(Input::IngestorApplied(recreated()));
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    assert_eq!(world.unread, [hook()].into());

    let mut world = World::with_secret();
    world.catalog.apply(Input::IngestorDeleted(first()));
    let all = BTreeMap::from([("hook".to_owned(), values("the next secret"))]);
    world
        .catalog
        .apply(Input::SecretsListed("team".into(), all));
    world.apply(Input::IngestorApplied(recreated()));
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    assert_eq!(world.unread, [hook()].into());
}

#[test]
fn relisted_ingestor_keeps_secret() {
    let mut world = World::with_secret();
    let again = found(plain("first", "2026-01-01T00:00:00Z"));
    world.apply(Input::IngestorsListed(listing(again)));
    assert_eq!(world.serves("first"), Ok("uid-first".into()));
    assert_eq!(world.unread, [].into());
}

#[test]
fn secret_skipped_by_namespace_watch_is_requested() {
    let mut world = World::new();
    let names: Vec<String> = (0..10).map(|n| format!("n{n}")).collect();
    let with_secret = |name: &str| {
        let auth = json!([{ "github": { "secretRef": { "name": name } } }]);
        let patch = json!({ "spec": { "source": { "webhook": { "auth": auth } } } });
        found(ingestor(name, "2026-01-01T00:00:00Z", &patch))
    };
    let read = || names.iter().map(|name| (name.clone(), values("a secret")));
    for name in &names[..9] {
        world.apply(Input::IngestorApplied(with_secret(name)));
    }
    let watches = world.secret_watches().clone();
    assert_eq!(watches.len(), 1);
    world.apply(Input::SecretsListed("team".into(), read().collect()));
    assert_eq!(world.serves("n8"), Ok("uid-n8".into()));

    world.apply(Input::IngestorApplied(with_secret("n9")));
    let tenth = ("team".to_owned(), "n9".to_owned());
    assert_eq!(world.serves("n9"), Err(Kind::NotInSync));
    assert_eq!(world.unread, [tenth.clone()].into());
    assert_eq!(*world.secret_watches(), watches);
    assert_eq!(
        BTreeSet::from([world.catalog.watch_of(Holder::Secret, &tenth)]),
        watches
    );
    world.apply(Input::SecretsListed("team".into(), read().collect()));
    assert_eq!(world.serves("n9"), Ok("uid-n9".into()));
    assert_eq!(world.unread, [].into());
}

fn unreadable(uid: &str) -> Unreadable {
    Unreadable {
        name: first(),
        uid: IngestorUid(uid.into()),
    }
}

fn only_unreadable(uid: &str) -> Input {
    Input::IngestorsListed(Listing {
        found: Vec::new(),
        unreadable: vec![unreadable(uid)],
    })
}

#[test]
fn unparsable_ingestor_keeps_its_route() {
    let mut world = World::with_secret();
    let uid = IngestorUid("uid-first".into());
    for input in [
        Input::IngestorUnreadable(unreadable("uid-first")),
        only_unreadable("uid-first"),
    ] {
        world.apply(input);
        assert_eq!(world.serves("first"), Ok("uid-first".into()));
        assert!(world.catalog.knows(&uid));
    }
    assert_eq!(world.forgotten, []);
    // Made anew it is another, readable or not.
    world.apply(only_unreadable("uid-again"));
    assert_eq!(world.serves("first"), Err(Kind::NotFound));
    assert_eq!(world.forgotten, [uid]);
}

#[test]
fn never_parsed_ingestor_is_forgotten_on_deletion() {
    let uid = IngestorUid("uid-strange".into());
    let mut world = World::new();
    world.apply(only_unreadable("uid-strange"));
    assert!(world.catalog.knows(&uid));
    world.apply(Input::IngestorsListed(Listing::default()));
    assert!(!world.catalog.knows(&uid));
    assert_eq!(world.forgotten, std::slice::from_ref(&uid));

    world.apply(only_unreadable("uid-strange"));
    world.apply(Input::IngestorApplied(recreated()));
    assert_eq!(world.forgotten, [uid.clone(), uid]);
}

#[test]
fn failed_forget_is_retried_only_for_deleted_ingestor() {
    let mut world = World::with_secret();
    let failed = |uid: &str| Input::NotForgotten {
        ingestor: IngestorUid(uid.into()),
        attempt: 3,
    };
    world.catalog.apply(failed("uid-gone"));
    world.catalog.apply(failed("uid-first"));
    let again = Action::Forget {
        ingestor: IngestorUid("uid-gone".into()),
        attempt: 3,
    };
    assert_eq!(world.catalog.settle().actions, [again]);
    assert_eq!(world.catalog.settle().actions, []);
}

#[test]
fn invalid_configuration_serves_nothing() {
    let bad = json!({ "spec": { "source": { "webhook": { "allowedCIDRs": ["10.0.0.0/33"] } } } });
    let mut world = World::with_secret();
    world.apply(applied("bad", &bad));
    assert_eq!(world.serves("bad"), Err(Kind::NotFound));
    assert!(
        matches!(&world.facts("bad").refused, Some(Refusal::Configuration(why)) if why.contains("allowedCIDRs"))
    );
}

#[test]
fn unreferenced_secret_is_wiped() {
    let mut world = World::with_secret();
    world.apply(Input::IngestorDeleted(("team".into(), "first".into())));
    assert!(
        world
            .catalog
            .key_objects
            .for_kind(Holder::Secret)
            .contents
            .is_empty()
    );
    assert!(world.secret_watches().is_empty());
    world.apply(Input::Secret(hook(), values("a long secret")));
    assert!(
        world
            .catalog
            .key_objects
            .for_kind(Holder::Secret)
            .contents
            .is_empty()
    );
}
