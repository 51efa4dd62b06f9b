//! Names the cause of a failed request, and its remedy.
//!
//! The library's errors quote the response, in which S3 repeats the access key's id and what was signed. So nothing of
//! them is kept but the URL without its query, the status and the error's code.

use std::{error::Error, fmt, iter::successors};

use object_store::{
    RetryError,
    client::{HttpError, HttpErrorKind},
};

use crate::{cloud::Cloud, objects::Operation};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error(
        "the store can't be reached, or doesn't answer in time. Check its load, its address, and network policies"
    )]
    Timeout,
    /// The next attempt may well succeed.
    #[error("{0}")]
    Passing(String),
    /// The request fails until a person changes something.
    #[error("{0}")]
    Lasting(String),
}

/// The harmless parts of one of the library's errors.
pub(crate) enum Cause {
    Response(Response),
    /// With advice.
    Tls(String),
    Unreachable(String),
    Unsendable,
    /// Mostly a successful response with an unexpected body.
    Other,
}

pub(crate) struct Response {
    status: u16,
    code: Option<String>,
    url: Option<String>,
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "status {}", self.status)?;
        self.code.iter().try_for_each(|code| write!(f, ", {code}"))
    }
}

impl Cause {
    pub(crate) fn of(error: &object_store::Error) -> Self {
        let request = cause::<RetryError>(error);
        let text = request.map(ToString::to_string).unwrap_or_default();
        // The text begins with "Error performing METHOD URL".
        let url = text.split([' ', '?']).nth(3);
        let url = url.filter(|it| it.starts_with("http") && !it.contains('@'));
        let redirect = text.contains("redirect without LOCATION").then_some(301);
        let status = request.and_then(RetryError::status);
        if let Some(status) = status.map(|it| it.as_u16()).or(redirect) {
            return Self::Response(Response {
                status,
                code: error_code(error).map(str::to_owned),
                url: url.map(str::to_owned),
            });
        }
        match cause::<HttpError>(error) {
            Some(error) if error.kind() == HttpErrorKind::InvalidRequest => Self::Unsendable,
            Some(error) => Self::of_connection(error, url),
            None => Self::Other,
        }
    }

    fn of_connection(error: &HttpError, url: Option<&str>) -> Self {
        let chain: Vec<_> = causes(error).map(ToString::to_string).collect();
        let (all, root) = (chain.join(": "), chain.last().cloned().unwrap_or_default());
        let name_ca = "name it with --fetch-ca (the chart's gateway.trustedCa)";
        if let Some(advice) = pki::advice(&all, name_ca, "gateways have none for the store") {
            return Self::Tls(format!("TLS has failed ({root}); {advice}"));
        }
        let host = url.and_then(|it| it.split('/').nth(2));
        Self::Unreachable(if all.contains("tunnel") {
            format!("the proxy of --egress-proxy or HTTPS_PROXY gives no connection: {root}")
        } else if all.contains("dns error") {
            format!("DNS doesn't know {}", host.unwrap_or("its host"))
        } else {
            host.map_or_else(|| root.clone(), |host| format!("{host}: {root}"))
        })
    }
}

impl Failure {
    pub(crate) fn of(error: &object_store::Error, cloud: Cloud, operation: Operation) -> Self {
        if let Some(of_credentials) = cause::<Self>(error) {
            return of_credentials.clone();
        }
        let (endpoint, keys) = (cloud.endpoint_settings(), cloud.key_variables());
        match Cause::of(error) {
            Cause::Response(response) => Self::of_response(&response, cloud, operation),
            Cause::Tls(why) => Self::Lasting(why),
            Cause::Unreachable(why) => Self::Passing(format!(
                "the store can't be reached ({why}). Check that it runs, {endpoint}, and that network policies admit it"
            )),
            Cause::Unsendable => Self::Lasting(format!(
                "the request can't be signed or sent. Check {endpoint}, and that {keys} have no line break or other stray character inside"
            )),
            // The request for many deletions succeeds, and has an error for each object.
            Cause::Other if operation == Operation::Delete => Self::Lasting(format!(
                "the store refuses to delete, so the bucket grows. Grant {}",
                cloud.permission(operation)
            )),
            Cause::Other => Self::Lasting(format!(
                "the response isn't that of an object store. Check {endpoint}: it must name the API, and not a web console"
            )),
        }
    }

    /// Returns whether an error such as "not found" is about the whole bucket, and not about one object.
    pub(crate) fn is_about_bucket(error: &object_store::Error) -> bool {
        matches!(
            error_code(error),
            Some("NoSuchBucket" | "ContainerNotFound")
        )
    }

    fn of_response(response: &Response, cloud: Cloud, operation: Operation) -> Self {
        let url = response.url.as_deref().unwrap_or("the store");
        let code = response.code.as_deref().unwrap_or_default();
        Self::Lasting(match (response.status, code) {
            (501, _) if operation == Operation::Put => format!(
                "the store doesn't implement this write ({response}). Use one that supports If-Match and If-None-Match, and the encryption that you ask for"
            ),
            (408 | 409 | 429 | 500 | 502.., _)
            | (_, "RequestTimeout" | "KMS.ThrottlingException") => {
                return Self::Passing(format!(
                    "the store has answered with {response}. Look at its load, its health and its logs"
                ));
            }
            (_, "RequestTimeTooSkewed") => {
                "this machine's clock differs too much from the store's. Correct the node's time"
                    .to_owned()
            }
            (301 | 307, _) | (_, "AuthorizationHeaderMalformed") if cloud == Cloud::Amazon => {
                format!(
                    "the bucket is in another region ({response}). Set AWS_REGION to the bucket's region"
                )
            }
            (_, "NoSuchBucket" | "ContainerNotFound" | "InvalidBucketName") => format!(
                "the bucket doesn't exist ({response} from {url}). Create it, or correct its URL, which begins with the name of the bucket or container, and not with a server or an account"
            ),
            (413, _) | (_, "EntityTooLarge") => format!(
                "the store, or a proxy in front of it, refuses a body as too large ({response}). Allow a size of 128 MiB: in nginx with client_max_body_size, in ingress-nginx with proxy-body-size"
            ),
            (_, code) if code.starts_with("KMS.") => format!(
                "the store can't use its encryption key ({response}). Check the key's state, AWS_SSE_KMS_KEY_ID, and the permissions kms:GenerateDataKey and kms:Decrypt"
            ),
            (401, _)
            | (
                _,
                "InvalidAccessKeyId"
                | "SignatureDoesNotMatch"
                | "ExpiredToken"
                | "InvalidToken"
                | "AuthenticationFailed",
            ) => format!(
                "the store has rejected the credentials ({response}). Check {}, or the workload's identity, and that no proxy changes the header Host",
                cloud.key_variables()
            ),
            (403, "AuthorizationFailure") => format!(
                "the store doesn't admit this gateway ({response}). Check the storage account's firewall, and {}",
                cloud.key_variables()
            ),
            (403, code) if code.contains("Denied") || code.contains("Permission") => format!(
                "the credentials may not {} objects ({response}). Check that they are the right ones, and grant {}",
                operation.name(),
                cloud.permission(operation)
            ),
            _ => format!(
                "{url} has answered with {response}, which doesn't fit the request. Check the scheme, host and port in {}, and that no bucket or container is part of that URL{}",
                cloud.endpoint_settings(),
                if cloud == Cloud::Amazon {
                    VIRTUAL_HOSTED_ADVICE
                } else {
                    ""
                }
            ),
        })
    }
}

const VIRTUAL_HOSTED_ADVICE: &str = ". If the server wants the bucket in the host's name, put it there, and set AWS_VIRTUAL_HOSTED_STYLE_REQUEST=true";

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    successors(Some(error), |it| (*it).source())
}

fn cause<T: Error + 'static>(error: &object_store::Error) -> Option<&T> {
    causes(error).find_map(|it| it.downcast_ref())
}

/// Returns the code in the response's XML, or in the JSON of OAuth, if it is one word.
fn error_code(error: &object_store::Error) -> Option<&str> {
    let body = cause::<RetryError>(error)?.body()?;
    let code = match body.split_once("<Code>") {
        Some((_, rest)) => rest.split('<').next()?,
        None => body.split_once("\"error\"")?.1.split('"').nth(1)?,
    };
    let is_plain = |byte: u8| byte.is_ascii_alphabetic() || b"._".contains(&byte);
    ((1..=64).contains(&code.len()) && code.bytes().all(is_plain)).then_some(code)
}
