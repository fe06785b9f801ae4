//! One console request, and the API calls made on its behalf.

use std::sync::Arc;

use aws_api::{
    ApiError, Service,
    protocol::{form::Form, json::Format},
};
use http::{header, request::Parts};
use identity::{Caller, RequestContext, console::session::SignedIn};
use serde_json::Value;
use web_console::{Cookie, Failure, Fields};

use super::Services;
use crate::{
    runtime::random,
    service::dispatch::{self, Until},
};

/// A request to the console.
#[derive(Clone)]
pub struct Visit {
    /// The node's services.
    pub services: Arc<Services>,
    /// The method, URL and headers.
    pub head: Parts,
    /// The path parameters, then the query string of a GET or the body of a POST.
    pub fields: Fields,
    /// The request's properties that policy conditions test.
    pub context: RequestContext,
    /// The signed-in principal, on a route that needs a session.
    pub caller: Option<Caller>,
    /// The session of `caller`.
    pub session: Option<Box<SignedIn>>,
    /// Cookies to set with any response, such as a renewed session.
    pub set_cookies: Vec<Cookie>,
    /// True if this node lacks one of the browser's writes.
    pub behind: bool,
}

/// The result of a successful API call.
pub struct Called {
    /// The members of the action's result.
    pub result: Value,
    /// The consistency token.
    pub token: String,
    /// The ids of open conflicts that affect the result.
    pub contested: Vec<String>,
}

impl Visit {
    pub(super) fn new(services: Arc<Services>, context: RequestContext, head: Parts) -> Self {
        let (fields, set_cookies) = (Fields::default(), Vec::new());
        Self {
            services,
            head,
            fields,
            context,
            caller: None,
            session: None,
            set_cookies,
            behind: false,
        }
    }

    /// Returns the signed-in principal.
    ///
    /// # Errors
    /// On a route that needs no session.
    pub fn signed_in(&self) -> Result<&Caller, Failure> {
        self.caller.as_ref().ok_or_else(|| Failure::new(403, "Sign in first."))
    }

    /// Returns a header's value.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    /// Returns a cookie's value, unless it is empty.
    pub fn cookie(&self, name: &str) -> Option<String> {
        let start = format!("{}{name}=", self.cookie_prefix());
        let headers = self.head.headers.get_all(header::COOKIE).iter();
        let pairs = headers.flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
        let pair = pairs.map(<[u8]>::trim_ascii).find(|pair| pair.starts_with(start.as_bytes()))?;
        let (_, value) = form_urlencoded::parse(pair).next()?;
        (!value.is_empty()).then(|| value.into_owned())
    }

    /// Returns the scheme, host and port that the browser used.
    pub fn origin(&self) -> String {
        let scheme = if self.context.secure_transport { "https" } else { "http" };
        format!("{scheme}://{}", self.header("host").unwrap_or_default())
    }

    /// Calls the API as `caller`, with the API's authorization and audit.
    ///
    /// # Errors
    /// When the API refuses the call.
    pub async fn call(
        &self,
        caller: &Caller,
        service: Service,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Called, Failure> {
        let request = dispatch::Request {
            caller: Some(caller.clone()),
            context: self.context.clone(),
            request_id: random::uuid(),
            form: form(service, action, parameters)?,
            token: None,
            until: Until::default(),
            format: Format::Json,
        };
        let answer = dispatch::call(&self.services.dispatcher, request, ()).await;
        if answer.status != 200 {
            let message = member(&answer.body, "/Error/Message");
            return Err(Failure {
                code: answer.code.to_owned(),
                action: format!("{}:{action}", service.name()),
                ..Failure::new(answer.status, message.as_str().unwrap_or(answer.code))
            });
        }
        let contested = answer.contested.iter().map(ToString::to_string).collect();
        Ok(Called { result: result_of(action, &answer.body), token: answer.token, contested })
    }

    pub(super) fn cookie_prefix(&self) -> &'static str {
        if self.context.secure_transport { "__Host-" } else { "" }
    }
}

/// Converts an API error for display.
pub fn failure(error: ApiError) -> Failure {
    Failure { code: error.code.to_owned(), ..Failure::new(error.status, error.message) }
}

pub(super) fn form(
    service: Service,
    action: &str,
    parameters: &[(&str, &str)],
) -> Result<Form, Failure> {
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("Action", action), ("Version", service.version())])
        .extend_pairs(parameters)
        .finish();
    Form::parse("application/x-www-form-urlencoded", body.as_bytes()).map_err(failure)
}

pub(super) fn result_of(action: &str, body: &str) -> Value {
    member(body, &format!("/{action}Response/{action}Result"))
}

fn member(body: &str, pointer: &str) -> Value {
    let mut body: Value = serde_json::from_str(body).unwrap_or_default();
    body.pointer_mut(pointer).map(Value::take).unwrap_or_default()
}
