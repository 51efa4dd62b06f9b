//! Creates the answers to refused API requests: Kubernetes' `Status` objects, with its messages word for word.
//!
//! Clients decide by `reason`, people read `message`, and controllers look into `details.causes`;
//! all three follow `k8s.io/apimachinery/pkg/api/errors` and `…/util/validation/field`.

mod field;

use serde_json::{Map, Value, json};

pub(super) use self::field::go_value;
pub use self::field::{Fault, FieldError};
use super::kind::Kind;

/// The text with which the API server's router answers an unknown path.
const NO_PAGE: &str = "404 page not found";

/// A request that was refused. Nothing in the store has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// The HTTP status code.
    pub code: u16,
    /// The machine-readable reason, as in `metav1.StatusReason`.
    pub reason: &'static str,
    /// The message for people.
    pub message: String,
    /// The `details` of the `Status`: the object, the causes, and when to try again.
    pub details: Option<Box<Value>>,
}

impl Refusal {
    /// Creates a refusal without details.
    #[must_use]
    pub fn plain(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason,
            message: message.into(),
            details: None,
        }
    }

    fn about_object(mut self, kind: &Kind, name: &str, more: Value) -> Self {
        let mut details = Map::new();
        if !name.is_empty() {
            details.insert("name".to_owned(), json!(name));
        }
        if !kind.group.is_empty() {
            details.insert("group".to_owned(), json!(kind.group));
        }
        details.insert("kind".to_owned(), json!(kind.plural));
        if let Value::Object(more) = more {
            details.extend(more);
        }
        self.details = Some(Box::new(Value::Object(details)));
        self
    }

    /// Creates a 400: the request can't be understood.
    #[must_use]
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::plain(400, "BadRequest", message)
    }

    /// Creates a 404: the object doesn't exist.
    #[must_use]
    pub fn not_found(kind: &Kind, name: &str) -> Self {
        let message = format!("{} {name:?} not found", kind.qualified());
        Self::plain(404, "NotFound", message).about_object(kind, name, Value::Null)
    }

    /// Creates a 404: the namespace for a new object doesn't exist.
    #[must_use]
    pub fn no_namespace(namespace: &str) -> Self {
        let mut refusal = Self::plain(
            404,
            "NotFound",
            format!("namespaces {namespace:?} not found"),
        );
        refusal.details = Some(Box::new(json!({"name": namespace, "kind": "namespaces"})));
        refusal
    }

    /// Creates a 409: an object with this name exists already.
    #[must_use]
    pub fn already_exists(kind: &Kind, name: &str) -> Self {
        let message = format!("{} {name:?} already exists", kind.qualified());
        Self::plain(409, "AlreadyExists", message).about_object(kind, name, Value::Null)
    }

    /// Creates a 409: a precondition of the change does not hold.
    #[must_use]
    pub fn conflict(kind: &Kind, name: &str, why: &str) -> Self {
        let message = format!(
            "Operation cannot be fulfilled on {} {name:?}: {why}",
            kind.qualified()
        );
        Self::plain(409, "Conflict", message).about_object(kind, name, Value::Null)
    }

    /// Creates a 409: a precondition of a deletion does not hold. This message names the kind, not the resource.
    #[must_use]
    pub fn precondition(kind: &Kind, name: &str, why: &str) -> Self {
        let message = format!(
            "Operation cannot be fulfilled on {} {name:?}: {why}",
            kind.qualified_kind()
        );
        Self::plain(409, "Conflict", message).about_object(kind, name, json!({"kind": kind.kind}))
    }

    /// Creates a 409: the `resourceVersion` of the change is not the latest.
    #[must_use]
    pub fn modified(kind: &Kind, name: &str) -> Self {
        Self::conflict(
            kind,
            name,
            "the object has been modified; please apply your changes to the latest version and try again",
        )
    }

    /// Creates a 403: the request is not allowed for this object. `causes` may be null.
    #[must_use]
    pub fn forbidden(kind: &Kind, name: &str, why: &str, causes: &Value) -> Self {
        let message = format!("{} {name:?} is forbidden: {why}", kind.qualified());
        let more = if causes.is_null() {
            Value::Null
        } else {
            json!({"causes": causes})
        };
        Self::plain(403, "Forbidden", message).about_object(kind, name, more)
    }

    /// Creates a 422: fields of the object are invalid.
    #[must_use]
    pub fn invalid(kind: &Kind, name: &str, errors: &[FieldError]) -> Self {
        Self::invalid_as(
            &kind.qualified_kind(),
            &kind.group,
            &kind.kind,
            name,
            errors,
        )
    }

    /// Creates a 422 as [`Refusal::invalid`] does, for an object whose kind is known only by the name in the
    /// request: the server may not have such a kind.
    #[must_use]
    pub fn invalid_as(
        qualified: &str,
        group: &str,
        kind: &str,
        name: &str,
        errors: &[FieldError],
    ) -> Self {
        let shown: Vec<String> = errors
            .iter()
            .map(|error| format!("{}: {}", error.path, error.body))
            .collect();
        let all = match shown.as_slice() {
            [one] => one.clone(),
            many => format!("[{}]", many.join(", ")),
        };
        let mut details = Map::new();
        for (key, value) in [("name", name), ("group", group), ("kind", kind)] {
            if !value.is_empty() {
                details.insert(key.to_owned(), json!(value));
            }
        }
        let causes: Vec<Value> = errors.iter().map(FieldError::cause).collect();
        details.insert("causes".to_owned(), Value::Array(causes));
        Self {
            code: 422,
            reason: "Invalid",
            message: format!("{qualified} {name:?} is invalid: {all}"),
            details: Some(Box::new(Value::Object(details))),
        }
    }

    /// Creates a 404: the router knows no such path. The answer is plain text.
    #[must_use]
    pub fn no_page() -> Self {
        Self::plain(404, "", NO_PAGE)
    }

    /// Creates a 404: the API group has no such resource. For the core group, whose kinds are all known, the answer
    /// is a `Status` object. For any other group it is the text `404 page not found`, as for an unknown path.
    #[must_use]
    pub fn no_resource(group: &str) -> Self {
        if group.is_empty() {
            Self::plain(
                404,
                "NotFound",
                "the server could not find the requested resource",
            )
        } else {
            Self::no_page()
        }
    }

    /// Creates a 404: the objects of a kind don't have this subresource.
    #[must_use]
    pub fn no_part(kind: &Kind, name: &str) -> Self {
        Self::no_resource("").about_object(kind, name, Value::Null)
    }

    /// Returns the error answer as plain text, or `None` if it is a `Status`.
    #[must_use]
    pub fn page(&self) -> Option<String> {
        (self.code == 404 && self.message == NO_PAGE).then(|| format!("{NO_PAGE}\n"))
    }

    /// Creates a 422: a field of the request's options, such as `DeleteOptions`, is invalid.
    #[must_use]
    pub fn bad_option(options: &str, error: FieldError) -> Self {
        Self::invalid_as(
            &format!("{options}.meta.k8s.io"),
            "meta.k8s.io",
            options,
            "",
            &[error],
        )
    }

    /// Creates a 405: the resource doesn't support the verb.
    #[must_use]
    pub fn method_not_allowed() -> Self {
        Self::plain(
            405,
            "MethodNotAllowed",
            "the server does not allow this method on the requested resource",
        )
    }

    /// Creates a 410: a watch asks for the changes since the `resourceVersion` `asked`, which are not in the
    /// history any more. `oldest` is the first version from which a watch can begin.
    #[must_use]
    pub fn too_old(asked: u64, oldest: u64) -> Self {
        Self::plain(
            410,
            "Expired",
            format!("too old resource version: {asked} ({oldest})"),
        )
    }

    /// Creates a 410: the list to which a continue token belongs is not in the history any more, so the client must
    /// begin its list anew.
    #[must_use]
    pub fn continue_expired() -> Self {
        Self::plain(
            410,
            "Expired",
            "The provided continue parameter is too old to display a consistent list result. You \
             can start a new list without the continue parameter.",
        )
    }

    /// Creates a 504: the request asks for the `resourceVersion` `asked`, which is newer than any that exists. The
    /// client may try again after a second.
    #[must_use]
    pub fn too_large(asked: u64, current: u64) -> Self {
        let mut refusal = Self::plain(
            504,
            "Timeout",
            format!("Timeout: Too large resource version: {asked}, current: {current}"),
        );
        refusal.details = Some(Box::new(json!({
            "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
            "retryAfterSeconds": 1,
        })));
        refusal
    }

    /// Returns after how many seconds to try again, or `None` if the refusal doesn't say.
    #[must_use]
    pub fn retry_after(&self) -> Option<u64> {
        self.details.as_ref()?.get("retryAfterSeconds")?.as_u64()
    }

    /// Returns the `Status` object to answer with.
    #[must_use]
    pub fn status(&self) -> Value {
        let mut status = json!({
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
            "code": self.code,
        });
        if let (false, Some(status)) = (self.reason.is_empty(), status.as_object_mut()) {
            status.insert("reason".to_owned(), json!(self.reason));
        }
        if let (Some(details), Some(status)) = (&self.details, status.as_object_mut()) {
            status.insert("details".to_owned(), (**details).clone());
        }
        status
    }
}
