//! Lists deletions, and plans the steps that undo them.
//!
//! **Invariants.** A plan creates all entities first, each after its groups and policies. Existing
//! entities then get their links, and those with a restriction go first.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use model::{KeyRef, UniqueId, UniqueIdKind};
use wire::v1;

use super::{
    Undelete, demand_reading,
    former_ids::Restriction,
    step::{CREATE, NONE, Step},
};
use crate::{
    Ctx, Error, Listing, Merged, Page,
    recycle_bin::{
        entries::{self, Bin, Entry, Presence, any_member},
        record::KINDS,
    },
    state::{
        field::TRUST_POLICY,
        index::bin_topics::{Topic, by_name, name_in},
    },
};

/// The most earlier deletions of one name that a step lists.
const NAMESAKES_MAX: usize = 10;

/// Previews an undelete one step at a time, so that its caller can release the state in between.
#[derive(Debug)]
pub struct Planner {
    force: bool,
    /// The deleted entities that remain, the next one last.
    deleted: Vec<UniqueId>,
    /// For each of them, the matching namesakes that were deleted before it.
    earlier: BTreeMap<UniqueId, Vec<UniqueId>>,
    planned: BTreeMap<UniqueId, usize>,
    /// The planned entities' policies that restrict an id.
    restrictions: Vec<Restriction>,
    /// The selected entities that are back or planned.
    back: BTreeSet<UniqueId>,
    /// The remaining entities that may have had links, each with their targets.
    holders: BTreeMap<UniqueId, BTreeSet<UniqueId>>,
    /// Each step with its phase, and with the error of an IAM call.
    steps: Vec<(u8, v1::UndeleteStep, Option<Error>)>,
    unmatched: Vec<String>,
}

/// Lists the deleted entities that have not come back, the latest first.
///
/// # Errors
/// When the caller may not read the bin.
pub fn list(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    filter: &v1::DeletionFilter,
    page: &Page,
) -> Result<Listing<v1::DeletedEntity>, Error> {
    demand_reading(identity, ctx)?;
    let bin = Bin::new(identity, ctx.caller.account);
    let open = deletions(bin, filter).filter(|(id, _)| bin.successor(*id).is_none());
    Ok(page.cut(open.map(|(id, deletion)| {
        let v1::BinEntry { at_ms, author, arn, .. } = &deletion.stored;
        let (id, arn, deleted_by) = (id.to_string(), arn.clone(), author.clone());
        let key = format!("{:020} {id}", u64::MAX - at_ms);
        (key, v1::DeletedEntity { id, arn, deleted_ms: *at_ms, deleted_by })
    })))
}

impl Planner {
    /// Selects the last matching deletion of each name. It includes entities that are back, so that
    /// a second plan completes an interrupted one.
    ///
    /// # Errors
    /// When the caller may not read the bin.
    pub fn new(
        identity: &dyn Merged,
        ctx: &Ctx<'_>,
        filter: &v1::DeletionFilter,
        force: bool,
    ) -> Result<Self, Error> {
        demand_reading(identity, ctx)?;
        let mut found: Vec<_> = deletions(Bin::new(identity, ctx.caller.account), filter).collect();
        found.sort_by_key(|(_, deletion)| deletion.rank());
        let names: BTreeSet<_> = found.iter().flat_map(|(_, it)| spellings(it)).collect();
        let unmatched = filter.entities.iter().filter(|it| !names.contains(&model::fold(it)));
        let keyed = found.iter().filter_map(|(id, deletion)| {
            let order = KINDS.iter().position(|kind| Some(*kind) == id.kind())?;
            Some(((order, by_name(id.kind()?, &deletion.stored.arn)), *id))
        });
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        keyed.for_each(|(name, id)| by_name.entry(name).or_default().push(id));
        let earlier =
            Vec::from_iter(by_name.into_values().rev().filter_map(|mut it| Some((it.pop()?, it))));
        let (deleted, earlier) =
            (earlier.iter().map(|(id, _)| *id).collect(), earlier.into_iter().collect());
        let (planned, restrictions, back, holders, steps) = Default::default();
        let unmatched =
            unmatched.chain(found.is_empty().then_some(&filter.author)).cloned().collect();
        Ok(Self { force, deleted, earlier, planned, restrictions, back, holders, steps, unmatched })
    }

    /// Returns the filter's entities that match no deletion, and its author if nothing matches.
    pub fn unmatched(&self) -> &[String] {
        &self.unmatched
    }

    /// Plans one more step. Returns false once the plan is complete.
    pub fn advance(&mut self, identity: &dyn Merged, ctx: &Ctx<'_>) -> bool {
        let next = self.deleted.pop().map(|id| (id, BTreeSet::new()));
        let Some((id, linked)) = next.or_else(|| self.holders.pop_first()) else { return false };
        let command = Undelete { linked, force: self.force, ..Undelete::new(id) };
        let bin = Bin::new(identity, ctx.caller.account);
        let (Step { mut shown, restricts, restrictions, .. }, result) =
            Step::run(Bin { planned: &self.planned, ..bin }, ctx, &command);
        let is_creation = command.linked.is_empty();
        if is_creation {
            let earlier = self.earlier.remove(&id).into_iter().flatten().rev();
            let open = earlier.filter(|id| shown.change == CREATE && bin.successor(*id).is_none());
            for other in open.filter_map(|id| bin.deletion(id)).take(NAMESAKES_MAX) {
                let (v1::BinEntry { entity, arn, .. }, origin) = (&other.stored, other.origin());
                shown.notes.push(format!(
                    "an earlier {arn}, deleted by {origin}, stays deleted; its id {entity} \
                     selects it"
                ));
            }
            if shown.change == CREATE && shown.refusal.is_empty() {
                let refusal = self.restrictions.iter().find_map(|it| it.refusal(bin, id));
                shown.refusal = refusal.unwrap_or_default();
            }
            if shown.change == CREATE && shown.refusal.is_empty() && result.is_ok() {
                self.planned.insert(id, self.planned.len());
                self.restrictions.extend(restrictions);
            }
            if self.planned.contains_key(&id) || bin.presence(id) != Presence::Missing {
                self.find_holders(bin, id, &mut shown);
            } else if shown.change == NONE {
                shown.notes.push("it came back, and is deleted again or in conflict".to_owned());
            }
            if self.deleted.is_empty() {
                self.find_trusting_roles(bin);
            }
        }
        if shown.change != NONE || !shown.notes.is_empty() {
            let phase = if is_creation { 0 } else { 2 - u8::from(restricts) };
            self.steps.push((phase, shown, result.err()));
        }
        true
    }

    /// Returns the steps in their order. `explain` words the error of an IAM call.
    pub fn finish(mut self, explain: impl Fn(Error) -> String) -> Vec<v1::UndeleteStep> {
        self.steps.sort_by_key(|(phase, ..)| *phase);
        let steps = self.steps.into_iter().map(|(_, step, error)| match error {
            Some(error) => v1::UndeleteStep { refusal: explain(error), ..step },
            None => step,
        });
        steps.collect()
    }

    fn find_holders(&mut self, bin: Bin<'_>, id: UniqueId, shown: &mut v1::UndeleteStep) {
        self.back.insert(id);
        for entry in bin.entries(Topic::Target, id.as_str()) {
            let links = entry.stored.parts.iter().filter(|part| part.target == id.as_str());
            for holder in links.filter_map(|part| part.holder.parse().ok()) {
                self.holders.entry(holder).or_default().insert(id);
            }
        }
        if bin.entries(Topic::Holder, &any_member(id.as_str())).iter().any(|it| it.is_deletion()) {
            shown.notes.push("its members stay removed: they were too many to keep".to_owned());
        }
    }

    fn find_trusting_roles(&mut self, bin: Bin<'_>) {
        let mut add = |role: UniqueId, trust: &v1::Document| {
            let bound = trust.bindings.iter().filter_map(|it| it.unique_id.parse().ok());
            for id in bound.filter(|id| self.back.contains(id)) {
                self.holders.entry(role).or_default().insert(id);
            }
        };
        for role in bin.identity.index().heads(bin.account, UniqueIdKind::Role) {
            let sides = bin.identity.document(&TRUST_POLICY, bin.entity(role), "");
            sides.iter().flatten().for_each(|side| add(role, &side.message));
        }
        for role in self.planned.keys().filter(|id| id.kind() == Some(UniqueIdKind::Role)) {
            let trust = bin.parts(*role).iter().find_map(|part| part.value(&TRUST_POLICY));
            trust.iter().for_each(|trust| add(*role, trust));
        }
    }
}

/// Returns the last deletion of each entity that matches.
fn deletions(
    bin: Bin<'_>,
    v1::DeletionFilter { entities, author, since_ms }: &v1::DeletionFilter,
) -> impl Iterator<Item = (UniqueId, Rc<Entry>)> {
    let deleted = |key: &[u8]| {
        let KeyRef { id, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
        entries::written_ms(id).filter(|at_ms| at_ms >= since_ms)?;
        qualifier.split_once(' ')?.0.parse().ok()
    };
    let prefix = entries::prefix(bin.account);
    let ids: BTreeSet<UniqueId> =
        bin.identity.state().range(&prefix).filter_map(|(key, _)| deleted(&key)).collect();
    let wanted: BTreeSet<_> = entities.iter().map(|text| model::fold(text)).collect();
    let all = ids.into_iter().filter_map(move |id| Some((id, bin.deletion(id)?)));
    all.filter(move |(_, deletion)| {
        (author.is_empty() || is_author(author, &deletion.stored.author))
            && (wanted.is_empty() || spellings(deletion).iter().any(|it| wanted.contains(it)))
    })
}

/// Returns the folded texts by which a filter can name a deleted entity.
fn spellings(deletion: &Entry) -> [String; 5] {
    let v1::BinEntry { entity, arn, .. } = &deletion.stored;
    [entity.as_str(), arn, resource(arn), &short(arn), name_in(arn)].map(model::fold)
}

fn is_author(wanted: &str, arn: &str) -> bool {
    let role = resource(arn).strip_prefix("assumed-role/").and_then(|it| it.split('/').next());
    [arn, resource(arn), role.unwrap_or(name_in(arn))].contains(&wanted)
        || role.map_or(short(arn) == wanted, |role| short(wanted) == format!("role/{role}"))
}

/// Returns the type and the name, without the path.
fn short(arn: &str) -> String {
    format!("{}/{}", resource(arn).split('/').next().unwrap_or_default(), name_in(arn))
}

fn resource(arn: &str) -> &str {
    arn.splitn(6, ':').nth(5).unwrap_or(arn)
}
