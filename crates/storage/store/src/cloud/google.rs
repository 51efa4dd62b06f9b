//! Sets up the client for Google Cloud Storage, from the variables that begin with `GOOGLE_`.

use std::sync::Arc;

use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Key};

use super::{
    CloudClient, Target, cannot_set_up, client_options,
    credentials::{RenewedCredentials, Source},
    no_retries,
    variables::Variables,
};
use crate::StartError;

const KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
const KEY_FILES: [&str; 3] = [
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
];

const OAUTH: Source = Source::new(
    "Google's token service",
    "Check that the key in GOOGLE_SERVICE_ACCOUNT_KEY or GOOGLE_APPLICATION_CREDENTIALS is still valid",
);
const METADATA: Source = Source::new(
    "Google's metadata server",
    "Turn on Workload Identity Federation for the node pool and check the ServiceAccount, or set GOOGLE_SERVICE_ACCOUNT_KEY (the chart's gateway.store.credentialsSecret)",
);

pub(super) fn connect(
    target: &Target<'_>,
    variables: &mut Variables,
) -> Result<CloudClient, StartError> {
    variables.alias("SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT");
    // A Secret's entry has the key itself where a path is expected. Terraform's variable always has it.
    for name in KEY_FILES.into_iter().chain(["GOOGLE_CREDENTIALS"]) {
        if variables.get(name).is_some_and(|it| it.starts_with('{')) {
            variables.alias(name, KEY);
        }
    }
    let has_key = variables.has(KEY) || KEY_FILES.iter().any(|it| variables.has(it));
    let base_url = variables.get("GOOGLE_BASE_URL").map(str::to_owned);
    let options = client_options(base_url.as_deref(), "GOOGLE_ALLOW_HTTP", variables);
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(target.bucket)
        .with_client_options(options)
        .with_http_connector(target.connector.clone())
        .with_retry(no_retries());
    let is_used = |key: &Key| !matches!(key, Key::Client(_) | Key::Bucket);
    for (key, value) in variables.take_settings("GOOGLE_", is_used) {
        builder = builder.with_config(key, value);
    }
    // The library's own text may quote the key.
    let build = |builder: GoogleCloudStorageBuilder| {
        builder.build().map_err(|_quotes_key| {
            cannot_set_up(
                "either GOOGLE_SERVICE_ACCOUNT_KEY must have a service account's JSON key, or GOOGLE_APPLICATION_CREDENTIALS the path of a file with one. The types external_account and impersonated_service_account aren't supported: use a key, or GKE's workload identity",
            )
        })
    };
    let provider = Arc::clone(build(builder.clone())?.credentials());
    let renewal = RenewedCredentials::new(provider, if has_key { OAUTH } else { METADATA });
    let builder = builder.with_credentials(Arc::<RenewedCredentials<_>>::clone(&renewal));
    let single = builder.clone().with_config(Key::DisableBulkDelete, "true");
    Ok(CloudClient {
        store: Arc::new(build(builder)?),
        single_deletions: Some(Arc::new(build(single)?)),
        renewal,
    })
}
