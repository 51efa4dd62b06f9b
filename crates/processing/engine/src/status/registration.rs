//! Names the gateway that looks after an Ingestor's hook, and copies its report into the status. It does no I/O.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde_json::Value;

use super::{
    ConditionState, condition_unknown, replace_condition, saturating_i64,
    silence::notification_spec, to_timestamp, waiting::UNSERVED,
};
use api::{
    Ingestor, IngestorStatus,
    condition::Reason,
    ingestor::{HOOK_HEALTHY, HookProvider, Register, RegistrationStatus},
};
use base::{LogId, Millis};
use remote::gateway_ring;
use reports::facts::HookReport;

/// What a core knows of the gateways, by the ids of their journals.
#[derive(Debug, Default)]
pub(crate) struct Gateways {
    /// Those that answer. One without a report doesn't have the Ingestor, or doesn't know `register`.
    pub(crate) reachable: Vec<(LogId, Option<HookReport>)>,
    /// For how long each gateway that this core has ever known can't be reached.
    pub(crate) outages: Vec<(LogId, Duration)>,
    /// For how long this core has been looking for gateways.
    pub(crate) uptime: Duration,
}

impl Gateways {
    /// Returns the gateway that acts: the named one while it may come back, or else one for the Secret. So all hooks
    /// with one token have one gateway, which keeps to the token's rate limit.
    fn choose(&self, named: Option<&str>, secret: &str) -> Option<String> {
        if let Some(named) = named.filter(|named| self.may_act(named)) {
            return Some(named.to_owned());
        }
        let able = self.reachable.iter().filter(|(_, report)| report.is_some());
        let chosen = gateway_ring::choose(secret, able.map(|(id, _)| *id));
        chosen.map(|id| id.to_string())
    }

    fn may_act(&self, gateway: &str) -> bool {
        if let Some(report) = value_of(&self.reachable, gateway) {
            return report.is_some();
        }
        *value_of(&self.outages, gateway).unwrap_or(&self.uptime) < UNSERVED
    }
}

fn value_of<'a, T>(values: &'a [(LogId, T)], gateway: &str) -> Option<&'a T> {
    let entry = values.iter().find(|(id, _)| id.to_string() == gateway);
    entry.map(|(_, value)| value)
}

pub(super) fn acting_gateway(status: &IngestorStatus) -> Option<&str> {
    status.registration.as_ref()?.gateway.as_deref()
}

/// Takes the hook out of the status of an Ingestor without `register`.
pub(crate) fn remove(status: &mut IngestorStatus) {
    status.registration = None;
    set_condition(status, None);
}

/// Brings `registration` and the condition `HookHealthy` up to date in `status`, which has the stored ones.
pub(crate) fn update(
    ingestor: &Ingestor,
    status: &mut IngestorStatus,
    gateways: &Gateways,
    now: Millis,
) {
    let mut registration = status.registration.take().unwrap_or_default();
    let stored = find_condition(status);
    let was_disabled = stored.is_some_and(|it| it.reason == Reason::Disabled.as_str());
    let state = if ingestor.spec.enabled {
        let provider = ingestor.spec.register().map(Register::provider);
        if was_disabled && provider == Some(HookProvider::Github) {
            // The deliveries that got a 404 meanwhile weren't wanted.
            registration.cursor = Some(to_timestamp(now).to_string());
            registration.pending = 0;
        }
        let reported = take_report(ingestor, &mut registration, gateways);
        // Only a round can tell that a problem is over. And a hook that worked isn't doubted while a task starts.
        let keeps_stored = |stored: &Condition| match &*stored.status {
            "False" => true,
            "True" => registration.gateway.is_some(),
            _ => false,
        };
        (reported.is_true.is_some() || !stored.is_some_and(keeps_stored)).then_some(reported)
    } else {
        registration.gateway = None;
        let message = "spec.enabled is false, so the hook isn't managed";
        Some(condition_unknown(Reason::Disabled, message))
    };
    status.registration = Some(registration);
    if let Some(state) = state {
        let generation = ingestor.metadata.generation;
        let condition = state.to_named_condition(HOOK_HEALTHY, &status.conditions, generation, now);
        set_condition(status, Some(condition));
    }
}

/// Names the gateway, and copies its report if that is about the present spec. Returns the condition.
fn take_report(
    ingestor: &Ingestor,
    registration: &mut RegistrationStatus,
    gateways: &Gateways,
) -> ConditionState {
    let namespace = ingestor.metadata.namespace.as_deref().unwrap_or_default();
    let secret = ingestor.spec.hook_auth().map_or("", |(_, it)| &it.name);
    let named = registration.gateway.take();
    registration.gateway = gateways.choose(named.as_deref(), &format!("{namespace}/{secret}"));
    let Some(gateway) = &registration.gateway else {
        let message = "no gateway manages the hook yet: if this persists, check the gateways' Pods, and upgrade those that don't know register";
        return condition_unknown(Reason::Pending, message);
    };
    let report = value_of(&gateways.reachable, gateway).and_then(Option::as_ref);
    let Some(report) = report.filter(|it| it.generation == ingestor.metadata.generation) else {
        let message = "a gateway calls the provider five seconds after the endpoint starts serving";
        return condition_unknown(Reason::Pending, message);
    };
    registration.id.clone_from(&report.id);
    registration.cursor.clone_from(&report.cursor);
    registration.pending = saturating_i64(report.pending);
    registration.last_loss = report.last_loss.map(|at| to_timestamp(at).to_string());
    if report.reason == Reason::Pending.as_str() {
        return condition_unknown(Reason::Pending, &report.message);
    }
    let is_healthy = report.reason == Reason::AsExpected.as_str();
    ConditionState::new(is_healthy, &report.reason, &report.message)
}

/// Returns the id and the `spec` of the Observation which says that the hook has begun or ceased to fail. The id has
/// the time of the stored condition, so it is the same in each try.
pub(crate) fn notification(
    ingestor: &Ingestor,
    new: &IngestorStatus,
    now: Millis,
) -> Option<(String, Value)> {
    let before = ingestor.status.as_ref().and_then(find_condition);
    let after = find_condition(new);
    let ended = is_failing(before);
    if ended == is_failing(after) {
        return None;
    }
    let since = before.map(|before| before.last_transition_time.0.to_string());
    let id = format!("hook/{ended}/{}", since.unwrap_or_default());
    let text = after.map_or("register, or the Ingestor, was removed", |after| {
        &after.message
    });
    let spec = notification_spec(ingestor, "hook_failing", ended, text, now);
    Some((id, spec))
}

/// Takes back in `new` the change that a waiting notification announces. The same change is found again later.
pub(crate) fn keep_stored_health(ingestor: &Ingestor, new: &mut IngestorStatus) {
    let stored = ingestor.status.as_ref().and_then(find_condition);
    if is_failing(stored) != is_failing(find_condition(new)) {
        set_condition(new, stored.cloned());
    }
}

pub(crate) fn has_failing_hook(status: &IngestorStatus) -> bool {
    is_failing(find_condition(status))
}

fn is_failing(condition: Option<&Condition>) -> bool {
    condition.is_some_and(|condition| condition.status == "False")
}

fn find_condition(status: &IngestorStatus) -> Option<&Condition> {
    status.conditions.iter().find(|it| it.type_ == HOOK_HEALTHY)
}

fn set_condition(status: &mut IngestorStatus, condition: Option<Condition>) {
    replace_condition(&mut status.conditions, HOOK_HEALTHY, condition);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::tests::ingestor;

    const NOW: Millis = Millis(1_700_000_000_000);

    fn registering() -> Ingestor {
        let register = json!({ "github": { "repository": "octo/shop" }, "events": ["push"] });
        ingestor(&json!({ "source": { "webhook": { "register": register } } }))
    }

    fn reporting(reason: &str) -> Gateways {
        let report = HookReport {
            generation: Some(3),
            reason: reason.to_owned(),
            cursor: Some("old".to_owned()),
            ..HookReport::default()
        };
        Gateways {
            reachable: vec![(LogId(1), Some(report))],
            ..Gateways::default()
        }
    }

    /// Writes the next status. Returns the condition's status, and `ended` of the notification if there is one.
    fn write(ingestor: &mut Ingestor, gateways: &Gateways) -> (String, Option<bool>) {
        let mut status = ingestor.status.clone().unwrap_or_default();
        update(ingestor, &mut status, gateways, NOW);
        let ended = notification(ingestor, &status, NOW).map(|(_, spec)| spec["ended"] == true);
        let health = find_condition(&status).unwrap().status.clone();
        ingestor.status = Some(status);
        (health, ended)
    }

    #[test]
    fn a_gateway_acts_until_it_is_away_for_30_seconds_or_too_old() {
        let idle = || Some(HookReport::default());
        let choose = |reachable, outages, uptime| {
            let gateways = Gateways {
                reachable,
                outages,
                uptime: Duration::from_secs(uptime),
            };
            gateways.choose(Some("00000001"), "shop/github")
        };
        let (first, second) = (Some("00000001".into()), Some("00000002".into()));
        let other = || vec![(LogId(2), idle())];
        let away = |seconds| vec![(LogId(1), Duration::from_secs(seconds))];
        assert_eq!(choose(other(), away(29), 99), first);
        assert_eq!(choose(other(), away(30), 99), second);
        assert_eq!(choose(other(), vec![], 29), first);
        assert_eq!(choose(other(), vec![], 30), second);
        let both = |report| vec![(LogId(1), report), (LogId(2), idle())];
        assert_eq!(choose(both(idle()), away(0), 99), first);
        assert_eq!(choose(both(None), away(0), 99), second);
        assert_eq!(choose(vec![(LogId(1), None)], away(0), 99), None);
    }

    #[test]
    fn only_a_success_ends_a_failure() {
        let (mut ingestor, nobody) = (registering(), Gateways::default());
        for (gateways, health, ended) in [
            (&nobody, "Unknown", None),
            (&reporting("Refused"), "False", Some(false)),
            (&reporting("DeliveriesFailed"), "False", None),
            (&nobody, "False", None),
            (&reporting("Pending"), "False", None),
            (&reporting("AsExpected"), "True", Some(true)),
            (&reporting("Pending"), "True", None),
        ] {
            assert_eq!(write(&mut ingestor, gateways), (health.into(), ended));
        }
    }

    #[test]
    fn a_waiting_notification_keeps_the_stored_condition() {
        let mut ingestor = registering();
        write(&mut ingestor, &reporting("AsExpected"));
        let mut status = ingestor.status.clone().unwrap();
        update(&ingestor, &mut status, &reporting("Refused"), NOW);
        keep_stored_health(&ingestor, &mut status);
        assert_eq!(Some(status), ingestor.status);
    }

    #[test]
    fn what_a_disabled_ingestor_has_refused_is_not_asked_for() {
        let (mut ingestor, gateways) = (registering(), reporting("AsExpected"));
        write(&mut ingestor, &gateways);
        (ingestor.spec.enabled, ingestor.metadata.generation) = (false, Some(4));
        assert_eq!(write(&mut ingestor, &gateways).0, "Unknown");
        assert_eq!(acting_gateway(ingestor.status.as_ref().unwrap()), None);
        (ingestor.spec.enabled, ingestor.metadata.generation) = (true, Some(5));
        write(&mut ingestor, &gateways);
        let registration = ingestor.status.unwrap().registration.unwrap();
        assert_eq!(registration.cursor.unwrap(), "2023-11-14T22:13:20Z");
        assert_eq!(registration.gateway.unwrap(), "00000001");
    }
}
