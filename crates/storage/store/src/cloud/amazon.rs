//! Sets up the client for Amazon S3 and compatible servers, from the variables that begin with `AWS_`.

use std::{fs, io, sync::Arc};

use async_trait::async_trait;
use base::secret::trimmed;
use object_store::{
    CredentialProvider,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential},
};
use url::Url;
use zeroize::Zeroizing;

use super::{
    CloudClient, Target, cannot_set_up, client_options,
    credentials::{RenewedCredentials, Source},
    no_retries,
    variables::Variables,
};
use crate::{StartError, bucket::parse_url};

/// In the order in which they count.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

const VIRTUAL_HOSTED: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
const CREDENTIALS_FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";
const ROLE: &str = "AWS_ROLE_ARN";
const ROLE_TOKEN: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const AGENT: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const AGENT_TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

const STS: Source = Source::new(
    "AWS STS",
    "Check AWS_ROLE_ARN, that the role's trust policy admits this ServiceAccount, and that IAM has the cluster's OIDC provider",
);
const POD_IDENTITY: Source = Source::new(
    "the EKS Pod Identity Agent",
    "Check that the agent runs on this node, the ServiceAccount's association, and that the role trusts pods.eks.amazonaws.com",
);
const FILE: Source = Source::new(
    "the file that AWS_SHARED_CREDENTIALS_FILE names",
    "Its profile must have aws_access_key_id and aws_secret_access_key",
);
const METADATA: Source = Source::new(
    "Amazon's metadata service",
    "It is asked because nothing else is set: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (the chart's gateway.store.credentialsSecret), or give the ServiceAccount a role",
);

pub(super) fn connect(
    target: &Target<'_>,
    variables: &mut Variables,
) -> Result<CloudClient, StartError> {
    variables.alias("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT");
    let endpoint = choose_endpoint(target, variables)?;
    let (source, file) = choose_source(variables);
    let options = client_options(
        endpoint.as_ref().map(Url::as_str),
        "AWS_ALLOW_HTTP",
        variables,
    );
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(target.bucket)
        .with_client_options(options)
        .with_http_connector(target.connector.clone())
        .with_retry(no_retries());
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint.as_str().trim_end_matches('/'));
    }
    let is_used = |key: &Key| !matches!(key, Key::Client(_) | Key::Bucket);
    for (key, value) in variables.take_settings("AWS_", is_used) {
        builder = builder.with_config(key, value);
    }
    let build = |builder: AmazonS3Builder| builder.build().map_err(|error| unusable(&error));
    let provider = match file {
        Some(file) => Arc::new(file),
        None => Arc::clone(build(builder.clone())?.credentials()),
    };
    let renewal = RenewedCredentials::new(provider, source);
    let builder = builder.with_credentials(Arc::<RenewedCredentials<_>>::clone(&renewal));
    let single = builder.clone().with_config(Key::DisableBulkDelete, "true");
    Ok(CloudClient {
        store: Arc::new(build(builder)?),
        single_deletions: Some(Arc::new(build(single)?)),
        renewal,
    })
}

fn choose_endpoint(
    target: &Target<'_>,
    variables: &mut Variables,
) -> Result<Option<Url>, StartError> {
    if let Some(endpoint) = target.endpoint {
        variables.ignore(&ENDPOINTS, "--store-endpoint is set");
        let host = endpoint.host_str().unwrap_or_default();
        if !host.starts_with(&format!("{}.", target.bucket)) && variables.take_flag(VIRTUAL_HOSTED)
        {
            let why = "begin the host in --store-endpoint with the bucket, as in https://BUCKET.s3.example.com";
            variables.warn_unused(VIRTUAL_HOSTED, why);
        }
        return Ok(Some(endpoint.clone()));
    }
    let mut set = ENDPOINTS.into_iter();
    let Some((name, url)) = set.find_map(|name| Some((name, variables.take(name)?))) else {
        return Ok(None);
    };
    variables.ignore(&ENDPOINTS, &format!("{name} is set"));
    parse_url(name, &url, &["https", "http"]).map(Some)
}

/// Chooses as the library does, but tries a credentials file before the metadata service.
fn choose_source(variables: &mut Variables) -> (Source, Option<CredentialsFile>) {
    let with_token = |source, with: &str, token: &'static str| {
        let path = variables.get(token).filter(|_| variables.has(with))?;
        let token_file = Some((token, path.to_owned()));
        Some((
            Source {
                token_file,
                ..source
            },
            with.to_owned(),
        ))
    };
    let keys = "AWS_ACCESS_KEY_ID";
    let chosen = (variables.has(keys))
        .then(|| (Source::VARIABLES, keys.to_owned()))
        .or_else(|| with_token(STS, ROLE, ROLE_TOKEN))
        .or_else(|| with_token(POD_IDENTITY, AGENT, AGENT_TOKEN));
    let why = match &chosen {
        Some((_, winner)) if winner == keys => "AWS_ACCESS_KEY_ID is set".to_owned(),
        _ => format!(
            "a role needs {ROLE} and {ROLE_TOKEN}, or {AGENT} and {AGENT_TOKEN}, and only the first pair counts"
        ),
    };
    for pair in [[ROLE, ROLE_TOKEN], [AGENT, AGENT_TOKEN]] {
        if chosen
            .as_ref()
            .is_none_or(|(_, winner)| !pair.contains(&winner.as_str()))
        {
            variables.ignore(&pair, &why);
        }
    }
    if let Some((source, winner)) = chosen {
        variables.ignore(
            &[CREDENTIALS_FILE, "AWS_PROFILE"],
            &format!("{winner} is set"),
        );
        return (source, None);
    }
    match CredentialsFile::named_by(variables) {
        Some(file) => (FILE, Some(file)),
        None => (METADATA, None),
    }
}

/// Describes a failure to set the client up. The library's own text may quote a credential, so it is only searched.
fn unusable(error: &object_store::Error) -> StartError {
    let text = error.to_string();
    cannot_set_up(
        if text.contains("Missing AccessKeyId") || text.contains("Missing SecretAccessKey") {
            "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither"
        } else if text.contains("encryption") {
            "set AWS_SERVER_SIDE_ENCRYPTION to AES256, aws:kms or aws:kms:dsse, and check the variables that begin with AWS_SSE_"
        } else {
            "a variable that begins with AWS_ has an invalid value; switches take true or false"
        },
    )
}

/// A profile in a file like `~/.aws/credentials`. Each renewal reads it, since an agent may replace it.
#[derive(Debug)]
struct CredentialsFile {
    path: String,
    profile: String,
}

impl CredentialsFile {
    fn named_by(variables: &mut Variables) -> Option<Self> {
        let Some(path) = variables.get(CREDENTIALS_FILE).map(str::to_owned) else {
            let why = format!("name the file with the profile in {CREDENTIALS_FILE}");
            variables.ignore(&["AWS_PROFILE"], &why);
            return None;
        };
        let profile = variables.take("AWS_PROFILE");
        let profile = profile.unwrap_or_else(|| "default".to_owned());
        let file = Self { path, profile };
        if let Err(error) = file.read() {
            variables.ignore(&[CREDENTIALS_FILE], &error.to_string());
            return None;
        }
        variables.take(CREDENTIALS_FILE).map(|_| file)
    }

    fn read(&self) -> io::Result<AwsCredential> {
        let text = Zeroizing::new(fs::read_to_string(&self.path)?);
        let heading = format!("[{}]", self.profile);
        let lines = text.lines().map(trimmed).skip_while(|it| *it != heading);
        let lines = lines.skip(1).take_while(|it| !it.starts_with('['));
        let value = |name: &str| {
            let mut pairs = lines.clone().filter_map(|it| it.split_once('='));
            let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
            Some(value.trim().to_owned())
        };
        let keys = value("aws_access_key_id").zip(value("aws_secret_access_key"));
        let (key_id, secret_key) = keys.ok_or_else(|| {
            io::Error::other(format!(
                "its profile {heading} lacks aws_access_key_id or aws_secret_access_key, and role_arn, sso_session and credential_process aren't supported"
            ))
        })?;
        let token = value("aws_session_token");
        Ok(AwsCredential {
            key_id,
            secret_key,
            token,
        })
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let read = self.read().map(Arc::new);
        read.map_err(|error| object_store::Error::Generic {
            store: "credentials",
            source: Box::new(error),
        })
    }
}
