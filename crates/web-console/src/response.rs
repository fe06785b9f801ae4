//! The result of a page handler, before the server renders it and adds HTTP headers.

use serde_json::{Value, json};

/// A handler's response.
#[derive(Clone)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The content.
    pub body: Body,
    /// The cookies to set.
    pub cookies: Vec<Cookie>,
    /// A confirmation for this page or, after a redirect, for the next page.
    pub notice: Option<String>,
    /// The consistency token of the request's last write. Later pages wait for it.
    pub written: Option<String>,
}

/// The content of a response.
#[derive(Clone)]
pub enum Body {
    /// A template's name and its variables.
    Page(&'static str, Value),
    /// The URL to get next.
    Redirect(String),
    /// A content type and the content.
    File(&'static str, String),
}

/// A cookie. The server adds `HttpOnly` and `SameSite=Lax`, and over TLS `Secure` and `__Host-`.
#[derive(Clone)]
pub struct Cookie {
    /// The name, without a prefix.
    pub name: &'static str,
    /// The value. An empty value deletes the cookie.
    pub value: String,
    /// The lifetime. With `None`, the cookie ends when the browser closes.
    pub max_age_s: Option<u64>,
}

/// An error that a page shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// The HTTP status.
    pub status: u16,
    /// The explanation.
    pub message: String,
    /// The API's error code, or empty.
    pub code: String,
    /// The action that failed, such as `iam:ListUsers`, or empty.
    pub action: String,
    /// The name of the form field at fault, or empty.
    pub field: String,
}

impl Response {
    /// Renders a template. `data` is an object of variables.
    pub fn page(template: &'static str, data: Value) -> Self {
        Self::new(200, Body::Page(template, data))
    }

    /// Redirects with status 303.
    pub fn redirect(url: impl Into<String>) -> Self {
        Self::new(303, Body::Redirect(url.into()))
    }

    /// Returns content other than a page.
    pub fn file(content_type: &'static str, content: impl Into<String>) -> Self {
        Self::new(200, Body::File(content_type, content.into()))
    }

    /// Sets a template variable.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        if let Body::Page(_, Value::Object(data)) = &mut self.body {
            data.insert(name.to_owned(), value.into());
        }
        self
    }

    /// Shows an error on the page, and takes its status.
    #[must_use]
    pub fn with_failure(self, failure: &Failure) -> Self {
        Self { status: failure.status, ..self.with("error", failure.to_json()) }
    }

    /// Sets a cookie that ends when the browser closes. An empty value deletes the cookie.
    #[must_use]
    pub fn with_cookie(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.cookies.push(Cookie { name, value: value.into(), max_age_s: None });
        self
    }

    /// Adds a confirmation.
    #[must_use]
    pub fn with_notice(self, notice: impl Into<String>) -> Self {
        Self { notice: Some(notice.into()), ..self }
    }

    /// Makes later pages wait for a write, at any node.
    #[must_use]
    pub fn with_written(self, token: impl Into<String>) -> Self {
        Self { written: Some(token.into()), ..self }
    }

    fn new(status: u16, body: Body) -> Self {
        Self { status, body, cookies: Vec::new(), notice: None, written: None }
    }
}

impl From<Failure> for Response {
    fn from(failure: Failure) -> Self {
        Self::page("error.html", json!({})).with_failure(&failure)
    }
}

impl Failure {
    /// Returns an error of the whole request.
    pub fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), ..Self::default() }
    }

    /// Returns an error in one form field.
    pub fn in_field(field: &str, message: impl Into<String>) -> Self {
        Self { field: field.to_owned(), ..Self::new(400, message) }
    }

    pub(crate) fn to_json(&self) -> Value {
        let Self { status, message, code, action, field } = self;
        // A call may need a second permission, such as iam:TagUser. Only the message names it.
        let word_after = |label| message.split_once(label)?.1.split(' ').next();
        json!({
            "status": status,
            "message": message,
            "code": code,
            "field": field,
            "action": word_after("not authorized to perform: ").unwrap_or(action),
            "resource": word_after(" on resource: ").unwrap_or("*"),
        })
    }
}
