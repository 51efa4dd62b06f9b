//! Keeps one copy of each namespace's list for all who may read it, and reads it page by page in the background.
//!
//! Only a request begins a read, with its caller's rights, so the API server is left alone when nobody looks. The rows
//! count against the memory of that person.

use std::{
    collections::HashMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use axum::http::StatusCode;
use kube::{Resource, core::ListMeta};
use parking_lot::Mutex;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use tokio::sync::{Semaphore, watch};

use super::{
    explain,
    listing::{Batch, Ending, Listing, Progress, Rows},
    refusal,
    row::Row,
};
use crate::{answer::ApiError, caller::Caller};
use base::{
    Millis,
    pool::{FairPool, Permit},
};
use command::cluster::escape_query;
use ops::kube::{
    call::{self, Call},
    failure::{Failure, Verb},
};

/// Memory for the rows of all lists: half of the hosted console's limit.
const ALL_BYTES: u32 = 512 << 20;

/// Memory for the rows that one person has read. It has room for the 100,000 Observations that a cluster holds by
/// default twice, the old rows and the new ones, at 670 bytes each.
const PERSON_BYTES: u32 = 128 << 20;

/// Number of the API server's answers that are in memory at once, each with up to 32 MiB.
const PAGES_AT_ONCE: usize = 4;

/// Number of requests that select from rows at once. Each takes a CPU, and about 10 MiB for 100,000 rows.
const SELECTIONS_AT_ONCE: usize = 4;

/// Longest time that a request waits for a read, before it answers with what there is.
const WAIT_FOR_READ: Duration = Duration::from_secs(2);

/// Rows that nobody has asked for in this time are forgotten.
const IDLE: Duration = Duration::from_mins(10);

/// The same when memory runs out. An open page asks several times as often.
const IDLE_WHEN_FULL: Duration = Duration::from_secs(30);

type List<R> = watch::Sender<Listing<R>>;

/// What all lists of the process share.
pub(super) struct Memory {
    pool: FairPool,
    pages: Semaphore,
    pub(super) selections: Arc<Semaphore>,
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            pool: FairPool::new(ALL_BYTES),
            pages: Semaphore::new(PAGES_AT_ONCE),
            selections: Arc::new(Semaphore::new(SELECTIONS_AT_ONCE)),
        }
    }
}

impl Memory {
    pub(super) fn take(&self, person: &str, bytes: usize) -> Option<Permit> {
        let member = self.pool.member_in(person);
        let permit = member.try_take(u32::try_from(bytes).ok()?)?;
        (member.namespace_held() <= PERSON_BYTES).then_some(permit)
    }
}

/// The process's lists of one kind, by namespace. Each lives as long as a caller shares it.
struct Copies<R>(Mutex<HashMap<String, Weak<List<R>>>>);

impl<R> Default for Copies<R> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<R> Copies<R> {
    fn of(&self, namespace: &str) -> Arc<List<R>> {
        let mut copies = self.0.lock();
        copies.retain(|_, list| list.strong_count() > 0);
        let known = copies.get(namespace).and_then(Weak::upgrade);
        known.unwrap_or_else(|| {
            let list = Arc::new(List::new(Listing::default()));
            copies.insert(namespace.to_owned(), Arc::downgrade(&list));
            list
        })
    }

    fn forget_idle(&self, idle: Duration, now: Millis) {
        for list in self.0.lock().values().filter_map(Weak::upgrade) {
            list.send_modify(|listing| listing.forget_if_idle(idle, now));
        }
    }
}

/// A caller's access to the lists of one kind, by namespace.
struct Shares<R>(Mutex<HashMap<String, Share<R>>>);

enum Share<R> {
    Granted(Arc<List<R>>),
    /// The API server has refused this caller, which outweighs an access review that is minutes old.
    Refused,
}

impl<R> Default for Shares<R> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<R> Shares<R> {
    fn is_refused(&self, namespace: &str) -> bool {
        matches!(self.0.lock().get(namespace), Some(Share::Refused))
    }

    fn set(&self, namespace: &str, share: Share<R>) {
        self.0.lock().insert(namespace.to_owned(), share);
    }
}

#[derive(Deserialize)]
struct Page<T> {
    metadata: ListMeta,
    items: Vec<T>,
}

/// Returns the rows of a namespace, and begins to read them again if that is due.
pub(super) async fn rows<R: Row>(
    caller: &Arc<Caller>,
    namespace: &str,
) -> Result<(Rows<R>, Progress), ApiError> {
    let (shares, copies) = (caller.state::<Shares<R>>(), caller.shared::<Copies<R>>());
    let resource = R::Kind::plural(&());
    if let Err(refusal) = caller.require(namespace, "list", &resource).await {
        shares.set(namespace, Share::Refused);
        return Err(refusal);
    }
    prove_access_if_refused::<R>(caller, namespace).await?;
    let now = caller.clock().now();
    copies.forget_idle(IDLE, now);
    let list = copies.of(namespace);
    shares.set(namespace, Share::Granted(Arc::clone(&list)));
    let mut begins = false;
    list.send_modify(|listing| begins = listing.ask(now));
    if begins {
        let read = Read {
            caller: Arc::clone(caller),
            namespace: namespace.to_owned(),
            list: Arc::clone(&list),
            ending: Ending::Abandoned,
        };
        caller.tasks().spawn_contained("list", read.run());
    }
    let mut changes = list.subscribe();
    let read_has_ended = changes.wait_for(|listing| !listing.is_worth_waiting());
    drop(tokio::time::timeout(WAIT_FOR_READ, read_has_ended).await);
    prove_access_if_refused::<R>(caller, namespace).await?;
    let rows = list.borrow().rows();
    rows.map_err(|why| ApiError::new(StatusCode::BAD_GATEWAY, why))
}

/// Takes a list from a caller whom the API server has refused, until a request of theirs succeeds.
pub(super) fn revoke<R: Row>(caller: &Caller, namespace: &str) {
    caller.state::<Shares<R>>().set(namespace, Share::Refused);
    caller.forget_rights(namespace);
}

/// Makes the next request read a short list again.
pub(super) fn outdate<R: Row>(caller: &Caller, namespace: &str) {
    if let Some(Share::Granted(list)) = caller.state::<Shares<R>>().0.lock().get(namespace) {
        list.send_modify(Listing::outdate);
    }
}

/// Returns whether a namespace has any object of a kind.
pub(super) async fn has_any<K>(caller: &Caller, namespace: &str) -> Result<bool, Failure>
where
    K: Resource<DynamicType = ()>,
{
    let page = read_page::<K, IgnoredAny>(caller, namespace, "limit=1").await?;
    Ok(!page.items.is_empty())
}

/// Lets the API server itself judge a caller whom it has refused before.
async fn prove_access_if_refused<R: Row>(caller: &Caller, namespace: &str) -> Result<(), ApiError> {
    if caller.state::<Shares<R>>().is_refused(namespace) {
        let tried = has_any::<R::Kind>(caller, namespace).await;
        tried.map_err(|failure| refusal(&failure))?;
    }
    Ok(())
}

async fn read_page<K: Resource<DynamicType = ()>, T: DeserializeOwned>(
    caller: &Caller,
    namespace: &str,
    query: &str,
) -> Result<Page<T>, Failure> {
    let uri = format!("{}?{query}", K::url_path(&(), Some(namespace)));
    let name = format!("{} of {namespace}", K::plural(&()));
    call::send_for(caller.api(), Call::new(Verb::List, name, uri)).await
}

/// One read of a list. Dropping it ends the read, so that the list never waits for a task that is gone.
struct Read<R: Row> {
    caller: Arc<Caller>,
    namespace: String,
    list: Arc<List<R>>,
    ending: Ending,
}

impl<R: Row> Read<R> {
    async fn run(mut self) {
        let stopped = self.caller.tasks().token();
        self.ending = match stopped.run_until_cancelled(self.read_pages()).await {
            Some(Ok(ending)) => ending,
            Some(Err(failure)) if matches!(failure.cause.code(), Some(401 | 403)) => {
                revoke::<R>(&self.caller, &self.namespace);
                Ending::Abandoned
            }
            Some(Err(failure)) => Ending::Failed(explain(&failure)),
            None => Ending::Abandoned,
        };
    }

    async fn read_pages(&self) -> Result<Ending, Failure> {
        let memory = self.caller.shared::<Memory>();
        let mut query = format!("limit={}", R::PAGE_OBJECTS);
        loop {
            let _turn = memory.pages.acquire().await;
            let Page { metadata, items } =
                read_page::<R::Kind, R::Object>(&self.caller, &self.namespace, &query).await?;
            let now = self.caller.clock().now();
            let rows: Box<[R]> = items.into_iter().map(|it| R::new(it, now)).collect();
            let bytes = size_of_val(&*rows) + rows.iter().map(R::heap_bytes).sum::<usize>();
            let Some(permit) = self.make_room(&memory, bytes, now) else {
                return Ok(Ending::OutOfMemory);
            };
            let batch = Batch {
                rows,
                _memory: permit,
            };
            let remaining = metadata.remaining_item_count;
            self.list.send_modify(|it| it.add(batch, remaining));
            let Some(token) = metadata.continue_.filter(|token| !token.is_empty()) else {
                return Ok(Ending::Complete);
            };
            let token = escape_query(&token);
            query = format!("limit={}&continue={token}", R::PAGE_OBJECTS);
        }
    }

    /// Takes memory. If there is none, the lists that nobody looks at give way, and then this list's old rows.
    fn make_room(&self, memory: &Memory, bytes: usize, now: Millis) -> Option<Permit> {
        let take = || memory.take(self.caller.name(), bytes);
        let after_idle_lists = || {
            let copies = self.caller.shared::<Copies<R>>();
            copies.forget_idle(IDLE_WHEN_FULL, now);
            take()
        };
        let after_old_rows = || {
            self.list.send_modify(Listing::forget_kept);
            take()
        };
        take().or_else(after_idle_lists).or_else(after_old_rows)
    }
}

impl<R: Row> Drop for Read<R> {
    fn drop(&mut self) {
        let ending = mem::replace(&mut self.ending, Ending::Abandoned);
        let now = self.caller.clock().now();
        self.list.send_modify(|listing| listing.end(ending, now));
    }
}
