//! Runs the Get and List calls of IAM and Organizations for a client without an AWS endpoint.
//!
//! **Invariants.** A command is refused before it reaches the node. No call returns a credential,
//! so a signature for Writ's own API cannot obtain a session for other services.
//!
//! **Must not know:** the meaning of a query.

use std::sync::Arc;

use aws_api::{
    ApiError, Call, Service,
    protocol::{form::Form, json::Format},
};
use wire::v1;

use super::{
    Error,
    dispatch::{self, Answer, Dispatcher},
};

const FORM: &str = "application/x-www-form-urlencoded";

pub(crate) async fn query(
    call: super::Call,
    dispatcher: &Arc<Dispatcher>,
    v1::QueryRequest { form, consistency_token }: v1::QueryRequest,
) -> Result<v1::QueryReply, Error> {
    let (caller, context) = call.caller()?;
    let (caller, context, request_id) = (Some(caller.clone()), context.clone(), call.request_id);
    let format = Format::Native;
    Ok(reply(match read_form(&form) {
        Ok(form) => {
            let token = Some(consistency_token).filter(|token| !token.is_empty());
            let until = dispatch::Until::default();
            let request =
                dispatch::Request { caller, context, request_id, form, token, until, format };
            dispatch::call(dispatcher, request, ()).await
        }
        Err((service, error)) => {
            dispatch::refuse(dispatcher, service, format, &error, &request_id).await
        }
    }))
}

fn reply(answer: Answer) -> v1::QueryReply {
    let Answer { body, status, token, contested, .. } = answer;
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
            is_read: true,
        };
        assert_eq!(reply(answer).contested, [id]);
    }
}
