//! Imports one entity of an account dump, or loads one AWS managed policy.
//!
//! **Invariants.** An entity is written in one transaction with its boundary, groups, policies and
//! tags, or not at all. The caller needs every IAM action that would make the same change. An
//! entity that already matches causes no write.
//!
//! **Must not know:** the dump's file format, or the order of its entities.

mod aws_policy;
mod edit;
mod links;
mod owner;
mod parts;
mod repeated;
mod trust;
mod undoing;

use std::{fmt::Display, str::FromStr};

use model::{
    AccountId, Arn, GroupName, InstanceProfileName, RoleName, UniqueId, UniqueIdKind, UserName,
};
use serde_json::Value;
use wire::v1::{self, ImportMode, ImportOutcome};

use self::edit::Edit;
use crate::{
    Ctx, Error, Features, Merged, Outcome, Reply, authz::authorize::demand, state::entity::Entity,
};

/// The action that permits loading AWS managed policies, for callers of the first account.
pub const LOAD_POLICIES: &str = "writ:LoadManagedPolicies";

/// Makes one entity match its description.
#[derive(Clone, Debug, PartialEq)]
pub struct ImportEntity {
    /// The description, which the command validates.
    pub entity: v1::ImportedEntity,
    /// The treatment of an existing entity.
    pub mode: ImportMode,
}

// The message has no floating-point field.
impl Eq for ImportEntity {}

/// The reason why an entity is not imported.
enum Fault {
    /// The equivalent IAM call would fail in the same way.
    Iam(Error),
    /// A cause that has no AWS error code.
    Rejected(String),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Iam(error)
    }
}

type Imported = (Vec<crdt::Write>, v1::ImportResult);

/// The inputs of one import.
#[derive(Clone, Copy)]
struct Job<'a> {
    identity: &'a dyn Merged,
    ctx: &'a Ctx<'a>,
    wanted: &'a v1::ImportedEntity,
    mode: ImportMode,
    /// The missing entities that a dry run treats as present. Empty in a real run.
    planned: &'a [String],
    planned_count: usize,
}

/// Returns the result that the command would have after the planned entities were created.
/// `planned_count` is the number of those that have the entity's type. Also returns the feature
/// level that the writes need.
///
/// # Errors
/// As the command.
pub fn dry_run(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    ImportEntity { entity, mode }: &ImportEntity,
    planned_count: usize,
) -> Result<(v1::ImportResult, u32), Error> {
    let planned = &entity.planned;
    let job = Job { identity, ctx, wanted: entity, mode: *mode, planned, planned_count };
    let (writes, result) = run(job)?;
    let levels = writes.iter().map(|write| Features::default().level_of(&write.key));
    Ok((result, levels.max().unwrap_or(0)))
}

/// Whether an export must mark the user as disabled. A user that is gone counts as disabled.
pub fn is_disabled(identity: &dyn Merged, account: AccountId, id: UniqueId) -> bool {
    let user = Entity { account, id };
    identity.is_disabled(user) || !identity.may_exist(user)
}

pub(crate) fn import(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    ImportEntity { entity, mode }: &ImportEntity,
) -> Result<Outcome, Error> {
    let job = Job { identity, ctx, wanted: entity, mode: *mode, planned: &[], planned_count: 0 };
    let (writes, result) = run(job)?;
    Ok(Outcome::Write { writes, reply: Reply::ImportEntity(result) })
}

/// Returns the id of the entity that this call's import creates.
pub(crate) fn new_id(kind: UniqueIdKind, ctx: &Ctx<'_>) -> UniqueId {
    UniqueId::generate(kind, ctx.entropy, "imported-id")
}

fn run(job: Job<'_>) -> Result<Imported, Error> {
    // A result tells the caller whether the stored entity matches.
    demand(job.identity, job.ctx, "iam:GetAccountAuthorizationDetails", "*", &Vec::new())?;
    let (writes, mut result) = match by_type(job) {
        Ok(imported) => imported,
        Err(Fault::Iam(error)) => return Err(error),
        Err(Fault::Rejected(reason)) => {
            (Vec::new(), v1::ImportResult { reason, ..result(ImportOutcome::Failed) })
        }
    };
    if job.wanted.undoing.is_some() {
        result.position = undoing::position(job.identity);
    }
    Ok((writes, result))
}

fn by_type(job: Job<'_>) -> Result<Imported, Fault> {
    let invalid = || Fault::Iam(Error::InvalidArn { arn: job.wanted.arn.clone() });
    let arn: Arn = job.wanted.arn.parse().map_err(|_| invalid())?;
    let (front, name) = arn.resource().rsplit_once('/').ok_or_else(invalid)?;
    let (word, path) = front.split_at(front.find('/').unwrap_or(front.len()));
    let path = &format!("{path}/");
    match (word, job.mode) {
        ("user", ImportMode::Hold) => owner::hold::<UserName>(job, name),
        ("role", ImportMode::Hold) => owner::hold::<RoleName>(job, name),
        (_, ImportMode::Hold) => Err(invalid()),
        ("policy", _) if arn.account() == "aws" => aws_policy::load(job, path, name),
        ("policy", _) => Edit::of_policy(job, path, name)?.policy(),
        ("group", _) => Edit::of::<GroupName>(job, path, name)?.group(),
        ("user", _) => Edit::of::<UserName>(job, path, name)?.user(),
        ("role", _) => Edit::of::<RoleName>(job, path, name)?.role(path),
        ("instance-profile", _) => Edit::of::<InstanceProfileName>(job, path, name)?.profile(),
        _ => Err(invalid()),
    }
}

fn result(outcome: ImportOutcome) -> v1::ImportResult {
    v1::ImportResult { outcome: outcome.into(), ..Default::default() }
}

fn parse<T: FromStr<Err: Display>>(label: &str, text: &str) -> Result<T, Fault> {
    text.parse().map_err(|cause| Fault::Rejected(format!("invalid {label} `{text:.140}`: {cause}")))
}

fn malformed(label: &str, error: &policy::ParseError) -> Fault {
    Fault::Rejected(format!("{label} is malformed: {}", error.detail()))
}

/// Compares two policy documents apart from white space and the order of members.
fn same_json(one: &str, other: &str) -> bool {
    let read = |text| serde_json::from_str::<Value>(text).ok();
    one == other || read(one).is_some_and(|one| Some(one) == read(other))
}
