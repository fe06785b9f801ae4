//! The access of one user or role, row by row, and the share of each row that its limits leave.
//!
//! **Invariants.** [`Share::All`] and [`Share::Nothing`] are proofs, over all values of the
//! condition keys that a request can choose. A principal that cannot act has the rows that it would
//! have if it could.

use std::sync::Arc;

use model::{AccountId, Arn, Timestamp, UniqueId};
use policy::{
    Context, Document, Grant, Layers, Source, SourceLabel,
    analysis::{ANALYSIS_STEPS_MAX, Analyzer, Answer, Policies, Requests, Texts, may_allow},
    grants,
};
use serde_json::json;

use super::{
    account::visitors,
    subject::{Subject, scope},
};
use crate::{
    Accounts, EntityType, Error, Reader,
    authz::{access::sample_context, check::resolve, ways_in::Opening},
    state::entity::Entity,
};

/// The services with actions that a wildcard covers only in some policies.
const PRIVILEGED: [&str; 3] = ["*", "writ", "kubernetes"];

/// A copy of one principal's policies.
#[derive(Debug)]
pub struct EffectiveAccess {
    /// False for a disabled or quarantined principal.
    pub can_act: bool,
    subject: Subject,
    requests: Requests,
    /// The condition keys of each row's sample request.
    sample: Context,
    /// The only services of a visitor.
    services: Option<Vec<String>>,
}

/// The part of a row's actions and resources that the principal may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    /// Every request.
    All,
    /// Only some requests, or only under conditions.
    Some,
    /// No request.
    Nothing,
    /// The search reached its limit.
    Undecided,
}

impl EffectiveAccess {
    /// Returns `None` unless the id names a user or role of the account.
    pub fn read(
        identity: &dyn Reader,
        (account, now): (AccountId, Timestamp),
        id: UniqueId,
    ) -> Option<Self> {
        let entity = Some(Entity { account, id }).filter(|entity| identity.may_exist(*entity))?;
        Some(Self {
            can_act: identity.can_authenticate(entity),
            subject: Subject::copy(identity, entity, now)?,
            requests: scope(identity, (account, now), &[], None),
            sample: Context::new(),
            services: None,
        })
    }

    /// Returns the ARN and the access of the principal with this ARN or unique id. The access
    /// covers requests with the `given` keys, and is `None` for the root user.
    ///
    /// # Errors
    /// [`Error::NoSuchEntity`] unless the text names the account's root user, or a user or role.
    pub fn named(
        identity: &dyn Reader,
        accounts: &Accounts,
        (account, now): (AccountId, Timestamp),
        principal: &str,
        given: &[(String, Vec<String>)],
    ) -> Result<(Arn, Option<Self>), Error> {
        let missing =
            || Error::NoSuchEntity { noun: EntityType::Principal, name: principal.to_owned() };
        let asked = resolve(identity, accounts, principal)
            .filter(|asked| asked.session.is_none() && asked.caller.account == account);
        let caller = asked.ok_or_else(missing)?.caller;
        let Some(entity) = caller.entity() else { return Ok((caller.arn(identity), None)) };
        let access = Self {
            requests: scope(identity, (account, now), given, None),
            sample: sample_context(identity, now, &caller, given),
            ..Self::read(identity, (account, now), entity.id).ok_or_else(missing)?
        };
        Ok((caller.arn(identity), Some(access)))
    }

    /// Returns the access of visitors, for each rule.
    pub fn of_visitors(
        identity: &dyn Reader,
        asked: (AccountId, Timestamp),
        openings: &[Opening],
        given: &[(String, Vec<String>)],
    ) -> Vec<Self> {
        let access = |(subject, services): (Subject, Vec<String>)| {
            let mut requests = scope(identity, asked, given, None);
            requests.actions =
                Texts::Matching(services.iter().map(|it| format!("{it}:*")).collect());
            let sample = subject.keys.clone();
            Self { can_act: true, subject, requests, sample, services: Some(services) }
        };
        visitors(identity, asked, openings).into_iter().map(access).collect()
    }

    /// Returns each `Allow` with its service. `search` is a part of a service's name in lower case,
    /// or an action, to which the later shares are then limited.
    pub fn rows(&mut self, search: &str) -> Vec<(String, Grant)> {
        let is_action = search.contains(':');
        if is_action {
            self.requests.actions = Texts::only(search);
        }
        let services = grants(&self.subject.layers, &self.sample).into_iter();
        let services = services.flat_map(|(name, all)| {
            let Some(own) = &self.services else { return vec![(name, all)] };
            let own = own.iter().filter(|it| name == "*" || it.eq_ignore_ascii_case(&name));
            own.map(|it| (it.clone(), all.clone())).collect()
        });
        let rows =
            services.flat_map(|(name, all)| all.into_iter().map(move |it| (name.clone(), it)));
        rows.filter(|(service, grant)| match is_action {
            true => document(grant).is_none_or(|own| may_allow(&own, search)),
            false => service == "*" || service.contains(search),
        })
        .collect()
    }

    /// Returns a row's share if that needs no search.
    pub fn plain_share(&self, service: &str, grant: &Grant) -> Option<Share> {
        let Layers { boundary, guard_rails, .. } = &self.subject.layers;
        let is_limited = boundary.is_some() || guard_rails.is_some() || !grant.denials.is_empty();
        let is_plain = grant.certain && grant.condition_keys.is_empty();
        (is_plain && !is_limited && !PRIVILEGED.contains(&service)).then_some(Share::All)
    }

    /// Searches for a row's share.
    pub fn share(&self, analyzer: &Analyzer, grant: &Grant) -> Share {
        let has_steps = analyzer.steps() < 4 * ANALYSIS_STEPS_MAX;
        let Some(row) = document(grant).filter(|_| has_steps) else { return Share::Undecided };
        let mut requests = self.subject.requests(analyzer, &self.requests);
        if requests.actions == Texts::All && !grant.all_actions_but {
            requests.actions = Texts::Matching(grant.actions.clone());
        }
        let layers = self.subject.layers.clone();
        // As a session policy, the row cuts its own part out of the principal's access.
        let source =
            Source { label: SourceLabel::Session, certain: true, alternatives: vec![row.clone()] };
        let within = Policies::Principal(Layers { session: Some(vec![source]), ..layers.clone() });
        let any = analyzer.allows_any(&within, &requests);
        if any == Answer::No {
            return Share::Nothing;
        }
        match (
            any,
            analyzer.allows_more(&Policies::of(row), &Policies::Principal(layers), &requests),
        ) {
            (_, Answer::No) => Share::All,
            (Answer::Yes(_), Answer::Yes(_)) => Share::Some,
            _ => Share::Undecided,
        }
    }
}

/// Returns a policy that allows a row's actions on its resources, without its conditions.
fn document(grant: &Grant) -> Option<Arc<Document>> {
    let actions = if grant.all_actions_but { "NotAction" } else { "Action" };
    let resources = if grant.all_resources_but { "NotResource" } else { "Resource" };
    let statement =
        json!({ "Effect": "Allow", actions: grant.actions, resources: grant.resources });
    let text = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    Document::parse_aws_managed(&text).ok().map(Arc::new)
}
