//! The embedded templates and assets, and the filters that templates use.

use std::sync::Arc;

use minijinja::{
    AutoEscape, Environment, Error, UndefinedBehavior, Value,
    value::{Kwargs, Serde, merge_maps},
};
use model::Timestamp;

use crate::{Backend, Call, Question, document::highlight::tokens, iam::access_request, need};

macro_rules! embed {
    ($folder:literal: $($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../", $folder, "/", $name)))),*]
    };
}

const TEMPLATES: &[(&str, &str)] = embed! { "templates":
    "access.html",
    "audit.html",
    "base.html",
    "calls.html",
    "cause.html",
    "cause_left.html",
    "cluster.html",
    "conflict.html",
    "conflicts.html",
    "created.html",
    "credentials.html",
    "dashboard.html",
    "decision.html",
    "denial.html",
    "documents.html",
    "editor.html",
    "effects.html",
    "error.html",
    "events.html",
    "explain.html",
    "findings.html",
    "form.html",
    "iam/account.html",
    "iam/add_user.html",
    "iam/effective.html",
    "iam/entity.html",
    "iam/deleted.html",
    "iam/grants.html",
    "iam/undelete.html",
    "iam/group.html",
    "iam/inline.html",
    "iam/instances.html",
    "iam/list.html",
    "iam/new_role.html",
    "iam/offboarded.html",
    "iam/own_access.html",
    "iam/permissions.html",
    "iam/policy.html",
    "iam/provider.html",
    "iam/providers.html",
    "iam/request.html",
    "iam/request_parts.html",
    "iam/requests.html",
    "iam/role.html",
    "iam/secrets.html",
    "iam/states.html",
    "iam/user.html",
    "layout.html",
    "organization/index.html",
    "organization/policy.html",
    "organization/target.html",
    "parts.html",
    "paths.html",
    "propagation.html",
    "public.html",
    "repeated.html",
    "report.html",
    "search.html",
    "signin/choose_role.html",
    "signin/credentials.html",
    "signin/expiry.html",
    "signin/kept.html",
    "signin/link.html",
    "signin/menu.html",
    "signin/mfa.html",
    "signin/oidc.html",
    "signin/passkey.html",
    "signin/password.html",
    "signin/role_ended.html",
    "signin/root.html",
    "signin/root_setup.html",
    "signin/second_factor.html",
    "signin/switch_role.html",
    "signin/terminal.html",
    "signin/terminal_done.html",
    "signin/totp.html",
    "signin/user.html",
    "ui.html",
    "who_can.html",
};

const ASSETS: &[(&str, &str)] = embed! { "assets":
    "console.css",
    "console.js",
    "editor.js",
    "icon.svg",
    "live.js",
    "passkey.js",
    "tables.js",
};

/// The templates. Each is compiled on first use.
pub struct Templates(Environment<'static>);

impl Default for Templates {
    fn default() -> Self {
        let mut environment = Environment::new();
        environment.set_auto_escape_callback(|_| AutoEscape::Html);
        environment.set_undefined_behavior(UndefinedBehavior::Chainable);
        // Debug information would copy variables, which may be secrets, into errors.
        environment.set_debug(false);
        environment.set_loader(|name| Ok(find(TEMPLATES, name).map(str::to_owned)));
        environment.add_function("url", url);
        environment.add_function("may", |_: Value| true);
        environment.add_function("state_of", |_: Value, _: Value| Value::UNDEFINED);
        environment.add_filter("duration", access_request::in_words);
        environment.add_filter("iso8601", |secs: u64| Timestamp::from_secs(secs).to_string());
        environment.add_filter("indent_json", crate::document::indent);
        environment.add_filter("tokens", |json: &str| Value::from(Serde(tokens(json))));
        Self(environment)
    }
}

impl Templates {
    /// Renders a template with an object of variables.
    ///
    /// # Errors
    /// When the template is missing or has a bug.
    pub fn render(&self, name: &str, data: &serde_json::Value) -> Result<String, Error> {
        self.0.get_template(name)?.render(Serde(data))
    }

    /// Renders a template for a signed-in principal. The template's `may(link)`, `may(action)` and
    /// `state_of(name, id)` ask `viewer`.
    ///
    /// # Errors
    /// When the template is missing or has a bug.
    pub fn render_for(
        &self,
        viewer: impl Backend + Send + Sync + 'static,
        name: &str,
        data: &serde_json::Value,
    ) -> Result<String, Error> {
        let (viewer, data) = (Arc::new(viewer), Value::from(Serde(data)));
        let judge = Arc::clone(&viewer);
        let may = Value::from_function(move |asked: Value| {
            // A link that a macro returns is escaped already.
            let asked = asked.to_string().replace("&#x2f;", "/").replace("&amp;", "&");
            match asked.starts_with('/') {
                true => need::may_follow(&*judge, &asked),
                false => need::check(&*judge, &asked, &[]).is_ok(),
            }
        });
        let state_of = Value::from_function(move |name: Value, id: Value| {
            let user = (name.as_str().unwrap_or_default(), id.as_str().unwrap_or_default());
            let states = viewer.call(Call::Ask(Question::UserStates(&[user])));
            states.map_or(Value::UNDEFINED, |states| Value::from(Serde(&states[0])))
        });
        let functions = Value::from_pairs([("may", may), ("state_of", state_of)]);
        self.0.get_template(name)?.render(merge_maps([functions, data]))
    }
}

/// Returns the content type and content of a file under `/console/assets/`.
pub fn asset(name: &str) -> Option<(&'static str, &'static str)> {
    let content_type = match name.rsplit_once('.')?.1 {
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => return None,
    };
    Some((content_type, find(ASSETS, name)?))
}

fn find(files: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    files.iter().find(|(file, _)| *file == name).map(|(_, content)| *content)
}

/// `url("users/show", UserName="ada")` gives `/console/users/show?UserName=ada`.
fn url(path: &str, parameters: Kwargs) -> Result<String, Error> {
    let mut pairs = Vec::new();
    for name in parameters.args() {
        let value: Option<Value> = parameters.get(name)?;
        pairs.extend(value.map(|value| (name, value.to_string())));
    }
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| (*name, value.as_str())).collect();
    Ok(crate::url(&format!("/console/{path}"), &pairs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_template_compiles_and_keeps_escaping_on() {
        let templates = Templates::default();
        for (name, source) in TEMPLATES {
            templates.0.get_template(name).unwrap();
            for forbidden in ["|safe", "| safe", "autoescape", "<style", " style=", "<script>"] {
                assert!(!source.contains(forbidden), "{name} contains {forbidden}");
            }
        }
    }

    #[test]
    fn assets_stay_under_100_kb() {
        assert!(ASSETS.iter().map(|(_, content)| content.len()).sum::<usize>() < 100_000);
    }
}
