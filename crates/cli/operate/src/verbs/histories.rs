//! Searches the histories of a namespace: one request to each journal gives the first page of every Ingestor.

use std::collections::VecDeque;

use http::StatusCode;

use super::find::{Finder, Query};
use crate::process::{Client, Error};
use command::{Failure, Streams};
use ops::{
    admin::history::{KeptRequest, SearchRequest, Selection},
    histories::{self, FirstPage, MAX_INGESTORS},
};

impl Query {
    fn for_history_of(&self, ingestor: String) -> SearchRequest {
        SearchRequest {
            selection: Selection {
                ingestor,
                contains: self
                    .id
                    .as_ref()
                    .or(self.selection.contains.as_ref())
                    .cloned(),
                ..self.selection.clone()
            },
            cursor: None,
            limit: self.limit,
            payloads: self.payloads,
        }
    }

    /// Returns the first pages of the first Ingestors. Empty: each must be asked for at its own route, which an older
    /// gateway needs, and which also tells of any failure.
    async fn first_pages(&self, client: &Client, names: &[String]) -> VecDeque<FirstPage> {
        if names.len() < 2 {
            return VecDeque::new();
        }
        let request = histories::Request {
            ingestors: names.iter().take(MAX_INGESTORS).cloned().collect(),
            search: self.for_history_of(String::new()),
        };
        let answer = client.search_histories(&request, self.id.is_some()).await;
        answer.unwrap_or_default().results.into()
    }

    async fn page(&self, client: &Client, request: &SearchRequest) -> Result<FirstPage, Error> {
        let result = match self.id {
            Some(_) => client.search_history_ids(request).await,
            None => client.search_history(request).await,
        };
        match result {
            Err(Error::Refused {
                status: StatusCode::NOT_FOUND,
                detail,
            }) => Ok(FirstPage::NotFound(detail)),
            result => result.map(FirstPage::Found),
        }
    }
}

impl Finder {
    /// Calls `each` with the events in the histories, and the index of their journal.
    pub(super) async fn in_histories(
        &mut self,
        query: &Query,
        streams: &mut Streams<'_>,
        mut each: impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        let wanted = self.webhook_ingestors(&query.selection.ingestor);
        let (names, have_history): (Vec<_>, Vec<_>) =
            wanted.map(|it| (it.name.clone(), it.has_history)).unzip();
        for (index, client) in self.journals.clients.iter().enumerate() {
            let (mut pages, mut asks_for_all) = (VecDeque::new(), true);
            for (done, (name, has_history)) in names.iter().zip(&have_history).enumerate() {
                if pages.is_empty() && asks_for_all && !self.report.left_out.contains(&index) {
                    pages = query
                        .first_pages(client, names.get(done..).unwrap_or_default())
                        .await;
                    asks_for_all = !pages.is_empty();
                }
                let mut request = query.for_history_of(format!("{}/{name}", self.namespace.name));
                let (mut first, mut count) = (pages.pop_front(), 0);
                while !self.report.left_out.contains(&index) {
                    let result = match first.take() {
                        Some(page) => Ok(page),
                        None => query.page(client, &request).await,
                    };
                    let ingestor = &request.selection.ingestor;
                    let answer = match self.report.answer((index, client), result, streams)? {
                        Some(FirstPage::Found(answer)) => answer,
                        Some(FirstPage::NotFound(why)) => {
                            let why = if *has_history {
                                &why
                            } else {
                                "it has no spec.output.keepFor"
                            };
                            self.report.notes.add_without_history(ingestor, why);
                            break;
                        }
                        None => break,
                    };
                    request.cursor = answer.progress.next;
                    // A search by outcome only repeats a part of the whole one.
                    if query.selection.outcome.is_none() {
                        self.report.searched += answer.progress.searched;
                        self.report.unjudged += answer.progress.failures;
                    }
                    self.report
                        .notes
                        .add(client, ingestor, answer.progress, streams)?;
                    for event in answer
                        .events
                        .into_iter()
                        .filter_map(|it| self.narrow(it, query))
                    {
                        count += 1;
                        each(index, event);
                    }
                    if request.cursor.is_none() || query.limit.is_some_and(|it| count >= it) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Leaves an event only its delivery to `--destination`. `None`: that doesn't match, or its type doesn't.
    fn narrow(&self, mut event: KeptRequest, query: &Query) -> Option<KeptRequest> {
        if !self.has_wanted_type(&event) {
            return None;
        }
        let Some(name) = &self.destination else {
            return Some(event);
        };
        let outcome = query.selection.outcome;
        event.deliveries.retain(|it| {
            it.destination == *name && outcome.is_none_or(|wanted| it.outcome == wanted)
        });
        (!event.deliveries.is_empty()).then_some(event)
    }
}
