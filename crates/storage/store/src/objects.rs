//! Makes single requests to the store, for objects below the fleet's prefix.

use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, future::BoxFuture, stream::iter};
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion, path::Path};

use crate::failure::Failure;

/// Size above which an object can't be ours, and isn't read. The largest commit has 32 MiB and one write of 64 MiB.
const MAX_OBJECT_BYTES: u64 = 128 << 20;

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
}

pub(crate) struct Prefixed {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
}

impl Prefixed {
    pub(crate) fn new(store: Arc<dyn ObjectStore>, prefix: &str) -> Self {
        let prefix = Path::parse(prefix).unwrap_or_else(|_| Path::from(prefix));
        Self { store, prefix }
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
    fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> Request<'_, Option<UpdateVersion>> {
        let path = self.path(name);
        async move {
            match self.store.put_opts(&path, bytes.into(), mode.into()).await {
                Ok(result) => Ok(Some(result.into())),
                Err(error @ (Error::AlreadyExists { .. } | Error::Precondition { .. })) => {
                    Failure::unless_about_object(&error).map(|()| None)
                }
                Err(error) => Err(Failure::of(&error)),
            }
        }
        .boxed()
    }

    fn get(&self, name: &str) -> Request<'_, Option<Object>> {
        let path = self.path(name);
        async move {
            let found = match self.store.get(&path).await {
                Ok(found) => found,
                Err(error @ Error::NotFound { .. }) => {
                    return Failure::unless_about_object(&error).map(|()| None);
                }
                Err(error) => return Err(Failure::of(&error)),
            };
            if found.meta.size > MAX_OBJECT_BYTES {
                return Err(Failure::TooLarge);
            }
            let version = UpdateVersion {
                e_tag: found.meta.e_tag.clone(),
                version: found.meta.version.clone(),
            };
            let bytes = found.bytes().await.map_err(|error| Failure::of(&error))?;
            Ok(Some(Object { bytes, version }))
        }
        .boxed()
    }

    fn list(&self, folder: &str) -> Request<'_, Vec<Listed>> {
        let mut objects = self.store.list(Some(&self.path(folder)));
        async move {
            let mut listed = Vec::new();
            while let Some(object) = objects.try_next().await.map_err(|it| Failure::of(&it))? {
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
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut results = self.store.delete_stream(iter(paths).boxed());
        async move {
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) => {}
                    Err(error @ Error::NotFound { .. }) => Failure::unless_about_object(&error)?,
                    Err(error) => return Err(Failure::of(&error)),
                }
            }
            Ok(())
        }
        .boxed()
    }
}
