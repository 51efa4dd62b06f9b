//! Answers searches with the events of histories, or of the gateway's memory, and with what became of each.

use std::time::Duration;

use crate::{
    Detail, Found, History, KeptEvent, Refusal,
    event::to_timestamp,
    recent::Recent,
    search::{MAX_BYTES, TIME_SLICE},
    without_payloads,
};
use admin::{
    histories::{self, FirstPage},
    history::{SearchAnswer, SearchRequest, Selection},
    sessions::Scope,
};
use api::decision::Identity;
use base::IngestorUid;

/// Number of events after which an answer takes no further Ingestor.
const MAX_EVENTS_OF_ALL: usize = 2_048;

/// Stands for no cursor, where the wait for the history to catch up is already over.
const FROM_THE_NEWEST: u64 = u64::MAX;

/// What the gateway knows of the Ingestor that is searched.
struct Searched {
    /// With its `keepFor`.
    history: Result<(Identity, Duration), Refusal>,
    uid: Option<IngestorUid>,
}

impl History {
    /// Answers a search with what `scope` may see. `None`: with everything. For an Ingestor without a history, it
    /// looks at the `recent` events, if it is given some.
    pub async fn answer_search(
        &self,
        scope: Option<&Scope>,
        recent: Option<&Recent>,
        request: &SearchRequest,
    ) -> Result<SearchAnswer, Refusal> {
        let searched = Searched {
            history: self.find_ingestor(scope, &request.selection.ingestor),
            uid: self.find_any_ingestor(scope, &request.selection.ingestor),
        };
        self.answer(scope, recent, request, searched).await
    }

    /// Answers the first search of each of a namespace's Ingestors, after one wait for all their histories.
    pub async fn answer_searches(
        &self,
        scope: &Scope,
        recent: &Recent,
        request: &histories::Request,
    ) -> Result<histories::Answer, Refusal> {
        let why_incomplete = self.gateway.ingestors.why_incomplete();
        let (mut with_history, all) = (self.histories(Some(scope)), self.ingestors(Some(scope)));
        let names = request.ingestors.iter().take(histories::MAX_INGESTORS);
        let names: Vec<_> = names
            .map(|name| format!("{}/{name}", scope.namespace))
            .collect();
        let kept = names.iter().filter(|name| with_history.contains_key(*name));
        let uids: Vec<_> = kept.filter_map(|name| all.get(name)).collect();
        let unsearched = if uids.is_empty() {
            Vec::new()
        } else {
            self.catch_up(&uids).await
        };
        let deadline = self.gateway.clock.instant() + TIME_SLICE;
        let (mut search, mut results) = (request.search.clone(), Vec::new());
        let (mut events, mut bytes) = (0, 0);
        for name in names {
            let history = with_history.remove(&name);
            let may_be_removed = scope.is_for_erasure && history.is_none();
            search.cursor = (!may_be_removed).then_some(FROM_THE_NEWEST);
            let searched = Searched {
                history: history.ok_or_else(|| self.why_no_history(&name, why_incomplete.as_ref())),
                uid: all.get(&name).cloned(),
            };
            let late = uids
                .iter()
                .zip(&unsearched)
                .find(|(uid, _)| Some(**uid) == all.get(&name));
            search.selection.ingestor = name;
            results.push(
                match self
                    .answer(Some(scope), Some(recent), &search, searched)
                    .await
                {
                    Ok(mut answer) => {
                        answer.progress.unsearched += late.map_or(0, |(_, count)| *count);
                        events += answer.events.len();
                        let with_payloads = answer.events.iter().filter(|it| it.payload.is_some());
                        bytes += with_payloads.map(|it| it.bytes).sum::<usize>();
                        FirstPage::Found(answer)
                    }
                    Err(Refusal::NotFound(why)) => FirstPage::NotFound(why),
                    Err(refusal) => return Err(refusal),
                },
            );
            if events >= MAX_EVENTS_OF_ALL
                || bytes >= MAX_BYTES
                || self.gateway.clock.instant() >= deadline
            {
                break;
            }
        }
        Ok(histories::Answer { results })
    }

    async fn answer(
        &self,
        scope: Option<&Scope>,
        recent: Option<&Recent>,
        request: &SearchRequest,
        Searched { mut history, uid }: Searched,
    ) -> Result<SearchAnswer, Refusal> {
        let hides_payloads = scope.is_some_and(|scope| !scope.has_payloads());
        if hides_payloads {
            without_payloads::check(request)?;
        }
        let selection = &request.selection;
        let detail = if selection.ids.is_empty() {
            Detail::Outcome
        } else {
            Detail::Attempts
        };
        if let (Some(scope), Err(Refusal::NotFound(_))) =
            (scope.filter(|it| it.is_for_erasure), &history)
            && let Some(removed) = self
                .lasting_histories(scope)
                .await?
                .remove(&selection.ingestor)
        {
            // An erasure ignores `keepFor`.
            history = Ok((removed, Duration::ZERO));
            // The search goes to the files, and would leave what has come since.
            if let Some((recent, uid)) = recent.zip(uid.as_ref()) {
                recent.forget(uid);
            }
        }
        let recent = recent.filter(|it| it.is_on() && history.is_err());
        let (events, progress) = if let Some((recent, uid)) = recent.zip(uid.as_ref()) {
            self.search_memory((recent, uid), scope, request, detail)
                .await?
        } else {
            let ingestor = history?;
            let searching =
                self.search_within(scope, &ingestor, selection, request.cursor, request.limit);
            let Found { events, progress } = searching.await?;
            let deliveries = self.deliveries(&events, detail).await;
            (events.into_iter().zip(deliveries).collect(), progress)
        };
        let (ingestor, gateway) = (&selection.ingestor, &self.options.gateway_name);
        let to_wire = |(event, deliveries): (KeptEvent, _)| {
            event.to_wire(ingestor, gateway, deliveries, request.payloads)
        };
        let mut answer = SearchAnswer {
            events: events.into_iter().map(to_wire).collect(),
            progress,
        };
        if answer.events.is_empty() && answer.progress.next.is_none() {
            answer.progress.refused_requests = self.refused_requests(uid.as_ref(), selection);
        }
        if hides_payloads {
            answer.events.iter_mut().for_each(without_payloads::strip);
        }
        Ok(answer)
    }

    /// Returns what the Ingestor's status says about requests that were refused in the selection's time, or later.
    fn refused_requests(
        &self,
        ingestor: Option<&IngestorUid>,
        selection: &Selection,
    ) -> Vec<String> {
        let state = ingestor.and_then(|uid| self.gateway.ingestors.facts(uid));
        let refusals = state.into_iter().flat_map(|state| state.refused_requests);
        refusals
            .filter(|it| selection.since <= Some(to_timestamp(it.last_at)))
            .map(|it| {
                let (count, last_at) = (it.count, to_timestamp(it.last_at));
                format!(
                    "{} ({count} in all, the last at {last_at:.3}): {}",
                    it.reason, it.detail
                )
            })
            .collect()
    }
}
