//! Lists and watches objects of any kind, with the rights of another user, for sources that follow them.

use bytes::Bytes;
use feed::{
    ApiRequest, Failure, KindDiscovery, MAX_PAGE_BYTES, Page, Version, WATCH_TIMEOUT, object,
};
use http::{HeaderMap, Response, StatusCode};
use kube::{Client, client::Body, core::Status};

use crate::discovery::ApiResourceList;
use ops::kube::{
    call::{self, Call, TIME_LIMIT, percent},
    failure::{Cause, Verb},
    lines::Lines,
};

/// The objects to read: their kind, namespace and selectors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectSelector {
    /// The API group; empty for the core group.
    pub group: String,
    pub version: String,
    pub resource: String,
    /// Namespace of the objects; `None` for all namespaces, and for a cluster-wide kind.
    pub namespace: Option<String>,
    pub labels: String,
    pub fields: String,
}

/// Reads the objects of a kind, with the rights of the first of its users who may, if it has any.
#[derive(Clone)]
pub struct ObjectReader {
    client: Client,
    selector: ObjectSelector,
    impersonated_users: Vec<String>,
}

/// Answer of an API server to an [`ApiRequest`].
#[derive(Debug)]
pub enum Answer {
    /// Answer to `Ask::Look`: the current `resourceVersion` of the objects that are read.
    Looked(Version),
    /// A page of a list, and its length in bytes.
    Listed(Page, usize),
    /// A page of objects as they were at an earlier version, and its length in bytes.
    ListedBefore(Page, usize),
    /// A watch that has begun. [`object::parse_watch_event`] reads its lines.
    Watches(Lines<Body>),
    Found(KindDiscovery),
    Failed(Failure),
}

impl std::fmt::Debug for ObjectReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Objects")
            .field("which", &self.selector)
            .field("users", &self.impersonated_users)
            .finish_non_exhaustive()
    }
}

impl ObjectSelector {
    fn group_version_path(&self) -> String {
        if self.group.is_empty() {
            format!("/api/{}", self.version)
        } else {
            format!("/apis/{}/{}", self.group, self.version)
        }
    }

    /// Returns the API path of the collection, such as `/api/v1/namespaces/demo/pods`.
    fn collection_path(&self) -> String {
        let (prefix, resource) = (self.group_version_path(), &self.resource);
        match &self.namespace {
            Some(namespace) => format!("{prefix}/namespaces/{namespace}/{resource}"),
            None => format!("{prefix}/{resource}"),
        }
    }

    /// Returns the percent-encoded path and query for a request: the current version (`Look`), discovery (`Find`), a
    /// page of a list, a page of a list at an earlier version (`Past`), or a watch.
    fn uri(&self, request: &ApiRequest) -> String {
        let mut uri = self.collection_path();
        let mut add = |name: &str, value: &str| {
            uri.push(if uri.contains('?') { '&' } else { '?' });
            uri.push_str(name);
            uri.push('=');
            uri.extend(value.bytes().map(percent));
        };
        match request {
            // Only the current `resourceVersion` is wanted. A selector could make the server scan all objects.
            ApiRequest::Look => {
                add("limit", "1");
                return uri;
            }
            ApiRequest::Find => return self.group_version_path(),
            ApiRequest::Page { limit, token } => {
                add("limit", &limit.to_string());
                if let Some(token) = token {
                    add("continue", token);
                }
            }
            ApiRequest::Past {
                version,
                limit,
                token,
            } => {
                add("limit", &limit.to_string());
                if let Some(token) = token {
                    add("continue", token);
                } else {
                    add("resourceVersion", &version.to_string());
                    add("resourceVersionMatch", "Exact");
                }
            }
            ApiRequest::Watch(from) => {
                add("watch", "true");
                add("allowWatchBookmarks", "true");
                add("resourceVersion", &from.to_string());
                add("timeoutSeconds", &WATCH_TIMEOUT.as_secs().to_string());
            }
        }
        if !self.labels.is_empty() {
            add("labelSelector", &self.labels);
        }
        if !self.fields.is_empty() {
            add("fieldSelector", &self.fields);
        }
        uri
    }
}

impl ObjectReader {
    /// Creates a reader of the selected objects. `client` impersonates the first of the users who may read them.
    #[must_use]
    pub const fn new(
        client: Client,
        selector: ObjectSelector,
        impersonated_users: Vec<String>,
    ) -> Self {
        Self {
            client,
            selector,
            impersonated_users,
        }
    }

    /// Creates a reader of the selected objects, with the rights of this process itself.
    #[must_use]
    pub const fn own(client: Client, selector: ObjectSelector) -> Self {
        Self::new(client, selector, Vec::new())
    }

    /// Returns whether this reader sees every object that `other` sees: the same users, kind, namespace and labels, and
    /// only field selectors that `other` has too.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let without_fields = |selector: &ObjectSelector| ObjectSelector {
            fields: String::new(),
            ..selector.clone()
        };
        let mut fields = self.selector.fields.split(',');
        let other_fields: Vec<_> = other.selector.fields.split(',').collect();
        self.impersonated_users == other.impersonated_users
            && without_fields(&self.selector) == without_fields(&other.selector)
            && fields.all(|field| field.is_empty() || other_fields.contains(&field))
    }

    /// Sends a request and waits for the answer. For a watch, it waits for the beginning of the answer.
    pub async fn ask(self, ask: ApiRequest) -> Answer {
        self.send_request(&ask).await.unwrap_or_else(Answer::Failed)
    }

    /// Sends a request within [`TIME_LIMIT`], and parses the response. `Look` gets the current version, `Page` and
    /// `Past` a page of the current or an earlier list, and `Find` discovery. A watch's body is returned unread.
    async fn send_request(&self, request: &ApiRequest) -> Result<Answer, Failure> {
        let call = Call::new(
            Verb::List,
            self.selector.resource.clone(),
            self.selector.uri(request),
        );
        // Discovery isn't impersonated: it reveals no secret, and the user may lack the right to it.
        let users: &[String] = if *request == ApiRequest::Find {
            &[]
        } else {
            &self.impersonated_users
        };
        let answer = tokio::time::timeout(TIME_LIMIT, async {
            let response = call::begin(&self.client, &call, users).await?;
            if matches!(request, ApiRequest::Watch(_)) && response.status().is_success() {
                return Ok((response, Some(Bytes::new())));
            }
            let (head, body) = response.into_parts();
            let body = call::read_within(body, MAX_PAGE_BYTES).await?;
            Ok((Response::from_parts(head, Body::empty()), body))
        });
        let answer = answer.await.unwrap_or(Err(Cause::TimedOut(TIME_LIMIT)));
        let (response, body) = answer.map_err(|cause| transient_failure(&cause))?;
        let body = body.ok_or(Failure::TooLong)?;
        if !response.status().is_success() {
            return interpret_error(request, response.status(), response.headers(), &body);
        }
        let page =
            || object::parse_page(&body).map_err(|error| Failure::Refused(error.to_string()));
        Ok(match request {
            ApiRequest::Look => Answer::Looked(page()?.version),
            ApiRequest::Page { .. } => Answer::Listed(page()?, body.len()),
            ApiRequest::Past { .. } => Answer::ListedBefore(page()?, body.len()),
            ApiRequest::Watch(_) => Answer::Watches(Lines::new(response.into_body())),
            ApiRequest::Find => Answer::Found(find_resource(&body, &self.selector.resource)),
        })
    }
}

/// Converts a call's error to `Lost`, the failure that is retried, with the server's `Retry-After` as the wait.
fn transient_failure(cause: &Cause) -> Failure {
    Failure::Lost {
        message: cause.to_string(),
        wait: cause.retry_after(),
    }
}

/// Maps an error status to a failure: an expired version (`Forgotten`), a missing right (`Denied`), a bad request
/// (`Refused`), or a transient one. A 404 to discovery (`Find`) is a valid answer: the kind doesn't exist.
fn interpret_error(
    request: &ApiRequest,
    status: StatusCode,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Answer, Failure> {
    let cause = Cause::from_answer(status.as_u16(), call::retry_after(headers), body);
    let verb = match request {
        ApiRequest::Watch(_) => "watch",
        ApiRequest::Look | ApiRequest::Page { .. } | ApiRequest::Past { .. } | ApiRequest::Find => {
            "list"
        }
    };
    Err(match status.as_u16() {
        404 if *request == ApiRequest::Find => return Ok(Answer::Found(KindDiscovery::Nothing)),
        410 => {
            let status: Option<Status> = serde_json::from_slice(body).ok();
            let token = status.and_then(|status| status.metadata?.continue_);
            let token = token.filter(|token| !token.is_empty()).map(Into::into);
            Failure::Forgotten { token }
        }
        // This process lacks the right to impersonate; the user's own rights weren't checked.
        403 if cause.to_string().contains("cannot impersonate") => Failure::Denied {
            missing: "impersonate",
        },
        403..=405 if *request != ApiRequest::Find => Failure::Denied { missing: verb },
        400 | 406 | 422 => Failure::Refused(cause.to_string()),
        _ => transient_failure(&cause),
    })
}

/// Looks up `resource` in a discovery document, and returns whether it exists and can be listed and watched.
fn find_resource(body: &[u8], resource: &str) -> KindDiscovery {
    let list: ApiResourceList = serde_json::from_slice(body).unwrap_or_default();
    let found = list.resources.iter().find(|entry| entry.name == *resource);
    let Some(found) = found else {
        return KindDiscovery::Nothing;
    };
    let has_verb = |verb: &str| found.verbs.iter().flatten().any(|entry| entry == verb);
    if has_verb("list") && has_verb("watch") {
        KindDiscovery::Kind {
            namespaced: found.namespaced,
        }
    } else {
        KindDiscovery::Unwatchable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_PAGE: ApiRequest = ApiRequest::Page {
        limit: 16,
        token: None,
    };

    fn which(namespace: Option<&str>) -> ObjectSelector {
        ObjectSelector {
            group: "apps".into(),
            version: "v1".into(),
            resource: "deployments".into(),
            namespace: namespace.map(str::to_owned),
            labels: "app in (a,b)".into(),
            fields: String::new(),
        }
    }

    #[test]
    fn requests_have_the_right_uris() {
        let page = ApiRequest::Page {
            limit: 16,
            token: Some("a=".into()),
        };
        assert_eq!(
            which(None).uri(&page),
            "/apis/apps/v1/deployments?limit=16&continue=a%3D&labelSelector=app%20in%20%28a%2Cb%29"
        );
        let core = ObjectSelector {
            group: String::new(),
            labels: String::new(),
            fields: "type=Warning".into(),
            ..which(Some("team"))
        };
        let watch = core.uri(&ApiRequest::Watch(7));
        assert!(watch.starts_with("/api/v1/namespaces/team/deployments?watch=true&"));
        assert!(
            watch.ends_with("&resourceVersion=7&timeoutSeconds=55&fieldSelector=type%3DWarning")
        );
        let look = core.uri(&ApiRequest::Look);
        assert_eq!(look, "/api/v1/namespaces/team/deployments?limit=1");
        assert_eq!(core.uri(&ApiRequest::Find), "/api/v1");
        let past = core.uri(&ApiRequest::Past {
            version: 7,
            limit: 16,
            token: None,
        });
        assert!(past.contains("?limit=16&resourceVersion=7&resourceVersionMatch=Exact&field"));
    }

    #[tokio::test]
    async fn an_answer_that_is_too_long_is_given_up() {
        let service = tower::service_fn(|_: http::Request<Body>| async {
            let body = Body::from(vec![b' '; MAX_PAGE_BYTES + 1]);
            Ok::<_, std::convert::Infallible>(Response::new(body))
        });
        let client = Client::new(service, "default");
        let objects = ObjectReader::new(client, which(None), vec!["someone".to_owned()]);
        let answer = objects.ask(FIRST_PAGE).await;
        assert!(matches!(answer, Answer::Failed(Failure::TooLong)));
    }

    #[test]
    fn error_statuses_are_classified() {
        let interpret = |ask: &ApiRequest, code: u16, body: &str| {
            let status = StatusCode::from_u16(code).unwrap();
            interpret_error(ask, status, &HeaderMap::new(), body.as_bytes())
        };
        let token = r#"{"metadata":{"continue":"next"},"code":410}"#;
        let forgotten = |token| Failure::Forgotten { token };
        let denied = |missing| Failure::Denied { missing };
        let own = r#"{"message":"User \"core\" cannot impersonate resource \"serviceaccounts\""}"#;
        for (ask, code, body, expected) in [
            (FIRST_PAGE, 410, token, forgotten(Some("next".into()))),
            (FIRST_PAGE, 410, "{}", forgotten(None)),
            (ApiRequest::Watch(1), 403, "{}", denied("watch")),
            (ApiRequest::Look, 404, "{}", denied("list")),
            (ApiRequest::Look, 403, own, denied("impersonate")),
        ] {
            assert_eq!(interpret(&ask, code, body).unwrap_err(), expected);
        }
        let failure = |code| interpret(&FIRST_PAGE, code, "{}").unwrap_err();
        assert!(matches!(failure(400), Failure::Refused(_)));
        assert!(matches!(failure(503), Failure::Lost { .. }));
        let no_group = interpret(&ApiRequest::Find, 404, "{}");
        assert!(matches!(
            no_group,
            Ok(Answer::Found(KindDiscovery::Nothing))
        ));
    }

    #[test]
    fn a_kind_is_found_by_its_plural_name() {
        let body = br#"{"resources":[
            {"name":"pods","namespaced":true,"verbs":["get","list","watch"]},
            {"name":"nodes","namespaced":false,"verbs":["list","watch"]},
            {"name":"pods/proxy","namespaced":true,"verbs":null},
            {"name":"bindings","namespaced":true,"verbs":["create"]}]}"#;
        let kind = |namespaced| KindDiscovery::Kind { namespaced };
        assert_eq!(find_resource(body, "pods"), kind(true));
        assert_eq!(find_resource(body, "nodes"), kind(false));
        assert_eq!(find_resource(body, "bindings"), KindDiscovery::Unwatchable);
        assert_eq!(find_resource(body, "pod"), KindDiscovery::Nothing);
        assert_eq!(find_resource(b"nonsense", "pods"), KindDiscovery::Nothing);
    }
}
