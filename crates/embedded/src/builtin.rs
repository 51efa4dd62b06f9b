//! Defines the kinds that are built into the embedded Kubernetes API, such as `ConfigMap`.

use k8s_openapi::{
    api::{
        coordination::v1 as coordination, core::v1 as core, events::v1 as events, rbac::v1 as rbac,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1 as extensions,
};
use schemars::{JsonSchema, generate::SchemaSettings};
use serde_json::Value;

use super::{
    jsonpath::JsonPath,
    kind::{BuiltIn, Column, Kind, Source, Traits},
    schema::Schema,
};

/// Names, scope, table columns and schema from which a built-in kind, such as `ConfigMap`, is made.
struct BuiltInKind {
    built_in: BuiltIn,
    group: &'static str,
    plural: &'static str,
    kind: &'static str,
    short: &'static [&'static str],
    namespaced: bool,
    status: bool,
    columns: fn() -> Vec<Column>,
    raw: fn() -> Value,
}

const BUILT_IN_KINDS: [BuiltInKind; 12] = [
    BuiltInKind {
        built_in: BuiltIn::Namespace,
        group: "",
        plural: "namespaces",
        kind: "Namespace",
        short: &["ns"],
        namespaced: false,
        status: true,
        columns: || {
            vec![
                name_column(),
                path_column("Status", ".status.phase"),
                age_column(),
            ]
        },
        raw: raw::<core::Namespace>,
    },
    BuiltInKind {
        built_in: BuiltIn::ConfigMap,
        group: "",
        plural: "configmaps",
        kind: "ConfigMap",
        short: &["cm"],
        namespaced: true,
        status: false,
        columns: || {
            vec![
                name_column(),
                count_column("Data", &[".data", ".binaryData"]),
                age_column(),
            ]
        },
        raw: raw::<core::ConfigMap>,
    },
    BuiltInKind {
        built_in: BuiltIn::Secret,
        group: "",
        plural: "secrets",
        kind: "Secret",
        short: &[],
        namespaced: true,
        status: false,
        columns: || {
            vec![
                name_column(),
                path_column("Type", ".type"),
                count_column("Data", &[".data"]),
                age_column(),
            ]
        },
        raw: raw::<core::Secret>,
    },
    BuiltInKind {
        built_in: BuiltIn::ServiceAccount,
        group: "",
        plural: "serviceaccounts",
        kind: "ServiceAccount",
        short: &["sa"],
        namespaced: true,
        status: false,
        columns: || {
            vec![
                name_column(),
                count_column("Secrets", &[".secrets"]),
                age_column(),
            ]
        },
        raw: raw::<core::ServiceAccount>,
    },
    BuiltInKind {
        built_in: BuiltIn::CoreEvent,
        group: "",
        plural: "events",
        kind: "Event",
        short: &["ev"],
        namespaced: true,
        status: false,
        columns: event_columns,
        raw: raw::<core::Event>,
    },
    BuiltInKind {
        built_in: BuiltIn::Event,
        group: "events.k8s.io",
        plural: "events",
        kind: "Event",
        short: &["ev"],
        namespaced: true,
        status: false,
        columns: event_columns,
        raw: raw::<events::Event>,
    },
    BuiltInKind {
        built_in: BuiltIn::Lease,
        group: "coordination.k8s.io",
        plural: "leases",
        kind: "Lease",
        short: &[],
        namespaced: true,
        status: false,
        columns: || {
            vec![
                name_column(),
                path_column("Holder", ".spec.holderIdentity"),
                age_column(),
            ]
        },
        raw: raw::<coordination::Lease>,
    },
    BuiltInKind {
        built_in: BuiltIn::Role,
        group: "rbac.authorization.k8s.io",
        plural: "roles",
        kind: "Role",
        short: &[],
        namespaced: true,
        status: false,
        columns: || vec![name_column(), created_column()],
        raw: raw::<rbac::Role>,
    },
    BuiltInKind {
        built_in: BuiltIn::RoleBinding,
        group: "rbac.authorization.k8s.io",
        plural: "rolebindings",
        kind: "RoleBinding",
        short: &[],
        namespaced: true,
        status: false,
        columns: || vec![name_column(), role_column(), age_column()],
        raw: raw::<rbac::RoleBinding>,
    },
    BuiltInKind {
        built_in: BuiltIn::ClusterRole,
        group: "rbac.authorization.k8s.io",
        plural: "clusterroles",
        kind: "ClusterRole",
        short: &[],
        namespaced: false,
        status: false,
        columns: || vec![name_column(), created_column()],
        raw: raw::<rbac::ClusterRole>,
    },
    BuiltInKind {
        built_in: BuiltIn::ClusterRoleBinding,
        group: "rbac.authorization.k8s.io",
        plural: "clusterrolebindings",
        kind: "ClusterRoleBinding",
        short: &[],
        namespaced: false,
        status: false,
        columns: || vec![name_column(), role_column(), age_column()],
        raw: raw::<rbac::ClusterRoleBinding>,
    },
    BuiltInKind {
        built_in: BuiltIn::Definition,
        group: "apiextensions.k8s.io",
        plural: "customresourcedefinitions",
        kind: "CustomResourceDefinition",
        short: &["crd", "crds"],
        namespaced: false,
        status: true,
        columns: definition_columns,
        raw: raw::<extensions::CustomResourceDefinition>,
    },
];

pub(super) fn kinds() -> Vec<Kind> {
    BUILT_IN_KINDS.iter().map(BuiltInKind::kind).collect()
}

/// Returns the `OpenAPI` schema of a built-in kind, with the descriptions that `kubectl explain`
/// shows. It is made on demand, because it is large and few ask for it.
pub(super) fn raw_schema(built_in: BuiltIn) -> Value {
    BUILT_IN_KINDS
        .iter()
        .find(|entry| entry.built_in == built_in)
        .map_or(Value::Null, |entry| (entry.raw)())
}

impl BuiltInKind {
    fn kind(&self) -> Kind {
        let resource = if self.built_in == BuiltIn::Event || self.group.is_empty() {
            self.plural.to_owned()
        } else {
            format!("{}.{}", self.plural, self.group)
        };
        Kind {
            group: self.group.to_owned(),
            version: "v1".to_owned(),
            plural: self.plural.to_owned(),
            singular: self.kind.to_lowercase(),
            kind: self.kind.to_owned(),
            list_kind: format!("{}List", self.kind),
            short_names: self.short.iter().map(|name| (*name).to_owned()).collect(),
            categories: if self.built_in == BuiltIn::Definition {
                vec!["api-extensions".to_owned()]
            } else {
                Vec::new()
            },
            namespaced: self.namespaced,
            status: self.status,
            storage_version: "v1".to_owned(),
            shelf: resource.into(),
            schema: Schema::generated(&(self.raw)()),
            traits: Traits::BuiltIn(self.built_in),
            columns: (self.columns)(),
            selectable: Vec::new(),
            deprecation: None,
            epoch: 0,
        }
    }
}

fn raw<T: JsonSchema>() -> Value {
    let mut generator = SchemaSettings::openapi3()
        .with(|settings| {
            settings.inline_subschemas = true;
            settings.meta_schema = None;
        })
        .into_generator();
    T::json_schema(&mut generator).to_value()
}

pub(super) fn name_column() -> Column {
    Column {
        format: "name".to_owned(),
        description: "Name must be unique within a namespace.".to_owned(),
        ..column("Name", "string", Source::Name)
    }
}

pub(super) fn age_column() -> Column {
    column("Age", "string", Source::Age)
}

fn column(name: &str, type_: &str, source: Source) -> Column {
    Column {
        name: name.to_owned(),
        type_: type_.to_owned(),
        format: String::new(),
        description: String::new(),
        priority: 0,
        source,
    }
}

fn path_column(name: &str, path: &str) -> Column {
    column(name, "string", Source::Path(JsonPath::fields(path)))
}

fn wide(mut column: Column) -> Column {
    column.priority = 1;
    column
}

fn count_column(name: &str, paths: &[&str]) -> Column {
    let paths = paths.iter().map(|path| JsonPath::fields(path)).collect();
    column(name, "string", Source::Count(paths))
}

fn created_column() -> Column {
    path_column("Created At", ".metadata.creationTimestamp")
}

/// Returns the columns of `kubectl get crd`.
fn definition_columns() -> Vec<Column> {
    let computed = |name: &str, type_: &str, value| column(name, type_, Source::Computed(value));
    vec![
        name_column(),
        path_column("Scope", ".spec.scope"),
        computed("Versions", "string", served_versions),
        created_column(),
        wide(path_column("Group", ".spec.group")),
        wide(path_column("Kind", ".spec.names.kind")),
        wide(computed("ShortNames", "string", |definition| {
            let names = list(definition, "/spec/names/shortNames").filter_map(Value::as_str);
            names.collect::<Vec<_>>().join(",").into()
        })),
        wide(computed("Established", "boolean", |definition| {
            let is =
                |one: &Value, field: &str, text: &str| one.get(field).is_some_and(|it| it == text);
            list(definition, "/status/conditions")
                .any(|one| is(one, "type", "Established") && is(one, "status", "True"))
                .into()
        })),
    ]
}

fn list<'a>(object: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> {
    let found = object.pointer(pointer).and_then(Value::as_array);
    found.into_iter().flatten()
}

fn served_versions(definition: &Value) -> Value {
    let is =
        |version: &Value, field: &str| version.get(field).and_then(Value::as_bool) == Some(true);
    let served = list(definition, "/spec/versions").filter(|version| is(version, "served"));
    let mut names: Vec<String> = served
        .map(|version| {
            let name = version.get("name").and_then(Value::as_str);
            let mark = if is(version, "storage") {
                "(storage)"
            } else {
                ""
            };
            format!("{}{mark}", name.unwrap_or_default())
        })
        .collect();
    names.sort();
    names.join(",").into()
}

fn role_column() -> Column {
    let joined = Source::Joined(
        JsonPath::fields(".roleRef.kind"),
        JsonPath::fields(".roleRef.name"),
    );
    column("Role", "string", joined)
}

/// Returns the columns of `kubectl get events`, for both kinds of Event. The field paths are those of the core
/// group, in whose form Events are stored.
fn event_columns() -> Vec<Column> {
    let since = |name: &str, paths: &[&str]| {
        let paths = paths.iter().map(|path| JsonPath::fields(path)).collect();
        column(name, "string", Source::Since(paths))
    };
    let object = Source::Joined(
        JsonPath::fields(".involvedObject.kind"),
        JsonPath::fields(".involvedObject.name"),
    );
    vec![
        since(
            "Last Seen",
            &[
                ".series.lastObservedTime",
                ".lastTimestamp",
                ".eventTime",
                ".firstTimestamp",
            ],
        ),
        path_column("Type", ".type"),
        path_column("Reason", ".reason"),
        column("Object", "string", object),
        wide(path_column("Source", ".source.component")),
        path_column("Message", ".message"),
        wide(since("First Seen", &[".firstTimestamp", ".eventTime"])),
        wide(path_column("Count", ".count")),
        wide(name_column()),
    ]
}
