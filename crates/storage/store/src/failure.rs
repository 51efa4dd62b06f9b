//! Names the cause of a failed request, and its remedy.
//!
//! The library's errors quote the response, in which S3 repeats the access key's id and what was signed. So nothing of
//! them is kept but the status and the error's code.

use std::{error::Error, iter::successors};

use object_store::{
    RetryError,
    client::{HttpError, HttpErrorKind},
};

/// Parts of the addresses at which the clouds hand out credentials to a workload.
const CREDENTIAL_SERVICES: [&str; 7] = [
    "/latest/api/token",
    "/latest/meta-data/",
    "://169.254.170.",
    "https://sts.",
    "/computeMetadata/",
    "/metadata/identity/",
    "/oauth2/",
];

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error(
        "the store has rejected the credentials ({0}). Check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the workload's identity, and that they may get, put, list and delete objects below the prefix"
    )]
    Credentials(String),
    #[error(
        "no credentials are set, and the cloud's identity service gave none. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (the chart's gateway.store.credentialsSecret), or give the ServiceAccount an identity"
    )]
    NoCredentials,
    #[error(
        "the request can't be signed. Check that the credentials have no line break or other stray character"
    )]
    Unsignable,
    #[error("the bucket doesn't exist ({0}). Create it, or correct --store")]
    NoBucket(String),
    #[error("the bucket is in another region. Set AWS_REGION to the bucket's region")]
    Region,
    #[error("this machine's clock differs too much from the store's. Correct the node's time")]
    Clock,
    #[error("the store's certificate isn't trusted. Name its authority with --fetch-ca")]
    Certificate,
    #[error(
        "the store can't be reached. Check that it runs, that --store-endpoint is right, and that network policies admit it"
    )]
    Unreachable,
    #[error(
        "the store can't be reached, or doesn't answer in time. Check its load, --store-endpoint and network policies. Without credentials in variables, the cloud's identity service must answer too"
    )]
    Timeout,
    #[error(
        "the store refuses conditional writes whose condition holds. Use a store that supports If-Match and If-None-Match"
    )]
    Conditions,
    #[error("the object is larger than any that a gateway writes. Remove it from the prefix")]
    TooLarge,
    #[error("the store has answered with {0}. Look at its health and its logs")]
    Answer(String),
    #[error(
        "the store's answer can't be understood, or reports a failure. Check that --store-endpoint names an S3-compatible server, and the rights of the credentials"
    )]
    Unintelligible,
}

impl Failure {
    pub(crate) fn of(error: &object_store::Error) -> Self {
        let request = cause::<RetryError>(error);
        let text = request.map(ToString::to_string).unwrap_or_default();
        // The address comes before the dash, and the response behind it.
        let address = text.split(" - ").next().unwrap_or_default();
        if CREDENTIAL_SERVICES.iter().any(|it| address.contains(it)) {
            return Self::NoCredentials;
        }
        if let Some(status) = request.and_then(RetryError::status) {
            return Self::of_response(status.as_u16(), error_code(error));
        }
        if text.contains("redirect without LOCATION") {
            return Self::Region;
        }
        match cause::<HttpError>(error).map(HttpError::kind) {
            Some(HttpErrorKind::InvalidRequest) => Self::Unsignable,
            Some(HttpErrorKind::Timeout) => Self::Timeout,
            Some(_) if causes(error).any(|it| it.to_string().contains("certificate")) => {
                Self::Certificate
            }
            Some(_) => Self::Unreachable,
            None => Self::Unintelligible,
        }
    }

    /// Checks that an error such as "not found" is about the object, and not about its whole bucket.
    pub(crate) fn unless_about_object(error: &object_store::Error) -> Result<(), Self> {
        match error_code(error) {
            Some("NoSuchBucket" | "ContainerNotFound") => Err(Self::of(error)),
            _ => Ok(()),
        }
    }

    fn of_response(status: u16, code: Option<&str>) -> Self {
        let answer = code.map_or_else(
            || format!("status {status}"),
            |code| format!("status {status}, {code}"),
        );
        match (status, code.unwrap_or_default()) {
            (_, "RequestTimeTooSkewed") => Self::Clock,
            (301 | 307, _) | (_, "AuthorizationHeaderMalformed") => Self::Region,
            (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => Self::Credentials(answer),
            (404, _) => Self::NoBucket(answer),
            (501, _) => Self::Conditions,
            _ => Self::Answer(answer),
        }
    }
}

fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    successors(Some::<&(dyn Error + 'static)>(error), |it| (*it).source())
}

fn cause<T: Error + 'static>(error: &object_store::Error) -> Option<&T> {
    causes(error).find_map(|it| it.downcast_ref())
}

/// Returns the code in the response's XML, if it is one word.
fn error_code(error: &object_store::Error) -> Option<&str> {
    let body = cause::<RetryError>(error)?.body()?;
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    let is_word = code.len() <= 64 && code.bytes().all(|it| it.is_ascii_alphabetic());
    is_word.then_some(code)
}
