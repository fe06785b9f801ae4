//! Forms that are declared as data. A form's field names are its IAM action's parameter names.
//!
//! **Invariants.** A refused form comes back with its input, except passwords. The user sees a
//! policy's warnings before it is saved: in the review step, or else in place of the first save.

use policy::{Finding, Upload};
use serde_json::{Value, json};

use crate::{
    Failure, Page, Request, Response, Result, document,
    iam::{Kind, listing},
    request::card,
    url,
};

/// Prefills fields, and returns extra template variables.
type Load = fn(&mut Request<'_>) -> Result<Value>;
type Submit = fn(&Form, &mut Request<'_>) -> Result;

pub(crate) struct Form {
    title: String,
    action: String,
    notice: String,
    lead: &'static str,
    subject: Vec<&'static str>,
    fixed: Vec<(&'static str, &'static str)>,
    inputs: Vec<Input>,
    destructive: bool,
    tab: &'static str,
    load: Option<Load>,
    review: Option<Load>,
    /// The user can save without the review step.
    is_review_optional: bool,
    submit: Submit,
}

struct Input {
    name: &'static str,
    label: &'static str,
    hint: &'static str,
    control: Control,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Control {
    /// One line. If it is empty, the call omits the parameter.
    Text,
    /// One line that the call sends even if it is empty.
    Clearable,
    Password,
    Checkbox,
    Multiline,
    /// A policy editor with lint.
    Policy(Upload),
    /// A searchable list from which the user picks one entity.
    Pick(&'static Kind),
}

impl Form {
    /// `title` also labels the button, and `notice` confirms the change.
    pub(crate) fn new(title: &str, action: &str, notice: &str) -> Self {
        Self {
            title: title.to_owned(),
            action: action.to_owned(),
            notice: notice.to_owned(),
            lead: "",
            subject: Vec::new(),
            fixed: Vec::new(),
            inputs: Vec::new(),
            destructive: false,
            tab: "",
            load: None,
            review: None,
            is_review_optional: false,
            submit: |form, request| form.call(request).map(|_| form.done(request)),
        }
    }

    /// Names the parameters that come from the link to the form. The form shows their values.
    pub(crate) fn about(mut self, subject: &[&'static str]) -> Self {
        self.subject.extend(subject);
        self
    }

    pub(crate) fn fixed(mut self, name: &'static str, value: &'static str) -> Self {
        self.fixed.push((name, value));
        self
    }

    pub(crate) fn input(
        mut self,
        name: &'static str,
        label: &'static str,
        control: Control,
    ) -> Self {
        self.inputs.push(Input { name, label, hint: "", control });
        self
    }

    /// Adds a hint to the last input.
    pub(crate) fn hint(mut self, hint: &'static str) -> Self {
        if let Some(input) = self.inputs.last_mut() {
            input.hint = hint;
        }
        self
    }

    pub(crate) fn lead(self, lead: &'static str) -> Self {
        Self { lead, ..self }
    }

    pub(crate) fn destructive(self, consequence: &'static str) -> Self {
        Self { destructive: true, ..self.lead(consequence) }
    }

    /// Names the tab of the entity's page to return to.
    pub(crate) fn tab(self, tab: &'static str) -> Self {
        Self { tab, ..self }
    }

    pub(crate) fn load(self, load: Load) -> Self {
        Self { load: Some(load), ..self }
    }

    /// Adds a step that shows the effect of the change before it is saved.
    pub(crate) fn review(self, review: Load) -> Self {
        Self { review: Some(review), ..self }
    }

    /// Adds a button for a [`Self::review`] step that the user may skip.
    pub(crate) fn preview(self, review: Load) -> Self {
        Self { is_review_optional: true, ..self.review(review) }
    }

    /// Replaces the default of one call and a redirect.
    pub(crate) fn submit(self, submit: Submit) -> Self {
        Self { submit, ..self }
    }

    pub(crate) fn at(self, path: &str) -> Page {
        Page::form(path, self)
    }

    pub(crate) fn respond(&self, request: &mut Request<'_>) -> Result {
        let outcome = match (request.posted, request.fields.get("step"), self.review) {
            (false, ..) | (true, "edit", _) => {
                let loaded = self.loaded(request)?;
                return Ok(self.show(request, loaded));
            }
            (true, "review", Some(review)) => self
                .check_inputs(request)
                .and_then(|()| review(request))
                .map(|effect| self.show(request, effect).with("reviewing", true)),
            (true, _, None) if self.has_unseen_warnings(request) => {
                let loaded = self.loaded(request).unwrap_or_default();
                return Ok(self.show(request, loaded).with("held", true));
            }
            (true, ..) => (self.submit)(self, request),
        };
        Ok(outcome.unwrap_or_else(|failure| {
            let loaded = self.loaded(request).unwrap_or_default();
            self.show(request, loaded).with_failure(&self.locate(failure))
        }))
    }

    /// Calls the form's action.
    pub(crate) fn call(&self, request: &Request<'_>) -> Result<Value> {
        self.call_action(request, &self.action)
    }

    pub(crate) fn call_action(&self, request: &Request<'_>, action: &str) -> Result<Value> {
        // An empty subject is sent too. Without `UserName`, some actions would apply to the caller.
        let subject = self.subject.iter().map(|name| (*name, request.fields.get(name)));
        let mut parameters: Vec<_> = subject.chain(self.fixed.iter().copied()).collect();
        for Input { name, control, .. } in &self.inputs {
            match (control, request.fields.get(name)) {
                (Control::Checkbox, "") => parameters.push((name, "false")),
                (Control::Text | Control::Pick(_), "") => {}
                (_, value) => parameters.push((name, value)),
            }
        }
        request.iam(action, &parameters)
    }

    /// Returns to the entity's page, or else to the section's page.
    pub(crate) fn done(&self, request: &Request<'_>) -> Response {
        Response::redirect(self.back(request)).with_notice(&self.notice)
    }

    pub(crate) fn back(&self, request: &Request<'_>) -> String {
        let section = format!("/console/{}", request.section());
        match Kind::find(request).filter(|kind| request.fields.has(kind.key)) {
            Some(kind) => {
                url(&format!("{section}/show"), &[kind.subject(request), ("tab", self.tab)])
            }
            None => section,
        }
    }

    fn loaded(&self, request: &mut Request<'_>) -> Result<Value> {
        self.load.map_or(Ok(Value::Null), |load| load(request))
    }

    fn check_inputs(&self, request: &Request<'_>) -> Result<()> {
        for Input { name, control, .. } in &self.inputs {
            if let Control::Policy(upload) = control
                && let Some(message) = document::syntax_error(request.fields.get(name), *upload)
            {
                return Err(Failure::in_field(name, message));
            }
            if matches!(control, Control::Pick(_)) && !request.fields.has(name) {
                return Err(Failure::in_field(name, "Choose one first."));
            }
        }
        Ok(())
    }

    /// Returns the findings of each input. Only a policy editor has any.
    fn findings(&self, request: &Request<'_>) -> Vec<Vec<Finding>> {
        let of = |Input { name, control, .. }: &Input| {
            let Control::Policy(upload) = control else { return Vec::new() };
            document::lint(request, request.fields.get(name), *upload)
        };
        self.inputs.iter().map(of).collect()
    }

    /// The button that saves in spite of warnings sends their fingerprint as `accepted`.
    fn has_unseen_warnings(&self, request: &Request<'_>) -> bool {
        let warnings = document::warnings(&self.findings(request).concat());
        warnings.is_some_and(|fingerprint| fingerprint != request.fields.get("accepted"))
    }

    fn show(&self, request: &Request<'_>, loaded: Value) -> Response {
        let findings = self.findings(request);
        let inputs = self.inputs.iter().zip(&findings);
        let inputs: Value = inputs.map(|(input, found)| input.describe(request, found)).collect();
        let is_new = self.subject.is_empty();
        let cancel =
            if is_new { format!("/console/{}", request.section()) } else { self.back(request) };
        let data = json!({
            "title": self.title,
            "lead": self.lead,
            "subject": self.subject,
            "inputs": inputs,
            "destructive": self.destructive,
            "warnings": document::warnings(&findings.concat()),
            "has_review": self.review.is_some() && !self.is_review_optional,
            "has_preview": self.is_review_optional,
            "cancel": cancel,
            "loaded": loaded,
        });
        Response::page("form.html", data)
    }

    /// Attributes an API error to the input that caused it.
    fn locate(&self, failure: Failure) -> Failure {
        let by_control =
            |wanted: fn(Control) -> bool| self.inputs.iter().find(|input| wanted(input.control));
        let by_member = |member: &str| {
            let is_named = |name: &str| field_of(name).eq_ignore_ascii_case(field_of(member));
            self.inputs.iter().find(|input| is_named(input.name))
        };
        if let Some((member, rule)) = violation(&failure.message)
            && let Some(input) = by_member(member)
        {
            return Failure::in_field(input.name, rule);
        }
        let input = match failure.code.as_str() {
            "PasswordPolicyViolation" => by_control(|control| control == Control::Password),
            "MalformedPolicyDocument" => {
                by_control(|control| matches!(control, Control::Policy(_)))
            }
            "NoSuchEntity" => by_control(|control| matches!(control, Control::Pick(_))),
            "EntityAlreadyExists" => self.inputs.first(),
            "InvalidInput" | "ValidationError" => {
                let message = failure.message.to_lowercase();
                let mentioned =
                    |input: &&Input| message.contains(&field_of(input.name).to_lowercase());
                let mentioned = self.inputs.iter().find(mentioned);
                by_control(|control| control == Control::Multiline)
                    .or(mentioned)
                    .or(self.inputs.first())
            }
            _ => None,
        };
        match input {
            Some(input) => Failure { field: input.name.to_owned(), ..failure },
            None => failure,
        }
    }
}

impl Input {
    fn describe(&self, request: &Request<'_>, findings: &[Finding]) -> Value {
        let Self { name, label, hint, control } = self;
        let (control, data) = match control {
            Control::Text | Control::Clearable => ("text", Value::Null),
            Control::Password => ("password", Value::Null),
            Control::Checkbox => ("checkbox", Value::Null),
            Control::Multiline => ("multiline", Value::Null),
            Control::Policy(_) => ("policy", document::describe(findings)),
            Control::Pick(kind) => ("pick", card(listing(request, kind, request.fields.get("q")))),
        };
        json!({ "name": name, "label": label, "hint": hint, "control": control, "data": data })
    }
}

/// Returns the member and the rule of the first violation in an AWS `ValidationError`.
fn violation(message: &str) -> Option<(&str, String)> {
    let (before, after) = message.split_once("' failed to satisfy constraint: ")?;
    let rule = after.split("; Value").next()?.replace("must not be null", "is required");
    Some((before.rsplit('\'').next()?, rule.replacen("Member", "The value", 1)))
}

/// Returns `Key` for `Tags.member.1.Key`, and `ClientIDList` for `ClientIDList.member.1`.
fn field_of(parameter: &str) -> &str {
    let is_name = |part: &&str| *part != "member" && part.parse::<u32>().is_err();
    parameter.rsplit('.').find(is_name).unwrap_or(parameter)
}
