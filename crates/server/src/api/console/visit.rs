//! One console request, and the API calls made on its behalf.

use std::sync::Arc;

use aws_api::{ApiError, Service};
use http::{header, request::Parts};
use identity::{Caller, RequestContext, console::session::SignedIn};
use web_console::{Cookie, Failure, Fields};

use super::Services;
pub use crate::service::iam::Called;
use crate::service::{Call, Error, iam};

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

    /// Returns true if a page's script sent the request, not the user.
    pub(super) fn is_background(&self) -> bool {
        self.header("sec-fetch-dest") == Some("empty")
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
        let called =
            iam::run(&self.services.dispatcher, self.start(caller), service, action, parameters);
        called.await.map_err(|error| Failure {
            action: format!("{}:{action}", service.name()),
            ..error.into()
        })
    }

    /// Starts a call as `caller`.
    pub(super) fn start(&self, caller: &Caller) -> Call {
        Call::by(&self.services.dispatcher.guard, caller, &self.context)
    }

    pub(super) fn cookie_prefix(&self) -> &'static str {
        if self.context.secure_transport { "__Host-" } else { "" }
    }
}

/// Converts an API error for display.
pub fn failure(error: ApiError) -> Failure {
    let (code, denial) = (error.code.to_owned(), error.encoded_message.unwrap_or_default().into());
    Failure { code, denial, ..Failure::new(error.status, error.message) }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        failure(error.api)
    }
}
