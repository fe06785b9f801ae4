//! What is asked of a state, and its answers, one bit each.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
};

use identity::{
    Caller, CheckRequest, Command, ConflictKind, Error, Identity, MfaRefusal, Page, Principal,
    Query, Reply, WithCode, authenticate_key, check,
    console::{passkey, root::has_password},
    credentials::{
        access_key::Status,
        mfa_device::SerialNumber,
        service_credential::{ListServiceCredentials, Owners, ServiceCredentialStatus},
        signing_certificate::ListSigningCertificates,
        ssh_public_key::ListSshPublicKeys,
    },
    iam::timed,
    sts::{self, session_tags::SessionTags, web_identity::bearer::Mapping},
};
use model::{Arn, Credential, Secret, Timestamp, UniqueId, UniqueIdKind, UserName};

use super::{
    held::Held,
    instances,
    nodes::{Operation, Race},
    plan::PASSWORDS,
    world::World,
};
use crate::{
    history::{ACCOUNT, BEGIN_SECS, root},
    parse::{Call, parse},
    parse_mfa::{SEED, code},
};

const ACTIONS: [&str; 3] = ["s3:GetObject", "s3:PutObject", "ec2:RunInstances"];
/// What is asked of those who can do nothing else.
const ADMINISTERS: &str = "iam:PutUserPolicy";
/// They; no role trusts them.
const ADMINISTRATORS: [&str; 4] = ["adm", "sub", "fac", "lim"];

/// Seconds at which only the shortest grants have ended, and at which only the longest remain.
const DURING_GRANTS: [u64; 2] = [200, 1_000];

/// The names that a user with credentials can have.
pub(super) const USERS: [&str; 4] = ["bob", "ann", "eve", "zo-2752b8868684"];

/// What roles are called.
pub(crate) const ROLES: [&str; 4] = ["ops", "dev", "web", "AWSServiceRoleForBackup"];

/// The tasks of a root user that `chief` can ask for, one of each feature of central root access.
const TASKS: [&str; 2] = ["IAMAuditRootUserCredentials", "S3UnlockBucketPolicy"];

/// One for each question.
pub(crate) type Bits = u128;

/// A question.
#[derive(Clone, Debug)]
enum Question {
    /// `identity::check`.
    May(UniqueId, &'static str),
    /// The same at this many seconds, while some grants are active.
    MayAt(UniqueId, &'static str, u64),
    /// `identity::authenticate_key`.
    Authenticates(UniqueId),
    /// Whether an API key authenticates; `None` for the one that precedes the history.
    Verifies(Option<Held>),
    /// Whether the session of an operation is valid, and may do the action if there is one.
    SessionMay(usize, Option<&'static str>),
    /// Whether it is still valid at the last of [`DURING_GRANTS`].
    SessionLasts(usize),
    /// Whether `ann` can use this passkey.
    HasPasskey(UniqueId),
    /// Whether the link with this token opens at this many seconds.
    Opens(Secret<String>, u64),
    /// Whether a password alone completes a user's sign-in.
    SignsInWithoutMfa(UniqueId),
    /// Whether the root user has a password.
    HasRootPassword,
    /// `AssumeRole` by a user, for an hour.
    Assumes(UniqueId, UniqueId),
    /// The same, for two hours.
    AssumesForLong(UniqueId, UniqueId),
    /// `ChangePassword` by a user who knows its password.
    ChangesPassword(UniqueId),
    /// Whether a user's password is this one: the same, were users allowed to change theirs.
    HasPassword(UniqueId, &'static str),
    /// Whether machines with the instance profile `box` are given a role.
    IsHandedOut(UniqueId),
    /// Whether a machine of `instances.rs` gets a session of this role.
    MachineGets(usize, &'static str),
    /// `AssumeRoot` by `chief`, for a task.
    AssumesRoot(&'static str),
    /// `AssumeRoleWithWebIdentity` by whom a provider vouches for.
    Federates(UniqueId),
    /// Whether a JWT stands for this role in a check.
    BearerIsRole(UniqueId),
    /// Whether a JWT for this name stands for this user in a check.
    BearerIsNamed(UniqueId, &'static str),
    /// The same for an external id.
    BearerHasId(UniqueId, &'static str),
    /// Whether a later JWT for `eve` gets the fallback role.
    EveIsStranger,
    /// `AssumeRoleWithSAML` by whom a provider vouches for.
    FederatesBySaml(UniqueId),
    /// Whether a user's credential of this id is active.
    IsActive(String),
    /// Whether a session is given to a user for a code of a device, whose seed this is.
    Proves(UniqueId, &'static str, String),
    /// Whether the session with a second factor that was there before may call IAM.
    IsProven,
    /// `GetWebIdentityToken`.
    IsVouchedFor,
}

/// All questions of a history.
pub(crate) struct Subjects {
    questions: Vec<Question>,
    /// The credential that each operation handed out at its node.
    held: Vec<Option<Held>>,
}

impl Subjects {
    /// Of all users, roles and keys there may be.
    pub(crate) fn of(race: &Race) -> Self {
        let made = race.operations.iter().filter_map(|operation| match &operation.reply {
            Reply::CreateAccessKey(key) => Some(key.id),
            _ => operation.naming.made,
        });
        let ids: Vec<UniqueId> = race.names.keys().copied().chain(made).collect();
        let who = Who::of(race, &ids);
        let mut all = who.questions();
        all.extend(who.questions_about(race));
        let credentials = race.keys.iter().filter(|id| !id.starts_with(SEED));
        let (keys, others): (Vec<&String>, Vec<&String>) =
            credentials.partition(|id| id.starts_with(UniqueIdKind::AccessKey.prefix()));
        let keys = keys.into_iter().map(|id| id.parse().unwrap());
        let keys = keys.chain(of_kind(&ids, UniqueIdKind::AccessKey));
        all.extend(keys.map(Question::Authenticates));
        all.extend(others.into_iter().cloned().map(Question::IsActive));
        all.push(Question::Verifies(None));
        all.extend(about_sign_ins(race, &who.users));
        // Those questions are asked at the history's first second. A credential that expires before
        // its last call gets only `SessionLasts`.
        let last = race.operations.iter().map(|operation| operation.moment).max().unwrap_or(0);
        let last = Timestamp::from_secs(BEGIN_SECS + last);
        let is_live =
            |it: &Operation| it.held.as_ref().and_then(Held::ends).is_none_or(|at| last < at);
        let live = race.operations.iter().enumerate().filter(|(_, operation)| is_live(operation));
        all.extend(live.flat_map(about_credential));
        if race.has_grants() {
            let issued = race.operations.iter().enumerate();
            let issued = issued.filter(|(_, it)| it.held.as_ref().is_some_and(Held::is_derived));
            all.extend(issued.map(|(at, _)| Question::SessionLasts(at)));
        }
        assert!(all.len() <= Bits::BITS as usize, "{} questions", all.len());
        let held = race.operations.iter().map(|operation| operation.held.clone()).collect();
        Self { questions: all, held }
    }

    /// The bits of all questions.
    pub(crate) fn all(&self) -> Bits {
        Bits::MAX.checked_shr(Bits::BITS - self.questions.len() as u32).unwrap_or_default()
    }

    /// Whether a state says yes to the questions of these bits.
    pub(crate) fn answers(&self, world: &World, identity: &Identity, bits: Bits) -> Bits {
        self.answers_for(world, identity, bits, &|at| self.held[at].clone())
    }

    /// The same, where `session` returns the session of an operation.
    pub(crate) fn answers_for(
        &self,
        world: &World,
        identity: &Identity,
        bits: Bits,
        session: &dyn Fn(usize) -> Option<Held>,
    ) -> Bits {
        let asked = self.questions.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
        let (roles, active, free) = (OnceCell::new(), OnceCell::new(), OnceCell::new());
        let known = Known { world, identity, session, roles, active, free };
        asked.map(|(at, question)| Bits::from(ask(&known, question)) << at).sum()
    }

    /// Returns the questions whose text has this word, such as an id.
    pub(super) fn about(&self, word: &str) -> Bits {
        let all = self.questions.iter().enumerate();
        all.map(|(at, it)| Bits::from(format!("{it:?}").contains(word)) << at).sum()
    }

    /// The questions of these bits.
    pub(crate) fn name(&self, bits: Bits) -> String {
        let asked = self.questions.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
        let named: Vec<String> = asked.map(|(_, question)| format!("{question:?}")).collect();
        named.join(", ")
    }
}

/// Returns the questions about the credential that an operation creates.
fn about_credential((at, operation): (usize, &Operation)) -> Vec<Question> {
    let question = match (&operation.held, &operation.reply) {
        (Some(held), _) if held.is_derived() => {
            let actions = [None, Some(ACTIONS[0]), Some(ADMINISTERS)];
            return actions.map(|action| Question::SessionMay(at, action)).into();
        }
        (key @ Some(Held::ApiKey(_)), _) => Question::Verifies(key.clone()),
        (_, Reply::UploadSSHPublicKey(key)) => Question::IsActive(key.metadata.id.clone()),
        (_, Reply::UploadSigningCertificate(new)) => Question::IsActive(new.id.clone()),
        (_, Reply::CreateServiceSpecificCredential(new)) => {
            Question::IsActive(new.credential.id.clone())
        }
        _ => match (&operation.call, operation.naming.made) {
            (Call::Command(Command::RegisterPasskey(_)), Some(id)) => Question::HasPasskey(id),
            (Call::Command(Command::SetRootPassword(_)), _) => Question::HasRootPassword,
            _ => return Vec::new(),
        },
    };
    vec![question]
}

fn about_sign_ins(race: &Race, users: &[UniqueId]) -> impl Iterator<Item = Question> {
    let words = ["MfaRequirement", "UnlockUser", "SignInLink"];
    let is_raced = race.operations.iter().any(|it| words.iter().any(|word| it.text.contains(word)));
    let opens = race.links.iter().map(|link| Question::Opens(link.token.clone(), DURING_GRANTS[0]));
    opens.chain(users.iter().filter(move |_| is_raced).copied().map(Question::SignsInWithoutMfa))
}

fn of_kind(ids: &[UniqueId], kind: UniqueIdKind) -> impl Iterator<Item = UniqueId> {
    ids.iter().copied().filter(move |id| id.kind() == Some(kind))
}

impl Race {
    fn has_grants(&self) -> bool {
        let imports_one = |it: &Operation| match &it.call {
            Call::Command(Command::ImportEntity(it)) => !it.entity.granted_groups.is_empty(),
            _ => false,
        };
        timed::next_ending(&self.before, Timestamp::from_ms(0)).is_some()
            || self.operations.iter().any(imports_one)
            || self
                .operations
                .iter()
                .any(|it| matches!(it.reply, Reply::Grant(_) | Reply::AccessRequest(_)))
    }
}

/// Who there may be.
struct Who {
    /// Without administrators.
    users: Vec<UniqueId>,
    administrators: Vec<UniqueId>,
    roles: Vec<UniqueId>,
}

impl Who {
    fn of(race: &Race, ids: &[UniqueId]) -> Self {
        let administers = |id: &UniqueId| {
            race.names.get(id).is_some_and(|name| ADMINISTRATORS.contains(&name.as_str()))
        };
        let (administrators, users) = of_kind(ids, UniqueIdKind::User).partition(administers);
        Self { users, administrators, roles: of_kind(ids, UniqueIdKind::Role).collect() }
    }

    /// A question about each user and each role.
    fn each(&self, ask: fn(UniqueId, UniqueId) -> Question) -> impl Iterator<Item = Question> {
        let of = move |user: &UniqueId| {
            let user = *user;
            self.roles.iter().map(move |role| ask(user, *role))
        };
        self.users.iter().flat_map(of)
    }

    /// What any operation can be about.
    fn questions(&self) -> Vec<Question> {
        let Self { users, administrators, roles } = self;
        let mut all = vec![Question::IsProven, Question::IsVouchedFor];
        all.extend(roles.iter().copied().map(Question::Federates));
        all.extend(roles.iter().copied().map(Question::FederatesBySaml));
        for id in users.iter().chain(roles) {
            all.extend(ACTIONS.map(|action| Question::May(*id, action)));
        }
        all.extend(administrators.iter().map(|id| Question::May(*id, ADMINISTERS)));
        all.extend(self.each(Question::Assumes));
        all
    }

    /// What some operations alone are about. Without them every order has the same answer.
    fn questions_about(&self, race: &Race) -> Vec<Question> {
        let Self { users, administrators, roles } = self;
        let races = |words: &[&str]| {
            let is = |text: &str| words.iter().any(|word| text.contains(word));
            race.operations.iter().any(|operation| is(&operation.text))
        };
        let mut all = Vec::new();
        for secs in DURING_GRANTS.into_iter().filter(|_| race.has_grants()) {
            for id in users.iter().chain(roles) {
                all.extend(ACTIONS[..2].iter().map(|action| Question::MayAt(*id, action, secs)));
            }
        }
        if races(&["MFADevice", "GetSessionTokenWith"]) {
            let seeds = race.keys.iter().filter(|id| id.starts_with(SEED));
            for (device, seed) in ["fob", "phone"].into_iter().zip(seeds) {
                let owners = users.iter().chain(administrators);
                all.extend(owners.map(|user| Question::Proves(*user, device, seed.clone())));
            }
        }
        if races(&["LoginProfile", "Password", "SignInLink"]) {
            for user in users {
                all.push(Question::ChangesPassword(*user));
                all.extend(PASSWORDS.iter().map(|password| Question::HasPassword(*user, password)));
            }
        }
        if races(&["UpdateRole ", " secs:"]) {
            all.extend(self.each(Question::AssumesForLong));
        }
        if races(&["OpenIDConnect", "RevokeRoleSessions", "UpdateAssumeRolePolicy web"]) {
            let web = |id: &&UniqueId| race.names.get(*id).is_some_and(|name| name == "web");
            all.extend(roles.iter().filter(web).copied().map(Question::BearerIsRole));
        }
        if races(&["OpenIDConnect", "User bob", "UpdateUser", "ScimCreateUser"]) {
            all.extend(users.iter().map(|user| Question::BearerIsNamed(*user, "bob")));
        }
        if races(&[" id:", " title:", " zo"]) {
            for user in users {
                all.extend(["x", "y"].map(|id| Question::BearerHasId(*user, id)));
                all.extend(["zoë", "zoË"].map(|name| Question::BearerIsNamed(*user, name)));
            }
        }
        if races(&["#eve"]) {
            all.push(Question::EveIsStranger);
        }
        if races(&["InstanceProfile"]) {
            all.extend(roles.iter().copied().map(Question::IsHandedOut));
        }
        if race.names.values().any(|name| name == instances::PROFILE) {
            for machine in 0..instances::MACHINES {
                all.extend(["ops", "dev"].map(|role| Question::MachineGets(machine, role)));
            }
        }
        if races(&["OrganizationsRoot", " chief "]) {
            all.extend(TASKS.map(Question::AssumesRoot));
        }
        all
    }
}

/// A state, and what several questions need to know of it.
struct Known<'a> {
    world: &'a World,
    identity: &'a Identity,
    session: &'a dyn Fn(usize) -> Option<Held>,
    /// What each role is called.
    roles: OnceCell<BTreeMap<UniqueId, &'static str>>,
    /// The ids of users' active credentials.
    active: OnceCell<BTreeSet<String>>,
    /// The state, were users allowed to change their passwords.
    free: OnceCell<Identity>,
}

impl Known<'_> {
    /// What a role is called.
    fn name_of(&self, role: UniqueId) -> Option<&'static str> {
        let Self { world, identity, .. } = self;
        let named = |name: &&'static str| Some((world.find(identity, "Role", name)?, *name));
        let roles = self.roles.get_or_init(|| ROLES.iter().rev().filter_map(named).collect());
        roles.get(&role).copied()
    }
}

fn ask(known: &Known<'_>, question: &Question) -> bool {
    let &Known { world, identity, .. } = known;
    match question {
        Question::May(principal, action) => may(known, *principal, action, 100_000_000),
        Question::MayAt(principal, action, secs) => may(known, *principal, action, *secs),
        Question::SessionLasts(at) => {
            let then = Timestamp::from_secs(BEGIN_SECS + DURING_GRANTS[1]);
            (known.session)(*at).is_some_and(|held| held.lasts(world, identity, then))
        }
        Question::Authenticates(key) => {
            authenticate_key(identity, &world.keys, key.as_str()).is_some()
        }
        Question::Verifies(key) => {
            key.as_ref().or(world.api_key.as_ref()).unwrap().works(world, identity, None)
        }
        Question::SessionMay(at, action) => {
            (known.session)(*at).is_some_and(|held| held.works(world, identity, *action))
        }
        Question::HasPasskey(id) => {
            passkey::usable(identity, &world.tabs[0].caller).iter().any(|key| key.device == *id)
        }
        Question::Opens(token, secs) => world.opens(identity, token.expose(), *secs),
        Question::SignsInWithoutMfa(user) => world.signs_in_without_mfa(identity, *user),
        Question::HasRootPassword => has_password(identity, world.root.account),
        Question::Assumes(user, role) => assumes(known, *user, *role, 3_600),
        Question::AssumesForLong(user, role) => assumes(known, *user, *role, 7_200),
        Question::ChangesPassword(user) => {
            PASSWORDS.iter().any(|password| changes_password(world, identity, *user, password))
        }
        Question::HasPassword(user, password) => {
            let free = known.free.get_or_init(|| world.set_users_free(identity));
            changes_password(world, free, *user, password)
        }
        Question::MachineGets(machine, role) => {
            world.role_of(identity, *machine).is_some_and(|given| given == *role)
        }
        Question::IsHandedOut(role) => is_handed_out(world, identity, *role),
        Question::AssumesRoot(task) => {
            let asked = parse("AssumeRoot", &[ACCOUNT, task], &[]);
            let Call::Query(assume) = asked else { panic!("a query") };
            world.permits(identity, &world.caller("chief!").0, &assume)
        }
        Question::Federates(role) => {
            known.name_of(*role).is_some_and(|name| world.federates(identity, name))
        }
        Question::BearerIsRole(role) => {
            world.bearer(identity, &Mapping::Role("web".parse().unwrap()), "bob") == Some(*role)
        }
        Question::BearerIsNamed(user, name) => {
            world.bearer(identity, &Mapping::UserName("name".to_owned()), name) == Some(*user)
        }
        Question::BearerHasId(user, id) => {
            world.bearer(identity, &Mapping::ExternalId("name".to_owned()), id) == Some(*user)
        }
        Question::EveIsStranger => is_stranger(known, "eve"),
        Question::FederatesBySaml(role) => {
            known.name_of(*role).is_some_and(|name| world.federates_by_saml(identity, name))
        }
        Question::IsActive(id) => {
            known.active.get_or_init(|| active_credentials(world, identity)).contains(id)
        }
        Question::Proves(user, device, seed) => proves(world, identity, *user, device, seed),
        Question::IsProven => {
            let Call::Query(list) = parse("ListUsers", &[], &[]) else { panic!("a query") };
            world.ask(identity, &world.proven, &list).is_ok()
        }
        Question::IsVouchedFor => issues_identity_tokens(known),
    }
}

fn is_stranger(Known { world, identity, .. }: &Known<'_>, name: &str) -> bool {
    let (mapping, later) = (Mapping::UserName("name".to_owned()), BEGIN_SECS + 1_000);
    matches!(world.bearer_since(identity, &mapping, name, later), Err(Error::NoSuchEntity { .. }))
}

fn issues_identity_tokens(Known { world, identity, .. }: &Known<'_>) -> bool {
    let asked = parse("GetWebIdentityToken", &["api", "ES384"], &[]);
    let Call::Query(token) = asked else { panic!("a query") };
    world.ask(identity, &world.root, &token).is_ok()
}

fn may(
    &Known { world, identity, .. }: &Known<'_>,
    principal: UniqueId,
    action: &str,
    secs: u64,
) -> bool {
    let request = CheckRequest {
        principal: principal.to_string(),
        action: action.to_owned(),
        resource: match action {
            ADMINISTERS => format!("arn:aws:iam::{ACCOUNT}:user/bob"),
            _ => "arn:aws:s3:::bucket/object".to_owned(),
        },
        context: Vec::new(),
    };
    let now = Timestamp::from_secs(BEGIN_SECS + secs);
    check(identity, &world.accounts, now, &request).is_ok_and(|decision| decision.is_allowed())
}

/// The ids of the active credentials that users have, by any name.
fn active_credentials(world: &World, identity: &Identity) -> BTreeSet<String> {
    let page = Page::default;
    let mut all = BTreeSet::new();
    for user in USERS {
        let user: Option<UserName> = Some(user.parse().unwrap());
        let ssh = ListSshPublicKeys { user: user.clone(), page: page() };
        let certificates = ListSigningCertificates { user: user.clone(), page: page() };
        let owners = Owners::One(user);
        let credentials = ListServiceCredentials { owners, service: None, page: page() };
        let asked = [
            Query::ListSSHPublicKeys(ssh),
            Query::ListSigningCertificates(certificates),
            Query::ListServiceSpecificCredentials(credentials),
        ];
        for asked in asked {
            match world.ask(identity, &world.root, &asked) {
                Ok(Reply::ListSSHPublicKeys(keys)) => {
                    let active = keys.items.into_iter().filter(|key| key.status == Status::Active);
                    all.extend(active.map(|key| key.id));
                }
                Ok(Reply::ListServiceSpecificCredentials(credentials)) => {
                    let active = ServiceCredentialStatus::Set(Status::Active);
                    let active = credentials.items.into_iter().filter(|one| one.status == active);
                    all.extend(active.map(|one| one.id));
                }
                Ok(Reply::ListSigningCertificates(certificates)) => {
                    let all_of = certificates.items.into_iter();
                    let active = all_of.filter(|one| one.status == Status::Active);
                    all.extend(active.map(|one| one.id));
                }
                _ => {}
            }
        }
    }
    all
}

/// Whether a user that shows a password can set another.
fn changes_password(world: &World, identity: &Identity, user: UniqueId, password: &str) -> bool {
    let change = ["ChangePassword", password, PASSWORDS[0]].map(str::to_owned);
    let caller = as_principal(world, Principal::User(user));
    world.execute(identity, (&caller, &change), 0).is_ok()
}

/// Whether machines with the instance profile `box` are given a role that can act, by who heeds the
/// conflict inbox: what is contested is shown as well.
fn is_handed_out(world: &World, identity: &Identity, role: UniqueId) -> bool {
    let Call::Query(get) = parse("GetInstanceProfile", &["box"], &[]) else { panic!("a query") };
    let account = world.root.account;
    let Ok(Reply::GetInstanceProfile(profile)) = world.ask(identity, &root(account), &get) else {
        return false;
    };
    let Call::Query(list) = parse("ListUsers", &[], &[]) else { panic!("a query") };
    let is_dead = || {
        let refused = world.ask(identity, &as_principal(world, Principal::Role(role)), &list);
        refused == Err(Error::InvalidClientTokenId)
    };
    if !matches!(profile.roles.as_slice(), [only] if only.id == role) || is_dead() {
        return false;
    }
    let open = identity.conflicts(account, &Page::default()).items;
    !open.iter().any(|conflict| {
        let is_rival = conflict.kind == ConflictKind::Rivals;
        conflict.entity.id == profile.id
            || is_rival && conflict.entity.id.kind() == Some(UniqueIdKind::InstanceProfile)
    })
}

/// A principal whose credential is beyond doubt.
fn as_principal(world: &World, principal: Principal) -> Caller {
    let (account, credential) = (world.root.account, Credential::Node(0));
    Caller { account, principal, credential, session: None }
}

fn assume_role(role: &str, secs: i64) -> sts::AssumeRole {
    sts::AssumeRole {
        role_arn: Arn::iam(ACCOUNT, format_args!("role/{role}")),
        session_name: "sess".parse().unwrap(),
        duration: Some(sts::Duration::new(secs).unwrap()),
        policy: None,
        policy_arns: Vec::new(),
        tags: SessionTags::default(),
        external_id: None,
        source_identity: None,
        token_bytes_min: 0,
    }
}

/// Whether a user is given a session for a code that was not used yet, however far the device's
/// clock is off.
fn proves(
    world: &World,
    identity: &Identity,
    user: UniqueId,
    device: &'static str,
    seed: &str,
) -> bool {
    const LATER: u64 = 3_000;
    let caller = as_principal(world, Principal::User(user));
    let now = (BEGIN_SECS + LATER) / 30;
    let refusal = |step: u64| {
        let serial = SerialNumber(format!("arn:aws:iam::{ACCOUNT}:mfa/{device}"));
        let call = assume_role("none", 3_600);
        let command = Command::AssumeRole(WithCode { call, serial, code: code(seed, step) });
        world.refusal(identity, &caller, &command, LATER)
    };
    // Of a device that is not the user's every code is refused before it is looked at.
    let looks = matches!(refusal(0), Error::Mfa(MfaRefusal::Code));
    looks && (now - 12..now + 12).any(|step| !matches!(refusal(step), Error::Mfa(MfaRefusal::Code)))
}

/// Whether a user may assume a role for so long.
fn assumes(known: &Known<'_>, user: UniqueId, role: UniqueId, secs: i64) -> bool {
    let &Known { world, identity, .. } = known;
    let caller = as_principal(world, Principal::User(user));
    known.name_of(role).is_some_and(|name| {
        world.permits(identity, &caller, &Query::AssumeRole(assume_role(name, secs)))
    })
}
