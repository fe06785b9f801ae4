//! The policies that a test file is about: some policy files, or an exported account.

use std::{path::PathBuf, sync::Arc};

use ::policy::{
    Context, Document, DocumentKind, Explanation, Layers, Request, Shown, Source, SourceLabel,
    analysis::{Analyzer, Assumption, Requests},
    explain,
};
use identity::{analysis::Sandbox, authz::question::Question};
use model::{Arn, Timestamp, fold};
use toml::Spanned;

use super::file::TestFile;
use crate::{Dump, Error, policy};

const TIME_KEY: &str = "aws:currenttime";
const VIA_SERVICE: &str = "aws:viaawsservice";

pub(super) enum Subject {
    Files(Box<Layers>),
    Account(Box<Sandbox>),
}

/// Condition keys with their values.
pub(super) type Keys = [(String, Vec<String>)];

impl Subject {
    pub(super) fn load(file: &TestFile, now: Timestamp) -> Result<Self, Error> {
        let content = &file.content;
        let has_limits = content.boundary.is_some() || !content.scps.is_empty();
        if let Some(account) = &content.account {
            if has_limits || !content.policies.is_empty() {
                let cause = "`account` excludes `policies`, `boundary` and `scps`";
                return Err(file.fault(&account.span(), cause));
            }
            let sandbox = Dump::sandbox(&file.resolve(account), now);
            return Ok(Self::Account(Box::new(
                sandbox.map_err(|error| file.fault(&account.span(), error))?,
            )));
        }
        if content.policies.is_empty() {
            return Err(file.fault(&(0..0), "the file needs `policies` or `account`"));
        }
        let sources = |paths: &[Spanned<PathBuf>]| {
            let source = |path| {
                let alternatives = vec![document(file, path, DocumentKind::Identity)?];
                let name = file.resolve(path);
                // Two test files can reach one policy by different paths.
                let name = shortest(name).display().to_string();
                Ok(Source { label: SourceLabel::Input { name }, certain: true, alternatives })
            };
            paths.iter().map(source).collect::<Result<Vec<_>, Error>>()
        };
        let [boundary, scps] = [sources(content.boundary.as_slice())?, sources(&content.scps)?]
            .map(|own| Some(own).filter(|own| !own.is_empty()));
        let (identity, guard_rails) = (sources(&content.policies)?, scps.map(|level| vec![level]));
        Ok(Self::Files(Box::new(Layers { identity, boundary, guard_rails, ..Layers::default() })))
    }

    /// Returns the principals that a name stands for: a user's or role's name, `user/NAME`,
    /// `role/NAME` or an ARN. No name stands for all. Policy files have one, without an ARN.
    pub(super) fn principals(&self, name: Option<&str>) -> Result<Vec<Option<Arn>>, String> {
        let all = match (self, name) {
            (Self::Files(_), None) => return Ok(vec![None]),
            (Self::Files(_), Some(_)) => {
                let cause = "`principal` needs `account`; with `policies`, set keys such as \
                             aws:username in `context`";
                return Err(cause.to_owned());
            }
            (Self::Account(sandbox), _) => sandbox.principals(),
        };
        let Some(name) = name else { return Ok(all.into_iter().map(Some).collect()) };
        let is_named = |arn: &Arn| {
            let (kind, own) = (arn.resource().split('/').next(), arn.resource().rsplit('/').next());
            let (kind, own) = (kind.unwrap_or_default(), own.unwrap_or_default());
            [arn.as_str(), arn.resource(), own, &format!("{kind}/{own}")].contains(&name)
        };
        match Vec::from_iter(all.into_iter().filter(is_named).map(Some)) {
            found if found.len() == 1 => Ok(found),
            found if found.is_empty() => Err(format!("the account has no user or role `{name}`")),
            _ => Err(format!(
                "a user and a role are named `{name}`; write `user/{name}` or `role/{name}`"
            )),
        }
    }

    /// Decides one request. The key `aws:CurrentTime` sets its time.
    pub(super) fn explain(
        &self,
        principal: Option<&Arn>,
        question: Question<'_>,
    ) -> Result<Explanation, String> {
        let time = question.context.iter().rfind(|(key, _)| fold(key) == TIME_KEY);
        let now = time.map_or(Some(question.now), |(_, values)| {
            model::time::parse_instant(&values.concat()).ok()
        });
        let now = now.ok_or("aws:CurrentTime must be a time such as 2030-01-31T00:00:00Z")?;
        let Question { action, resource, .. } = question;
        match (self, principal) {
            (Self::Account(sandbox), Some(principal)) => sandbox
                .explain(principal, &Question { now, ..question })
                .ok_or_else(|| format!("{principal} is missing")),
            (Self::Files(layers), _) if question.resource_policy.is_none() => {
                let given = question.context.iter().map(|(key, _)| key);
                let absent = given.chain(question.absent_keys).map(String::as_str);
                let mut context = Context::strict([question.shown, Shown::NOTHING], absent);
                context.insert(TIME_KEY, now.to_string());
                context.insert("aws:EpochTime", now.secs().to_string());
                question.context.iter().for_each(|(key, values)| context.insert_many(key, values));
                // As at a node, a request that lacks this key came from no AWS service.
                if context.get(VIA_SERVICE).is_none() {
                    context.insert(VIA_SERVICE, "false");
                }
                Ok(explain(layers, &Request { action, resource, context: &context }))
            }
            (Self::Files(_), _) => Err("`resource_policy` needs `account`".to_owned()),
            (Self::Account(_), None) => Err("the test needs a `principal`".to_owned()),
        }
    }

    /// Returns the roles that the principal can assume without a permission of its own.
    pub(super) fn trusting_roles(&self, principal: Option<&Arn>) -> Vec<(&Arn, Assumption)> {
        match (self, principal) {
            (Self::Account(sandbox), Some(principal)) => sandbox.trusting_roles(principal),
            (Self::Account(_), None) | (Self::Files(_), _) => Vec::new(),
        }
    }

    /// Returns a principal's policies and its requests with these keys, unless it cannot act.
    pub(super) fn requests(
        &self,
        analyzer: &Analyzer,
        principal: Option<&Arn>,
        keys: &Keys,
    ) -> Option<(Layers, Requests)> {
        match self {
            Self::Account(sandbox) => sandbox.requests(analyzer, principal?, keys),
            Self::Files(layers) => {
                let mut requests = Requests::default();
                for (key, values) in keys {
                    requests.fixed.insert_many(key, values);
                }
                Some((Layers::clone(layers), requests))
            }
        }
    }
}

pub(super) fn document(
    file: &TestFile,
    relative: &Spanned<PathBuf>,
    kind: DocumentKind,
) -> Result<Arc<Document>, Error> {
    let path = file.resolve(relative);
    let text = policy::read(&path).map_err(|error| file.fault(&relative.span(), error))?;
    Document::parse(&text, kind).map(Arc::new).map_err(|error| policy::malformed(&path, &error))
}

/// Returns the path without links and `..`, relative to the working directory if it is below that.
fn shortest(path: PathBuf) -> PathBuf {
    let Ok(full) = path.canonicalize() else { return path };
    let here = std::env::current_dir().and_then(|here| here.canonicalize()).unwrap_or_default();
    full.strip_prefix(here).map_or_else(|_| full.clone(), PathBuf::from)
}
