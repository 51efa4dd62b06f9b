//! A mock of the APIs of GitHub and GitLab, and of Gitea's list of hooks. `docs/dev/hooks.md` lists the facts that it has.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use api::ingestor::HookProvider;
use base::{Millis, time::Clock};
use bytes::Bytes;
use fetch::{Bounds, KeepAlive};
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderValue, Method, Request, Response};
use jiff::Timestamp;
use outbound::hooks::Transport;
use serde_json::{Value, json};

pub(crate) const TOKEN: &str = "tok_9f3b1c5d7e2a4680bdf13579ace02468";

const HOUR: Duration = Duration::from_hours(1);

/// GitHub's ids of attempts don't fit into a double.
const FIRST_ATTEMPT: u64 = (1 << 61) + 1;

const GITLAB_EVENTS: [&str; 4] = ["push", "tag_push", "merge_requests", "pipeline"];

/// A request from the provider to an endpoint.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    pub(crate) url: String,
    pub(crate) secret: String,
    pub(crate) guid: String,
    pub(crate) event: &'static str,
    pub(crate) body: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Hook {
    pub(crate) url: String,
    pub(crate) secret: String,
    pub(crate) events: Vec<String>,
    pub(crate) is_inactive: bool,
    /// Failures in a row. GitLab disables the hook at four.
    pub(crate) failures: u32,
}

struct Attempt {
    hook: u64,
    at: Millis,
    status: u16,
    delivery: Delivery,
}

/// Takes a delivery, and returns the status that the provider sees; 0: no answer.
pub(crate) type Endpoint = Box<dyn FnMut(&Delivery) -> u16 + Send>;

pub(crate) struct State {
    kind: HookProvider,
    clock: Arc<dyn Clock>,
    pub(crate) endpoint: Endpoint,
    pub(crate) tokens: Vec<String>,
    pub(crate) hooks: BTreeMap<u64, Hook>,
    last_id: u64,
    log: Vec<Attempt>,
    /// Time, method, target and body of each request.
    pub(crate) requests: Vec<(Millis, Method, String, String)>,
    /// Requests that came too early by GitHub's limits.
    pub(crate) violations: usize,
    /// Answers in place of the API, if it returns something.
    pub(crate) fault: fn(&Request<Bytes>) -> Option<Response<Bytes>>,
    /// Time after which GitHub's log shows an attempt.
    pub(crate) log_delay: Duration,
    pub(crate) hourly_limit: usize,
    /// The three things that GitHub doesn't document about a redelivery.
    pub(crate) signs_with_old_secret: bool,
    pub(crate) changes_bytes: bool,
    pub(crate) counts_as_content: bool,
    retry_at: Millis,
}

#[derive(Clone)]
pub(crate) struct Provider(Arc<Mutex<State>>);

impl Provider {
    pub(crate) fn new(kind: HookProvider, clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Mutex::new(State {
            kind,
            clock,
            endpoint: Box::new(|_| 202),
            tokens: vec![TOKEN.to_owned()],
            hooks: BTreeMap::new(),
            last_id: 100,
            log: Vec::new(),
            requests: Vec::new(),
            violations: 0,
            fault: |_| None,
            log_delay: Duration::ZERO,
            hourly_limit: 5_000,
            signs_with_old_secret: false,
            changes_bytes: false,
            counts_as_content: false,
            retry_at: Millis(0),
        })))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }
}

impl Transport for Provider {
    fn send<'a>(
        &'a self,
        request: Request<Bytes>,
        bounds: Bounds,
        _: &'a mut KeepAlive,
    ) -> BoxFuture<'a, Result<Response<Bytes>, fetch::Error>> {
        async move {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let answer = self.state().answer(&request);
            tokio::time::sleep(Duration::from_millis(20)).await;
            let (host, limit) = ("provider.test".to_owned(), bounds.bytes);
            if answer.body().len() > limit {
                return Err(fetch::Error::TooLarge { host, limit });
            }
            Ok(answer)
        }
        .boxed()
    }
}

pub(crate) fn answer(status: u16, body: impl ToString) -> Response<Bytes> {
    let answer = Response::builder().status(status);
    answer.body(body.to_string().into()).unwrap()
}

pub(crate) fn with_header(
    mut answer: Response<Bytes>,
    name: &'static str,
    value: impl ToString,
) -> Response<Bytes> {
    let value = HeaderValue::try_from(value.to_string()).unwrap();
    answer.headers_mut().insert(name, value);
    answer
}

fn time_text(at: Millis) -> String {
    Timestamp::from_second(at.0 / 1_000).unwrap().to_string()
}

impl State {
    pub(crate) fn add(&mut self, hook: Hook) -> u64 {
        self.last_id += 1;
        self.hooks.insert(self.last_id, hook);
        self.last_id
    }

    /// Returns the only hook.
    #[track_caller]
    pub(crate) fn hook(&mut self) -> &mut Hook {
        assert_eq!(self.hooks.len(), 1, "{:?}", self.hooks);
        self.hooks.values_mut().next().unwrap()
    }

    pub(crate) fn writes(&self) -> usize {
        let requests = self.requests.iter();
        requests.filter(|it| it.1 != Method::GET).count()
    }

    /// Sends a push through each hook that wants it.
    pub(crate) fn push(&mut self, guid: &str) {
        let event = match self.kind {
            HookProvider::Gitlab => "Push Hook",
            _ => "push",
        };
        for (id, hook) in self.hooks.clone() {
            if hook.events.contains(&"push".into()) && !hook.is_inactive && !self.is_disabled(id) {
                self.send(id, guid, event, json!({ "after": guid }));
            }
        }
    }

    pub(crate) fn is_disabled(&self, id: u64) -> bool {
        self.kind == HookProvider::Gitlab && self.hooks[&id].failures >= 4
    }

    fn send(&mut self, id: u64, guid: &str, event: &'static str, body: Value) -> u16 {
        let delivery = Delivery {
            url: self.hooks[&id].url.clone(),
            secret: self.hooks[&id].secret.clone(),
            guid: guid.to_owned(),
            event,
            body: body.to_string(),
        };
        self.deliver(id, delivery)
    }

    fn deliver(&mut self, hook: u64, delivery: Delivery) -> u16 {
        let (at, status) = (self.clock.now(), (self.endpoint)(&delivery));
        let failures = &mut self.hooks.get_mut(&hook).unwrap().failures;
        *failures = if status / 100 == 2 { 0 } else { *failures + 1 };
        self.log.push(Attempt {
            hook,
            at,
            status,
            delivery,
        });
        status
    }

    pub(crate) fn answer(&mut self, request: &Request<Bytes>) -> Response<Bytes> {
        let (now, method) = (self.clock.now(), request.method().clone());
        let last_write = self.requests.iter().rfind(|it| it.1 != Method::GET);
        let is_hasty = method != Method::GET && last_write.is_some_and(|it| now.0 - it.0.0 < 1_000);
        let hour = Millis(now.0 - now.0 % 3_600_000);
        let used = self.requests.len() - self.requests.partition_point(|it| it.0 < hour);
        let is_over = used >= self.hourly_limit || now < self.retry_at;
        self.violations += usize::from(is_hasty || is_over);
        let body = String::from_utf8_lossy(request.body()).into_owned();
        self.requests
            .push((now, method, request.uri().to_string(), body));
        let answer = (self.fault)(request).unwrap_or_else(|| self.authorize(request));
        if self.kind != HookProvider::Github {
            return answer;
        }
        let remaining = self.hourly_limit.saturating_sub(used + 1);
        let answer = with_header(answer, "x-ratelimit-limit", self.hourly_limit);
        let answer = with_header(answer, "x-ratelimit-remaining", remaining);
        with_header(answer, "x-ratelimit-reset", hour.plus(HOUR).0 / 1_000)
    }

    fn authorize(&mut self, request: &Request<Bytes>) -> Response<Bytes> {
        let credential = request.headers()["authorization"].to_str().unwrap();
        let token = credential.strip_prefix("Bearer ").unwrap();
        if !self.tokens.iter().any(|known| known == token) {
            return answer(
                401,
                json!({ "message": format!("Bad credentials {token}") }),
            );
        }
        let places: &[&str] = match self.kind {
            HookProvider::Github => &["/repos/octo/shop/hooks", "/orgs/octo/hooks"],
            HookProvider::Gitlab => &[
                "/api/v4/projects/octo%2Fshop/hooks",
                "/api/v4/groups/octo/hooks",
            ],
            HookProvider::Gitea => &["/api/v1/repos/octo/shop/hooks"],
        };
        let path = request.uri().path();
        let rest = places.iter().find_map(|place| path.strip_prefix(place));
        let routed = rest.and_then(|rest| self.route(request, rest));
        routed.unwrap_or_else(|| answer(404, json!({ "message": "Not Found" })))
    }

    fn route(&mut self, request: &Request<Bytes>, path: &str) -> Option<Response<Bytes>> {
        let parameter = |name: &str| {
            let mut parameters = request.uri().query()?.split('&');
            parameters.find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
        };
        let body: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let segments: Vec<_> = path.split('/').skip(1).collect();
        let Some((id, rest)) = segments.split_first() else {
            return Some(match *request.method() {
                Method::GET => self.list(parameter("page")?.parse().ok()?),
                _ if request.uri().path().starts_with("/orgs") && body["name"] != "web" => {
                    answer(422, json!({ "message": "name is missing" }))
                }
                _ => self.write(None, &body),
            });
        };
        let id = id.parse().ok().filter(|id| self.hooks.contains_key(id))?;
        Some(match (self.kind, request.method().as_str(), rest) {
            (_, "DELETE", []) => answer(204, self.hooks.remove(&id).map(|_| "")?),
            (HookProvider::Gitlab, "PUT", [])
            | (HookProvider::Github | HookProvider::Gitea, "PATCH", []) => {
                self.write(Some(id), &body)
            }
            (HookProvider::Github, "GET", ["deliveries"]) => self.log_page(id, parameter("cursor")),
            (HookProvider::Github, "POST", ["deliveries", attempt, "attempts"]) => {
                self.redeliver(id, attempt.parse().ok()?)?
            }
            (HookProvider::Gitlab, "GET", ["events"]) => {
                assert_eq!(parameter("status"), Some("client_failure,server_failure"));
                self.newest_failure(id)
            }
            (HookProvider::Gitlab, "POST", ["test", "resource_access_token_events"]) => {
                let sample = json!({ "object_attributes": { "name": "pat_for_webhook_event" } });
                match self.send(id, "test", "Resource Access Token Hook", sample) {
                    200..300 => answer(201, json!({ "message": "201 Created" })),
                    _ => answer(422, json!({ "message": "Failed to open TCP connection" })),
                }
            }
            _ => return None,
        })
    }

    /// Pages are short, so that 20 hooks need several.
    fn list(&self, page: usize) -> Response<Bytes> {
        let ids = self.hooks.keys().skip((page - 1) * 8).take(8);
        let listed = answer(200, ids.map(|id| self.show(*id)).collect::<Value>());
        match self.kind {
            HookProvider::Gitea => with_header(listed, "x-total-count", self.hooks.len()),
            _ if self.hooks.len() <= page * 8 => listed,
            _ => with_header(listed, "link", "<https://other.test/?page=9>; rel=\"next\""),
        }
    }

    fn show(&self, id: u64) -> Value {
        let hook = &self.hooks[&id];
        if self.kind != HookProvider::Gitlab {
            let config = json!({ "url": hook.url, "content_type": "json", "insecure_ssl": "0" });
            return json!({
                "id": id, "name": "web", "active": !hook.is_inactive, "events": hook.events, "config": config,
            });
        }
        let mut shown = json!({
            "id": id, "url": hook.url, "enable_ssl_verification": true, "repository_update_events": true,
            "alert_status": if self.is_disabled(id) { "temporarily_disabled" } else { "executable" },
        });
        for event in GITLAB_EVENTS {
            shown[format!("{event}_events")] = hook.events.contains(&event.into()).into();
        }
        shown
    }

    /// Creates or edits a hook, with each provider's traps.
    fn write(&mut self, id: Option<u64>, body: &Value) -> Response<Bytes> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let new = Hook {
            events: vec!["push".to_owned()],
            ..Hook::default()
        };
        let mut hook = id.map_or(new, |id| self.hooks[&id].clone());
        if self.kind == HookProvider::Gitlab {
            let (url, token) = (text(&body["url"]).unwrap(), text(&body["token"]).unwrap());
            let drops_token = url != hook.url && token == hook.secret;
            (hook.url, hook.secret) = (url, if drops_token { String::new() } else { token });
            let is_on = |event: &&str| {
                let switch = body[format!("{event}_events")].as_bool();
                switch.unwrap_or_else(|| hook.events.contains(&(*event).into()))
            };
            let events = GITLAB_EVENTS.into_iter().filter(is_on);
            hook.events = events.map(str::to_owned).collect();
        } else {
            hook.url = text(&body["config"]["url"]).unwrap_or(hook.url);
            if self.kind == HookProvider::Github || id.is_none() {
                hook.secret = text(&body["config"]["secret"]).unwrap_or_default();
            }
            let mut events: Vec<String> = serde_json::from_value(body["events"].clone()).unwrap();
            if id.is_some() {
                // Forgejo sets these only when it creates a hook.
                let is_fixed = |event: &String| event.starts_with("action_run_");
                events.retain(|event| !is_fixed(event));
                events.extend(hook.events.into_iter().filter(is_fixed));
            }
            hook.events = events;
            hook.events.retain(|event| event != "none");
            hook.is_inactive = body["active"].as_bool().map_or(hook.is_inactive, |on| !on);
        }
        let mut others = self.hooks.iter().filter(|(other, _)| Some(**other) != id);
        if self.kind == HookProvider::Github && others.any(|(_, other)| other.url == hook.url) {
            let errors = json!([{ "message": "Hook already exists on this repository" }]);
            let body = json!({ "message": "Validation Failed", "errors": errors });
            return answer(422, body);
        }
        let Some(id) = id else {
            let id = self.add(hook);
            if self.kind == HookProvider::Github {
                self.send(id, &format!("ping-{id}"), "ping", json!({ "zen": "hello" }));
            }
            return answer(201, self.show(id));
        };
        self.hooks.insert(id, hook);
        answer(200, self.show(id))
    }

    fn log_page(&self, id: u64, cursor: Option<&str>) -> Response<Bytes> {
        let end = cursor.map_or(self.log.len(), |cursor| cursor[3..].parse().unwrap());
        let visible_until = self.clock.now().minus(self.log_delay);
        let attempts = self.log[..end].iter().enumerate().rev();
        let attempts = attempts.filter(|(_, it)| it.hook == id && it.at <= visible_until);
        let page: Vec<_> = attempts.take(100).collect();
        let entries = page.iter().map(|(index, attempt)| {
            json!({
                "id": FIRST_ATTEMPT + *index as u64, "guid": attempt.delivery.guid,
                "delivered_at": time_text(attempt.at), "status_code": attempt.status,
            })
        });
        let listed = answer(200, entries.collect::<Value>());
        match page.get(99) {
            Some((index, _)) => {
                let link = format!("<https://other.test/?cursor=v1_{index}>; rel=\"next\"");
                with_header(listed, "link", link)
            }
            None => listed,
        }
    }

    fn redeliver(&mut self, id: u64, attempt: u64) -> Option<Response<Bytes>> {
        let now = self.clock.now();
        if self.counts_as_content {
            let hour_ago = now.minus(HOUR);
            let recent = self.requests.iter().rev().take_while(|it| it.0 > hour_ago);
            let posts: Vec<_> = recent.filter(|it| it.1 == Method::POST).collect();
            if let Some(oldest) = posts.last().filter(|_| posts.len() > 500) {
                let wait = Duration::from_secs(oldest.0.plus(HOUR).since(now).as_secs() + 1);
                self.retry_at = now.plus(wait);
                let refusal = answer(403, json!({ "message": "a secondary rate limit" }));
                return Some(with_header(refusal, "retry-after", wait.as_secs()));
            }
        }
        let attempt = self.log.get((attempt - FIRST_ATTEMPT) as usize)?;
        let mut delivery = attempt.delivery.clone();
        delivery.url = self.hooks[&id].url.clone();
        if !self.signs_with_old_secret {
            delivery.secret = self.hooks[&id].secret.clone();
        }
        if self.changes_bytes {
            delivery.body.push(' ');
        }
        self.deliver(id, delivery);
        Some(answer(202, json!({})))
    }

    fn newest_failure(&self, id: u64) -> Response<Bytes> {
        let mut attempts = self.log.iter().enumerate();
        let newest = attempts.rfind(|(_, it)| it.hook == id && it.status / 100 != 2);
        let entries = newest.into_iter().map(|(index, attempt)| {
            let status = match attempt.status {
                0 => "internal error".to_owned(),
                status => status.to_string(),
            };
            json!({ "id": index + 1, "response_status": status, "created_at": time_text(attempt.at) })
        });
        answer(200, entries.collect::<Value>())
    }
}
