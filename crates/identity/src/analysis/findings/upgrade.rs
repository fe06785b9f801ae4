//! The existing policies and groups that a principal can obtain, as one step of an escalation.

use std::{slice, sync::Arc};

use model::UniqueId;
use policy::{
    Document, Layers, Source, SourceLabel,
    analysis::{Answer, Policies, Requests, Texts},
};

use super::escalation::{
    ANY_ACTION, CLUSTER_ACTIONS, Escalation, GROUP, JOIN, POLICY_KEY, ROLE, USER,
};
use crate::analysis::{
    Step,
    probe::{Actor, Target},
    subject::Subject,
};

/// Patterns for the actions that the search tries, apart from [`CLUSTER_ACTIONS`].
const USEFUL_ACTIONS: [&str; 12] = [
    ANY_ACTION,
    "iam:Add*",
    "iam:Attach*",
    "iam:Create*",
    "iam:Delete*PermissionsBoundary",
    "iam:De*Policy",
    "iam:PassRole",
    "iam:Put*",
    "iam:RegisterInstance",
    "iam:RemoveUserFromGroup",
    "iam:Update*",
    "sts:AssumeRole",
];

/// A managed policy or a group.
pub(super) struct Upgrade<'a> {
    arn: &'a str,
    pub(super) sources: &'a [Source],
    group: Option<UniqueId>,
    /// True if it allows an action that an escalation can use.
    is_useful: bool,
    /// True if it may make an administrator on its own.
    pub(super) is_strong: bool,
}

impl<'a> Escalation<'a> {
    /// Returns all groups, and the policies that are useful.
    pub(super) fn upgrades(&self) -> &[Upgrade<'a>] {
        self.upgrades.get_or_init(|| {
            let actions =
                USEFUL_ACTIONS.into_iter().chain(CLUSTER_ACTIONS).map(str::to_owned).collect();
            let useful = Requests { actions: Texts::Matching(actions), ..Requests::default() };
            let allows = |document: &Arc<Document>| {
                let policies = Policies::of(Arc::clone(document));
                !self.probe.is_spent()
                    && self.probe.analyzer.allows_any(&policies, &useful) != Answer::No
            };
            let upgrade = |arn, sources: &'a [Source], group| {
                let layers = Layers { identity: sources.to_vec(), ..Layers::default() };
                let is_useful = sources.iter().flat_map(|one| &one.alternatives).any(allows);
                let is_strong = is_useful && self.probe.may(&layers, ANY_ACTION);
                Upgrade { arn, sources, group, is_useful, is_strong }
            };
            let groups = self.account.groups.iter();
            let groups = groups.map(|(id, one)| upgrade(one.arn.as_str(), &one.sources, Some(*id)));
            let policies = self.account.policies.iter().filter_map(|source| {
                let SourceLabel::Managed { arn } = &source.label else { return None };
                Some(upgrade(arn, slice::from_ref(source), None)).filter(|one| one.is_useful)
            });
            groups.chain(policies).collect()
        })
    }

    /// Returns true if the actor may be able to attach a policy or to add a member.
    pub(super) fn may_upgrade(&self, actor: Actor<'_>) -> bool {
        [USER.attach, ROLE.attach, GROUP[0], JOIN]
            .iter()
            .any(|one| self.probe.may(actor.layers, one))
    }

    /// Returns the call with which the actor gives the target a policy or a group.
    pub(super) fn obtain(
        &self,
        actor: Actor<'_>,
        target: &Subject,
        Upgrade { arn, group, .. }: &Upgrade<'_>,
    ) -> Option<Step> {
        if let Some(group) = group {
            (!target.is_role() && !target.groups.contains(group)).then_some(())?;
            return self.probe.call(actor, JOIN, Target::Arn(arn));
        }
        let attach =
            |action, owner| self.probe.call_with(actor, action, owner, &[(POLICY_KEY, arn)]);
        let mut groups = target.groups.iter().filter_map(|id| self.account.groups.get(id));
        let own = if target.is_role() { ROLE.attach } else { USER.attach };
        let mut step = attach(own, target.target())
            .or_else(|| groups.find_map(|one| attach(GROUP[0], Target::Arn(one.arn.as_str()))))?;
        step.conditions.push(format!("{POLICY_KEY} is {arn}"));
        Some(step)
    }

    /// Returns the subject as it is after each upgrade that it can give itself, with the call.
    pub(super) fn upgraded(&self, subject: &Subject) -> Vec<(Step, Subject)> {
        let actor = subject.actor();
        if !self.may_upgrade(actor) {
            return Vec::new();
        }
        let edits_groups = GROUP.iter().any(|one| self.probe.may(actor.layers, one));
        let wanted = self.upgrades().iter().filter(|one| one.is_useful || edits_groups);
        let upgraded = wanted.filter_map(|upgrade| {
            let (step, mut after) = (self.obtain(actor, subject, upgrade)?, subject.clone());
            after.layers.identity.extend_from_slice(upgrade.sources);
            after.groups.extend(upgrade.group);
            Some((step, after))
        });
        upgraded.collect()
    }
}
