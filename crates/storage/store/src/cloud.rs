//! Sets up the client for Amazon S3 or a compatible server, Google Cloud Storage, or Azure Blob Storage.
//!
//! | module | job |
//! |---|---|
//! | `variables` | reads the variables of the clouds' tools, and finds those that aren't used |
//! | `amazon`, `google`, `azure` | turn them into a client, and say where its credentials come from |
//! | `credentials` | renews those apart from requests |
//! | `http` | connects with the gateway's trust and proxy |
//! | `names` | finds the addresses, also while DNS fails |

mod amazon;
pub(crate) mod azure;
pub(crate) mod credentials;
mod google;
pub(crate) mod http;
mod names;
pub(crate) mod variables;

use std::sync::Arc;

use object_store::{ClientOptions, ObjectStore, RetryConfig};

use self::{credentials::Renewal, http::Connector, variables::Variables};
use crate::{StartError, objects::Operation};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cloud {
    Amazon,
    Google,
    Azure,
}

/// What the flags say about the bucket.
pub(crate) struct Target<'a> {
    pub(crate) bucket: &'a str,
    pub(crate) endpoint: Option<&'a url::Url>,
    pub(crate) connector: Connector,
}

pub(crate) struct CloudClient {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// Deletes with one request for each object, for servers that lack the request for many.
    pub(crate) single_deletions: Option<Arc<dyn ObjectStore>>,
    pub(crate) renewal: Arc<dyn Renewal>,
}

impl Cloud {
    pub(crate) fn of_scheme(scheme: &str) -> Self {
        match scheme {
            "gs" => Self::Google,
            "az" => Self::Azure,
            _ => Self::Amazon,
        }
    }

    pub(crate) fn connect(
        self,
        target: &Target<'_>,
        variables: &mut Variables,
    ) -> Result<CloudClient, StartError> {
        match self {
            Self::Amazon => amazon::connect(target, variables),
            Self::Google => google::connect(target, variables),
            Self::Azure => azure::connect(target, variables),
        }
    }

    /// Returns the variables with static credentials.
    pub(crate) const fn key_variables(self) -> &'static str {
        match self {
            Self::Amazon => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            Self::Google => "GOOGLE_SERVICE_ACCOUNT_KEY",
            Self::Azure => "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
        }
    }

    /// Returns the settings that decide which server gets the requests.
    pub(crate) const fn endpoint_settings(self) -> &'static str {
        match self {
            Self::Amazon => "--store-endpoint or AWS_ENDPOINT_URL",
            Self::Google => "--store and GOOGLE_BASE_URL",
            Self::Azure => "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ENDPOINT",
        }
    }

    pub(crate) const fn permission(self, operation: Operation) -> &'static str {
        match (self, operation) {
            (Self::Amazon, Operation::Get) => {
                "s3:GetObject below the prefix, and s3:ListBucket on the whole bucket"
            }
            (Self::Amazon, Operation::List) => "s3:ListBucket on the whole bucket",
            (Self::Amazon, Operation::Delete) => "s3:DeleteObject below the prefix",
            (Self::Amazon, Operation::Put) => {
                "s3:PutObject below the prefix. If the bucket's policy demands encryption, set AWS_SERVER_SIDE_ENCRYPTION to AES256 or aws:kms"
            }
            (Self::Google, _) => "roles/storage.objectUser on the bucket",
            (Self::Azure, _) => "the role Storage Blob Data Contributor on the container",
        }
    }
}

/// The client repeats requests itself, with timeouts that fit their size.
fn no_retries() -> RetryConfig {
    RetryConfig {
        max_retries: 0,
        ..RetryConfig::default()
    }
}

/// Allows plain HTTP if the endpoint or the variable `allow_http` asks for it.
fn client_options(
    endpoint: Option<&str>,
    allow_http: &str,
    variables: &mut Variables,
) -> ClientOptions {
    let is_plain = endpoint.is_some_and(|it| it.starts_with("http://"));
    ClientOptions::new().with_allow_http(variables.take_flag(allow_http) || is_plain)
}

fn cannot_set_up(remedy: &str) -> StartError {
    StartError(format!("cannot set up the client for --store: {remedy}"))
}
