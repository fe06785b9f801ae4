//! The ways in which a principal can get the credentials of another one, or of a new one.

use std::sync::Arc;

use policy::{Document, DocumentKind, Effect, Layers, Principal, Statement};

use super::escalation::{Escalation, ROLE, USER, is_administrator};
use crate::{
    analysis::{
        Step,
        probe::{ASSUME, Actor, Roles, Target},
        subject::{Subject, Trust},
    },
    authz::effective::everything,
};

const NEW_KEY: &str = "iam:CreateAccessKey";
const NEW_PASSWORD: &str = "iam:CreateLoginProfile";
const INSTANCES: &str = "ec2.amazonaws.com";

/// The principals that are worth taking over.
pub(super) struct Victims<'a> {
    users: Vec<&'a Subject>,
    roles: Vec<&'a Subject>,
    by_trust: Roles<'a>,
}

impl<'a> Victims<'a> {
    pub(super) fn of(principals: &[&'a Subject]) -> Self {
        let (roles, users): (Vec<_>, Vec<_>) = principals.iter().partition(|one| one.is_role());
        Self { by_trust: Roles::of(roles.iter().copied()), users, roles }
    }
}

impl Escalation<'_> {
    /// Returns the steps that take over a victim, followed by those that `then` gives for it.
    pub(super) fn take_over(
        &self,
        subject: &Subject,
        victims: &Victims<'_>,
        then: &dyn Fn(&Subject) -> Option<Vec<Step>>,
    ) -> Option<Vec<Step>> {
        let (probe, actor) = (self.probe, subject.actor());
        let by = |action, targets: &[&Subject], rest: &dyn Fn(&Subject) -> Option<Vec<Step>>| {
            let mut others = probe.likely(actor, action, targets).into_iter();
            others.find_map(|victim| {
                let keys = [("iam:PassedToService", INSTANCES)];
                let rest = (victim.entity != subject.entity).then(|| rest(victim))??;
                let step = probe.call_with(actor, action, victim.target(), &keys)?;
                Some([vec![step], rest, then(victim)?].concat())
            })
        };
        let by_assuming = || {
            let mut roles = probe.assumable(subject, &victims.by_trust);
            roles.find_map(|(role, step)| Some([vec![step], then(role)?].concat()))
        };
        let with_password =
            |wanted: bool| move |user: &Subject| (user.has_password == wanted).then(Vec::new);
        by_assuming()
            .or_else(|| by(NEW_KEY, &victims.users, &|_| Some(Vec::new())))
            .or_else(|| by(NEW_PASSWORD, &victims.users, &with_password(false)))
            .or_else(|| by("iam:UpdateLoginProfile", &victims.users, &with_password(true)))
            .or_else(|| {
                by("iam:UpdateAssumeRolePolicy", &victims.roles, &|role| {
                    Some(vec![self.assume_once_trusted(subject, role.target())?])
                })
            })
            .or_else(|| {
                by("iam:PassRole", &victims.roles, &|role| self.run_instance(subject, role))
            })
    }

    /// Returns the steps that create a user or role without a boundary, empower it and use it.
    pub(super) fn create_administrator(&self, subject: &Subject) -> Option<Vec<Step>> {
        let (probe, actor, no_keys) = (self.probe, subject.actor(), Vec::new());
        let kinds = [("role", "iam:CreateRole", &ROLE), ("user", "iam:CreateUser", &USER)];
        let steps = kinds.into_iter().find_map(|(word, create, actions)| {
            probe.may(actor.layers, create).then_some(())?;
            let pattern = format!("arn:aws:iam::{}:{word}/?*", self.account.id);
            let any = Target::New(&pattern);
            // One name must suit all the calls. Each call proposes one.
            let granted = self.grant_to(actor, actions, any)?.pop();
            [probe.call(actor, create, any), granted].into_iter().flatten().find_map(|proposal| {
                let entity = Target::Entity(&proposal.resource, &no_keys);
                let used = if word == "role" {
                    self.assume_once_trusted(subject, entity)
                } else {
                    probe
                        .call(actor, NEW_KEY, entity)
                        .or_else(|| probe.call(actor, NEW_PASSWORD, entity))
                };
                let created = probe.call(actor, create, entity)?;
                Some([vec![created], self.grant_to(actor, actions, entity)?, vec![used?]].concat())
            })
        })?;
        let guard_rails = subject.layers.guard_rails.clone();
        let layers = &Layers { identity: vec![everything()], guard_rails, ..Layers::default() };
        is_administrator(probe, Actor { subject, layers }).then_some(steps)
    }

    /// Returns the call that assumes a role whose trust policy the subject has written.
    fn assume_once_trusted(&self, subject: &Subject, role: Target<'_>) -> Option<Step> {
        let id = subject.entity.id;
        let text = format!(
            r#"{{"Statement":{{"Effect":"Allow","Principal":{{"AWS":"{id}"}},
                "Action":"{ASSUME}"}}}}"#
        );
        let document = Document::parse(&text, DocumentKind::Trust).ok()?;
        self.probe.assume(subject, &Trust::unsaved(Arc::new(document)), role)
    }

    /// Returns the calls, apart from `iam:PassRole`, that give a new instance the role's sessions.
    fn run_instance(&self, subject: &Subject, role: &Subject) -> Option<Vec<Step>> {
        let call = |action| self.probe.call(subject.actor(), action, Target::Any);
        let registered = call("iam:RegisterInstance")?;
        let documents = role.trust.iter().flat_map(|trust| &trust.policy.source.alternatives);
        let allows =
            documents.flat_map(|one| one.statements()).filter(|one| one.effect() == Effect::Allow);
        let instances = Principal::Service(INSTANCES.to_owned());
        allows.flat_map(Statement::principals).find(|principal| **principal == instances)?;
        let added = if role.has_instance_profile {
            None
        } else {
            Some(call("iam:AddRoleToInstanceProfile")?)
        };
        Some(added.into_iter().chain([registered]).collect())
    }
}
