//! What all histories share, and how a call is carried out.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Barrier, Dot, Hlc, NodeId};
use identity::{
    AccountInfo, Accounts, Caller, Command, Ctx, EntityType, Identity, Issue, KeyRing, MfaRefusal,
    Organization, Outcome, Password, Query, Reply, RequestContext, authenticate_key,
    console::{login, session},
    credentials::api_key::PresentedKey,
    execute,
    iam::{role_template::TemplateRefusal, service_linked_role::LinkedRoleFault},
    open_session, query,
    sts::{
        federation::Unsigned,
        saml_assertion::{self, Assertion, VerifiedAssertion, provider_keys},
        web_identity,
        web_identity::bearer::{Bearer, Mapping, Presentation},
    },
};
use model::{AccountId, Credential, Entropy, Timestamp, UniqueId};
use wire::transaction::{Meta, Transaction};

use super::{
    answers::ROLES,
    held::Held,
    instances,
    plan::GUARD_RAILS,
    sessions::id_token,
    words::{Names, Naming, Word},
};
use crate::{
    console::{LIMITS, password},
    history::{ACCOUNT, BEGIN_SECS, made_key, root},
    parse::{Call, parse},
    saml_assertions, web_identity as tokens,
};

/// Where what is there before was made, and where all is done in one order.
pub(crate) const BEFORE: NodeId = NodeId(9);

/// The number of the barrier by which [`BASE`] is stable. What a plan sets up is not.
pub(crate) const BASE_BARRIER: u64 = 1;

pub(crate) const BASE: &[&str] = &[
    "CreateUser bob",
    "CreateUser ann",
    "CreateGroup g",
    "CreateGroup h",
    "CreateRole ops trusts:bob",
    "CreatePolicy P allow:s3:*",
    "CreatePolicy D deny:s3:Put*",
    "CreateAccessKey ann",
    "CreateUser adm",
    "CreateAccessKey adm",
    "PutUserPolicy adm admin allow:iam:*",
    "CreateUser sub",
    "CreateAccessKey sub",
    "CreateGroup admins",
    "CreatePolicy A allow:iam:*",
    "AttachGroupPolicy admins A",
    "AddUserToGroup admins sub",
    "UploadSSHPublicKey ann ssh-1.pub",
    "UploadSigningCertificate ann certificate-1.pem",
    "CreateServiceSpecificCredential ann codecommit",
    "CreateUser fac",
    "CreateAccessKey fac",
    "PutUserPolicy fac admin allow:iam:*",
    "CreateVirtualMFADevice fob",
    "CreateVirtualMFADevice phone",
    "EnableMFADevice fac fob key8@-3 key8@-2",
    "CreateOpenIDConnectProvider idp web thumb:1",
    "CreateRole web federates:idp",
    "boss!CreateGuardRail rail deny:s3:Put*",
    "CreateSAMLProvider idp metadata-1.xml key:certificate-1.key",
    "CreateUser lim",
    "CreateAccessKey lim",
    "PutUserPolicy lim admin allowteam:iam:*",
    "PutUserPolicy lim tags allowon:iam:*",
    "boss!CreateUser chief",
    "boss!CreateAccessKey chief",
    "boss!PutUserPolicy chief all allow:*",
    "boss!EnableOrganizationsRootCredentialsManagement -",
    "UpdateAccountPasswordPolicy 8 change",
    "CreateLoginProfile ann Correct1horse",
    "CreateInstanceProfile box team=x",
    "CreateRole duty trusts:adm",
    "PutRolePolicy duty all allow:iam:*",
    "PutRolePolicy web all allow:iam:*",
    "PutUserPolicy adm far allow:sts:*",
    "boss!CreateRole steward trusts:adm",
    "boss!PutRolePolicy steward all allow:*",
    "boss!CreateGuardRail fence deny:sts:*",
    "CreateServiceSpecificCredential adm writ",
];

/// Who can call, and the number of its access key among all that was made. `chief` is of the
/// account that manages the organization.
const SIGNERS: &[(&str, usize)] = &[("ann", 1), ("adm", 2), ("sub", 3), ("lim", 12), ("chief", 13)];

/// The account that manages the organization of the others.
const MANAGEMENT: &str = "999999999999";

/// What gives the user `fac` its session, which has its second factor of `fob`.
const PROOF: &str = "GetSessionTokenWith fob key8@-1";

/// Who calls as a role, and how they come by its session: `adm`, or whom the provider `idp` vouches
/// for. `steward` is of the account that manages the organization.
const ACTING: [(&str, Option<&str>); 3] = [
    ("duty", Some("arn:aws:iam::123456789012:role/duty")),
    ("steward", Some("arn:aws:iam::999999999999:role/steward")),
    ("web", None),
];

/// What an operation would do.
pub(crate) struct Attempt {
    pub(crate) call: Call,
    pub(crate) writes: Vec<crdt::Write>,
    pub(crate) reply: Reply,
    /// The credential in the reply.
    pub(crate) held: Option<Held>,
    /// The transaction's action if it is a missed removal, and otherwise empty.
    pub(crate) action: String,
}

/// What all histories share.
pub(crate) struct World {
    pub(crate) base: Identity,
    pub(crate) names: Names,
    pub(crate) root: Caller,
    pub(crate) accounts: Accounts,
    pub(crate) keys: KeyRing,
    request: RequestContext,
    pub(crate) made_keys: Vec<String>,
    /// For each of those, its call in [`BASE`].
    pub(super) key_makers: Vec<&'static str>,
    /// The API key of `adm`, which calls as `api`.
    pub(crate) api_key: Option<Held>,
    /// The user `fac`, in a session with a second factor.
    pub(crate) proven: Caller,
    /// The sessions of [`ACTING`]. Each of their calls stands for assuming the role, and then
    /// calling.
    acting: Vec<Caller>,
    /// Two console sessions of `ann`, which call as `tab0` and `tab1`.
    pub(super) tabs: Vec<session::SignedIn>,
    /// The sessions of instances, which call as `vm0` to `vm5`.
    pub(super) machines: Vec<Caller>,
    /// What the SAML provider `idp` says of somebody, signed with its first key.
    pub(super) assertion: VerifiedAssertion,
    /// A history ends after so many operations. Eight have at most a few hundred orders.
    pub(super) operations_max: usize,
    /// By owner: passwords as calls bring them, and with their hashes.
    hashed: RefCell<BTreeMap<UniqueId, Vec<(Password, Password)>>>,
}

impl World {
    pub(crate) fn new() -> Self {
        let account: AccountId = ACCOUNT.parse().unwrap();
        let management: AccountId = MANAGEMENT.parse().unwrap();
        let info = AccountInfo { created: Timestamp::from_secs(1_000_000_000), alias: None };
        let mut world = Self {
            base: Identity::default(),
            names: Names::new(),
            // Unlike a node's, its calls can be refused: guard rails bind it.
            root: Caller { credential: Credential::Certificate(String::new()), ..root(account) },
            accounts: Accounts([account, management].map(|id| (id, info.clone())).into()),
            keys: KeyRing::new(vec![(1, [9; 32])], 1),
            request: RequestContext::default(),
            made_keys: Vec::new(),
            key_makers: Vec::new(),
            api_key: None,
            proven: root(account),
            acting: Vec::new(),
            tabs: Vec::new(),
            machines: Vec::new(),
            assertion: VerifiedAssertion {
                assertion: assertion(),
                key: Vec::new(),
                encrypted: false,
            },
            operations_max: 8,
            hashed: RefCell::default(),
        };
        let (mut base, mut names) = (Identity::default(), Names::new());
        let accounts = BTreeSet::from([account, management]);
        let organization = Organization::new("one", management, accounts);
        assert!(GUARD_RAILS.iter().any(|call| call.ends_with(organization.root_id())));
        base.set_organization(Some(organization));
        for (at, call) in BASE.iter().enumerate() {
            let (caller, call) = world.caller(call);
            let words = world.words(&base, call);
            let reply = world.serial(&mut base, &mut names, (&caller, &words), at as u64).unwrap();
            world.made_keys.extend(made_key(&reply));
            world.key_makers.extend(made_key(&reply).map(|_| BASE[at]));
            if let Reply::CreateServiceSpecificCredential(new) = &reply {
                world.api_key = PresentedKey::parse(new.secret.expose()).map(Held::ApiKey);
            }
        }
        world.proven = world.prove(&mut base, &mut names);
        let keys = provider_keys(&base, &world.accounts, &saml_assertions::call("web"));
        world.assertion.key = keys.unwrap().signing.swap_remove(0);
        let all = base.state().vector().clone();
        base.collect(&Barrier { number: BASE_BARRIER, stable: all.clone(), cut: all }).unwrap();
        (world.base, world.names) = (base, names);
        let acting = (0..ACTING.len()).map(|at| world.act(&world.base, at).unwrap());
        world.acting = acting.collect();
        world.tabs = vec![world.sign_in(0), world.sign_in(1)];
        world
    }

    fn sign_in(&self, moment: u64) -> session::SignedIn {
        let (node, entropy) = (root(self.root.account), entropy(moment));
        let ctx = self.ctx(&node, moment, &entropy);
        let ann = self.find(&self.base, "User", "ann");
        let proof = login::Proof::Password(ann, self.hashed(ann.unwrap(), "Correct1horse"));
        let command = Command::ConsoleLogin(login::Login { proof, limits: LIMITS });
        let Ok(Outcome::Write { reply, .. }) = execute(&self.base, &ctx, &command) else {
            panic!("refused")
        };
        let Reply::ConsoleLogin(login::Attempt::SignedIn(cookie)) = reply else {
            panic!("{reply:?}")
        };
        let sealing = (ctx.now, &entropy, &self.keys);
        session::open(&self.base, sealing, &LIMITS, cookie.expose()).unwrap()
    }

    fn prove(&self, base: &mut Identity, names: &mut Names) -> Caller {
        let (words, moment) = (self.words(base, PROOF), BASE.len() as u64);
        let fac = self.signer(base, 7);
        let Ok(Reply::GetSessionToken(made)) = self.serial(base, names, (&fac, &words), moment)
        else {
            panic!("a session")
        };
        let (token, key) = (made.session_token.expose(), made.access_key_id.to_string());
        open_session(base, &self.keys, token, &key, Timestamp::from_secs(BEGIN_SECS)).unwrap().0
    }

    /// Has one of [`ACTING`] come by its session.
    fn act(&self, identity: &Identity, at: usize) -> Result<Caller, identity::Error> {
        let made = match ACTING[at] {
            (_, Some(arn)) => {
                let Call::Query(query) = parse("AssumeRole", &[arn], &[]) else { panic!("{arn}") };
                match self.ask(identity, &self.signer(&self.base, 2), &query)? {
                    Reply::AssumeRole(made) => made.credentials,
                    other => panic!("{other:?}"),
                }
            }
            (role, None) => self.vouch(identity, role)?.role.credentials,
        };
        let (token, key) = (made.session_token.expose(), made.access_key_id.to_string());
        let now = Timestamp::from_secs(BEGIN_SECS);
        // The session's time precedes any disabling of `adm`, which therefore ends it.
        let opened = open_session(identity, &self.keys, token, &key, now);
        opened.map(|(caller, _)| caller).map_err(|_| identity::Error::InvalidClientTokenId)
    }

    pub(crate) fn ask(
        &self,
        identity: &Identity,
        caller: &Caller,
        asked: &Query,
    ) -> Result<Reply, identity::Error> {
        query(identity, &self.ctx(caller, 0, &entropy(0)), asked)
    }

    /// Whether a caller is given a session. Without keys a refusal is as plain, but none of its
    /// reasons are sealed, which takes longer than to find them.
    pub(crate) fn permits(&self, identity: &Identity, caller: &Caller, asked: &Query) -> bool {
        let (entropy, keys) = (entropy(0), KeyRing::default());
        let ctx = Ctx { keys: &keys, ..self.ctx(caller, 0, &entropy) };
        let refused = query(identity, &ctx, asked);
        !matches!(refused, Err(identity::Error::AccessDenied { .. }))
            && self.ask(identity, caller, asked).is_ok()
    }

    /// Why a command is refused that cannot be carried out.
    pub(crate) fn refusal(
        &self,
        identity: &Identity,
        caller: &Caller,
        command: &Command,
        moment: u64,
    ) -> identity::Error {
        let refused = execute(identity, &self.ctx(caller, moment, &entropy(moment)), command);
        refused.expect_err("it cannot")
    }

    /// Whether a token of `idp` for the client `web` gives a session of a role.
    pub(crate) fn federates(&self, identity: &Identity, role: &str) -> bool {
        self.vouch(identity, role).is_ok()
    }

    /// Returns the principal that a JWT of `idp` with this claim `name` stands for.
    pub(crate) fn bearer(
        &self,
        identity: &Identity,
        mapping: &Mapping,
        name: &str,
    ) -> Option<UniqueId> {
        self.bearer_since(identity, mapping, name, 1).ok()
    }

    /// The same for a token with this `iat`.
    pub(super) fn bearer_since(
        &self,
        identity: &Identity,
        mapping: &Mapping,
        name: &str,
        issued_secs: u64,
    ) -> Result<UniqueId, identity::Error> {
        let claims =
            r#"{"iss":"https://idp","sub":"s","name":"bob","aud":"web","exp":1800000000,"iat":@}"#;
        let claims = claims.replace('@', &issued_secs.to_string()).replace("bob", name);
        let claims = web_identity::TokenClaims::parse(claims.as_bytes()).unwrap();
        let presentation = Presentation {
            token: &web_identity::VerifiedToken { claims, ..id_token() },
            account: self.root.account,
            audience: "web",
            mapping,
            request: &self.request,
            now: Timestamp::from_secs(BEGIN_SECS.max(issued_secs)),
        };
        let bearer = Bearer::new(identity, &self.accounts, presentation)?;
        Ok(bearer.caller.caller().unique_id())
    }

    fn vouch(
        &self,
        identity: &Identity,
        role: &str,
    ) -> Result<web_identity::WebIdentitySession, identity::Error> {
        let entropy = entropy(0);
        let unsigned = self.unsigned(&entropy);
        web_identity::assume(identity, &unsigned, &tokens::call(role), &id_token())
    }

    /// Whether an assertion of `idp` gives a session of a role.
    pub(crate) fn federates_by_saml(&self, identity: &Identity, role: &str) -> bool {
        let (entropy, call) = (entropy(0), saml_assertions::call(role));
        let unsigned = self.unsigned(&entropy);
        saml_assertion::assume(identity, &unsigned, &call, &self.assertion, None).is_ok()
    }

    pub(super) fn unsigned<'a>(&'a self, entropy: &'a Entropy) -> Unsigned<'a> {
        let Self { request, keys, accounts, .. } = self;
        Unsigned { now: Timestamp::from_secs(BEGIN_SECS), entropy, request, keys, accounts }
    }

    pub(super) fn ctx<'a>(
        &'a self,
        caller: &'a Caller,
        moment: u64,
        entropy: &'a Entropy,
    ) -> Ctx<'a> {
        let now = Timestamp::from_secs(BEGIN_SECS + moment);
        let Self { request, keys, accounts, .. } = self;
        Ctx { now, entropy, caller, request, keys, accounts }
    }

    /// Who makes a call, and the call.
    pub(crate) fn caller<'a>(&self, call: &'a str) -> (Caller, &'a str) {
        // A call that brings a code is its device's user's, whoever calls else.
        let Some((name, call)) = call.rsplit_once('!') else { return (self.root.clone(), call) };
        let name = name.rsplit('!').next().unwrap_or(name);
        if name == "root" {
            return (self.root.clone(), call);
        }
        if name == "api" {
            return (self.api_key.as_ref().unwrap().caller(self, &self.base).unwrap(), call);
        }
        if name == "node" {
            return (root(self.root.account), call);
        }
        if name == "boss" {
            return (root(MANAGEMENT.parse().unwrap()), call);
        }
        if let Some(number) = name.strip_prefix("tab") {
            return (self.tabs[number.parse::<usize>().unwrap()].caller.clone(), call);
        }
        if let Some(number) = name.strip_prefix("vm") {
            return (self.machines[number.parse::<usize>().unwrap()].clone(), call);
        }
        if name == "fac" {
            return (self.proven.clone(), call);
        }
        if let Some(at) = ACTING.iter().position(|(acting, _)| *acting == name) {
            return (self.acting[at].clone(), call);
        }
        let (_, key) = SIGNERS.iter().find(|(signer, _)| *signer == name).unwrap();
        (self.signer(&self.base, *key), call)
    }

    /// Who signs with an access key that was made.
    fn signer(&self, identity: &Identity, key: usize) -> Caller {
        authenticate_key(identity, &self.keys, &self.made_keys[key - 1]).unwrap().0
    }

    fn call(
        &self,
        identity: &Identity,
        words: &[String],
        moment: u64,
    ) -> Result<Call, identity::Error> {
        let texts: Vec<&str> = words.iter().map(String::as_str).collect();
        let (action, arguments) = (texts[0], &texts[1..]);
        if let Some(action) = action.strip_prefix("Scim") {
            return self.directory_command(identity, action, arguments).map(Call::Command);
        }
        if action.starts_with("Import") || action.starts_with("Hold") {
            return self.import_command(identity, action, arguments).map(Call::Command);
        }
        if let Some(command) = self.session_command(identity, (action, arguments), moment) {
            return command.map(Call::Command);
        }
        if action == "Undelete" {
            return super::undelete::command(arguments).map(Call::Command);
        }
        if action.starts_with("Expire") {
            let now = Timestamp::from_secs(BEGIN_SECS + moment);
            return crate::grants::expiry(identity, now, (action, arguments)).map(Call::Command);
        }
        let words: Vec<String> = arguments.iter().map(|it| self.expand(identity, it)).collect();
        let texts: Vec<&str> = words.iter().map(String::as_str).collect();
        Ok(match parse(action, &texts, &self.made_keys) {
            Call::Query(query) if query.issues() => {
                Call::Command(Command::Issue(Box::new(Issue::Signed(Box::new(query)))))
            }
            other => other,
        })
    }

    pub(crate) fn execute(
        &self,
        identity: &Identity,
        (caller, words): (&Caller, &[String]),
        moment: u64,
    ) -> Result<Attempt, identity::Error> {
        if let Some(at) = self.acting.iter().position(|acting| acting == caller) {
            self.act(identity, at)?;
        }
        self.check_machine(identity, caller)?;
        let (mut call, entropy) = match instances::command(words) {
            Some((command, entropy)) => (Call::Command(command), entropy),
            None => (self.call(identity, words, moment)?, entropy(moment)),
        };
        let ctx = self.ctx(caller, moment, &entropy);
        let mut action = String::new();
        let done = match &mut call {
            Call::Command(command) => {
                self.hash_passwords(identity, &ctx, command);
                // A removal that finds nothing takes place, although its reply is an error.
                crate::cached_calls::compared(|| execute(identity, &ctx, command)).or_else(
                    |error| {
                        let writes = identity::missed_removal(identity, &ctx, command, &error);
                        // A removal by id counts even if the node stores nothing for it.
                        let has_id = words.get(1).is_some_and(|id| id.len() >= 16);
                        let missed = !writes.is_empty()
                            || has_id && command.is_removal() && error.is_not_found();
                        action = command.missed_action();
                        missed.then_some(Outcome::Write { writes, reply: Reply::Done }).ok_or(error)
                    },
                )
            }
            Call::Query(asked) => query(identity, &ctx, asked)
                .map(|reply| Outcome::Write { writes: Vec::new(), reply }),
        };
        let taken = |name| identity::Error::EntityAlreadyExists { noun: EntityType::Role, name };
        let done = done.map_err(|error| match error {
            identity::Error::RoleTemplate(
                TemplateRefusal::OtherRole { name }
                | TemplateRefusal::OtherValues { name }
                | TemplateRefusal::Modified { name },
            )
            | identity::Error::LinkedRole(LinkedRoleFault::NameTaken { name }) => taken(name),
            other => other,
        });
        match done? {
            // A role that is given back is as one whose name is taken: nothing is made.
            Outcome::Write { writes, reply: Reply::AcquireRole(role) } if writes.is_empty() => {
                Err(taken(role.name.to_string()))
            }
            Outcome::Write { writes, reply: Reply::Undelete(step) } if writes.is_empty() => {
                Err(super::undelete::refusal(&step))
            }
            // A successful call that writes nothing only reads.
            Outcome::Write { writes, reply: Reply::ImportEntity(_) | Reply::Done }
                if writes.is_empty() && action.is_empty() =>
            {
                Err(identity::Error::NoSuchEntity { noun: EntityType::User, name: String::new() })
            }
            Outcome::Write { reply: Reply::ConsoleLogin(attempt), .. }
                if !matches!(attempt, login::Attempt::SignedIn(_))
                    && words[0] != "FailSignInUser" =>
            {
                Err(match attempt {
                    login::Attempt::NeedsSecondFactor(_) => identity::Error::Mfa(MfaRefusal::Code),
                    _ => identity::Error::WrongPassword,
                })
            }
            Outcome::Write { writes, reply } => {
                Ok(Attempt { held: Held::of(&call, &reply), call, writes, reply, action })
            }
            Outcome::Control { change, .. } => panic!("{change:?} is the control plane's"),
        }
    }

    /// A password's hash takes longer to compute than all else, so that each is computed once.
    fn hash_passwords(&self, identity: &Identity, ctx: &Ctx<'_>, command: &mut Command) {
        let Some(owner) = command.password_owner(identity, ctx) else { return };
        for password in command.passwords() {
            *password = self.with_hash(owner, password);
        }
    }

    pub(super) fn hashed(&self, owner: UniqueId, text: &str) -> Password {
        self.with_hash(owner, &password(text))
    }

    fn with_hash(&self, owner: UniqueId, password: &Password) -> Password {
        let mut hashed = self.hashed.borrow_mut();
        let hashed = hashed.entry(owner).or_default();
        let known = hashed.iter().find(|(plain, _)| plain == password);
        known.map(|(_, with_hash)| with_hash.clone()).unwrap_or_else(|| {
            let mut with_hash = password.clone();
            with_hash.hash_ahead(owner);
            hashed.push((password.clone(), with_hash.clone()));
            with_hash
        })
    }

    pub(crate) fn transaction(
        &self,
        identity: &Identity,
        origin: NodeId,
        caller: &Caller,
        writes: Vec<crdt::Write>,
    ) -> Arc<Transaction> {
        self.transaction_of(identity, origin, (caller, ""), writes)
    }

    pub(crate) fn transaction_of(
        &self,
        identity: &Identity,
        origin: NodeId,
        (caller, action): (&Caller, &str),
        writes: Vec<crdt::Write>,
    ) -> Arc<Transaction> {
        let deps = identity.state().vector().clone();
        let dot = Dot::new(origin, deps.get(&origin) + 1);
        // The clock counts the calls seen. Re-encryptions have higher origins and do not move it.
        let calls = deps.iter().filter(|dot| *dot.actor <= BEFORE);
        let hlc = Hlc::from_bits(calls.map(|dot| dot.counter).sum());
        let meta = Meta::new(hlc, caller.author(), action);
        Arc::new(Transaction { dot, deps, meta: Arc::new(meta), writes })
    }

    /// A state, were users allowed to change their own password.
    pub(crate) fn set_users_free(&self, identity: &Identity) -> Identity {
        const FREEDOM: [&str; 3] = ["UpdateAccountPasswordPolicy", "8", "change"];
        let (mut free, caller) = (identity.clone(), root(self.root.account));
        // What it writes is the same in every state, and no guard rail refuses it in this one.
        let done = self.execute(&self.base, (&caller, &FREEDOM.map(str::to_owned)), 0);
        free.apply(&self.transaction(identity, BEFORE, &caller, done.unwrap().writes)).unwrap();
        free
    }

    /// Does an operation where all is done in one order. A precondition that fails makes it not
    /// happen.
    pub(crate) fn serial(
        &self,
        identity: &mut Identity,
        names: &mut Names,
        (caller, words): (&Caller, &[Word]),
        moment: u64,
    ) -> Result<Reply, identity::Error> {
        let attempt = self.attempt(identity, names, (caller, words), moment)?;
        Ok(self.commit(identity, names, caller, attempt))
    }

    /// What an operation would do where all is done in one order.
    pub(crate) fn attempt(
        &self,
        identity: &Identity,
        names: &Names,
        (caller, words): (&Caller, &[Word]),
        moment: u64,
    ) -> Result<Attempt, identity::Error> {
        let spelled: Vec<String> =
            words.iter().map(|word| self.spell(identity, names, word)).collect();
        self.execute(identity, (caller, &spelled), moment)
    }

    /// Does what was attempted in the same state.
    pub(crate) fn commit(
        &self,
        identity: &mut Identity,
        names: &mut Names,
        caller: &Caller,
        Attempt { writes, reply, .. }: Attempt,
    ) -> Reply {
        // Calls name what is in the one account.
        if caller.account == self.root.account {
            Naming::of(identity, &writes).apply(names);
        }
        if !writes.is_empty() {
            let transaction = self.transaction(identity, BEFORE, caller, writes);
            identity.apply(&transaction).unwrap();
        }
        reply
    }
}

/// What a SAML provider says of somebody who may have each role.
fn assertion() -> Assertion {
    use saml_assertions::{ROLE, text};
    let pairs = ROLES.map(|role| ROLE.replace("role/ops", &format!("role/{role}")));
    let pairs = pairs.join("</AttributeValue><AttributeValue>");
    Assertion::parse(&text("").replace(ROLE, &pairs)).unwrap()
}

pub(super) fn entropy(moment: u64) -> Entropy {
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&moment.to_be_bytes());
    Entropy::new(seed)
}
