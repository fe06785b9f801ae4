//! The `Authorization` service: single, batched and streamed checks.

use std::{slice, sync::Arc};

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use model::Credential;
use rpc::v1::authorization_server::Authorization;
use tonic::{Request, Response, Status, Streaming};
use wire::v1;

use super::{Guard, counted, requester, status};
use crate::{
    api::edge::check_messages,
    authz::checks::{Answer, CHECK, Check, Checks, Refusal, Requester, Served},
};

/// A stream decides up to this many waiting checks together.
const CHUNK_MAX: usize = 256;

/// The service.
pub struct Authorizations {
    guard: Arc<Guard>,
    checks: Arc<Checks>,
}

impl Authorizations {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>, checks: Arc<Checks>) -> Self {
        Self { guard, checks }
    }

    async fn batch(
        &self,
        requester: &Requester,
        messages: Vec<v1::CheckRequest>,
    ) -> Result<Vec<v1::CheckReply>, Status> {
        let checks = check_messages::all(messages, check_messages::check)?;
        let replies = replies(&self.checks, requester, &checks).await?;
        // Programs written for release 0.1.0 expect this status. That release has no API keys.
        let has_api_key = match requester {
            Requester::Caller(caller, _) => matches!(caller.credential, Credential::ApiKey { .. }),
            Requester::Own => false,
        };
        let mut named = checks.iter().zip(&replies).filter(|(it, _)| it.subject.name().is_some());
        match named.find(|(_, reply)| !has_api_key && reply.error_code == "NoSuchEntity") {
            Some((_, unknown)) => Err(Status::not_found(&unknown.error_message)),
            None => Ok(replies),
        }
    }
}

#[tonic::async_trait]
impl Authorization for Authorizations {
    type StreamCheckStream = BoxStream<'static, Result<v1::CheckReply, Status>>;

    async fn check(
        &self,
        request: Request<v1::CheckRequest>,
    ) -> Result<Response<v1::CheckReply>, Status> {
        counted(&self.guard, "Check", async {
            let requester = requester(&self.guard, &request)?;
            let mut replies = self.batch(&requester, vec![request.into_inner()]).await?;
            replies.pop().ok_or_else(|| Status::internal("a check has one answer"))
        })
        .await
    }

    async fn batch_check(
        &self,
        request: Request<v1::BatchCheckRequest>,
    ) -> Result<Response<v1::BatchCheckReply>, Status> {
        counted(&self.guard, "BatchCheck", async {
            let requester = requester(&self.guard, &request)?;
            let replies = self.batch(&requester, request.into_inner().checks).await?;
            Ok(v1::BatchCheckReply { replies })
        })
        .await
    }

    async fn authenticate(
        &self,
        request: Request<v1::AuthenticateRequest>,
    ) -> Result<Response<v1::CheckReply>, Status> {
        counted(&self.guard, "Authenticate", async {
            let requester = requester(&self.guard, &request)?;
            let check = check_messages::authentication(request.into_inner());
            let check = check.map_err(Refusal::from)?;
            let Served { value, consistency_token, staleness_ms } =
                self.checks.authenticate(&requester, &check).await?;
            let reply = check_messages::reply(&check, value);
            Ok(v1::CheckReply { consistency_token, staleness_ms, ..reply })
        })
        .await
    }

    async fn stream_check(
        &self,
        request: Request<Streaming<v1::CheckRequest>>,
    ) -> Result<Response<Self::StreamCheckStream>, Status> {
        counted(&self.guard, "StreamCheck", async {
            let requester = Arc::new(requester(&self.guard, &request)?);
            self.checks.read(&requester, CHECK, |_| ()).await?;
            let checks = Arc::clone(&self.checks);
            let chunks = request.into_inner().ready_chunks(CHUNK_MAX);
            let answer =
                move |chunk| answer_chunk(Arc::clone(&checks), Arc::clone(&requester), chunk);
            Ok(chunks.then(answer).flat_map(stream::iter).boxed())
        })
        .await
    }
}

/// Answers the checks that have arrived on a stream. The first error in the result ends the stream.
async fn answer_chunk(
    path: Arc<Checks>,
    requester: Arc<Requester>,
    chunk: Vec<Result<v1::CheckRequest, Status>>,
) -> Vec<Result<v1::CheckReply, Status>> {
    let (mut checks, mut rejected) = (Vec::with_capacity(chunk.len()), Vec::new());
    for (at, message) in chunk.into_iter().enumerate() {
        match message.map(check_messages::check) {
            Ok(Ok(check)) => checks.push(check),
            Ok(Err(bad)) => rejected.push((at, in_stream(bad.into()))),
            Err(status) => rejected.push((at, Err(status))),
        }
    }
    let mut answers = Vec::with_capacity(checks.len());
    match replies(&path, &requester, &checks).await {
        Ok(replies) => answers.extend(replies.into_iter().map(Ok)),
        // The invalid check must not fail its neighbours.
        Err(Refusal::Invalid(_)) => {
            for check in &checks {
                match replies(&path, &requester, slice::from_ref(check)).await {
                    Ok(replies) => answers.extend(replies.into_iter().map(Ok)),
                    Err(refusal) => answers.push(in_stream(refusal)),
                }
            }
        }
        Err(refusal) => return vec![Err(refusal.into())],
    }
    for (at, answer) in rejected {
        answers.insert(at, answer);
    }
    answers
}

fn in_stream(refusal: Refusal) -> Result<v1::CheckReply, Status> {
    let Refusal::Invalid(error_message) = refusal else { return Err(refusal.into()) };
    let (verdict, error_code) = (v1::Verdict::ImplicitDeny.into(), "InvalidInput".to_owned());
    Ok(v1::CheckReply { verdict, error_code, error_message, ..Default::default() })
}

async fn replies(
    path: &Checks,
    requester: &Requester,
    checks: &[Check],
) -> Result<Vec<v1::CheckReply>, Refusal> {
    Ok(messages_of(checks, path.decide(requester, checks).await?))
}

fn messages_of(checks: &[Check], served: Served<Vec<Answer>>) -> Vec<v1::CheckReply> {
    let Served { value, consistency_token, staleness_ms } = served;
    let reply = |(check, answer)| v1::CheckReply {
        consistency_token: consistency_token.clone(),
        staleness_ms,
        ..check_messages::reply(check, answer)
    };
    checks.iter().zip(value).map(reply).collect()
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        status(refusal)
    }
}
