//! `Reads`: the Get and List calls of IAM and Organizations, where no AWS endpoint is open.
//!
//! **Invariants.** Nothing is written: a command is refused before it reaches the node. Nobody gets
//! credentials: who signs for this API alone must not come by a session that is good for others.
//!
//! **Must not know:** what a query does.

use std::sync::Arc;

use aws_api::{
    ApiError, Call, Service,
    protocol::{form::Form, json::Format},
};
use rpc::v1::reads_server::Reads;
use tonic::{Request, Response, Status};
use wire::v1;

use super::{Guard, Requester, counted, requester};
use crate::{
    runtime::random,
    service::dispatch::{self, Answer, Dispatcher},
};

const FORM: &str = "application/x-www-form-urlencoded";

/// The service.
pub struct ReadCalls {
    guard: Arc<Guard>,
    dispatcher: Arc<Dispatcher>,
}

impl ReadCalls {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>, dispatcher: Arc<Dispatcher>) -> Self {
        Self { guard, dispatcher }
    }

    async fn answer(
        &self,
        who: Requester,
        message: v1::QueryRequest,
    ) -> Result<v1::QueryReply, Status> {
        let Requester::Caller(caller, context) = who else {
            return Err(Status::unauthenticated("queries are signed with an access key"));
        };
        let v1::QueryRequest { form, consistency_token } = message;
        let request_id = random::uuid();
        let answer = match read_form(&form) {
            Ok(form) => {
                let token = Some(consistency_token).filter(|token| !token.is_empty());
                let caller = *caller;
                let until = dispatch::Until::default();
                let request = dispatch::Request {
                    caller: Some(caller),
                    context,
                    request_id,
                    form,
                    token,
                    until,
                    format: Format::Native,
                };
                dispatch::call(&self.dispatcher, request, ()).await
            }
            Err((service, error)) => {
                dispatch::refuse(&self.dispatcher, service, Format::Native, &error, &request_id)
                    .await
            }
        };
        Ok(reply(answer))
    }
}

fn reply(answer: Answer) -> v1::QueryReply {
    let Answer { body, content_type: _, status, token, action: _, code: _, contested, fenced: _ } =
        answer;
    v1::QueryReply {
        status: u32::from(status),
        xml: body.into_bytes(),
        consistency_token: token,
        contested: contested.iter().map(ToString::to_string).collect(),
    }
}

fn read_form(bytes: &[u8]) -> Result<Form, (Service, ApiError)> {
    let form = Form::parse(FORM, bytes).map_err(|error| (Service::Iam, error))?;
    let service = form.service().unwrap_or(Service::Iam);
    match aws_api::parse(service, &form).map_err(|error| (service, error))? {
        Call::Query(_) if matches!(service, Service::Iam | Service::Organizations) => Ok(form),
        Call::Query(_) | Call::Command(_) | Call::Federated(_) | Call::Instance(_) => {
            let message = "Only Get and List calls are answered here";
            Err((service, ApiError::invalid_input(message)))
        }
    }
}

#[tonic::async_trait]
impl Reads for ReadCalls {
    async fn query(
        &self,
        request: Request<v1::QueryRequest>,
    ) -> Result<Response<v1::QueryReply>, Status> {
        counted(&self.guard, "Query", async {
            self.answer(requester(&self.guard, &request)?, request.into_inner()).await
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_are_answered() {
        let check = |form: &str, is_read| assert_eq!(read_form(form.as_bytes()).is_ok(), is_read);
        check("Action=ListUsers&Version=2010-05-08", true);
        check("Action=ListAccounts&Version=2016-11-28", true);
        check("Action=DeletePolicy&PolicyId=p-abcdefgh&Version=2016-11-28", false);
        check("Action=DeleteUser&UserName=bob&Version=2010-05-08", false);
        check("Action=GetSessionToken&Version=2011-06-15", false);
    }

    #[test]
    fn a_reply_names_conflicts_as_the_inbox_does() {
        let id = "0123456789abcdef0123";
        let answer = Answer {
            body: String::new(),
            content_type: "text/xml",
            status: 200,
            token: String::new(),
            action: "GetUser",
            code: "ok",
            contested: vec![id.parse().unwrap()],
            fenced: Vec::new(),
        };
        assert_eq!(reply(answer).contested, [id]);
    }
}
