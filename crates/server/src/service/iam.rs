//! Runs actions of the AWS API for the console and for Writ's own operations, which need the
//! result as JSON.

use std::sync::Arc;

use aws_api::{
    ApiError, Service,
    protocol::{encode_form, form::Form, json::Format},
};
use identity::credentials::login_profile;
use serde_json::Value;

use super::{
    Call, Error,
    dispatch::{self, Dispatcher, Until},
};

type Parameters<'a> = &'a [(&'a str, &'a str)];

/// The result of a successful API call.
pub struct Called {
    /// The members of the action's result.
    pub result: Value,
    /// The consistency token.
    pub token: String,
    /// The ids of open conflicts that affect the result.
    pub contested: Vec<String>,
}

/// Runs an action with the authorization and audit of the AWS API.
pub(crate) async fn run(
    dispatcher: &Arc<Dispatcher>,
    call: Call,
    service: Service,
    action: &str,
    parameters: Parameters<'_>,
) -> Result<Called, Error> {
    let (caller, context) = call.caller()?;
    let request = dispatch::Request {
        caller: Some(caller.clone()),
        context: context.clone(),
        request_id: call.request_id,
        form: form(service, action, parameters)?,
        token: None,
        until: Until::default(),
        format: Format::Json,
    };
    let (answer, error) = dispatch::run(dispatcher, request, ()).await;
    if let Some(error) = error {
        return Err(error.into());
    }
    let contested = answer.contested.iter().map(ToString::to_string).collect();
    let result = match service {
        Service::Iam | Service::Sts => result_of(action, &answer.body),
        Service::Organizations => serde_json::from_str(&answer.body).unwrap_or_default(),
    };
    Ok(Called { result, token: answer.token, contested })
}

/// Returns true if the call is a query that issues no credential, and so writes nothing.
pub(crate) fn is_query(service: Service, action: &str, parameters: Parameters<'_>) -> bool {
    let call = form(service, action, parameters).map(|form| aws_api::parse(service, &form));
    matches!(call, Ok(Ok(aws_api::Call::Query(query))) if !query.issues())
}

/// Returns the items of a listing that match `text`. It leaves no audit record, so the caller also
/// runs the plain listing.
pub(crate) async fn search(
    call: Call,
    action: &str,
    parameters: Parameters<'_>,
    text: &str,
) -> Result<Value, Error> {
    let form = form(Service::Iam, action, parameters)?;
    let aws_api::Call::Query(query) = aws_api::parse(Service::Iam, &form)? else {
        return Err(Error::internal(format!("{action} is not a listing.")));
    };
    let found =
        call.query(|node, ctx| identity::iam::search::search(node.identity(), ctx, &query, text));
    Ok(render(action, &found.await?.0))
}

/// Returns the members of an action's result.
pub(super) fn render(action: &str, reply: &identity::Reply) -> Value {
    result_of(action, &aws_api::render_json(action, reply, ""))
}

/// Checks a new user's password against the account's password policy.
pub(crate) async fn check_password(call: Call, user: &str, password: &str) -> Result<(), Error> {
    call.query(|node, ctx| login_profile::check_for_new_user(node.identity(), ctx, user, password))
        .await
        .map(drop)
}

/// Returns a text member of a result, or nothing if it is absent.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn form(
    service: Service,
    action: &str,
    parameters: Parameters<'_>,
) -> Result<Form, ApiError> {
    let pairs = [&[("Action", action), ("Version", service.version())], parameters].concat();
    Form::parse("application/x-www-form-urlencoded", encode_form(pairs).as_bytes())
}

fn result_of(action: &str, body: &str) -> Value {
    let mut body: Value = serde_json::from_str(body).unwrap_or_default();
    let result = body.pointer_mut(&format!("/{action}Response/{action}Result"));
    result.map(Value::take).unwrap_or_default()
}
