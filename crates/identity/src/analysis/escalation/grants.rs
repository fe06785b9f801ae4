//! The moves that change the policies, groups and boundaries of the principals under control.

use std::collections::{BTreeMap, BTreeSet};

use model::fold;
use policy::{Source, SourceLabel, analysis::matcher};
use wire::v1;

use super::{
    call::{ADMINISTRATOR, BOUNDARY, Call, EVERYTHING, Move, Order, POLICY_KEY},
    judge::{GRANT, IMPORT, Worth},
    world::World,
};
use crate::{
    ACTIONS, Command,
    analysis::edit::{new_version, spare_versions},
    authz::effective::{PolicyRef, group_layers},
    command::build::{Change, parse},
    iam::{
        boundary, group,
        policy::{PolicyArn, VersionOf, aws::AwsPolicy},
        timed::{Grant, GrantDuration},
    },
    import::{ImportEntity, LOAD_POLICIES},
    state::entity::Entity,
};

const DURATION_KEY: &str = "writ:GrantDurationSeconds";
const GRANT_SECS: u64 = 60;

/// The moves that are open now.
pub(super) struct Grants<'w> {
    /// Those that only add access.
    pub(super) gains: Vec<Move>,
    pub(super) trades: Vec<Move>,
    world: &'w World<'w>,
    /// The policies whose moves are listed.
    listed: BTreeSet<Entity>,
    /// An actor's policies or credential tell grants from permanent changes.
    has_grants: bool,
}

type Policies = Vec<(PolicyArn, Worth)>;

impl World<'_> {
    pub(super) fn grants(&self) -> Grants<'_> {
        let (judge, identity) = (self.search.judge, &self.draft.identity);
        let (gains, trades, listed, has_grants) = Default::default();
        let mut moves = Grants { gains, trades, world: self, listed, has_grants };
        if !self.may(&ACTIONS.powers.editing) {
            return moves;
        }
        moves.has_grants = self
            .statements()
            .iter()
            .any(|it| it.0.read_keys().any(|key| key.eq_ignore_ascii_case(DURATION_KEY)))
            || self.progress.distinct.iter().any(|it| it.way.runs(GRANT) && !it.way.runs(""));
        let (attachable, limits) = (self.policies(POLICY_KEY), self.policies(BOUNDARY));
        let worth = |group| judge.worth(&group_layers(identity, group, self.draft.now).identity);
        let joinable = Vec::from_iter(
            self.targets("iam:AddUserToGroup").into_iter().map(|it| (it, worth(it))),
        );
        // Each group, and whether a member or candidate lacks some action.
        let mut groups = BTreeMap::<Entity, bool>::new();
        for subject in self.progress.actors.iter().map(|actor| &actor.subject) {
            let (entity, name) = (subject.entity, &identity.face(subject.entity).name);
            let needs = !judge.worth(&subject.layers.identity).is_total;
            moves.of_holder(entity, needs, &attachable);
            let own = group::groups(identity, entity);
            for (group, worth) in own.iter().map(|group| (*group, worth(*group))) {
                *groups.entry(group).or_default() |= needs;
                if worth.denies {
                    moves.add(group, Change::Remove(name), worth.allows == 0);
                }
            }
            for (group, worth) in
                joinable.iter().filter(|it| needs && !subject.is_role() && !own.contains(&it.0))
            {
                groups.insert(*group, true);
                if worth.allows != 0 {
                    moves.add(*group, Change::Add(name), !worth.denies);
                }
            }
            // Policies can require a boundary, so even its removal is a trade.
            let current = boundary::shown(identity, entity);
            let others = limits.iter().filter(|(arn, _)| Some(arn.as_str()) != current.as_deref());
            let changes = current
                .iter()
                .map(|_| Change::Unbound)
                .chain(others.map(|it| Change::Bound(&it.0)));
            changes
                .filter(|_| current.is_some() || limits.len() > 1)
                .for_each(|it| moves.add(entity, it, false));
            current.as_deref().and_then(parse).iter().for_each(|arn| moves.of_policy(arn));
        }
        groups.into_iter().for_each(|(group, needs)| moves.of_holder(group, needs, &attachable));
        attachable.iter().chain(&limits).for_each(|(arn, _)| moves.of_policy(arn));
        self.spend((moves.gains.len() + moves.trades.len()) / 8);
        moves
    }

    /// Returns `AdministratorAccess`, and the policies that a condition on a key may treat
    /// differently, the strongest first.
    pub(super) fn policies(&self, key: &str) -> Policies {
        let (identity, account) = (&self.draft.identity, self.search.account.id);
        let tested = self.tested(&|own| own == fold(key));
        let tests = Vec::from_iter(tested.iter().map(|(_, pattern)| matcher(pattern)));
        let mut arns = BTreeSet::from_iter(tested.iter().map(|(_, pattern)| pattern.clone()));
        if arns.iter().any(|arn| arn.contains(['*', '?']) || arn == ADMINISTRATOR) {
            let own = identity.index().heads(account, model::UniqueIdKind::Policy);
            let all = own.chain(AwsPolicy::all(identity).into_iter().map(AwsPolicy::id));
            arns = all.map(|id| PolicyRef::of(Entity { account, id }).arn(identity)).collect();
            self.spend(arns.len() / 16);
            arns.retain(|arn| tests.iter().any(|matches| matches(arn) != matches(ADMINISTRATOR)));
        }
        let read = |arn: &str| {
            let arn: PolicyArn = parse(arn)?;
            let source = arn.may_find(identity, account)?.as_attached(identity);
            Some((arn, self.search.judge.worth([&source])))
        };
        let mut all = Vec::from_iter(
            [ADMINISTRATOR].into_iter().chain(arns.iter().map(String::as_str)).filter_map(read),
        );
        all.sort_by_key(|(_, worth)| (!worth.is_total, worth.allows.count_zeros()));
        all
    }
}

impl Grants<'_> {
    /// Adds the changes to the own policies of a user, group or role.
    fn of_holder(&mut self, holder: Entity, needs: bool, attachable: &Policies) {
        let (judge, draft) = (self.world.search.judge, &self.world.draft);
        let sources = group_layers(&draft.identity, holder, draft.now).identity;
        let needs = needs && !judge.worth(&sources).is_total;
        let has = |own: &PolicyArn| {
            sources.iter().any(|it| {
                it.certain
                    && matches!(&it.label, SourceLabel::Managed { arn } if arn == own.as_str())
            })
        };
        if needs && self.world.draft.identity.can_act(holder) {
            for (arn, worth) in attachable.iter().filter(|(arn, it)| it.allows != 0 && !has(arn)) {
                self.add(holder, Change::Attach(arn), !worth.denies);
            }
            self.add(holder, Change::Put("everything", EVERYTHING), true);
        }
        for source @ Source { label, .. } in &sources {
            let worth = judge.worth([source]);
            let is_spare = worth.allows == 0 || !needs;
            if let SourceLabel::Inline { name, .. } = label
                && (worth.denies || needs)
            {
                // The quota may leave no room for a further policy.
                self.add(holder, Change::Put(name, EVERYTHING), true);
                if worth.denies {
                    self.add(holder, Change::Delete(name), is_spare);
                }
            } else if let SourceLabel::Managed { arn } = label
                && let Some(arn) = parse(arn)
            {
                if worth.denies {
                    self.add(holder, Change::Detach(&arn), is_spare);
                }
                if worth.denies || needs {
                    self.of_policy(&arn);
                }
            }
        }
    }

    /// Adds the changes to a managed policy's document.
    fn of_policy(&mut self, arn: &PolicyArn) {
        let (search, identity) = (self.world.search, &self.world.draft.identity);
        let found = self
            .world
            .may("iam:CreatePolicyVersion iam:SetDefaultPolicyVersion")
            .then(|| arn.may_find(identity, search.account.id));
        let found =
            found.flatten().filter(|it| !search.judge.worth([&it.as_attached(identity)]).is_total);
        if matches!(found, Some(PolicyRef::Managed(_))) {
            self.gains.extend(self.world.clusters(IMPORT).map(|it| vec![load(arn, it)]));
        }
        let Some(policy) = found.and_then(PolicyRef::customer).filter(|it| self.listed.insert(*it))
        else {
            return;
        };
        let rewrite = Call::on(identity, policy, new_version(arn, EVERYTHING));
        self.gains.push(vec![rewrite.clone()]);
        for (index, id) in spare_versions(identity, policy).iter().enumerate() {
            let Some(version) = parse(id) else { continue };
            let version = VersionOf { arn: arn.clone(), version };
            let call = |command| Call::on(identity, policy, command).with("VersionId", id);
            let deletion = call(Command::DeletePolicyVersion(version.clone()));
            self.gains.extend((index == 0).then(|| vec![deletion, rewrite.clone()]));
            self.trades.push(vec![call(Command::SetDefaultPolicyVersion(version))]);
        }
    }

    fn add(&mut self, entity: Entity, change: Change<'_>, is_gain: bool) {
        let Some(call) = Call::change(&self.world.draft.identity, entity, change) else { return };
        let timed = self.has_grants.then(|| as_grant(&call)).flatten();
        let list = if is_gain { &mut self.gains } else { &mut self.trades };
        list.extend([call].into_iter().chain(timed).map(|call| vec![call]));
    }
}

/// Returns the import that replaces an AWS managed policy. `cluster` is the cluster's ARN.
fn load(arn: &PolicyArn, cluster: String) -> Call {
    let documents = vec![v1::NamedText { text: EVERYTHING.to_owned(), ..Default::default() }];
    let entity = v1::ImportedEntity { arn: arn.to_string(), documents, ..Default::default() };
    let import =
        Command::ImportEntity(Box::new(ImportEntity { entity, mode: v1::ImportMode::Update }));
    let call = Call::new(Order::Run(Box::new(import)), LOAD_POLICIES, arn.to_string());
    Call { also: Some((IMPORT, cluster)), ..call }
}

/// Returns the same change as the creation or the end of a grant.
fn as_grant(call: &Call) -> Option<Call> {
    let Order::Run(command) = &call.order else { return None };
    let subject = command.link()?;
    let (duration, reason) = (GrantDuration::new(GRANT_SECS).ok()?, parse("")?);
    let (command, secs) = match command.rules().adds_link {
        true => (Command::CreateGrant(Box::new(Grant { subject, duration, reason })), GRANT_SECS),
        false => (Command::EndGrant(subject), 0),
    };
    Some(
        Call { order: Order::Run(Box::new(command)), ..call.clone() }
            .with(DURATION_KEY, &secs.to_string()),
    )
}
