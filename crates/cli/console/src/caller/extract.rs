//! Hands a route its caller, and the namespace of its path.

use std::{collections::HashMap, sync::Arc};

use axum::{
    extract::{FromRequestParts, Path},
    http::{StatusCode, request::Parts},
};

use super::Caller;
use crate::answer::ApiError;
use locate::namespace::Namespace;

#[derive(Debug)]
pub struct Asking(pub Arc<Caller>);

/// For routes below `/api/namespaces/{namespace}`. It refuses a namespace that the caller isn't offered.
#[derive(Debug)]
pub struct InNamespace {
    pub caller: Arc<Caller>,
    pub namespace: Namespace,
}

impl<S: Sync> FromRequestParts<S> for Asking {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let unknown = || ApiError::new(StatusCode::UNAUTHORIZED, "no guard has said who asks");
        let caller = parts.extensions.get().cloned();
        caller.map(Self).ok_or_else(unknown)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for InNamespace {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let Asking(caller) = Asking::from_request_parts(parts, state).await?;
        let path = Path::<HashMap<String, String>>::from_request_parts(parts, state).await;
        let Path(mut path) = path.map_err(|it| ApiError::new(it.status(), it.body_text()))?;
        let name = path.remove("namespace").unwrap_or_default();
        caller.require_offered(&name).await?;
        let api = caller.api().clone();
        let namespace = Namespace { name, api };
        Ok(Self { caller, namespace })
    }
}
