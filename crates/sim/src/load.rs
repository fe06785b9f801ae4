//! What clients ask for: a few kinds of command on a few names, so that they get in each other's
//! way.
//!
//! **Invariants.** Equal calls give equal inputs.
//!
//! **Must not know:** which node is asked.

use identity::{
    Accounts, Caller, Command, Ctx, Identity, KeyRing, NameKey, Page, PathPrefix, Principal, Query,
    Rename, Reply, RequestContext,
    credentials::access_key::{self, Status},
    iam::{attachment, boundary, group, policy::PolicyArn, tag, user},
    principal_id,
};
use model::{
    AccountId, Credential, Entropy, GroupName, Timestamp, UniqueId, UniqueIdKind, UserName,
};
use node::{Execute, Input};
use serde::{Deserialize, Serialize};

use crate::rng::Rng;

/// The account that all commands are about.
pub const ACCOUNT: u64 = 123_456_789_012;
/// Names of each kind.
pub const NAMES: u64 = 4;
/// Tags that make a transaction long, and the length of each one's value.
const TAGS: u64 = 50;
const TAG_CHARS: usize = 250;

/// A call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    kind: Kind,
    user: u64,
    group: u64,
    random: u64,
    /// Whether a user who makes it does so with an access key, if it has one.
    #[serde(default)]
    by_key: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    CreateUser,
    DeleteUser,
    CreateGroup,
    DeleteGroup,
    AddUserToGroup,
    RemoveUserFromGroup,
    CreateAccessKey,
    AttachUserPolicy,
    DetachUserPolicy,
    AttachGroupPolicy,
    PutBoundary,
    DeleteBoundary,
    RootKey,
    RenameUser,
    RenameGroup,
    SwitchAccessKey,
    DeleteAccessKey,
}

impl Call {
    /// Some call.
    pub fn some(rng: &mut Rng) -> Self {
        let kind = match rng.below(28) {
            0..5 => Kind::CreateUser,
            5 | 6 => Kind::DeleteUser,
            7 | 8 => Kind::CreateGroup,
            9 => Kind::DeleteGroup,
            10 | 11 => Kind::AddUserToGroup,
            12 => Kind::RemoveUserFromGroup,
            13 | 14 => Kind::CreateAccessKey,
            15 | 16 => Kind::AttachUserPolicy,
            17 => Kind::DetachUserPolicy,
            18 => Kind::AttachGroupPolicy,
            19 | 20 => Kind::PutBoundary,
            21 => Kind::DeleteBoundary,
            22 | 23 => Kind::RenameUser,
            24 => Kind::RenameGroup,
            25 => Kind::SwitchAccessKey,
            26 => Kind::DeleteAccessKey,
            _ => Kind::RootKey,
        };
        let (user, group, random) = (rng.below(NAMES), rng.below(NAMES), rng.number());
        Self { kind, user, group, random, by_key: random >> 63 == 1 }
    }

    /// The input that makes the call, by this wall clock, at a node that holds this, if it is up.
    pub fn input(&self, ticket: u64, wall: Timestamp, identity: Option<&Identity>) -> Input {
        match self.command(identity) {
            Some(command) => execute(ticket, wall, self.caller(identity), command, self.random),
            None => Input::RootKey {
                authority: Vec::new(),
                ticket,
                account: account(),
                wall,
                entropy: entropy(self.random),
                request_id: format!("request-{ticket}"),
            },
        }
    }

    /// Its command; the root user's first key is made by none.
    fn command(&self, identity: Option<&Identity>) -> Option<Command> {
        let (user, group) = (user_name(self.user), group_name(self.group));
        let path = || "/".parse().expect("it is a path");
        let key_id = || key_of(identity, self.user).map(|id| id.to_string()).unwrap_or_default();
        Some(match self.kind {
            Kind::CreateUser => {
                let create =
                    user::CreateUser { name: user, path: path(), tags: Vec::new(), boundary: None };
                Command::CreateUser(create)
            }
            Kind::DeleteUser => Command::DeleteUser(user::DeleteUser { name: user }),
            Kind::CreateGroup => {
                Command::CreateGroup(group::CreateGroup { name: group, path: path() })
            }
            Kind::DeleteGroup => Command::DeleteGroup(group::DeleteGroup { name: group }),
            Kind::AddUserToGroup => Command::AddUserToGroup(group::Membership { group, user }),
            Kind::RemoveUserFromGroup => {
                Command::RemoveUserFromGroup(group::Membership { group, user })
            }
            Kind::CreateAccessKey => {
                Command::CreateAccessKey(access_key::CreateAccessKey { user: Some(user) })
            }
            Kind::AttachUserPolicy => Command::AttachUserPolicy(attachment::Edge {
                owner: user,
                policy: policy(self.user),
            }),
            Kind::DetachUserPolicy => Command::DetachUserPolicy(attachment::Edge {
                owner: user,
                policy: policy(self.user),
            }),
            Kind::AttachGroupPolicy => Command::AttachGroupPolicy(attachment::Edge {
                owner: group,
                policy: policy(self.group),
            }),
            Kind::PutBoundary => Command::PutUserPermissionsBoundary(boundary::PutBoundary {
                owner: user,
                policy: policy(self.group),
            }),
            Kind::DeleteBoundary => {
                Command::DeleteUserPermissionsBoundary(boundary::DeleteBoundary { owner: user })
            }
            Kind::RenameUser => Command::UpdateUser(rename(user, user_name(self.group))),
            Kind::RenameGroup => Command::UpdateGroup(rename(group, group_name(self.user))),
            Kind::SwitchAccessKey => {
                let status = if self.group == 0 { Status::Active } else { Status::Inactive };
                let (user, key_id) = (Some(user), key_id());
                Command::UpdateAccessKey(access_key::UpdateAccessKey { user, key_id, status })
            }
            Kind::DeleteAccessKey => {
                let (user, key_id) = (Some(user), key_id());
                Command::DeleteAccessKey(access_key::DeleteAccessKey { user, key_id })
            }
            Kind::RootKey => return None,
        })
    }

    /// Who makes the call: at times a user, if there is one of the name. Others may change its
    /// rights meanwhile, so that what it writes is doubted.
    fn caller(&self, identity: Option<&Identity>) -> Caller {
        let (by_user, user) = (self.random.is_multiple_of(3), self.random / 3 % NAMES);
        let arn = format!("arn:aws:iam::{ACCOUNT}:user/user{user}");
        let known = identity.filter(|_| by_user);
        let known = known.and_then(|known| principal_id(known, &Accounts::default(), &arn));
        let Some((account, id)) = known else { return root() };
        let key = UniqueId::generate(UniqueIdKind::SessionKey, &entropy(user), "");
        let session = Credential::Session { key, issued: Timestamp::default(), holder: None };
        let own = key_of(identity.filter(|_| self.by_key), user);
        let credential = own.map_or(session, Credential::AccessKey);
        Caller { account, principal: Principal::User(id), credential, session: None }
    }
}

/// Creates a user with as many tags as there may be: a transaction of about 15 kB.
pub fn long(ticket: u64, wall: Timestamp, random: u64) -> Input {
    tagged_user(ticket, wall, random, TAGS)
}

pub(crate) fn tagged_user(ticket: u64, wall: Timestamp, random: u64, tags: u64) -> Input {
    let tag = |number: u64| tag::Tag {
        key: format!("key{number}").parse().expect("it is a key"),
        value: "v".repeat(TAG_CHARS).parse().expect("it is a value"),
    };
    let create = user::CreateUser {
        name: format!("long{random:x}").parse().expect("it is a name"),
        path: "/".parse().expect("it is a path"),
        tags: (0..tags).map(tag).collect(),
        boundary: None,
    };
    execute(ticket, wall, root(), Command::CreateUser(create), random)
}

/// The names that calls fight for.
pub fn names() -> impl Iterator<Item = NameKey> {
    let kinds = [(UniqueIdKind::User, "user"), (UniqueIdKind::Group, "group")];
    (0..NAMES).flat_map(move |number| {
        kinds.map(|(kind, word)| NameKey::new(account(), kind, &format!("{word}{number}")))
    })
}

/// What may be asked about the names that calls use.
pub fn questions() -> Vec<Query> {
    let of_name = |number: u64| {
        let (user, group) = (user_name(number), group_name(number));
        let page = Page::default;
        [
            Query::GetUser(user::GetUser { name: Some(user.clone()) }),
            Query::ListGroupsForUser(group::ListGroupsForUser { user: user.clone(), page: page() }),
            Query::ListAttachedUserPolicies(attachment::ListAttached {
                owner: user.clone(),
                path_prefix: PathPrefix::default(),
                page: page(),
            }),
            Query::ListAccessKeys(access_key::ListAccessKeys { user: Some(user), page: page() }),
            Query::ListAttachedGroupPolicies(attachment::ListAttached {
                owner: group.clone(),
                path_prefix: PathPrefix::default(),
                page: page(),
            }),
            Query::GetGroup(group::GetGroup { name: group, page: page() }),
        ]
    };
    (0..NAMES).flat_map(of_name).collect()
}

/// What a store answers to a question, in words.
pub fn answer(identity: &Identity, question: &Query) -> String {
    format!("{question:?}: {:?}", ask(identity, question))
}

fn ask(identity: &Identity, question: &Query) -> Result<Reply, identity::Error> {
    let ctx = Ctx {
        now: Timestamp::default(),
        entropy: &entropy(0),
        caller: &root(),
        request: &RequestContext::default(),
        keys: &KeyRing::default(),
        accounts: &Accounts::default(),
    };
    identity::query(identity, &ctx, question)
}

/// The first access key of the user of a number.
fn key_of(identity: Option<&Identity>, user: u64) -> Option<UniqueId> {
    let list = access_key::ListAccessKeys { user: Some(user_name(user)), page: Page::default() };
    let Ok(Reply::ListAccessKeys(keys)) = ask(identity?, &Query::ListAccessKeys(list)) else {
        return None;
    };
    keys.items.first().map(|key| key.id)
}

fn user_name(number: u64) -> UserName {
    format!("user{number}").parse().expect("it is a name")
}

fn group_name(number: u64) -> GroupName {
    format!("group{number}").parse().expect("it is a name")
}

fn rename<N>(name: N, new_name: N) -> Rename<N> {
    Rename { name, new_name: Some(new_name), new_path: None }
}

/// Which policy the user or group of a number has, if any.
fn policy(owner: u64) -> PolicyArn {
    let name = if owner.is_multiple_of(2) { "AdministratorAccess" } else { "ReadOnlyAccess" };
    format!("arn:aws:iam::aws:policy/{name}").parse().expect("it is an ARN")
}

fn root() -> Caller {
    Caller {
        account: account(),
        principal: Principal::Root,
        credential: Credential::Node(0),
        session: None,
    }
}

fn execute(ticket: u64, wall: Timestamp, caller: Caller, command: Command, random: u64) -> Input {
    Input::Execute(Box::new(Execute {
        ticket,
        caller,
        request: RequestContext::default(),
        wall,
        entropy: entropy(random),
        request_id: format!("request-{ticket}"),
        command,
    }))
}

fn account() -> AccountId {
    AccountId::from_number(ACCOUNT).expect("it has twelve digits")
}

fn entropy(random: u64) -> Entropy {
    let mut rng = Rng::new(random);
    let mut bytes = [0; 32];
    for part in bytes.chunks_mut(8) {
        part.copy_from_slice(&rng.number().to_be_bytes());
    }
    Entropy::new(bytes)
}
