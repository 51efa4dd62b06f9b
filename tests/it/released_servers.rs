//! Checks that a server that was written for an earlier journal service still compiles.

use futures::stream::Empty;
use tonic::{Code, Request, Response, Status, Streaming};

use proto::journal::{self as pb, journal_server::Journal};

/// Server with only those methods that can have no default.
struct EarlyServer;

#[tonic::async_trait]
impl Journal for EarlyServer {
    type FollowStream = Empty<Result<pb::Tell, Status>>;
    type WatchStream = Empty<Result<pb::Standing, Status>>;

    async fn follow(
        &self,
        _: Request<Streaming<pb::Ask>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        Ok(Response::new(futures::stream::empty()))
    }

    async fn watch(
        &self,
        _: Request<pb::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(futures::stream::empty()))
    }
}

#[tokio::test]
async fn a_missing_method_answers_unimplemented() {
    let request = Request::new(pb::ReportStoredRequest::default());
    let status = EarlyServer.report_stored(request).await.unwrap_err();
    assert_eq!(status.code(), Code::Unimplemented);
}
