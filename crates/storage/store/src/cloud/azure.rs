//! Sets up the client for Azure Blob Storage, from the variables that begin with `AZURE_`.

use std::sync::Arc;

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};

use super::{
    CloudClient, Target, cannot_set_up, client_options,
    credentials::{RenewedCredentials, Source},
    no_retries,
    variables::Variables,
};
use crate::StartError;

pub(crate) const ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";
const ACCOUNT_KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
pub(crate) const ENDPOINT: &str = "AZURE_STORAGE_ENDPOINT";
const TOKEN_FILE: &str = "AZURE_FEDERATED_TOKEN_FILE";
const SECRET: &str = "AZURE_CLIENT_SECRET";

/// In the order in which they count.
const CREDENTIALS: [&str; 4] = [ACCOUNT_KEY, TOKEN_FILE, SECRET, "AZURE_STORAGE_SAS_TOKEN"];

/// The variables of the Azure CLI that have a key.
const CLI_KEY: &str = "AZURE_STORAGE_KEY";
const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";

const ENTRA: Source = Source::new(
    "Microsoft Entra ID",
    "Check AZURE_CLIENT_ID and AZURE_TENANT_ID, and that the identity's federated credential names this cluster's issuer and ServiceAccount, or that AZURE_CLIENT_SECRET is valid",
);
const METADATA: Source = Source::new(
    "Azure's metadata service",
    "It is asked because nothing else is set: give the Pods the label azure.workload.identity/use and the ServiceAccount a client id, or set AZURE_STORAGE_ACCOUNT_KEY (the chart's gateway.store.credentialsSecret)",
);
const LACKS_IDS: Source = Source::new(
    "Azure's metadata service",
    "It is asked because AZURE_CLIENT_ID or AZURE_TENANT_ID is missing: with workload identity, give the ServiceAccount the annotation azure.workload.identity/client-id",
);

pub(super) fn connect(
    target: &Target<'_>,
    variables: &mut Variables,
) -> Result<CloudClient, StartError> {
    translate_cli_variables(variables);
    let source = choose_source(variables);
    let endpoint = variables.get(ENDPOINT).map(str::to_owned);
    let options = client_options(endpoint.as_deref(), "AZURE_ALLOW_HTTP", variables);
    let mut builder = MicrosoftAzureBuilder::new()
        .with_container_name(target.bucket)
        .with_client_options(options)
        .with_http_connector(target.connector.clone())
        .with_retry(no_retries());
    let is_used = |key: &Key| !matches!(key, Key::Client(_) | Key::ContainerName);
    for (key, value) in variables.take_settings("AZURE_", is_used) {
        builder = builder.with_config(key, value);
    }
    let build = |builder: MicrosoftAzureBuilder| builder.build().map_err(|error| unusable(&error));
    let provider = Arc::clone(build(builder.clone())?.credentials());
    let renewal = RenewedCredentials::new(provider, source);
    let builder = builder.with_credentials(Arc::<RenewedCredentials<_>>::clone(&renewal));
    Ok(CloudClient {
        store: Arc::new(build(builder)?),
        single_deletions: None,
        renewal,
    })
}

/// Chooses as the library does, and warns of the credentials that lose.
fn choose_source(variables: &mut Variables) -> Source {
    for name in ["CLIENT_ID", "TENANT_ID", "CLIENT_SECRET"] {
        variables.alias(&format!("AZURE_STORAGE_{name}"), &format!("AZURE_{name}"));
    }
    let has_ids = variables.has("AZURE_CLIENT_ID") && variables.has("AZURE_TENANT_ID");
    let set: Vec<_> = CREDENTIALS
        .into_iter()
        .filter(|it| variables.has(it))
        .collect();
    let is_usable = |name: &&str| has_ids || ![TOKEN_FILE, SECRET].contains(name);
    let winner = set.iter().copied().find(is_usable);
    let is_automatic = !variables.has("AZURE_CREDENTIAL_TYPE");
    for name in set.iter().filter(|it| is_automatic && Some(**it) != winner) {
        let why = winner.map_or_else(
            || "it needs AZURE_CLIENT_ID and AZURE_TENANT_ID".to_owned(),
            |it| format!("{it} is set"),
        );
        variables.warn_unused(name, &why);
    }
    match winner {
        Some(TOKEN_FILE) => Source {
            token_file: variables
                .get(TOKEN_FILE)
                .map(|it| (TOKEN_FILE, it.to_owned())),
            ..ENTRA
        },
        Some(SECRET) => ENTRA,
        Some(_) => Source::VARIABLES,
        None if set.is_empty() => METADATA,
        None => LACKS_IDS,
    }
}

pub(crate) fn translate_cli_variables(variables: &mut Variables) {
    variables.alias("IDENTITY_ENDPOINT", "AZURE_MSI_ENDPOINT");
    let mut credentials = CREDENTIALS.into_iter();
    if variables.has(ACCOUNT)
        && let Some(winner) = credentials.find(|it| variables.has(it))
    {
        variables.ignore(&[CLI_KEY, CONNECTION_STRING], &format!("{winner} is set"));
    }
    variables.alias("AZURE_STORAGE_ACCOUNT", ACCOUNT);
    variables.alias(CLI_KEY, ACCOUNT_KEY);
    let text = variables.take(CONNECTION_STRING).unwrap_or_default();
    let field = |name: &str| {
        let mut fields = text.split(';').filter_map(|it| it.trim().split_once('='));
        let (_, value) = fields.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.to_owned())
    };
    let (account, suffix) = (field("AccountName"), field("EndpointSuffix"));
    let by_suffix = account.as_ref().zip(suffix);
    let by_suffix = by_suffix.map(|(account, suffix)| format!("https://{account}.blob.{suffix}"));
    for (name, value) in [
        (ACCOUNT, account),
        (ACCOUNT_KEY, field("AccountKey")),
        (ENDPOINT, field("BlobEndpoint").or(by_suffix)),
        ("AZURE_STORAGE_SAS_TOKEN", field("SharedAccessSignature")),
        ("AZURE_STORAGE_USE_EMULATOR", field("UseDevelopmentStorage")),
    ] {
        if let Some(value) = value {
            variables.set_default(name, value);
        }
    }
}

/// Describes a failure to set the client up. The library's own text may quote a credential, so it is only searched.
fn unusable(error: &object_store::Error) -> StartError {
    let text = error.to_string();
    cannot_set_up(if text.contains("Account must be specified") {
        "set AZURE_STORAGE_ACCOUNT_NAME to the storage account. --store names only the container"
    } else if text.contains("Access Key") {
        "AZURE_STORAGE_ACCOUNT_KEY isn't base64: copy one of the storage account's access keys"
    } else {
        "a variable that begins with AZURE_ has an invalid value; AZURE_STORAGE_ENDPOINT must be a URL, and switches take true or false"
    })
}
