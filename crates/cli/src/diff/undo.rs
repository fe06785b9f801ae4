//! Writes the file with which `writ import --update` reverts changes, and checks it at the import.
//!
//! **Invariants.** The file has each entity as it is now, with only the listed parts as they were.
//! So it keeps every other change, such as a later revocation. It creates and enables no entity,
//! settles no conflict, and links no entity to the new holder of a name. Each grant keeps an end.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::Write as _,
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};

use cli_common::dump::{self, LISTS, Parts, UNTIL};
use model::{Timestamp, fold};
use serde_json::{Value, json};
use tonic::Status;
use wire::v1::PartAuthor;

use super::{
    changes::{self, DELETED, Entity, TRUST, UNDELETE},
    report::{self, words},
};
use crate::{
    Error, Output,
    export::Export,
    table::{line, without_account},
};

/// The member of the file that has the entities as they were when it was saved.
const REPLACES: &str = "WritReplaces";
/// An interrupted import leaves this part.
const HOLD: &str = "PolicyList/WritImportHold";

/// The rules for one file.
pub(super) struct Undoing<'a> {
    author_id: Option<&'a str>,
    /// The ids of the entities with an open conflict on either side.
    contested: BTreeSet<&'a str>,
    /// The folded ARNs of the deleted entities, each with whether another entity has it now.
    deleted: BTreeMap<String, bool>,
}

impl<'a> Undoing<'a> {
    /// Takes all entities, before any filter.
    pub(super) fn new(
        all: &[Entity<'_>],
        sides: [&'a Export; 2],
        author_id: Option<&'a str>,
    ) -> Self {
        let (present, gone): (Vec<_>, Vec<_>) = all.iter().partition(|it| it.after.is_some());
        let present: BTreeSet<_> = present.into_iter().map(|entity| fold(entity.arn)).collect();
        // The export drops a policy of AWS that is unused, but the policy stays.
        let gone = gone.into_iter().filter(|it| !it.changes.is_empty()).map(|it| fold(it.arn));
        let deleted = gone.map(|arn| (arn.clone(), present.contains(&arn))).collect();
        let contested = sides.iter().flat_map(|side| &side.contested_ids).map(String::as_str);
        Self { author_id, contested: contested.collect(), deleted }
    }

    /// Creates the file, and names each listed change that it does not revert.
    pub(super) fn save(
        &self,
        path: &Path,
        entities: &[Entity<'_>],
        output: &mut Output<'_>,
    ) -> Result<(), Error> {
        let mut reverted = BTreeMap::from(LISTS.map(|list| (list, Vec::new())));
        let (mut replaced, mut notes) = (reverted.clone(), String::new());
        for entity in entities {
            let name = without_account(entity.arn);
            let mut note = |part: &str, reason: &str| {
                let part =
                    if part.is_empty() { String::new() } else { format!(", {}", words(part)) };
                line(&mut notes, format_args!("not undone: {name}{part}: {reason}"));
            };
            match self.revert(entity, &mut note) {
                Ok([old, new]) if old != new => {
                    replaced.entry(entity.list).or_default().push(dump::join(old));
                    reverted.entry(entity.list).or_default().push(dump::join(new));
                }
                Ok(_) => {}
                Err(reason) => note("", reason),
            }
        }
        let (count, name) = (reverted.values().map(Vec::len).sum::<usize>(), path.display());
        let mut content = json!(reverted);
        content[REPLACES] = json!(replaced);
        let written = File::create_new(path).and_then(|mut file| writeln!(file, "{content:#}"));
        written.map_err(|error| Error::Usage(format!("cannot create `{name}`: {error}")))?;
        output.progress(&format!(
            "{notes}saved {count} entities as `{name}`; preview with `writ import --update \
             --dry-run {name}`\n"
        ))
    }

    /// Returns the entity as it is, and as it should be.
    fn revert(
        &self,
        entity: &Entity<'_>,
        note: &mut dyn FnMut(&str, &str),
    ) -> Result<[Parts; 2], &'static str> {
        let before = entity.before.as_ref().ok_or("delete it")?;
        let after = entity.after.as_ref().ok_or("use `writ undelete`")?;
        if entity.ids.iter().any(|id| self.contested.contains(id)) {
            return Err("it has an open conflict, or had one at that time");
        }
        let mut parts = after.clone();
        for (part, authors) in &entity.changes {
            if self.is_shared(entity, authors) {
                note(part, "another author changed it too, or repeated such a call");
            } else if let Some(reason) = self.obstacle(part, before.get(part)) {
                note(part, reason);
            } else if let Some(reason) = grant_obstacle(before.get(part), after.get(part)) {
                note(part, reason);
            } else if let Some(value) = before.get(part) {
                parts.insert(part.clone(), value.clone());
            } else if let Some(end) = parts.get_mut(part).and_then(|grant| grant.get_mut(UNTIL)) {
                // An import leaves a grant that the file omits, and removes one that has ended.
                *end = Timestamp::from_ms(0).to_string().into();
            } else {
                parts.remove(part);
            }
        }
        let default = parts.get("DefaultVersionId").and_then(Value::as_str);
        if default.is_some_and(|id| !parts.contains_key(&format!("PolicyVersionList/{id}"))) {
            return Err("its default version would be missing");
        }
        Ok([after.clone(), parts])
    }

    /// Whether another author may have wanted the present value of a part.
    fn is_shared(&self, entity: &Entity<'_>, authors: &[&PartAuthor]) -> bool {
        let is_repeated =
            |repeat: &&&PartAuthor| authors.iter().any(|it| it.action == repeat.action);
        let mut all = authors.iter().chain(entity.repeats.iter().filter(is_repeated));
        all.any(|it| it.action != UNDELETE && self.author_id.is_some_and(|id| it.author_id != id))
    }

    fn obstacle(&self, part: &str, before: Option<&Value>) -> Option<&'static str> {
        let names_deleted = |must_be_taken: bool| {
            let text = before.map(|value| fold(&value.to_string())).unwrap_or_default();
            let mut arns = self.deleted.iter().filter(|(_, is_taken)| **is_taken || !must_be_taken);
            arns.any(|(arn, _)| text.contains(&format!("\"{arn}\"")))
        };
        let deleted = Some("it names an entity that was deleted since");
        match part.split('/').next().unwrap_or_default() {
            "Arn" | "Path" | "UserName" | "GroupName" | "RoleName" | "PolicyName" => {
                Some("an import renames nothing")
            }
            "WritDisabled" if before.is_none() => Some("use `writ user enable`"),
            "InstanceProfileList" if before.is_none() => {
                Some("remove the role from the instance profile")
            }
            "GroupList" if part.ends_with(DELETED) => deleted,
            "AttachedManagedPolicies" | "PermissionsBoundary" if names_deleted(false) => deleted,
            // A principal that is only gone matches no caller.
            TRUST if names_deleted(true) => deleted,
            _ => None,
        }
    }
}

fn grant_obstacle(before: Option<&Value>, after: Option<&Value>) -> Option<&'static str> {
    match (before?, after) {
        (before, None) if has_ended(before) => Some("the grant has ended"),
        (before, Some(after)) if dump::end(before).is_none() && dump::end(after).is_some() => {
            Some("it is a grant now; end that, and add it again")
        }
        _ => None,
    }
}

fn has_ended(value: &Value) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    dump::end(value).is_some_and(|end| u128::from(end.ms()) <= now.as_millis())
}

/// Returns the content of a file that `writ diff --undo` has written.
pub(crate) fn recognize(text: &str) -> Option<Value> {
    let file: Value = text.contains(REPLACES).then(|| serde_json::from_str(text).ok())??;
    file[REPLACES].is_object().then_some(file)
}

/// Refuses a file whose entities have changed since it was saved. Returns the list of its changes.
pub(crate) fn verify(file: &Value, present: &Export) -> Result<String, Error> {
    let by_id = dump::entities(&present.json).filter_map(|(_, it)| Some((dump::id(it)?, it)));
    let by_id: BTreeMap<_, _> = by_id.collect();
    let mut entities = changes::between(&file[REPLACES], file, &[]);
    entities.retain(|entity| entity.after.is_some());
    for Entity { arn, ids, before, after, changes, .. } in &mut entities {
        // No export lists a grant that has ended.
        before.iter_mut().chain(&mut *after).for_each(|side| side.retain(|_, it| !has_ended(it)));
        let (before, after) = (&*before, &*after);
        let is_listed = |part: &String| before.iter().chain(after).any(|it| it.contains_key(part));
        changes.retain(|part, _| part.is_empty() || is_listed(part));
        let id = ids.first().copied().unwrap_or_default();
        let mut now = by_id.get(id).map(|entity| dump::parts(entity)).unwrap_or_default();
        now.retain(|_, it| !has_ended(it));
        let sides = || before.iter().chain(after);
        let is_known = |part: &String| {
            part.ends_with(HOLD) || sides().any(|side| side.get(part) == now.get(part))
        };
        if present.contested_ids.iter().any(|contested| contested == id)
            || !sides().chain([&now]).flat_map(Parts::keys).all(is_known)
        {
            return Err(Error::Refused(Status::failed_precondition(format!(
                "nothing was changed, because {} has changed since the file was saved: run \
                 `writ diff --undo` again",
                without_account(arn).escape_debug()
            ))));
        }
    }
    changes::keep_changed(&mut entities, None);
    Ok(report::to_text(&entities))
}
