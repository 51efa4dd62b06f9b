//! Tests the web UI's server by its routes. `page.rs` tests its scripts in a browser.

mod batches;
mod changes;
mod events;
mod findings;
mod frame;
pub(crate) mod hosted;
mod mapping;
mod problems;

use std::{fs, path::Path};

use admin::token::PAGE_FILE;
use http::Request;
use http_body_util::Full;
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    common::{
        found,
        web::{Answer, Sender},
    },
    e2e::{dev::Dev, process::Process},
};

/// A running console, as a browser with its link reaches it.
pub(crate) struct Console {
    pub(crate) origin: String,
    pub(crate) token: String,
    /// `zen-fabric ui`, which ends with this value. `None`: `dev` or a gateway serves the console.
    _process: Option<Process>,
}

impl Console {
    /// Starts `zen-fabric dev` with its data in `data` of the returned folder.
    pub(crate) async fn in_dev(flags: &[&str]) -> (TempDir, Dev, Self) {
        let (dir, dev) = Dev::fresh(flags).await;
        let console = Self::of_admin_port(&dev.ready.admin, &dir.path().join("data"));
        (dir, dev, console)
    }

    /// Returns the console of the `dev` or the gateway with this data directory.
    pub(crate) fn of_admin_port(url: &str, data: &Path) -> Self {
        Self {
            origin: url.to_owned(),
            token: fs::read_to_string(data.join(PAGE_FILE)).unwrap(),
            _process: None,
        }
    }

    /// Waits until a `zen-fabric ui -o json` has printed its link.
    pub(crate) async fn of_ui(process: Process) -> Self {
        let printed: Value = serde_json::from_str(&process.line_with("\"link\"").await).unwrap();
        let (origin, token) = printed["link"].as_str().unwrap().split_once("/#").unwrap();
        Self {
            origin: origin.to_owned(),
            token: token.to_owned(),
            _process: Some(process),
        }
    }

    pub(crate) fn link(&self) -> String {
        format!("{}/#{}", self.origin, self.token)
    }

    /// Begins a request with the headers that the page sends.
    pub(crate) fn request(&self, method: &str, path: &str) -> http::request::Builder {
        Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.origin))
            .header("authorization", format!("Bearer {}", self.token))
            .header("zen-console", "1")
            .header("content-type", "application/json")
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        let request = self.request("GET", path).body(Full::default());
        Sender::new().send(request.unwrap()).await.unwrap()
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Answer {
        let body = Full::from(body.to_string());
        let request = self.request("POST", path).body(body);
        Sender::new().send(request.unwrap()).await.unwrap()
    }

    /// Repeats a GET, or with a `body` a POST, until its answer lacks no source and `is_wanted`.
    pub(crate) async fn until(
        &self,
        path: &str,
        body: Option<&Value>,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Value {
        let is_complete = |it: &Value| it["missing"].as_array().is_some_and(Vec::is_empty);
        self.until_any(path, body, |it| is_complete(it) && is_wanted(it))
            .await
    }

    /// Like [`Self::until`], but `is_wanted` also gets incomplete answers and errors. Prints each new one, which a
    /// failed test then shows.
    pub(crate) async fn until_any(
        &self,
        path: &str,
        body: Option<&Value>,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Value {
        let last = std::sync::Mutex::new(Value::Null);
        found(path, async || {
            let answer = match body {
                Some(body) => self.post(path, body).await.json(),
                None => self.get(path).await.json(),
            };
            if is_wanted(&answer) {
                return Some(answer);
            }
            let (mut timeless, mut last) = (answer, last.lock().unwrap());
            timeless["asOf"] = Value::Null;
            if *last != timeless {
                println!("{path}: {:.2000}", timeless.to_string());
                *last = timeless;
            }
            None
        })
        .await
    }
}
