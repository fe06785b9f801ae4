//! Gives an analysis the values that `writ:UserIsPrivileged` has in real calls.
//!
//! **Invariants.** Each value comes from the function that the calls use.

use std::sync::Arc;

use model::{AccountId, Arn, UniqueIdKind};
use policy::{Document, Privilege, Source, SourceLabel};
use serde_json::json;

use super::{KEY, own_powers, reached_unless_privileged, trusted};
use crate::{
    Reader,
    authz::{
        authorize::find_arn,
        effective::{Applies, over_grant_ends},
    },
    state::{entity::Entity, field::TRUST_POLICY},
};

/// Returns true if a document tests the key.
pub(crate) fn is_read_by(document: &Document) -> bool {
    document.statements().iter().flat_map(|it| it.read_keys()).any(|key| key == KEY)
}

/// Returns the `given` keys of a question, after the key of its call if that has one.
pub(crate) fn with_key(
    identity: &dyn Reader,
    (account, action, resource): (AccountId, &str, &str),
    given: &[(String, Vec<String>)],
) -> Vec<(String, Vec<String>)> {
    let is_guarded = identity.actions().guarded.iter().any(|it| it.eq_ignore_ascii_case(action));
    let found = resource.parse().ok().filter(|_| is_guarded).and_then(|it| find_arn(identity, &it));
    let user = found.map(|(user, _)| user).filter(|it| it.account == account && is_user(*it));
    let own = user.map(|user| (KEY.to_owned(), vec![is_privileged(identity, user).to_string()]));
    own.into_iter().chain(given.iter().cloned()).collect()
}

/// Returns a boundary that allows a call on a user only with the key's real value. Returns `None`
/// if the privileged users do not fit into one document.
pub(crate) fn limit(identity: &dyn Reader, account: AccountId) -> Option<Source> {
    let users = identity.all(account, UniqueIdKind::User).map(|(_, user)| user);
    let arns = users.filter(|it| is_privileged(identity, *it)).map(|it| identity.face(it).arn);
    let escape = |c| if "*?$".contains(c) { format!("${{{c}}}") } else { String::from(c) };
    let arns = arns.chain([Arn::iam(account, "root")]);
    let arns = Vec::from_iter(arns.map(|it| String::from_iter(it.as_str().chars().map(escape))));
    let actions = &identity.actions().guarded;
    let unless = |element: &str, value: &str| {
        let condition = json!({ "StringNotEquals": { KEY: value } });
        json!({ "Effect": "Deny", "Action": actions, element: arns, "Condition": condition })
    };
    let named = Privilege::SERVICES.map(|service| format!("{service}:*"));
    let actions = [&named[..], &["*".to_owned()]].concat();
    let statements = [
        json!({ "Effect": "Allow", "Action": actions, "Resource": "*" }),
        unless("Resource", "true"),
        unless("NotResource", "false"),
    ];
    let text = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    let alternatives = vec![Arc::new(Document::parse_aws_managed(&text).ok()?)];
    Some(Source { label: SourceLabel::Session, certain: true, alternatives })
}

/// Returns false if a change of this user or role alone changes the key of no user.
pub(crate) fn may_differ(states @ [before, _]: [&dyn Reader; 2], entity: Entity) -> bool {
    let admitted = states.map(|identity| {
        let sides = identity.document(&TRUST_POLICY, entity, "").iter().flatten();
        Vec::from_iter(sides.flat_map(|it| trusted(entity.account, &it.document, &it.message)))
    });
    let patterns = over_grant_ends(|grants| {
        states.map(|identity| match identity.may_exist(entity) {
            true => own_powers(identity, entity, grants).map(|(_, patterns)| patterns),
            false => Some(Vec::new()),
        })
    });
    let is_target = !is_user(entity) || states.iter().all(|it| it.may_exist(entity));
    before.may_exist(entity) && admitted[0] != admitted[1]
        || is_target && patterns.iter().any(|(_, [old, new])| old != new)
}

/// Returns each way in which a user's key differs before and after a change, and whether it does
/// so only after a grant has ended.
pub(crate) fn changes(states: [&dyn Reader; 2], user: Entity) -> Vec<([bool; 2], bool)> {
    let values = over_grant_ends(|grants| {
        states.map(|identity| reached_unless_privileged(identity, user, grants).is_none())
    });
    let first = |pair| Some((pair, values.iter().position(|it| it.1 == pair)? > 0));
    [[true, false], [false, true]].into_iter().filter_map(first).collect()
}

fn is_privileged(identity: &dyn Reader, user: Entity) -> bool {
    reached_unless_privileged(identity, user, &mut |_, _| Applies::Whole).is_none()
}

fn is_user(entity: Entity) -> bool {
    entity.id.kind() == Some(UniqueIdKind::User)
}
