//! Makes single requests to the store, for objects below the fleet's prefix.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, future::BoxFuture, stream::iter};
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion, path::Path};

use crate::{
    cloud::{Cloud, CloudClient},
    failure::Failure,
};

/// Size above which an object can't be ours, and isn't read. The largest commit has 32 MiB and one write of 64 MiB.
pub(crate) const MAX_OBJECT_BYTES: u64 = 128 << 20;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) enum Operation: name {
        Put = "put",
        Get = "get",
        List = "list",
        Delete = "delete",
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Object {
    pub(crate) bytes: Bytes,
    /// Both parts are needed: S3 compares the `ETag`, and GCS the generation.
    pub(crate) version: UpdateVersion,
}

#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) bytes: u64,
}

impl Listed {
    pub(crate) fn as_pair(&self) -> (&str, u64) {
        (&self.name, self.bytes)
    }
}

pub(crate) type Request<'a, T> = BoxFuture<'a, Result<T, Failure>>;

/// The four requests that stored journals need. A request that fails, or is dropped, may still take effect later.
pub(crate) trait Objects: Send + Sync + 'static {
    /// `None`: the store has refused the write, which doesn't prove that its condition is false.
    fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> Request<'_, Option<UpdateVersion>>;
    /// `None`: the bucket has no such object.
    fn get(&self, name: &str) -> Request<'_, Option<Object>>;
    /// Lists all objects below `folder`, at any depth.
    fn list(&self, folder: &str) -> Request<'_, Vec<Listed>>;
    fn delete(&self, names: &[String]) -> Request<'_, ()>;
    /// Returns whether the response to the last write has shown that a deletion leaves the object's bytes.
    fn keeps_versions(&self) -> bool;
}

pub(crate) struct Prefixed {
    cloud: Cloud,
    store: Arc<dyn ObjectStore>,
    single_deletions: Option<Arc<dyn ObjectStore>>,
    /// True once single deletions have worked where the request for many has failed.
    deletes_singly: AtomicBool,
    keeps_versions: AtomicBool,
    prefix: Path,
}

impl Prefixed {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, prefix: &str) -> Self {
        Self {
            cloud: Cloud::Amazon,
            store,
            single_deletions: None,
            deletes_singly: AtomicBool::new(false),
            keeps_versions: AtomicBool::new(false),
            prefix: Path::parse(prefix).unwrap_or_else(|_| Path::from(prefix)),
        }
    }

    pub(crate) fn of_cloud(cloud: Cloud, client: CloudClient, prefix: &str) -> Self {
        Self {
            cloud,
            single_deletions: client.single_deletions,
            ..Self::new(client.store, prefix)
        }
    }

    async fn delete_in(&self, store: &dyn ObjectStore, paths: Vec<Path>) -> Result<(), Failure> {
        let mut results = store.delete_stream(iter(paths).map(Ok).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) => {}
                Err(error @ Error::NotFound { .. }) if !Failure::is_about_bucket(&error) => {}
                Err(error) => return Err(Failure::of(&error, self.cloud, Operation::Delete)),
            }
        }
        Ok(())
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.prefix.clone(), Path::join)
    }

    fn name(&self, path: &Path) -> Option<String> {
        let below: Path = path.prefix_match(&self.prefix)?.collect();
        Some(below.into())
    }
}

impl Objects for Prefixed {
    fn keeps_versions(&self) -> bool {
        self.keeps_versions.load(Relaxed)
    }

    fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> Request<'_, Option<UpdateVersion>> {
        let path = self.path(name);
        async move {
            match self.store.put_opts(&path, bytes.into(), mode.into()).await {
                Ok(result) => {
                    // GCS has generations without versioning, and S3 says `null` once it is suspended.
                    let has_version = result.version.as_ref().is_some_and(|it| it != "null");
                    self.keeps_versions
                        .store(has_version && !matches!(self.cloud, Cloud::Google), Relaxed);
                    Ok(Some(result.into()))
                }
                Err(error @ (Error::AlreadyExists { .. } | Error::Precondition { .. }))
                    if !Failure::is_about_bucket(&error) =>
                {
                    Ok(None)
                }
                Err(error) => Err(Failure::of(&error, self.cloud, Operation::Put)),
            }
        }
        .boxed()
    }

    fn get(&self, name: &str) -> Request<'_, Option<Object>> {
        let path = self.path(name);
        async move {
            let failure = |error| Failure::of(&error, self.cloud, Operation::Get);
            let found = match self.store.get(&path).await {
                Err(error @ Error::NotFound { .. }) if !Failure::is_about_bucket(&error) => {
                    return Ok(None);
                }
                found => found.map_err(failure)?,
            };
            if found.meta.size > MAX_OBJECT_BYTES {
                let why = "the object is larger than any that a gateway writes. Remove it from the prefix";
                return Err(Failure::Lasting(why.to_owned()));
            }
            let version = UpdateVersion {
                e_tag: found.meta.e_tag.clone(),
                version: found.meta.version.clone(),
            };
            let bytes = found.bytes().await.map_err(failure)?;
            Ok(Some(Object { bytes, version }))
        }
        .boxed()
    }

    fn list(&self, folder: &str) -> Request<'_, Vec<Listed>> {
        let mut objects = self.store.list(Some(&self.path(folder)));
        async move {
            let mut listed = Vec::new();
            let failure = |error| Failure::of(&error, self.cloud, Operation::List);
            while let Some(object) = objects.try_next().await.map_err(failure)? {
                let bytes = object.size;
                listed.extend(
                    self.name(&object.location)
                        .map(|name| Listed { name, bytes }),
                );
            }
            Ok(listed)
        }
        .boxed()
    }

    fn delete(&self, names: &[String]) -> Request<'_, ()> {
        let paths: Vec<_> = names.iter().map(|name| self.path(name)).collect();
        async move {
            let Some(single) = self.single_deletions.as_deref() else {
                return self.delete_in(&self.store, paths).await;
            };
            if !self.deletes_singly.load(Relaxed) {
                match self.delete_in(&self.store, paths.clone()).await {
                    Err(Failure::Lasting(_)) => {}
                    result => return result,
                }
            }
            self.delete_in(single, paths).await?;
            self.deletes_singly.store(true, Relaxed);
            Ok(())
        }
        .boxed()
    }
}
