//! The principals that can make themselves administrators, by changing policies or by taking over
//! another principal.
//!
//! An *administrator* can call a service that no policy names, and can give any user or role a
//! policy. A condition, such as MFA, does not change that.
//!
//! **Invariants.** A path ends in policies that the search confirmed to be an administrator's, with
//! the boundary, each `Deny` and the service control policies in force.

use std::{cell::OnceCell, collections::BTreeMap};

use model::{Arn, UniqueId};
use policy::{Effect, Layers, Source, SourceLabel};

use super::{Finding, FindingKind, Severity, takeover::Victims, upgrade::Upgrade};
use crate::{
    analysis::{
        Account, Step,
        probe::{Actor, BOUNDARY_KEY, Probe, Target},
        subject::Subject,
    },
    authz::effective::everything,
};

/// The most principals that one path takes over.
const TAKEOVERS_MAX: usize = 6;
pub(super) const ANY_ACTION: &str = "unnamed-service:AnyAction";
const ADMINISTRATOR_POLICY: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
pub(super) const POLICY_KEY: &str = "iam:PolicyARN";
pub(super) const JOIN: &str = "iam:AddUserToGroup";
pub(super) const GROUP: [&str; 2] = ["iam:AttachGroupPolicy", "iam:PutGroupPolicy"];
const NEW_VERSION: &str = "iam:CreatePolicyVersion";
/// Each of these leads to the root user or to the keys of every account.
pub(super) const CLUSTER_ACTIONS: [&str; 3] =
    ["writ:CreateRootLink", "writ:CreateJoinToken", "writ:CreateBackup"];

/// The IAM actions on one entity type.
pub(super) struct Actions {
    pub(super) attach: &'static str,
    put: &'static str,
    detach: &'static str,
    delete: &'static str,
    /// Deletes the boundary, and replaces it.
    boundary: [&'static str; 2],
}

pub(super) const USER: Actions = Actions {
    attach: "iam:AttachUserPolicy",
    put: "iam:PutUserPolicy",
    detach: "iam:DetachUserPolicy",
    delete: "iam:DeleteUserPolicy",
    boundary: ["iam:DeleteUserPermissionsBoundary", "iam:PutUserPermissionsBoundary"],
};
pub(super) const ROLE: Actions = Actions {
    attach: "iam:AttachRolePolicy",
    put: "iam:PutRolePolicy",
    detach: "iam:DetachRolePolicy",
    delete: "iam:DeleteRolePolicy",
    boundary: ["iam:DeleteRolePermissionsBoundary", "iam:PutRolePermissionsBoundary"],
};

pub(super) struct Escalation<'a> {
    pub(super) account: &'a Account,
    pub(super) probe: &'a Probe<'a>,
    pub(super) upgrades: OnceCell<Vec<Upgrade<'a>>>,
}

pub(super) fn find(account: &Account, probe: &Probe<'_>) -> Vec<Finding> {
    let search = Escalation { account, probe, upgrades: OnceCell::new() };
    let (mut frontier, mut others): (Vec<&Subject>, Vec<&Subject>) =
        account.principals.iter().partition(|one| is_administrator(probe, one.actor()));
    let granting = Vec::from_iter(others.iter().copied().filter(|one| search.may_grant(one)));
    let accomplices = [Victims::of(&others), Victims::of(&granting)];
    let (mut paths, mut upgraded) = (BTreeMap::<UniqueId, Vec<Step>>::new(), BTreeMap::new());
    for round in 0..=TAKEOVERS_MAX {
        let victims = Victims::of(&std::mem::take(&mut frontier));
        for subject in std::mem::take(&mut others) {
            let path_of = |own: &Subject| {
                let through_victim = || {
                    search.take_over(own, &victims, &|victim| {
                        Some(paths.get(&victim.entity.id).cloned().unwrap_or_default())
                    })
                };
                if round > 0 {
                    return through_victim();
                }
                let found = search.alone(own).or_else(through_victim);
                found.or_else(|| search.with_accomplice(own, &accomplices))
            };
            let steps = path_of(subject).or_else(|| {
                let all = upgraded.entry(subject.entity.id);
                all.or_insert_with(|| search.upgraded(subject)).iter().find_map(|(step, after)| {
                    let is_done = round == 0 && is_administrator(probe, after.actor());
                    let rest = if is_done { Vec::new() } else { path_of(after)? };
                    Some([vec![step.clone()], rest].concat())
                })
            });
            match steps {
                Some(_) if round == TAKEOVERS_MAX => probe.note_longer_paths(),
                Some(steps) => {
                    paths.insert(subject.entity.id, steps);
                    frontier.push(subject);
                }
                None => others.push(subject),
            }
        }
        if frontier.is_empty() {
            break;
        }
    }
    let found =
        account.principals.iter().filter_map(|one| Some((one, paths.remove(&one.entity.id)?)));
    found.map(|(subject, steps)| finding(&subject.arn, steps)).collect()
}

pub(super) fn is_administrator(probe: &Probe<'_>, actor: Actor<'_>) -> bool {
    let nothing = Vec::new();
    let can = |actor, action| {
        probe.call_with(
            actor,
            action,
            Target::Entity("*", &nothing),
            &[(POLICY_KEY, ADMINISTRATOR_POLICY)],
        )
    };
    if !probe.may(actor.layers, ANY_ACTION) {
        return false;
    }
    // A service control policy that lists services limits every administrator alike.
    let layers = &Layers { guard_rails: None, ..actor.layers.clone() };
    let granting = [USER.attach, USER.put, ROLE.attach, ROLE.put];
    can(Actor { layers, ..actor }, ANY_ACTION).is_some()
        && granting.into_iter().any(|one| can(actor, one).is_some())
}

fn finding(principal: &Arn, steps: Vec<Step>) -> Finding {
    let cause: String =
        steps.iter().map(|step| format!("{} {}\n", step.action, step.resource)).collect();
    let count =
        if steps.len() == 1 { "1 step".to_owned() } else { format!("{} steps", steps.len()) };
    let summary = format!("it can make itself an administrator in {count}");
    Finding {
        summary,
        steps,
        ..Finding::new(FindingKind::Escalation, Severity::High, principal, &cause)
    }
}

impl Escalation<'_> {
    /// Returns the steps that need no existing principal but the subject.
    fn alone(&self, subject: &Subject) -> Option<Vec<Step>> {
        let (actor, cluster) = (subject.actor(), CLUSTER_ACTIONS.into_iter());
        let mut cluster = cluster.filter(|_| self.account.is_first);
        self.empower(subject, subject)
            .or_else(|| self.remove_deny(subject).map(|step| vec![step]))
            .or_else(|| self.create_administrator(subject))
            .or_else(|| {
                cluster.find_map(|one| Some(vec![self.probe.call(actor, one, Target::Any)?]))
            })
    }

    fn may_grant(&self, subject: &Subject) -> bool {
        let granting = [USER.attach, USER.put, ROLE.attach, ROLE.put, NEW_VERSION, JOIN];
        granting.iter().chain(&GROUP).any(|action| self.probe.may(&subject.layers, action))
    }

    /// Returns the steps that take over a principal, after which one of the two empowers the other.
    fn with_accomplice(
        &self,
        subject: &Subject,
        [everyone, granting]: &[Victims<'_>; 2],
    ) -> Option<Vec<Step>> {
        self.take_over(subject, granting, &|victim| self.empower(victim, subject)).or_else(|| {
            self.may_grant(subject).then_some(())?;
            self.take_over(subject, everyone, &|victim| self.empower(subject, victim))
        })
    }

    /// Returns the steps with which `subject` makes `target` an administrator.
    fn empower(&self, subject: &Subject, target: &Subject) -> Option<Vec<Step>> {
        let is_enough =
            |layers: &Layers| is_administrator(self.probe, Actor { subject: target, layers });
        // A principal that changes itself makes the next call with its new policies.
        let finish = |layers: &Layers, mut steps: Vec<Step>| {
            if !steps.is_empty() && is_enough(layers) {
                return Some(steps);
            }
            layers.boundary.as_ref()?;
            let own = if subject.entity == target.entity { layers } else { &subject.layers };
            steps.push(self.unbind(Actor { subject, layers: own }, target)?);
            is_enough(&Layers { boundary: None, ..layers.clone() }).then_some(steps)
        };
        let with = |sources: &[Source]| {
            let identity = [&target.layers.identity[..], sources].concat();
            Layers { identity, ..target.layers.clone() }
        };
        let by_upgrade = || {
            self.may_upgrade(subject.actor()).then_some(())?;
            self.upgrades().iter().filter(|one| one.is_strong).find_map(|upgrade| {
                let step = self.obtain(subject.actor(), target, upgrade)?;
                finish(&with(upgrade.sources), vec![step])
            })
        };
        finish(&target.layers, Vec::new())
            .or_else(|| finish(&with(&[everything()]), self.grant(subject.actor(), target)?))
            .or_else(by_upgrade)
    }

    /// Returns the steps that give the target's identity policies every action.
    fn grant(&self, actor: Actor<'_>, target: &Subject) -> Option<Vec<Step>> {
        let actions = if target.is_role() { &ROLE } else { &USER };
        let by_group = |id: &UniqueId| {
            let group = Target::Arn(self.account.groups.get(id)?.arn.as_str());
            self.attach_or_put(actor, GROUP, group)
        };
        self.grant_to(actor, actions, target.target())
            .or_else(|| target.groups.iter().find_map(by_group))
            .or_else(|| Some(vec![self.rewrite(actor, &target.layers.identity)?]))
    }

    pub(super) fn grant_to(
        &self,
        actor: Actor<'_>,
        actions: &Actions,
        owner: Target<'_>,
    ) -> Option<Vec<Step>> {
        self.attach_or_put(actor, [actions.attach, actions.put], owner)
    }

    fn attach_or_put(
        &self,
        actor: Actor<'_>,
        [attach, put]: [&'static str; 2],
        owner: Target<'_>,
    ) -> Option<Vec<Step>> {
        let probe = self.probe;
        let attach = |policy: &str| probe.call_with(actor, attach, owner, &[(POLICY_KEY, policy)]);
        let with_new_policy = || {
            let pattern = format!("arn:aws:iam::{}:policy/?*", self.account.id);
            let created = probe.call(actor, "iam:CreatePolicy", Target::New(&pattern))?;
            let attached = attach(&created.resource)?;
            Some(vec![created, attached])
        };
        let at_once = attach(ADMINISTRATOR_POLICY).or_else(|| probe.call(actor, put, owner));
        at_once.map(|step| vec![step]).or_else(with_new_policy)
    }

    /// Returns a call that replaces one of the account's own policies among `sources`.
    fn rewrite(&self, actor: Actor<'_>, sources: &[Source]) -> Option<Step> {
        sources.iter().find_map(|source| {
            let SourceLabel::Managed { arn } = &source.label else { return None };
            let is_customers = source.certain && !arn.starts_with("arn:aws:iam::aws:");
            is_customers.then(|| self.probe.call(actor, NEW_VERSION, Target::Arn(arn)))?
        })
    }

    fn unbind(&self, actor: Actor<'_>, target: &Subject) -> Option<Step> {
        let [delete, replace] = if target.is_role() { ROLE.boundary } else { USER.boundary };
        let wider = [(BOUNDARY_KEY, ADMINISTRATOR_POLICY)];
        (self.probe.call(actor, delete, target.target()))
            .or_else(|| self.probe.call_with(actor, replace, target.target(), &wider))
            .or_else(|| self.rewrite(actor, target.layers.boundary.as_deref()?))
    }

    /// Returns a call that removes the only policy which keeps the subject from being an
    /// administrator.
    fn remove_deny(&self, subject: &Subject) -> Option<Step> {
        self.probe.may(&subject.layers, ANY_ACTION).then_some(())?;
        let actions = if subject.is_role() { &ROLE } else { &USER };
        let groups = || subject.groups.iter().filter_map(|id| self.account.groups.get(id));
        let denies = |source: &&Source| {
            let mut statements = source.alternatives.iter().flat_map(|one| one.statements());
            statements.any(|statement| statement.effect() == Effect::Deny)
        };
        subject.layers.identity.iter().filter(denies).find_map(|source| {
            let (call, own) = (
                |action, target| self.probe.call(subject.actor(), action, target),
                subject.target(),
            );
            let (step, removed) =
                match (groups().find(|one| one.sources.contains(source)), &source.label) {
                    (Some(group), _) => (
                        call("iam:RemoveUserFromGroup", Target::Arn(group.arn.as_str())),
                        &group.sources[..],
                    ),
                    (None, SourceLabel::Inline { .. }) => (
                        call(actions.delete, own).or_else(|| call(actions.put, own)),
                        std::slice::from_ref(source),
                    ),
                    (None, _) => {
                        let own_source = std::slice::from_ref(source);
                        (
                            call(actions.detach, own)
                                .or_else(|| self.rewrite(subject.actor(), own_source)),
                            own_source,
                        )
                    }
                };
            let mut layers = subject.layers.clone();
            layers.identity.retain(|one| !removed.contains(one));
            step.filter(|_| is_administrator(self.probe, Actor { subject, layers: &layers }))
        })
    }
}
