//! The trades that change the labels which policies read, above all tags. Their values come from
//! those policies.

use std::collections::{BTreeMap, BTreeSet};

use model::UniqueIdKind::{Group, Policy};
use policy::{Context, ContextValue, Statement};

use super::{
    call::{BOUNDARY, Call, Move, Prize},
    world::World,
};
use crate::{
    ACTIONS, analysis::subject::TAGS, authz::principal::tag_values, command::build::Change,
    state::entity::Entity,
};

pub(super) const RESOURCE_TAGS: [&str; 2] = ["aws:resourcetag/", "iam:resourcetag/"];
const TAGGING: &str =
    "iam:TagUser iam:TagRole iam:TagPolicy iam:UntagUser iam:UntagRole iam:UntagPolicy";
pub(super) const NAME_KEYS: [&str; 2] = ["aws:principalarn", "aws:username"];
/// A tag value that no policy names.
const OTHER: &str = "any-value";

/// Keys with values or patterns.
type Pairs = BTreeSet<(String, String)>;
/// The tags of each of some calls.
type TagSets = BTreeSet<Vec<(String, String)>>;

/// Returns true for a key that a tag or a name sets, also a session's.
pub(super) fn is_label(key: &str) -> bool {
    key.contains("tag/")
        || NAME_KEYS.contains(&key)
        || ["aws:userid", "aws:sourceidentity"].contains(&key)
}

/// Returns a text that a pattern matches.
pub(super) fn filled(pattern: &str, word: &str) -> String {
    pattern.replace('*', word).replace('?', "x")
}

pub(super) fn last_part(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or_default()
}

/// Returns one value for each tag that the tests name under these prefixes.
pub(super) fn tags_among(tested: &Pairs, prefixes: &[&str]) -> Vec<(String, String)> {
    let tags = prefixes.iter().flat_map(|prefix| {
        tested.iter().filter_map(move |(key, it)| {
            Some((spelled(tested, key.strip_prefix(prefix)?), filled(it, "x")))
        })
    });
    BTreeMap::from_iter(tags).into_iter().collect()
}

/// Returns a tag's key in the letter case that a test of `aws:TagKeys` asks for.
fn spelled(tested: &Pairs, tag: &str) -> String {
    let listed = tested.iter().find(|(key, it)| key == "aws:tagkeys" && model::fold(it) == tag);
    listed.map_or(tag, |(_, it)| it).to_owned()
}

impl World<'_> {
    /// Returns the statements that decide on the actors' calls, each with an actor's keys.
    pub(super) fn statements(&self) -> Vec<(&Statement, &Context)> {
        let subjects = self.progress.distinct.iter().map(|actor| &actor.subject);
        let all = Vec::from_iter(subjects.flat_map(|subject| {
            let own = self.search.judge.statements(subject.layers.sources()).into_iter();
            own.map(|it| it.0)
                .chain(self.search.trust.iter().copied())
                .map(|it| (it, &subject.keys))
        }));
        self.spend(all.len() / 64);
        all
    }

    /// Returns the patterns that those statements compare some keys with.
    pub(super) fn tested(&self, is_wanted: &dyn Fn(&str) -> bool) -> Pairs {
        let all = self.statements().into_iter().filter(|(it, _)| it.read_keys().any(is_wanted));
        let all = all.flat_map(|(statement, keys)| statement.tested_values(keys));
        all.filter(|(key, _)| is_wanted(key)).map(|(key, it)| (key.to_owned(), it)).collect()
    }

    /// Returns each of [`Self::tag_values`] alone, and all tags of each statement together. Each
    /// set also comes with the tags that a call may be `required` to have.
    pub(super) fn tag_sets(
        &self,
        statements: &[(&Statement, &Context)],
        prefix: &str,
        required: &[(String, String)],
    ) -> TagSets {
        let values = self.tag_values(statements, prefix);
        let mut sets = TagSets::from_iter(values.iter().map(|tag| vec![tag.clone()]));
        for (statement, keys) in statements.iter().filter(|_| !values.is_empty()) {
            let tested = statement.tested_values(keys).map(|(key, it)| (key.to_owned(), it));
            let spellings = values.iter().map(|(tag, _)| ("aws:tagkeys".to_owned(), tag.clone()));
            sets.insert(tags_among(&tested.chain(spellings).collect(), &[prefix]));
        }
        sets.retain(|tags| !tags.is_empty());
        let with_required = |tags| Vec::from_iter(BTreeMap::from_iter([required, tags].concat()));
        &sets | &sets.iter().map(Vec::as_slice).map(with_required).collect()
    }

    /// Returns false if no tag can help: the actors can only tag, and no principal with another
    /// power is within their patterns.
    fn may_gain_by_tags(&self) -> bool {
        let is_new = |it: &Entity| {
            self.progress
                .actors
                .iter()
                .all(|own| own.subject.entity != *it || own.subject.is_role())
        };
        self.search.has_tags_in_patterns
            || ACTIONS
                .powers
                .editing
                .split(' ')
                .any(|action| !TAGGING.contains(action) && self.may(action))
            || self.search.pools.iter().any(|pool| self.victims(pool).iter().any(is_new))
    }

    /// Returns the tags that can make a difference to statements that read them under a prefix.
    fn tag_values(&self, statements: &[(&Statement, &Context)], prefix: &str) -> Pairs {
        let mut all = Pairs::new();
        for (statement, keys) in statements {
            for (key, tag) in
                statement.read_keys().filter_map(|it| Some((it, it.strip_prefix(prefix)?)))
            {
                let tested = statement
                    .tested_values(keys)
                    .filter(|it| it.0 == key)
                    .map(|it| filled(&it.1, "x"));
                let is_tied = prefix == TAGS && statement.variable_keys().next().is_some();
                let tied = is_tied.then(|| self.tied_values(statement, key)).into_iter().flatten();
                all.extend(
                    tested.chain(tied).chain([OTHER.to_owned()]).map(|it| (tag.to_owned(), it)),
                );
            }
        }
        if !all.is_empty() {
            let asked =
                self.tested(&|key| key == "aws:tagkeys" || key.starts_with("aws:requesttag/"));
            let read = BTreeSet::from_iter(all.iter().map(|(tag, _)| tag.clone()));
            let allowed = asked
                .iter()
                .filter_map(|(key, it)| Some((key.split_once('/')?.1.to_owned(), filled(it, "x"))));
            all.extend(allowed.filter(|(tag, _)| read.contains(tag)));
            all = all.into_iter().map(|(tag, value)| (spelled(&asked, &tag), value)).collect();
        }
        all
    }

    /// Returns the values of a principal's key with which a statement's variables select one of the
    /// principals that are worth taking over, or a group.
    pub(super) fn tied_values(&self, statement: &Statement, key: &str) -> BTreeSet<String> {
        let (identity, mut values, mut marked) =
            (&self.draft.identity, BTreeSet::new(), Context::new());
        let principals = self.search.distances.values().map(|it| it.1);
        self.spend(principals.len() / 32);
        for (tag, value) in principals.clone().flat_map(|it| &it.resource_keys) {
            if let ContextValue::Known(texts) = value
                && statement.read_keys().any(|it| it == tag)
            {
                values.extend(texts.iter().cloned());
            }
        }
        marked.insert(key, "\n");
        for (head, tail) in
            statement.resource_patterns(&marked).iter().filter_map(|it| it.split_once('\n'))
        {
            let head = head.rsplit(['*', '?']).next().unwrap_or_default();
            let tail = tail.split(['*', '?']).next().filter(|it| !it.is_empty()).unwrap_or("\n");
            let groups =
                identity.all(self.search.account.id, Group).map(|(_, it)| identity.face(it).arn);
            let arns = principals.clone().map(|it| it.arn.clone()).chain(groups);
            values.extend(arns.filter_map(|it| {
                Some(it.as_str().rsplit_once(head)?.1.split(tail).next()?.to_owned())
            }));
        }
        values
    }

    /// Returns the trades that change a tag, a name, or the boundary of a role to take over.
    pub(super) fn relabelings(&self) -> Vec<Move> {
        let (identity, mut calls) = (&self.draft.identity, Vec::new());
        let own = BTreeSet::from_iter(self.progress.actors.iter().map(|it| it.subject.entity));
        if self.may(TAGGING) && self.may_gain_by_tags() {
            calls = self.retaggings();
        }
        let limits = self.may("iam:UpdateAssumeRolePolicy").then(|| self.policies(BOUNDARY));
        if let Some(limits) = limits.filter(|limits| limits.len() > 1) {
            for role in self.by_promise(&self.targets("iam:PutRolePermissionsBoundary") - &own) {
                calls.extend(
                    limits
                        .iter()
                        .filter_map(|it| Call::change(identity, role, Change::Bound(&it.0))),
                );
            }
        }
        for action in ["iam:UpdateUser", "iam:UpdateGroup"].into_iter().filter(|it| self.may(it)) {
            calls.extend(self.renames(action, &own));
        }
        self.spend(calls.len() / 8);
        calls.into_iter().map(|call| vec![call]).collect()
    }

    fn retaggings(&self) -> Vec<Call> {
        let (identity, judge) = (&self.draft.identity, self.search.judge);
        let required = &tags_among(&self.tested(&|key| key.contains("tag")), &["aws:requesttag/"]);
        let of_resources = |all: &[_]| {
            TagSets::from_iter(RESOURCE_TAGS.iter().flat_map(|it| self.tag_sets(all, it, required)))
        };
        let (mut statements, editing) =
            (self.statements(), model::fold(&ACTIONS.powers.editing) + " sts:tagsession");
        statements.retain(|(it, _)| it.read_keys().any(is_label));
        let of_others = of_resources(&statements);
        // The statements about takeovers do not matter for an actor or a policy.
        statements.retain(|(it, _)| editing.split(' ').any(|action| it.is_about(action)));
        let (of_actors, mut own) = (of_resources(&statements), BTreeMap::new());
        for subject in self.progress.actors.iter().map(|actor| &actor.subject) {
            let all = judge.statements(subject.layers.sources()).into_iter().map(|it| it.0);
            let all = all.chain(self.search.trust.iter().copied()).map(|it| (it, &subject.keys));
            let is_whole =
                self.progress.origins.contains(&(Prize::Principal(subject.entity), Vec::new()));
            let as_resource = if is_whole { &of_actors } else { &of_others };
            own.insert(
                subject.entity,
                &self.tag_sets(&Vec::from_iter(all), TAGS, required) | as_resource,
            );
        }
        let others =
            TAGGING.split(' ').filter(|_| !of_others.is_empty()).flat_map(|it| self.targets(it));
        let mut calls = Vec::new();
        for entity in self.by_promise(others.chain(own.keys().copied()).collect()) {
            let is_policy = entity.id.kind() == Some(Policy);
            let tags = own.get(&entity).unwrap_or(if is_policy { &of_actors } else { &of_others });
            let is_read =
                |key: &String| tags.iter().flatten().any(|it| it.0.eq_ignore_ascii_case(key));
            let present =
                Vec::from_iter(tag_values(identity, entity).map(|it| it.0).filter(is_read));
            let changes = tags.iter().map(|tags| Change::Tag(tags));
            let changes = changes.chain(present.iter().map(|it| Change::Untag(it)));
            calls.extend(changes.filter_map(|change| Call::change(identity, entity, change)));
        }
        calls
    }

    /// Returns false if the actors can change at most their own tags and names.
    pub(super) fn may_empower_others(&self) -> bool {
        let is_own =
            |it: &Entity| self.progress.origins.contains(&(Prize::Principal(*it), Vec::new()));
        ACTIONS.powers.editing.split(' ').filter(|action| self.may(action)).any(|action| {
            let is_label = TAGGING.contains(action) || action == "iam:UpdateUser";
            !is_label || !self.targets(action).iter().all(is_own)
        })
    }

    /// Sorts the first actor and the administrators first.
    pub(super) fn by_promise(&self, entities: BTreeSet<Entity>) -> Vec<Entity> {
        let (mut all, first) =
            (Vec::from_iter(entities), self.progress.actors.first().map(|it| it.subject.entity));
        all.sort_by_key(|it| {
            (
                Some(*it) != first,
                !self.search.administrators.contains_key(it),
                !self.search.distances.contains_key(it),
            )
        });
        all
    }
}
