//! The changes that a caller can preview, as commands that run on a draft.

use crdt::Write;
use model::{AccountId, Arn, Key, Timestamp, UniqueId, UniqueIdKind};
use policy::Document;
use wire::v1;

use crate::{
    Command, ConflictKind, EntityType, Error, Identity, NewVersion, Outcome, RequestContext,
    call::writes::Writes,
    command::{
        build::{Change, parse},
        operands::Operand,
    },
    iam::{
        policy as managed,
        policy::{CreatePolicyVersion, PolicyArn, VersionOf},
        role::UpdateAssumeRolePolicy,
    },
    replicated::Draft,
    resolution::{self, Resolve},
    state::{
        entity::{Entity, arn_word},
        field::{AWS_POLICY, DEFAULT_VERSION, POLICY_VERSION},
    },
};

/// A user, group or role, by its name or ARN.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is the entity type")]
pub enum Owner {
    User(String),
    Group(String),
    Role(String),
}

/// A change that is not saved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Edit {
    /// A managed policy goes from one version, or else from its default, to another.
    Version { policy: PolicyArn, from: Option<String>, to: NewVersion },
    /// An owner gains and loses managed policies.
    Attachments { owner: Owner, attach: Vec<PolicyArn>, detach: Vec<PolicyArn> },
    /// An owner's inline policy gets this text, or is deleted.
    Inline { owner: Owner, name: String, document: Option<String> },
    /// A user joins or leaves a group.
    Membership { user: String, group: String, is_member: bool },
    /// A user or role gets this permissions boundary, or loses its own.
    Boundary { owner: Owner, policy: Option<PolicyArn> },
    /// A role gets this trust policy.
    Trust { role: String, document: String },
    /// A conflict is resolved. See [`ConflictKind::has_preview`].
    Resolution(Resolve),
    /// These commands run in order. See [`Command::has_preview`].
    Commands(Vec<Command>),
}

/// The steps of an edit.
#[derive(Default)]
pub(super) struct Script {
    /// The commands that lead to the state before the change.
    setup: Vec<Command>,
    commands: Vec<Command>,
    /// Writes that come from outside the draft, which has no conflict inbox.
    writes: Vec<Write>,
}

impl Owner {
    /// Returns its type, and the name by which a command finds it.
    fn find(&self, identity: &Identity, account: AccountId) -> Result<(UniqueIdKind, &str), Error> {
        let (kind, noun, text) = match self {
            Self::User(text) => (UniqueIdKind::User, EntityType::User, text),
            Self::Group(text) => (UniqueIdKind::Group, EntityType::Group, text),
            Self::Role(text) => (UniqueIdKind::Role, EntityType::Role, text),
        };
        let found = match text.parse::<Arn>() {
            Ok(arn) => (arn.resource().strip_prefix(arn_word(kind))).and_then(|rest| {
                identity.find_by_arn(account, kind, rest.rsplit('/').next()?, &arn)
            }),
            Err(_) => identity.find(account, kind, text),
        };
        let name = found.and(text.rsplit('/').next());
        Ok((kind, name.ok_or_else(|| missing(noun, text))?))
    }
}

impl Script {
    pub(super) fn of(
        identity: &Identity,
        asked @ (account, _): (AccountId, Timestamp),
        edit: &Edit,
    ) -> Result<Self, Error> {
        let build = |owner: &Owner, change: Change<'_>| {
            let (kind, name) = owner.find(identity, account)?;
            change.of(kind, name).ok_or_else(|| missing(EntityType::Principal, &name))
        };
        let commands = match edit {
            Edit::Commands(commands) => commands.clone(),
            Edit::Attachments { owner, attach, detach } => {
                owner.find(identity, account)?;
                let all =
                    detach.iter().map(Change::Detach).chain(attach.iter().map(Change::Attach));
                all.map(|change| build(owner, change)).collect::<Result<_, _>>()?
            }
            Edit::Inline { owner, name, document } => {
                let put = document.as_ref().map(|text| Change::Put(name, text));
                vec![build(owner, put.unwrap_or(Change::Delete(name)))?]
            }
            Edit::Membership { user, group, is_member } => {
                let (user, group) = (Owner::User(user.clone()), Owner::Group(group.clone()));
                let change = if *is_member { Change::Add } else { Change::Remove };
                vec![build(&group, change(user.find(identity, account)?.1))?]
            }
            Edit::Boundary { owner, policy } => {
                vec![build(owner, policy.as_ref().map_or(Change::Unbound, Change::Bound))?]
            }
            Edit::Trust { role, document } => {
                let name = parse(Owner::Role(role.clone()).find(identity, account)?.1);
                let name = name.ok_or_else(|| missing(EntityType::Role, role))?;
                let update = UpdateAssumeRolePolicy { name, trust_policy: document.clone() };
                vec![Command::UpdateAssumeRolePolicy(update)]
            }
            Edit::Version { policy, from, to } => {
                return Self::of_versions(identity, account, policy, (from.as_deref(), to));
            }
            Edit::Resolution(resolve) => return Self::of_resolution(identity, asked, resolve),
        };
        Ok(Self { commands, ..Self::default() })
    }

    fn of_resolution(
        identity: &Identity,
        asked @ (account, now): (AccountId, Timestamp),
        resolve: &Resolve,
    ) -> Result<Self, Error> {
        resolution::outcome(identity, account, resolve)?
            .filter(|(key, _)| ConflictKind::of(key.field.tag).has_preview())
            .ok_or(Error::NoSuchConflict { id: resolve.id })?;
        let (draft, command) = (Draft::of(identity, asked), Command::ResolveConflict(*resolve));
        let origin = (&draft.operator, &RequestContext::default(), now);
        let outcome = draft.call(origin, "", |_, ctx| crate::execute(identity, ctx, &command))?;
        let Outcome::Write { mut writes, reply: _ } = outcome else { return Ok(Self::default()) };
        // The root user's records can be many, and decide on no access.
        let records = Key::entity_prefix(account, UniqueId::root(account));
        writes.retain(|write| !write.key.starts_with(&records));
        Ok(Self { writes, ..Self::default() })
    }

    fn of_versions(
        identity: &Identity,
        account: AccountId,
        arn: &PolicyArn,
        (from, to): (Option<&str>, &NewVersion),
    ) -> Result<Self, Error> {
        let policy =
            arn.may_find(identity, account).ok_or_else(|| missing(EntityType::Policy, arn))?;
        let version = |id: &str| {
            let version = parse(id).ok_or_else(|| missing(EntityType::PolicyVersion, &id));
            version.map(|version| VersionOf { arn: arn.clone(), version })
        };
        let mut script = Self::default();
        script.setup.extend(from.map(version).transpose()?.map(Command::SetDefaultPolicyVersion));
        match (to, policy.customer()) {
            (NewVersion::Stored(id), _) => {
                script.commands.push(Command::SetDefaultPolicyVersion(version(id)?))
            }
            (NewVersion::Text(text), Some(policy)) => {
                // The caller can make room for the version when it saves the document.
                let spare =
                    spare_versions(identity, policy).into_iter().find(|id| Some(&**id) != from);
                script.commands.extend(
                    spare.and_then(|id| version(&id).ok()).map(Command::DeletePolicyVersion),
                );
                script.commands.push(new_version(arn, text));
            }
            // Only the first account can load an AWS managed policy, but each can preview that.
            (NewVersion::Text(text), None) => {
                Document::parse_aws_managed(text)?;
                let home = identity.organization().map_or(account, |all| all.management());
                let (mut writes, text, name) = (Writes::new(home), text.clone(), arn.to_string());
                writes.put(
                    &AWS_POLICY,
                    policy.id(),
                    &v1::Document { text, name, ..Default::default() },
                );
                script.writes = writes.finish();
            }
        }
        Ok(script)
    }

    /// Copies the entities that the steps name.
    pub(super) fn draft(
        &self,
        identity: &Identity,
        asked @ (account, _): (AccountId, Timestamp),
    ) -> Result<Draft, Error> {
        let mut draft = Draft::of(identity, asked);
        let written = self.writes.iter().filter_map(|write| Key::from_bytes(&write.key).ok());
        draft.copy(identity, written.map(|key| Entity { account, id: key.id }));
        for command in self.setup.iter().chain(&self.commands) {
            let refusal = || Error::AccessDenied {
                message: format!("{} has no preview.", command.action()).into(),
            };
            for operand in command.operands().ok_or_else(refusal)? {
                let found = operand.find(identity, account);
                if command.rules().previews_links {
                    // Any link prevents a deletion, and each other command removes at most two.
                    let index = identity.index();
                    let ids = found.iter().flat_map(|it| {
                        index.sources(account, it.id).chain(index.bounded(account, it.id))
                    });
                    draft.copy(
                        identity,
                        ids.take(2 * self.commands.len()).map(|id| Entity { account, id }),
                    );
                }
                if let Operand::Trusted(_) = operand {
                    found.into_iter().for_each(|entity| draft.copy_name(identity, entity));
                } else {
                    draft.copy(identity, found);
                }
            }
        }
        Ok(draft)
    }

    /// Makes the change in the draft. Returns the state before it, and the written keys.
    pub(super) fn run(&self, draft: &mut Draft) -> Result<(Identity, Vec<Key>), Error> {
        let origin = (&draft.operator.clone(), &RequestContext::default(), draft.now);
        draft.load();
        for command in &self.setup {
            draft.execute(origin, "", command)?;
        }
        let (before, mut keys) = (draft.identity.clone(), draft.write(self.writes.clone()));
        for (index, command) in self.commands.iter().enumerate() {
            keys.extend(draft.execute(origin, &index.to_string(), command)?.0);
        }
        Ok((before, keys))
    }
}

/// Returns the command that gives a managed policy a new default version.
pub(super) fn new_version(arn: &PolicyArn, text: &str) -> Command {
    let (arn, document, effect) = (arn.clone(), text.to_owned(), managed::NewVersion::Default);
    Command::CreatePolicyVersion(CreatePolicyVersion { arn, document, effect })
}

/// Returns the ids of a policy's versions other than the default.
pub(super) fn spare_versions(identity: &Identity, policy: Entity) -> Vec<Box<str>> {
    let default = identity.read(&DEFAULT_VERSION, policy);
    let all = identity.read_all(&POLICY_VERSION, policy).into_iter();
    let certain = all.filter_map(|(id, version)| version.must().map(|_| id));
    certain.filter(|id| default.may().all(|one| *one.text != **id)).collect()
}

fn missing(noun: EntityType, name: &impl ToString) -> Error {
    Error::NoSuchEntity { noun, name: name.to_string() }
}
