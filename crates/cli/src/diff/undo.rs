//! Writes the file with which `writ import --update` reverts changes, and checks it at the import.
//!
//! **Invariants.** The file has each entity as it is now, with only the listed parts as they were.
//! So it keeps every other change, such as a later revocation. It creates and enables no entity,
//! settles no conflict, and links no entity to the new holder of a name. Each grant keeps an end.
//! The node decides whether a removed item may return, because only it knows every removal.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::Write as _,
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};

use cli_common::dump::{self, LISTS, Parts, UNTIL};
use model::{Timestamp, fold};
use serde_json::{Value, json};
use tonic::Status;
use wire::v1::{OtherCalls, PartAuthor, RevokedItem};

use super::{
    changes::{self, DELETED, Entity, TRUST, UNDELETE},
    report::{self, words},
    trust,
};
use crate::{
    Error, Output,
    export::Export,
    import::undoing::Answer,
    table::{line, without_account},
};

/// The member of the file that has the entities as they were when it was saved.
const REPLACES: &str = "WritReplaces";
/// The member of the file that names the undone calls.
const UNDOING: &str = "WritUndoing";
/// An interrupted import leaves this part.
const HOLD: &str = "PolicyList/WritImportHold";

/// The rules for one file.
pub(super) struct Undoing<'a> {
    author_id: Option<&'a str>,
    /// The ids of the entities with an open conflict on either side.
    contested: BTreeSet<&'a str>,
    /// The folded ARNs of the deleted entities.
    deleted: BTreeSet<String>,
}

/// The content of an undo file.
pub(super) struct File {
    pub(super) text: String,
    /// The number of its entities.
    pub(super) count: usize,
    /// A line for each listed change that it does not revert.
    notes: String,
}

impl<'a> Undoing<'a> {
    /// Takes all entities, before any filter.
    pub(super) fn new(
        all: &[Entity<'_>],
        sides: [&'a Export; 2],
        author_id: Option<&'a str>,
    ) -> Self {
        // The export drops a policy of AWS that is unused, but the policy stays.
        let gone = all.iter().filter(|it| it.after.is_none() && !it.changes.is_empty());
        let deleted = gone.map(|it| fold(it.arn)).collect();
        let contested = sides.iter().flat_map(|side| &side.contested_ids).map(String::as_str);
        Self { author_id, contested: contested.collect(), deleted }
    }

    /// Reverts the listed changes, except those that would give back an item that `answer` names.
    pub(super) fn file(&self, entities: &[Entity<'_>], answer: &Answer) -> File {
        let mut reverted = BTreeMap::from(LISTS.map(|list| (list, Vec::new())));
        let (mut replaced, mut notes) = (reverted.clone(), String::new());
        for entity in entities {
            let name = without_account(entity.arn);
            let mut note = |part: &str, reason: &str| {
                let part =
                    if part.is_empty() { String::new() } else { format!(", {}", words(part)) };
                line(&mut notes, format_args!("not undone: {name}{part}: {reason}"));
            };
            match self.revert(entity, answer, &mut note) {
                Ok([old, new]) if old != new => {
                    replaced.entry(entity.list).or_default().push(dump::join(old));
                    reverted.entry(entity.list).or_default().push(dump::join(new));
                }
                Ok(_) => {}
                Err(reason) => note("", reason),
            }
        }
        let count = reverted.values().map(Vec::len).sum();
        let mut content = json!(reverted);
        content[REPLACES] = json!(replaced);
        let author_id = self.author_id.unwrap_or_default();
        content[UNDOING] = json!({ "AuthorId": author_id, "Position": answer.position });
        File { text: format!("{content:#}\n"), count, notes }
    }

    /// Returns the entity as it is, and as it should be.
    fn revert<'b>(
        &self,
        entity: &Entity<'_>,
        answer: &'b Answer,
        note: &mut dyn FnMut(&str, &str),
    ) -> Result<[Parts; 2], &'b str> {
        let before = entity.before.as_ref().ok_or("delete it")?;
        let after = entity.after.as_ref().ok_or("use `writ undelete`")?;
        if entity.ids.iter().any(|id| self.contested.contains(id)) {
            return Err("it has an open conflict, or had one at that time");
        }
        let revoked = |arn: &str| answer.revoked.get(arn).map_or(&[][..], Vec::as_slice);
        let is_listed = |item: &RevokedItem| entity.changes.keys().any(|part| is_item(part, item));
        if let Some(item) = revoked(entity.arn).iter().find(|item| !is_listed(item)) {
            return Err(&item.reason);
        }
        let mut parts = after.clone();
        for (part, authors) in &entity.changes {
            // An instance profile is a part of its role here, and an entity for the node.
            let profile = before.get(part).and_then(|value| value.get("Arn")?.as_str());
            let own = revoked(entity.arn).iter().find(|item| is_item(part, item));
            if let Some(item) = own.or_else(|| revoked(profile?).first()) {
                note(part, &item.reason);
            } else if self.is_shared(authors) {
                note(part, "another author wrote it too");
            } else if let Some(reason) =
                self.obstacle(entity.arn, part, [before.get(part), after.get(part)])
            {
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

    /// Whether another author has changed a part, or has written its changed value again.
    fn is_shared(&self, authors: &[&PartAuthor]) -> bool {
        let mut own = authors.iter().filter(|it| it.action != UNDELETE);
        self.author_id.is_some_and(|id| own.any(|it| it.author_id != id))
    }

    fn obstacle(
        &self,
        arn: &str,
        part: &str,
        [before, after]: [Option<&Value>; 2],
    ) -> Option<&'static str> {
        let names_deleted = || {
            let text = before.map(|value| fold(&value.to_string())).unwrap_or_default();
            self.deleted.iter().any(|arn| text.contains(&format!("\"{arn}\"")))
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
            "AttachedManagedPolicies" | "PermissionsBoundary" if names_deleted() => deleted,
            TRUST if trust::may_have_moved_abroad(arn, before?, after?) => {
                Some("a principal of another account may have been renamed or deleted since")
            }
            _ => None,
        }
    }
}

impl File {
    /// Creates the file, and names each listed change and call that it does not revert.
    pub(super) fn save(
        self,
        path: &Path,
        other_calls: &[OtherCalls],
        output: &mut Output<'_>,
    ) -> Result<(), Error> {
        let (Self { text, count, mut notes }, name) = (self, path.display());
        let written = fs::File::create_new(path).and_then(|mut it| it.write_all(text.as_bytes()));
        written.map_err(|error| Error::Usage(format!("cannot create `{name}`: {error}")))?;
        let calls: u64 = other_calls.iter().map(|calls| u64::from(calls.count)).sum();
        if calls > 0 {
            let noun = if calls == 1 { "call that is" } else { "calls that are" };
            let remedy = "see the audit trail, and revert by hand";
            line(&mut notes, format_args!("not undone: {calls} {noun} not compared: {remedy}"));
        }
        output.progress(&format!(
            "{notes}saved {count} entities as `{name}`; preview with `writ import --update \
             --dry-run {name}`\n"
        ))
    }
}

/// Whether the node means this part of the entity.
fn is_item(part: &str, RevokedItem { kind, name, .. }: &RevokedItem) -> bool {
    let kind = if kind == "policy" { "attached policy" } else { kind };
    fold(&words(part)) == fold(&format!("{kind} {name}"))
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

/// Refuses a page whose entities have changed since it was saved. Returns the list of its changes.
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
    Ok(report::to_text(&entities, &[]))
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    const ROLE: &str = "arn:aws:iam::1:role/web";
    const PROFILE: &str = "arn:aws:iam::1:instance-profile/box";

    #[test]
    fn each_revoked_item_stays_out_with_the_reason_of_the_node() {
        let items = [
            (ROLE, "policy", "arn:aws:iam::1:policy/p"),
            (ROLE, "inline policy", "read"),
            (ROLE, "tag", "team"),
            (PROFILE, "role", "web"),
        ];
        let expected = expect![[r#"
            not undone: role/web, attached policy arn:aws:iam::1:policy/p: revoked policy
            not undone: role/web, instance profile box: revoked role
            not undone: role/web, inline policy Read: revoked inline policy
            not undone: role/web, tag Team: revoked tag
            Arn RoleId Tags/site"#]];
        check(&items, &expected);
    }

    #[test]
    fn an_item_that_is_no_listed_change_leaves_the_whole_entity() {
        check(&[(ROLE, "tag", "other")], &expect!["not undone: role/web: revoked tag\n"]);
    }

    /// Shows the notes and the parts of the file, for a role that has lost all its parts.
    fn check(items: &[(&str, &str, &str)], expected: &Expect) {
        let before = json!({
            "Arn": ROLE,
            "RoleId": "1",
            "AttachedManagedPolicies": [{ "PolicyArn": "arn:aws:iam::1:policy/p" }],
            "InstanceProfileList": [{ "InstanceProfileName": "box", "Arn": PROFILE }],
            "RolePolicyList": [{ "PolicyName": "Read" }],
            "Tags": [{ "Key": "Team" }, { "Key": "site" }],
        });
        let [before, after] = [before, json!({ "Arn": ROLE, "RoleId": "1" })]
            .map(|role| Export::of_json(vec![json!({ "RoleDetailList": [role] })]));
        let mut answer = Answer::default();
        for (arn, kind, name) in items {
            let reason = format!("revoked {kind}");
            let item = RevokedItem { kind: (*kind).into(), name: (*name).into(), reason };
            answer.revoked.entry((*arn).into()).or_default().push(item);
        }
        let entities = changes::between(&before.json, &after.json, &[]);
        let file = Undoing::new(&entities, [&before, &after], None).file(&entities, &answer);
        let content: Value = serde_json::from_str(&file.text).unwrap();
        let parts = dump::entities(&content).flat_map(|(_, it)| dump::parts(it).into_keys());
        expected.assert_eq(&(file.notes + &Vec::from_iter(parts).join(" ")));
    }
}
