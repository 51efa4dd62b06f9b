//! Answers `GET /api/me`: who looks, at which cluster, and what they get in a namespace.

use std::collections::BTreeMap;

use axum::{Router, extract::Query, http::StatusCode, routing::get};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use crate::{
    answer::{Answer, ApiError},
    caller::{Asking, Caller, Kind},
};
use api::session::Level;
use base::text::error_chain;
use locate::{
    following::{self, Sighting},
    session::missing_right,
};

const API_SERVER: &str = "the API server";

/// The views that list objects, each with their resource.
const LISTS: [(&str, &str); 2] = [
    ("observations", "observations"),
    ("remediations", "zenagentremediations"),
];

#[derive(Deserialize)]
struct MeQuery {
    namespace: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Me {
    name: String,
    kind: &'static str,
    /// The gateway whose own page this is.
    gateway: Option<String>,
    scope: Option<String>,
    cluster: Option<String>,
    namespaces: Vec<String>,
    /// For commands that reach no cluster.
    program: String,
    kubectl_prefix: String,
    #[serde(flatten)]
    access: Option<Access>,
}

/// What the caller gets in one namespace.
#[derive(Default, Serialize)]
struct Access {
    level: Option<Level>,
    gateways: Vec<Gateway>,
    /// Why the caller lacks a view, by its name. An outage takes no view away.
    unavailable: BTreeMap<&'static str, String>,
    /// Each source that hasn't answered, with the reason.
    #[serde(skip)]
    missing: Vec<(&'static str, String)>,
}

#[derive(Serialize)]
struct Gateway {
    name: String,
    /// Why it doesn't answer.
    problem: Option<String>,
}

pub(crate) fn routes() -> Router {
    Router::new().route("/api/me", get(me))
}

async fn me(Asking(caller): Asking, Query(query): Query<MeQuery>) -> Answer<Me> {
    let finding_access = async { Some(Access::of(&caller, query.namespace.as_ref()?).await) };
    let ((namespaces, failure), mut access) =
        tokio::join!(caller.list_namespaces(), finding_access);
    let mut missing = Vec::from_iter(failure.map(|it| (API_SERVER, it.in_one_line())));
    missing.extend(access.iter_mut().flat_map(|it| it.missing.drain(..)));
    missing.dedup_by_key(|(source, _)| *source);
    let (kind, gateway) = match caller.kind() {
        Kind::Kubeconfig => ("kubeconfig", None),
        Kind::Hosted => ("hosted", None),
        Kind::Dev => ("dev", None),
        Kind::Gateway { name } => ("gateway", Some(name.clone())),
    };
    let me = Me {
        name: caller.name().to_owned(),
        kind,
        gateway,
        scope: caller.scope(),
        cluster: caller.cluster().map(str::to_owned),
        namespaces,
        program: caller.program().to_owned(),
        kubectl_prefix: caller.kubectl_prefix().to_owned(),
        access,
    };
    // It runs no search, so a slow answer is no reason to ask less often.
    let answer = Answer::new(&caller, me).poll_after(following::INTERVAL);
    let add = |answer: Answer<Me>, (source, reason)| answer.missing(source, reason);
    missing.into_iter().fold(answer, add)
}

impl Access {
    async fn of(caller: &Caller, namespace: &str) -> Self {
        let mut access = Self::default();
        if let Err(error) = caller.require_offered(namespace).await {
            for view in [
                "overview",
                "events",
                "mapping",
                "observations",
                "remediations",
            ] {
                access.add_refusal(view, error.clone());
            }
            return access;
        }
        let reviews = LISTS.map(|(_, resource)| caller.require(namespace, "list", resource));
        let (verdicts, sighting) = tokio::join!(join_all(reviews), caller.sighting(namespace));
        for ((view, _), verdict) in LISTS.into_iter().zip(verdicts) {
            if let Err(error) = verdict {
                access.add_refusal(view, error);
            }
        }
        match sighting {
            Ok(sighting) => access.add_gateways(&sighting, caller.name(), namespace),
            Err(following::Error::Unreachable(why)) => access.missing.push(("the gateways", why)),
            Err(following::Error::Forbidden(why) | following::Error::NoNamespace(why)) => {
                let views = ["events", "mapping"].map(|view| (view, why.clone()));
                access.unavailable.extend(views);
            }
        }
        access
    }

    fn add_refusal(&mut self, view: &'static str, error: ApiError) {
        if error.status == StatusCode::BAD_GATEWAY {
            self.missing.push((API_SERVER, error.detail));
        } else {
            self.unavailable.insert(view, error.detail);
        }
    }

    fn add_gateways(&mut self, sighting: &Sighting, user: &str, namespace: &str) {
        self.level = Some(sighting.level);
        if sighting.level < Level::Payloads {
            let why = missing_right(user, namespace, Level::Payloads);
            self.unavailable.insert("mapping", why);
        }
        let gateways = sighting.gateways.iter().zip(&sighting.survey.failures);
        self.gateways
            .extend(gateways.map(|(name, failure)| Gateway {
                name: name.clone(),
                problem: failure.as_ref().map(|it| error_chain(it)),
            }));
    }
}
