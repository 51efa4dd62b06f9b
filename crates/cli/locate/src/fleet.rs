//! Reads the `ShardMap` of a fleet, and what else is known of the fleet, from a cluster or a file.

use std::{
    collections::BTreeMap,
    fs, io,
    io::Read as _,
    path::{Path, PathBuf},
};

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Client, Resource as _};
use serde_json::Value;

use api::{Ingestor, ShardMap};
use base::{BUCKETS, Bucket, IngestorUid};
use command::{
    Environment, Streams,
    cluster::{get, get_optional, list, text_at},
    connection::{self, ClusterFlags, non_empty_variable},
};
use config::Config;
use coordination::{
    assign::counted,
    explain,
    layout::Wanted,
    names::Holder,
    outlook::{builds, outlook},
    port::{Object, Record},
    records::{MemberRecord, ShardMapSpec},
    text::{self, Malformed},
};
use ops::kube::{failure::Failure, fence};
use wire::FleetNames;

/// Reason why the ShardMap of a fleet can't be read. Nothing was changed anywhere.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Cluster(#[from] connection::Error),
    #[error("{0:?} is not a valid Kubernetes object name")]
    Name(String),
    #[error(
        "there is no ShardMap {0}: the fabric has not started there, or has another name or namespace (--fleet, --namespace); or its kinds are not installed (zen-fabric crd)"
    )]
    NoShardMap(String, #[source] Box<Failure>),
    #[error("cannot read from the cluster")]
    Call(#[source] Box<Failure>),
    #[error("cannot read {}", .0.display())]
    File(PathBuf, #[source] io::Error),
    #[error("{} is not a ShardMap as kubectl prints it", .0.display())]
    NotAMap(PathBuf, #[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the ShardMap can't be read; delete it, and the leader recreates it")]
    Malformed(#[from] Malformed),
    #[error(
        "{0:?} is neither NAMESPACE/NAME of an Ingestor, nor its UID, nor a bucket from 0 to 1023"
    )]
    NotAKey(String),
    #[error("{0} is looked up in a cluster, and a file has none: give the Ingestor's UID")]
    KeyNeedsCluster(String),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Call(Box::new(failure))
    }
}

#[derive(Debug)]
pub struct Fleet {
    pub map: ShardMapSpec,
    /// Contents of the replicas' Leases; empty where they are unknown.
    pub leases: Vec<MemberRecord>,
    /// The number of Ingestors in each bucket, if that is known.
    pub loads: Option<BTreeMap<Bucket, u32>>,
}

impl Fleet {
    /// Returns the input from which the leader would assign the buckets.
    pub fn assignment_input(&self) -> Wanted {
        let loads = self.loads.clone().unwrap_or_default();
        explain::wanted(&self.next_map(), loads, &builds(&self.leases))
    }

    /// Returns the ShardMap as the leader will soon write it: with replicas that have just started, and new states.
    pub fn next_map(&self) -> ShardMapSpec {
        outlook(&self.map, &self.leases)
    }

    /// Returns `load`, a number of Ingestors, or `None` if the Ingestors weren't listed, so that the number is
    /// meaningless.
    pub fn if_load_known(&self, load: u64) -> Option<u64> {
        self.loads.is_some().then_some(load)
    }

    pub fn current_owners(&self) -> BTreeMap<Bucket, Holder> {
        let grants = self.map.grants.iter();
        grants
            .map(|(bucket, grant)| (*bucket, grant.owner.clone()))
            .collect()
    }
}

/// The bucket that `ring explain` explains, and the key by which the user has named it.
#[derive(Debug)]
pub struct BucketLookup {
    pub key: String,
    pub uid: Option<String>,
    pub bucket: Bucket,
}

#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct FleetClient {
    pub client: Client,
    pub names: FleetNames,
}

impl FleetClient {
    /// Connects to the cluster. The fleet's namespace and name come from flags, environment variables or defaults.
    pub fn connect(
        cluster: &ClusterFlags,
        namespace: Option<&str>,
        fleet_name: Option<&str>,
        environment: &Environment,
    ) -> Result<Self, Error> {
        let (client, _) = cluster.connect(environment)?;
        let fleet = Config::default().fleet;
        let setting = |flag: Option<&str>, env_var, default: &str| {
            let name = flag.or_else(|| non_empty_variable(environment, env_var));
            validated_name(name.unwrap_or(default))
        };
        // `release` is the prefix of the fleet's object names. `owned` (by a Pod) matters only for writing Leases.
        let names = FleetNames {
            namespace: setting(namespace, "ZEN_FABRIC_NAMESPACE", &fleet.namespace)?.into(),
            release: setting(fleet_name, "ZEN_FABRIC_FLEET", &fleet.name)?.into(),
            owned: false,
        };
        Ok(Self { client, names })
    }

    pub fn namespace(&self) -> &str {
        &self.names.namespace
    }

    /// Reads the ShardMap, and if they may be read also the cores' Leases and the Ingestors.
    pub async fn read(&self, streams: &mut Streams<'_>) -> Result<Fleet, Error> {
        let Self { client, names } = self;
        let (namespace, name) = (&*names.namespace, &*names.release);
        let uri = format!("{}/{name}", ShardMap::url_path(&(), Some(namespace)));
        let object = format!("shardmap {namespace}/{name}");
        let shard_map = match get(client, object, uri).await {
            Err(failure) if failure.cause.code() == Some(404) => {
                return Err(Error::NoShardMap(
                    format!("{namespace}/{name}"),
                    failure.into(),
                ));
            }
            shard_map => shard_map?,
        };
        let map = text::read(shard_map.get("spec").unwrap_or(&Value::Null))?;
        // Both are optional: Leases only add the replicas' builds, and Ingestors the load of each bucket.
        let mut note = |what, failure: &Failure| {
            drop(writeln!(streams.err, "note: can't read {what}: {failure}"));
        };
        let leases = member_leases(client, names).await;
        let leases = leases.inspect_err(|failure| note("the cores' Leases", failure));
        let parse_uid = |object: &Value| {
            Some(IngestorUid(
                object.pointer("/metadata/uid")?.as_str()?.into(),
            ))
        };
        let uids = list_ingestors(client, parse_uid).await;
        let uids = uids.inspect_err(|failure| note("Ingestors", failure));
        Ok(Fleet {
            map,
            leases: leases.unwrap_or_default(),
            loads: uids.ok().as_ref().map(counted),
        })
    }

    /// Returns the replica that holds the leader Lease, and the version of the Lease, which changes with each
    /// renewal. `None`: there is no Lease, or nobody holds it.
    pub async fn leader(&self) -> Result<Option<(Holder, String)>, Failure> {
        let Self { client, names } = self;
        let lease = names.name(&Object::Leader);
        let uri = format!("{}/{lease}", Lease::url_path(&(), Some(&names.namespace)));
        let object = format!("lease {}/{lease}", names.namespace);
        let Some(object) = get_optional(client, object, uri).await? else {
            return Ok(None);
        };
        let version = text_at(&object, "/metadata/resourceVersion");
        Ok(match wire::decode(&Object::Leader, &object).record {
            Record::Leader(record) => record.holder.map(|holder| (holder, version.to_owned())),
            Record::Member(_) | Record::Map(_) | Record::Malformed(_) => None,
        })
    }

    /// Returns whether the admission policy `name` and its binding both exist. `None`: the API server doesn't serve
    /// these kinds, or the user may not read them.
    pub async fn has_policy(&self, name: &str) -> Option<bool> {
        let client = &self.client;
        for kind in fence::KINDS {
            let collection = fence::collection(kind);
            // The list comes first, to tell an unknown kind from a missing object: a `get` answers 404 for both.
            list(client, kind, &collection, |_| Some(())).await.ok()?;
            let (object, uri) = (format!("{kind} {name}"), format!("{collection}/{name}"));
            if get_optional(client, object, uri).await.ok()?.is_none() {
                return Some(false);
            }
        }
        Some(true)
    }
}

/// Returns the bucket that `key` means: its number, or `NAMESPACE/NAME` or UID of an Ingestor.
pub async fn find_bucket(key: &str, cluster: Option<&FleetClient>) -> Result<BucketLookup, Error> {
    let lookup = |uid: Option<String>, bucket| BucketLookup {
        key: key.to_owned(),
        uid,
        bucket,
    };
    if !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_digit()) {
        let number = key.parse().ok().filter(|n| *n < BUCKETS);
        let number = number.ok_or_else(|| Error::NotAKey(key.to_owned()))?;
        return Ok(lookup(None, Bucket(number)));
    }
    let uid = match key.split_once('/') {
        Some((namespace, ingestor)) => ingestor_uid(cluster, key, namespace, ingestor).await?,
        None => uuid::Uuid::try_parse(key)
            .map_err(|_not_a_uid| Error::NotAKey(key.to_owned()))?
            .to_string(),
    };
    let bucket = Bucket::of(&IngestorUid(uid.as_str().into()));
    Ok(lookup(Some(uid), bucket))
}

async fn ingestor_uid(
    cluster: Option<&FleetClient>,
    key: &str,
    namespace: &str,
    ingestor: &str,
) -> Result<String, Error> {
    let fleet = cluster.ok_or_else(|| Error::KeyNeedsCluster(key.to_owned()))?;
    let (namespace, ingestor) = (validated_name(namespace)?, validated_name(ingestor)?);
    let uri = format!("{}/{ingestor}", Ingestor::url_path(&(), Some(&namespace)));
    let object = get(&fleet.client, format!("ingestor {key}"), uri).await?;
    Ok(text_at(&object, "/metadata/uid").to_owned())
}

/// Reads a ShardMap from a file, or from standard input for `-`.
pub fn read_file(path: &Path, streams: &mut Streams<'_>) -> Result<Fleet, Error> {
    let not_a_map = |why: String| Error::NotAMap(path.to_owned(), why.into());
    let mut text = String::new();
    // The read is bounded: no valid ShardMap is longer.
    let max_bytes = u64::try_from(2 * text::MOST_BYTES).unwrap_or(u64::MAX);
    let result = if path == Path::new("-") {
        streams.input.take(max_bytes).read_to_string(&mut text)
    } else {
        fs::File::open(path).and_then(|file| file.take(max_bytes).read_to_string(&mut text))
    };
    result.map_err(|source| Error::File(path.to_owned(), source))?;
    let object: Value =
        serde_saphyr::from_str(&text).map_err(|error| not_a_map(error.to_string()))?;
    if text_at(&object, "/kind") != "ShardMap" {
        return Err(not_a_map("it has no `kind: ShardMap`".into()));
    }
    let map = text::read(object.get("spec").unwrap_or(&Value::Null))?;
    Ok(Fleet {
        map,
        leases: Vec::new(),
        loads: None,
    })
}

/// Checks that `text` is safe as a name in a URL's path.
fn validated_name(text: &str) -> Result<String, Error> {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    if !text.is_empty() && text.len() <= 253 && text.bytes().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err(Error::Name(text.to_owned()))
    }
}

/// Lists the Ingestors of all namespaces, and returns what `parse` finds in them.
pub async fn list_ingestors<T>(
    client: &Client,
    parse: impl Fn(&Value) -> Option<T>,
) -> Result<Vec<T>, Failure> {
    let path = Ingestor::url_path(&(), None);
    list(client, "ingestors of all namespaces", &path, parse).await
}

/// Lists the Destinations of all namespaces, and returns what `parse` finds in them.
pub async fn list_destinations<T>(
    client: &Client,
    parse: impl Fn(&Value) -> Option<T>,
) -> Result<Vec<T>, Failure> {
    let path = api::Destination::url_path(&(), None);
    list(client, "destinations of all namespaces", &path, parse).await
}

/// Returns the contents of a fleet's member Leases. A Lease that can't be read is left out: its own Pod repairs it.
async fn member_leases(client: &Client, names: &FleetNames) -> Result<Vec<MemberRecord>, Failure> {
    let path = Lease::url_path(&(), Some(&names.namespace));
    let object = format!("leases {}/{}-member-*", names.namespace, names.release);
    let parse_member = |object: &Value| {
        let lease = names.lease(object.pointer("/metadata/name")?.as_str()?)?;
        match wire::decode(&lease, object).record {
            Record::Member(record) if matches!(lease, Object::Member(_)) => Some(record),
            Record::Member(_) | Record::Leader(_) | Record::Map(_) | Record::Malformed(_) => None,
        }
    };
    list(client, &object, &path, parse_member).await
}

#[cfg(any(test, feature = "testing"))]
impl FleetClient {
    /// Creates a client of the fleet `zen/f` on a simulated API server, which answers with a status code and a body.
    pub fn simulated<F>(answer: impl Fn(&http::Method, &str) -> F + Send + 'static) -> Self
    where
        F: Future<Output = io::Result<(u16, String)>> + Send + 'static,
    {
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let answer = answer(request.method(), request.uri().path());
            async move {
                let (code, body) = answer.await?;
                let response = http::Response::builder().status(code);
                response
                    .body(kube::client::Body::from(body.into_bytes()))
                    .map_err(io::Error::other)
            }
        });
        let names = FleetNames {
            namespace: "zen".into(),
            release: "f".into(),
            owned: false,
        };
        let client = Client::new(service, "default");
        Self { client, names }
    }
}
