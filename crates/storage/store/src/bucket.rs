//! Turns the flags into a connection to the store and its keys, without using the network.

mod external;

use std::{
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use base::tasks::Tasks;
use url::Url;
use zeroize::Zeroizing;

use crate::{
    StartError,
    cloud::{Cloud, Target, credentials::Renewal, http::Connector, variables::Variables},
    keys::Keys,
    objects::{Objects, Prefixed},
};

/// Ends of the clouds' host names, which people write where the bucket belongs.
const SERVER_NAMES: [&str; 3] = [".amazonaws.com", ".googleapis.com", ".core.windows.net"];

/// Where the store is.
#[derive(Clone, Default)]
pub struct Location {
    /// `s3://`, `gs://` or `az://`, the bucket, and the fleet's prefix.
    pub url: String,
    /// Address of an S3-compatible server.
    pub endpoint: Option<String>,
    /// PEM files with authorities that are trusted besides the system's.
    pub ca_files: Vec<PathBuf>,
    /// URL of the proxy through which public hosts are reached.
    pub proxy: Option<String>,
    /// Has the form `user:password`.
    pub proxy_login: Option<Zeroizing<String>>,
}

/// Leaves the URLs out: nobody has checked yet that they have no password.
impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Location").finish_non_exhaustive()
    }
}

/// A fleet's prefix in a bucket, and the keys of its objects.
#[derive(Clone)]
pub struct Bucket {
    pub(crate) url: String,
    pub(crate) objects: Arc<dyn Objects>,
    pub(crate) keys: Arc<Keys>,
    /// `None`: requests need no credentials, as in a simulation.
    pub(crate) renewal: Option<Arc<dyn Renewal>>,
    /// A sentence for each variable that is set in vain.
    pub(crate) warnings: Vec<String>,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bucket")
            .field("url", &self.url)
            .finish_non_exhaustive()
    }
}

impl Bucket {
    /// Checks the location and reads the keys. Credentials come from the variables that the cloud's tools use.
    ///
    /// # Errors
    /// A URL, a file or a variable can't be used. The message repeats none of their content.
    pub fn open(location: &Location, key_file: &Path) -> Result<Self, StartError> {
        let bucket = Self::open_with(location, key_file, Variables::of_process())?;
        for warning in &bucket.warnings {
            tracing::warn!("{warning}");
        }
        Ok(bucket)
    }

    pub(crate) fn renew_credentials(&self, tasks: &Tasks) {
        if let Some(renewal) = self.renewal.clone() {
            let stop = tasks.token();
            tasks.spawn("store credentials", async move {
                stop.run_until_cancelled(renewal.run()).await;
            });
        }
    }

    pub(crate) fn open_with(
        location: &Location,
        key_file: &Path,
        mut variables: Variables,
    ) -> Result<Self, StartError> {
        let url = parse_url("--store", &location.url, &["s3", "gs", "az"])?;
        let bucket = url.host_str().unwrap_or_default();
        if url.port().is_some() || SERVER_NAMES.iter().any(|it| bucket.ends_with(it)) {
            return Err(StartError(
                "--store names a server, but must begin with the bucket or container: write it like s3://bucket/prod, and name an S3-compatible server with --store-endpoint"
                    .to_owned(),
            ));
        }
        let endpoint = location.endpoint.as_deref();
        let endpoint = endpoint.map(|it| parse_url("--store-endpoint", it, &["https", "http"]));
        let endpoint = endpoint.transpose()?;
        if endpoint.is_some() && url.scheme() != "s3" {
            return Err(StartError(
                "--store-endpoint names an S3-compatible server, so --store must begin with s3://"
                    .to_owned(),
            ));
        }
        let Ok(prefix) = object_store::path::Path::from_url_path(url.path()) else {
            return Err(StartError(
                "the prefix in --store has an empty or invalid part: write it like s3://bucket/prod"
                    .to_owned(),
            ));
        };
        let keys = Arc::new(read_keys(key_file)?);
        let target = Target {
            bucket,
            endpoint: endpoint.as_ref(),
            connector: Connector::new(location, &mut variables)?,
        };
        let cloud = Cloud::of_scheme(url.scheme());
        let client = cloud.connect(&target, &mut variables)?;
        Ok(Self {
            url: url.into(),
            renewal: Some(Arc::clone(&client.renewal)),
            objects: Arc::new(Prefixed::of_cloud(cloud, client, prefix.as_ref())),
            keys,
            warnings: variables.warnings,
        })
    }

    /// Returns a bucket that needs no credentials.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn of(url: &str, objects: Arc<dyn Objects>, keys: Keys) -> Self {
        Self {
            url: url.to_owned(),
            objects,
            keys: Arc::new(keys),
            renewal: None,
            warnings: Vec::new(),
        }
    }
}

pub(crate) fn parse_url(flag: &str, text: &str, schemes: &[&str]) -> Result<Url, StartError> {
    // A secret with a slash ends the authority early, so the parser wouldn't see it as a password.
    if text.contains('@') {
        return Err(StartError(format!(
            "{flag} must not contain a user or password: pass credentials in variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )));
    }
    let is_plain = |url: &Url| {
        schemes.contains(&url.scheme())
            && url.host_str().is_some_and(|host| !host.is_empty())
            && url.query().is_none()
            && url.fragment().is_none()
    };
    Url::parse(text).ok().filter(is_plain).ok_or_else(|| {
        StartError(format!(
            "{flag} must be a URL that begins with {}:// and a name, and has no query",
            schemes.join(":// or ")
        ))
    })
}

fn read_keys(file: &Path) -> Result<Keys, StartError> {
    let text = fs::read_to_string(file).map(Zeroizing::new);
    let keys = text
        .map_err(|error| error.to_string())
        .and_then(|text| Keys::parse(&text));
    keys.map_err(|why| {
        StartError(format!(
            "cannot use --store-key-file {}: {why}. Each line must have one key, as `openssl rand -base64 32` prints it",
            file.display()
        ))
    })
}
