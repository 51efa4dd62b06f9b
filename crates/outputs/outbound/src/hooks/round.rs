//! Runs the rounds of one hook: lists the hooks, repairs what differs, reads the log, and asks for failed deliveries.

use std::time::Instant;

use hooks::{
    Failure,
    call::{self, Call, Hook},
    github, gitlab,
    health::{Findings, Health},
    pending::{MAX_PAGES, Pending, answer_text},
    plan::{Plan, Step, plan},
};
use tracing::info;

use super::client::Client;
use api::ingestor::HookProvider;
use reports::facts::HookReport;

/// Maximum number of pages of the list of hooks. GitLab allows 100 hooks for a project, and GitHub 20 for an event.
const MAX_HOOK_PAGES: usize = 10;

/// Maximum number of hooks with the endpoint's URL that a round keeps in memory.
const MAX_OWN_HOOKS: usize = 100;

/// Cursor of a hook at GitLab whose newest failure is too large to read.
const LARGE_FAILURE: &str = "large";

pub(super) struct Rounds<'a> {
    client: Client<'a>,
    health: Health,
    /// The hook that stays, if the last round was complete.
    hook: Option<Hook>,
    /// GitHub's failed deliveries.
    pending: Option<Pending>,
    /// Why the last round couldn't ask for deliveries. The next one reports it.
    asking_failure: Option<Failure>,
    has_created_hook: bool,
    has_removed_hook: bool,
}

impl<'a> Rounds<'a> {
    pub(super) const fn new(client: Client<'a>, health: Health) -> Self {
        Self {
            client,
            health,
            hook: None,
            pending: None,
            asking_failure: None,
            has_created_hook: false,
            has_removed_hook: false,
        }
    }

    pub(super) const fn has_removed_hook(&self) -> bool {
        self.has_removed_hook
    }

    pub(super) fn is_hook_disabled(&self) -> bool {
        self.hook.as_ref().is_some_and(|hook| hook.is_disabled)
    }

    /// Repairs the hook and reads its log.
    pub(super) async fn inspect(&mut self) -> &HookReport {
        self.hook = None;
        let found = self.repair_and_read().await;
        let now = self.client.clock.now();
        if let Some(pending) = &mut self.pending {
            self.health.report.cursor = Some(pending.cursor());
            self.health.report.pending = pending.count();
            if let Some(loss) = pending.take_loss(now) {
                self.health.record_loss(loss, now);
            }
        }
        match (found, self.asking_failure.take()) {
            (Err(failure), _) | (Ok(_), Some(failure)) => {
                self.health.record_failure(self.client.redacted(failure));
            }
            (Ok(findings), None) => {
                self.has_removed_hook = findings.hook.is_none();
                let wanted = self.client.wanted;
                self.health.record_success(wanted, findings, now);
            }
        }
        &self.health.report
    }

    /// Asks GitHub for the deliveries that are due, until the next round begins.
    pub(super) async fn ask_again(&mut self, until: Instant) {
        self.asking_failure = match self.redeliver(until).await {
            Ok(()) | Err(Failure::RateLimited(_) | Failure::GatewayBusy(_)) => None,
            Err(failure) => Some(failure),
        };
        self.client.disconnect();
    }

    async fn redeliver(&mut self, until: Instant) -> Result<(), Failure> {
        let (Some(hook), Some(pending)) = (&self.hook, &mut self.pending) else {
            return Ok(());
        };
        let clock = self.client.clock;
        for redelivery in pending.due(clock.now()) {
            let call = github::redeliver(hook, redelivery.attempt_id);
            let answer = self.client.send(&call).await?;
            if github::refuses_delivery(&answer) {
                pending.give_up(&redelivery.guid, "GitHub refuses to redeliver");
            } else if github::may_be_throttled(&answer) {
                pending.record_asked(&redelivery, clock.now());
                break;
            } else if call::is_gone(&answer) {
                // It may have left the log. That counts as a failed request, and mustn't hold up the others.
                pending.record_asked(&redelivery, clock.now());
            } else {
                if answer.status().is_server_error() {
                    pending.postpone(&redelivery, clock.now());
                }
                call::succeeded(self.client.wanted, answer)?;
                pending.record_asked(&redelivery, clock.now());
            }
            if clock.instant() >= until {
                break;
            }
        }
        Ok(())
    }

    async fn repair_and_read(&mut self) -> Result<Findings, Failure> {
        let hook = self.repair().await?;
        self.follow(hook.as_ref());
        let Some(mut hook) = hook else {
            return Ok(Findings::default());
        };
        let failing = match self.client.wanted.provider {
            HookProvider::Github => self.read_github_log(&hook).await?,
            HookProvider::Gitlab => {
                self.read_gitlab_failure(&hook).await?;
                self.enable_at_gitlab(&mut hook).await?
            }
            HookProvider::Gitea => None,
        };
        let id = Some(hook.id);
        self.hook = Some(hook);
        Ok(Findings { hook: id, failing })
    }

    /// Returns the hook that stays.
    async fn repair(&mut self) -> Result<Option<Hook>, Failure> {
        let wanted = self.client.wanted;
        let (mut hooks, mut created) = (self.list().await?, Ok(()));
        let creates = plan(wanted, &hooks, self.has_created_hook) == Plan::Create;
        if creates {
            let answer = self.client.send(&Call::create(wanted, &hooks)).await?;
            // A refusal doesn't matter if another region has just created the hook.
            created = call::succeeded(wanted, answer).map(|_| info!("created a hook"));
            self.has_created_hook |= created.is_ok();
            hooks = self.list().await?;
        }
        let Plan::Repair { stays, steps } = plan(wanted, &hooks, self.has_created_hook) else {
            created?;
            return Err(Failure::Unavailable(format!(
                "{} has replaced the new hook, or doesn't list it: check that all regions have the same hook-secret",
                wanted.place()
            )));
        };
        // An unknown event must not leave two hooks that send the others.
        let mut has_all_events = Ok(());
        for step in steps {
            match step {
                Step::Update(hook) => {
                    let answer = self.client.call(&Call::update(wanted, hook)).await?;
                    has_all_events = call::check_written(wanted, &answer);
                }
                Step::Mute(hook) => self.retire(&Call::mute(hook)).await?,
                // It couldn't be muted, and still has to send what it has queued.
                Step::Delete(hook)
                    if creates
                        && wanted.provider == HookProvider::Gitea
                        && !hook.events.is_empty() => {}
                Step::Delete(hook) => {
                    self.retire(&Call::delete(hook)).await?;
                    info!(id = hook.id, "deleted a hook");
                }
            }
        }
        has_all_events.map(|()| stays.cloned())
    }

    /// Returns the Ingestor's hooks.
    async fn list(&mut self) -> Result<Vec<Hook>, Failure> {
        let wanted = self.client.wanted;
        let (mut own, mut count) = (Vec::new(), 0);
        for page in 1..=MAX_HOOK_PAGES {
            let answer = self.client.call(&Call::list(wanted.provider, page)).await?;
            let hooks = call::parse_hooks(wanted, &answer)?;
            count += hooks.len();
            let is_last = hooks.is_empty() || !call::has_more_hooks(answer.headers(), count);
            own.extend(hooks.into_iter().filter(|hook| wanted.owns(&hook.url)));
            if own.len() > MAX_OWN_HOOKS {
                break;
            }
            if is_last {
                return Ok(own);
            }
        }
        Err(Failure::Unavailable(format!(
            "{} lists more than {MAX_HOOK_PAGES} pages of hooks, or more than {MAX_OWN_HOOKS} for this endpoint: delete some",
            wanted.place()
        )))
    }

    async fn update(&mut self, hook: &Hook) -> Result<(), Failure> {
        let wanted = self.client.wanted;
        let answer = self.client.call(&Call::update(wanted, hook)).await?;
        call::check_written(wanted, &answer)
    }

    /// Mutes or deletes a hook, unless it is gone.
    async fn retire(&mut self, call: &Call) -> Result<(), Failure> {
        let answer = self.client.send(call).await?;
        if !call::is_gone(&answer) {
            call::succeeded(self.client.wanted, answer)?;
        }
        Ok(())
    }

    /// Records which hook sends. The log of an earlier one went with it.
    fn follow(&mut self, hook: Option<&Hook>) {
        let id = hook.map(|hook| hook.id.to_string());
        let earlier = std::mem::replace(&mut self.health.report.id, id.clone());
        let Some(earlier) = earlier.filter(|earlier| Some(earlier) != id.as_ref()) else {
            return;
        };
        (self.pending, self.health.report.cursor) = (None, None);
        if let count @ 1.. = std::mem::take(&mut self.health.report.pending) {
            let loss =
                format!("{count} failed deliveries are lost with the earlier hook {earlier}");
            self.health.record_loss(loss, self.client.clock.now());
        }
    }

    /// Returns why deliveries fail at present.
    async fn read_github_log(&mut self, hook: &Hook) -> Result<Option<String>, Failure> {
        let (wanted, now) = (self.client.wanted, self.client.clock.now());
        let stored_cursor = self.health.report.cursor.as_deref();
        let resume = || Pending::new(wanted.redeliver_within, stored_cursor, now);
        let pending = self.pending.get_or_insert_with(resume);
        pending.begin_reading(now);
        let mut next = None;
        for _ in 0..MAX_PAGES {
            let call = github::read_log(hook, next.as_deref());
            let page = github::parse_log(wanted, &self.client.call(&call).await?)?;
            let needs_more = pending.read_page(page.attempts);
            next = page.next.filter(|_| needs_more);
            if next.is_none() {
                break;
            }
        }
        pending.end_reading(now, next.is_none());
        let failing = pending.failing_answer().map(|answer| {
            format!("its newest delivery got {answer}, and status.registration.pending counts those awaiting redelivery")
        });
        if pending.take_new_refusal() {
            self.update(hook).await?;
        }
        Ok(failing)
    }

    /// Reports the newest failure as a loss, once. A hook may have been disabled and enabled between two rounds.
    async fn read_gitlab_failure(&mut self, hook: &Hook) -> Result<(), Failure> {
        let (wanted, now) = (self.client.wanted, self.client.clock.now());
        let (call, limit) = (gitlab::read_newest_failure(hook), gitlab::MAX_ENTRY_BYTES);
        let earlier = self.health.report.cursor.clone();
        let (cursor, is_new, status) = match self.client.send_within(&call, limit).await? {
            // Older releases of GitLab have no log.
            Some(answer) if call::is_gone(&answer) => return Ok(()),
            Some(answer) => {
                let answer = call::succeeded(wanted, answer)?;
                match gitlab::parse_newest_failure(wanted, &answer)? {
                    Some(failed) => {
                        let is_new = failed.is_new(earlier.as_deref(), now);
                        (failed.id.to_string(), is_new, Some(failed.status()))
                    }
                    None => (gitlab::NO_FAILURE.to_owned(), false, None),
                }
            }
            None => {
                let is_new = earlier.as_deref() != Some(LARGE_FAILURE);
                (LARGE_FAILURE.to_owned(), is_new, None)
            }
        };
        if is_new {
            let example = status.map_or_else(
                || "is too large to read".to_owned(),
                |status| format!("got {}", answer_text(status)),
            );
            let loss =
                format!("deliveries have failed and won't be redelivered; the newest {example}");
            self.health.record_loss(loss, now);
        }
        self.health.report.cursor = Some(cursor);
        if is_new && status == Some(401) {
            self.update(hook).await?;
        }
        Ok(())
    }

    /// Has a disabled hook tested, which enables it if the endpoint answers. Returns why it still sends nothing.
    async fn enable_at_gitlab(&mut self, hook: &mut Hook) -> Result<Option<String>, Failure> {
        if !hook.is_disabled {
            return Ok(None);
        }
        let loss = "GitLab has disabled it after failures, and the events of that time are lost";
        let now = self.client.clock.now();
        self.health.record_loss(loss.to_owned(), now);
        let answer = self.client.send(&gitlab::send_test(hook)).await?;
        hook.is_disabled = !answer.status().is_success();
        let failing = format!("the test that would enable it ends in {}", answer.status());
        Ok(hook.is_disabled.then_some(failing))
    }
}
