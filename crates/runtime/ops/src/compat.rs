//! Keeps the names of earlier releases, so that programs which use them still compile. New code uses none of them.

use std::time::{Duration, Instant};

use axum::extract::Request;
use kube::runtime::watcher;

use crate::kube::trouble::LogThrottle;

pub(crate) mod admin {
    pub use crate::admin::{DeferredRouter as Late, openapi_route as contract};
}

pub(crate) mod admin_token {
    pub use crate::admin::token::{
        refuse_dns_rebinding as to_known_host, require_loopback as from_here,
    };
}

pub(crate) mod escaped {
    pub use crate::escaped::is_terminal_control as is_obeyed;
}

pub(crate) mod kube_client {
    pub use crate::kube::client::{for_cluster as of, watch_config as watching};
}

pub(crate) mod kube_fence {
    pub use crate::kube::fence::is_installed as is_there;
}

pub(crate) mod kube_trouble {
    pub use crate::kube::trouble::{LogThrottle as Trouble, log_if_actionable as tell};
}

pub(crate) mod kube_waits {
    pub use crate::kube::waits::WatchBackoff as Waits;
}

pub(crate) mod metrics {
    pub use crate::metrics::without_object_names as nameless;
}

pub(crate) mod process {
    pub use crate::process::lower_thread_priority as step_back;
}

pub(crate) mod recent {
    pub use crate::recent::RecentEvent as Kept;
}

pub(crate) mod telemetry_context {
    pub use crate::telemetry::context::{
        record_event as brought, record_failure as failed, record_response as answered,
        traceparent_to_store as carry_on,
    };
}

#[doc(hidden)]
impl crate::admin::token::Token {
    pub fn is_shown(&self, request: &Request) -> bool {
        self.authorizes(request)
    }
}

#[doc(hidden)]
impl crate::kube::accounts::CoreAccount {
    pub fn elsewhere(account: &str, namespace: &str) -> String {
        Self::cross_namespace_name(account, namespace)
    }
}

#[doc(hidden)]
impl<K: PartialEq> LogThrottle<K> {
    pub fn is_news(&mut self, kind: K, now: Instant) -> bool {
        self.should_log(kind, now)
    }
}

#[doc(hidden)]
impl LogThrottle {
    pub fn interrupted(
        &mut self,
        resource: &str,
        error: &watcher::Error,
        now: Instant,
    ) -> Duration {
        self.log_interruption(resource, error, now)
    }
}

#[doc(hidden)]
impl crate::ready::Readiness {
    pub fn waiting(&self) -> Vec<(&'static str, String)> {
        self.failing_checks()
    }
}

#[doc(hidden)]
impl crate::shutdown::Draining {
    pub fn leaves_time(&self) -> bool {
        self.needs_shutdown_delay()
    }
}

#[doc(hidden)]
impl crate::threads::Threads {
    pub async fn make<F: Future>(&self, future: F) -> F::Output {
        self.run_in_context(future).await
    }
}
