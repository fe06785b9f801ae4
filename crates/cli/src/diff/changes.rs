//! Pairs the entities of two exports, and finds the parts that differ.
//!
//! **Invariants.** Unique ids pair the entities and their links, because a name can pass to another
//! entity. Only an undelete gives an entity a new id.

use std::collections::{BTreeMap, BTreeSet};

use cli_common::dump::{self, GROUPS, Parts};
use model::fold;
use serde_json::Value;
use wire::v1::{OtherCalls, PartAuthor};

use super::trust::Principals;
use crate::{Error, table::without_account};

pub(super) const TRUST: &str = "AssumeRolePolicyDocument";
/// Follows the name of a group that is gone, so that it differs from a new group of that name.
pub(super) const DELETED: &str = " (deleted)";
pub(super) const UNDELETE: &str = "Undelete";

/// An entity on both sides, or on one.
pub(super) struct Entity<'a> {
    /// The list of the export that has it.
    pub(super) list: &'static str,
    pub(super) arn: &'a str,
    /// Its id on each side that has it.
    pub(super) ids: Vec<&'a str>,
    /// It names groups and trusted principals by their later names.
    pub(super) before: Option<Parts>,
    pub(super) after: Option<Parts>,
    /// The authors of each changed part, earliest first. A creation or deletion is the part "".
    pub(super) changes: BTreeMap<String, Vec<&'a PartAuthor>>,
}

/// The list of an entity, and the entity on each side.
type Pair<'a> = (&'static str, [Option<&'a Value>; 2]);

/// The later names of the entities that others link to.
#[derive(Default)]
struct Names<'a> {
    /// The groups, by their earlier names and by their ids.
    groups: [BTreeMap<&'a str, String>; 2],
    principals: Principals<'a>,
}

/// Returns all entities, in the order of their ARNs.
pub(super) fn between<'a>(
    before: &'a Value,
    after: &'a Value,
    authors: &'a [PartAuthor],
) -> Vec<Entity<'a>> {
    let pairs = pair([before, after], authors);
    let (names, mut by_entity) = (Names::of(&pairs), BTreeMap::<_, Vec<_>>::new());
    for author in authors {
        by_entity.entry(author.entity_id.as_str()).or_default().push(author);
    }
    let compare = |(list, sides): Pair<'a>| {
        let newest = sides[1].or(sides[0])?;
        let after = sides[1].map(dump::parts);
        let before = sides[0].map(|entity| names.follow(dump::parts(entity), after.as_ref()));
        let parts = match (&before, &after) {
            (Some(before), Some(after)) => dump::changed(before, after),
            // An export has only those of AWS's policies that the account uses.
            _ if is_of_aws(newest) => Vec::new(),
            _ => vec![String::new()],
        };
        let parts = parts.into_iter().filter(|part| !dump::IDS.contains(&part.as_str()));
        let mut changes: BTreeMap<_, Vec<_>> = parts.map(|part| (part, Vec::new())).collect();
        let mut ids: Vec<_> = sides.into_iter().flatten().filter_map(dump::id).collect();
        ids.dedup();
        let mut own: Vec<_> = ids.iter().filter_map(|id| by_entity.get(id)).flatten().collect();
        own.sort_by_key(|author| author.at_ms);
        for author in &own {
            changes.entry(names.part_of(author)).and_modify(|authors| authors.push(**author));
        }
        Some(Entity { list, arn: arn(newest), ids, before, after, changes })
    };
    let mut entities: Vec<_> = pairs.iter().copied().filter_map(compare).collect();
    entities.sort_by_key(|entity| (entity.arn, entity.after.is_some()));
    entities
}

/// Keeps the entities that `names` name, or all if there is no name.
pub(super) fn keep_named(entities: &mut Vec<Entity<'_>>, names: &[String]) -> Result<(), Error> {
    if let Some(name) = names.iter().find(|name| !entities.iter().any(|it| is_named(it.arn, name)))
    {
        return Err(Error::Usage(format!("neither side has an entity `{name}`")));
    }
    entities.retain(|it| names.is_empty() || names.iter().any(|name| is_named(it.arn, name)));
    Ok(())
}

/// Returns the unique id of the one author that had or has this name.
pub(super) fn find_author(
    text: &str,
    entities: &[Entity<'_>],
    (authors, other_calls): (&[PartAuthor], &[OtherCalls]),
) -> Result<String, Error> {
    let session = without_account(text);
    let role = session.strip_prefix("assumed-role/").and_then(|rest| rest.split('/').next());
    let name = role.map_or(text.to_owned(), |role| format!("role/{role}"));
    let principals =
        entities.iter().filter(|it| it.arn.contains(":user/") || it.arn.contains(":role/"));
    let principals = principals.filter_map(|it| Some((*it.ids.first()?, it.arn)));
    let authors = authors.iter().map(|it| (it.author_id.as_str(), it.author.as_str()));
    let callers = other_calls.iter().map(|it| (it.author_id.as_str(), it.author.as_str()));
    let all = authors.chain(callers).chain(principals);
    let found: BTreeMap<_, _> =
        all.filter(|(id, arn)| *id == text || is_named(arn, &name)).collect();
    match Vec::from_iter(found)[..] {
        [(id, _)] => Ok(id.to_owned()),
        // The root user has made no change.
        [] if session == "root" => Ok(session),
        [] => Err(Error::Usage(format!("no user or role of that period is `{text}`"))),
        ref several => {
            let list: Vec<_> = several.iter().map(|(id, arn)| format!("{arn} ({id})")).collect();
            Err(Error::Usage(format!("`{text}` names {}; write a unique id", list.join(" and "))))
        }
    }
}

/// Keeps the changes of an author, or all of them, and the entities that still have one.
pub(super) fn keep_changed(entities: &mut Vec<Entity<'_>>, author_id: Option<&str>) {
    entities.retain_mut(|entity| {
        entity.changes.retain(|_, authors| {
            author_id.is_none_or(|id| authors.iter().any(|author| author.author_id == id))
        });
        !entity.changes.is_empty()
    });
}

fn pair<'a>(exports: [&'a Value; 2], authors: &[PartAuthor]) -> Vec<Pair<'a>> {
    let own = |side| dump::entities(side).map(|(_, it)| it).filter(|it| !is_of_aws(it));
    let [earlier, later]: [BTreeSet<_>; 2] =
        exports.map(|it| own(it).filter_map(dump::id).collect());
    // A copy in another cluster has ids of its own.
    let is_copy = authors.is_empty() && earlier.is_disjoint(&later);
    let gone = own(exports[0]).filter_map(|it| Some((arn(it), dump::id(it)?)));
    let gone: BTreeMap<_, _> = gone.filter(|(_, id)| !later.contains(id)).collect();
    let undeleted = authors.iter().filter(|it| it.part.is_empty() && it.action == UNDELETE);
    let undeleted: BTreeSet<_> = undeleted.map(|it| it.entity_id.as_str()).collect();
    let mut pairs = BTreeMap::<_, [Option<&Value>; 2]>::new();
    for (side, export) in exports.into_iter().enumerate() {
        for (list, entity) in dump::entities(export) {
            let key = match dump::id(entity) {
                _ if is_of_aws(entity) => arn(entity).to_owned(),
                Some(id) if undeleted.contains(id) => {
                    (*gone.get(arn(entity)).unwrap_or(&id)).into()
                }
                Some(id) if !is_copy => id.to_owned(),
                Some(_) | None => fold(&without_account(arn(entity))),
            };
            pairs.entry((list, key)).or_default()[side] = Some(entity);
        }
    }
    pairs.into_iter().map(|((list, _), sides)| (list, sides)).collect()
}

impl<'a> Names<'a> {
    fn of(pairs: &[Pair<'a>]) -> Self {
        let mut names = Self::default();
        for (_, sides) in pairs {
            names.principals.add(*sides);
            let [earlier, later] = sides.map(|side| side?["GroupName"].as_str());
            let gone = || earlier.map(|name| format!("{name}{DELETED}"));
            let Some(name) = later.map(str::to_owned).or_else(gone) else { continue };
            let [by_name, by_id] = &mut names.groups;
            by_name.extend(earlier.map(|earlier| (earlier, name.clone())));
            by_id.extend(sides.iter().filter_map(|side| Some((dump::id((*side)?)?, name.clone()))));
        }
        names
    }

    /// Gives the groups and trusted principals of an entity their later names.
    fn follow(&self, parts: Parts, after: Option<&Parts>) -> Parts {
        let follow = |(part, mut value): (String, Value)| {
            let group = part.strip_prefix(GROUPS).and_then(|name| self.groups[0].get(name));
            if part == TRUST {
                self.principals.follow(&mut value, after.and_then(|after| after.get(TRUST)));
            }
            match group {
                // The value of a grant has only its end.
                Some(name) if value.is_object() => (format!("{GROUPS}{name}"), value),
                Some(name) => (format!("{GROUPS}{name}"), name.as_str().into()),
                None => (part, value),
            }
        };
        parts.into_iter().map(follow).collect()
    }

    fn part_of(&self, author: &PartAuthor) -> String {
        match self.groups[1].get(author.group_id.as_str()) {
            Some(name) => format!("{GROUPS}{name}"),
            None if author.group_id.is_empty() => author.part.clone(),
            // Neither side has that group, and another may have its name.
            None => author.group_id.clone(),
        }
    }
}

/// Whether `text` is the ARN, its resource, the type and the name, or the name.
fn is_named(arn: &str, text: &str) -> bool {
    let resource = without_account(arn);
    let (kind, name) =
        (resource.split('/').next(), resource.rsplit('/').next().unwrap_or_default());
    let short = format!("{}/{name}", kind.unwrap_or_default());
    [arn, &resource, &short, name].map(fold).contains(&fold(text))
}

pub(super) fn arn(entity: &Value) -> &str {
    entity["Arn"].as_str().unwrap_or_default()
}

pub(super) fn is_of_aws(entity: &Value) -> bool {
    arn(entity).starts_with("arn:aws:iam::aws:")
}
