//! Lists the objects as they were at a source's position, so that its first changes have something to differ from.

use feed::{ApiRequest, Failure, MAX_BATCH_BYTES, MAX_BATCH_OBJECTS, Version};
use resources::objects::{Answer, ObjectReader};

use super::Changes;

/// The largest objects have 1.5 MiB, and their size determines the next pages.
const FIRST_PAGE_LIMIT: usize = 8;

/// If the API server no longer has the version `position`, the present stands in for it.
pub(in crate::sources) async fn read_baseline(
    changes: &mut Changes,
    reader: &ObjectReader,
    position: Version,
) -> Result<(), Failure> {
    let past = |limit, token| ApiRequest::Past {
        version: position,
        limit,
        token,
    };
    let present = |limit, token| ApiRequest::Page { limit, token };
    let read = match read_pages(changes, reader, position, past).await {
        Err(Failure::Forgotten { .. } | Failure::Refused(_)) => {
            read_pages(changes, reader, position, present).await
        }
        read => read,
    };
    // The feed would take these for failures of its own list, and go on.
    read.map_err(|failure| match failure {
        Failure::Forgotten { .. } | Failure::TooLong => Failure::Lost {
            message: "the list of objects for onChangeOf has expired, or has too large a page"
                .to_owned(),
            wait: None,
        },
        Failure::Denied { .. } | Failure::Refused(_) | Failure::Lost { .. } => failure,
    })
}

async fn read_pages(
    changes: &mut Changes,
    reader: &ObjectReader,
    position: Version,
    request: impl Fn(usize, Option<Box<str>>) -> ApiRequest,
) -> Result<(), Failure> {
    let (mut limit, mut token) = (FIRST_PAGE_LIMIT, None);
    loop {
        let (page, bytes) = match reader.clone().ask(request(limit, token.clone())).await {
            Answer::Listed(page, bytes) | Answer::ListedBefore(page, bytes) => (page, bytes),
            Answer::Failed(Failure::TooLong) if limit > 1 => {
                limit /= 2;
                continue;
            }
            Answer::Failed(failure) => return Err(failure),
            Answer::Looked(_) | Answer::Watches(_) | Answer::Found(_) => return Ok(()),
        };
        limit = (MAX_BATCH_BYTES * page.objects.len() / bytes.max(1)).clamp(1, MAX_BATCH_OBJECTS);
        for object in page.objects {
            changes.learn(object, position);
        }
        token = page.next;
        if token.is_none() {
            return Ok(());
        }
    }
}
