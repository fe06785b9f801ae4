//! The moves that get the credentials of another principal, or control of the cluster.

use std::collections::BTreeSet;

use model::{Arn, Secret, UniqueIdKind};
use policy::{Principal, analysis::Callers};
use serde_json::json;

use super::{
    call::{Call, Move, Order, Prize, SESSION_NAME},
    labels::{filled, last_part, tags_among},
    pool::Pool,
    world::World,
};
use crate::{
    ACTIONS, Command, Password,
    analysis::{
        probe::ASSUME,
        subject::{Subject, TAGS, USER_ID},
    },
    authz::ways_in::WayIn,
    command::build::parse,
    credentials::{
        access_key::{CreateAccessKey, DeleteAccessKey, Status},
        api_key,
        instance::RegisterInstance,
        login_profile::{CreateLoginProfile, OneLoginProfile, Reset, UpdateLoginProfile},
        mfa_device::{OwnMfaDevice, SerialNumber},
        service_credential::{
            CreateServiceCredential, OneServiceCredential, UpdateServiceCredential,
        },
    },
    iam::{
        instance_profile::{self, CreateInstanceProfile, RoleInProfile},
        role::UpdateAssumeRolePolicy,
        saml_provider::{CreateSamlProvider, OneSamlProvider, UpdateSamlProvider},
    },
    state::{
        entity::Entity,
        field::{SAML_METADATA, SERVICE_CREDENTIAL},
    },
};

const INSTANCES: &str = "ec2.amazonaws.com";
const FORGING: &str = "iam:UpdateSAMLProvider iam:CreateSAMLProvider";
/// The most actors that a new trust policy names. It also names their account.
const TRUSTED_MAX: usize = 16;

impl World<'_> {
    /// Each of these leads to the keys of every account.
    pub(super) fn cluster_calls(&self) -> Vec<Move> {
        let calls = ["writ:CreateJoinToken", "writ:CreateBackup"].into_iter().flat_map(|action| {
            self.clusters(action).map(move |it| Call::new(Order::Ask, action, it))
        });
        calls.map(|call| vec![call.giving(Prize::Cluster)]).collect()
    }

    /// Returns the cluster's ARNs on which an actor of the first account may have an action.
    pub(super) fn clusters(&self, action: &str) -> impl Iterator<Item = String> {
        let all = self.patterns(action).into_iter().filter(|_| self.search.account.is_first);
        all.filter(|it| *it == "*" || it.contains(":writ:")).map(str::to_owned)
    }

    /// Returns the principals of a pool that an actor may be able to take over.
    pub(super) fn victims(&self, pool: &Pool) -> BTreeSet<Entity> {
        let own =
            self.progress.actors.iter().filter_map(|it| pool.trusting.get(&it.subject.entity.id));
        let federated = self.may(FORGING).then(|| pool.matching("iam:PassRole", "*").to_vec());
        let actions = ACTIONS
            .powers
            .taking
            .split(' ')
            .filter(|it| *it != "iam:PassRole" || self.may("iam:RegisterInstance"));
        let allowed = actions.flat_map(|action| self.targets_in(pool, action));
        allowed.chain(own.flatten().copied()).chain(federated.into_iter().flatten()).collect()
    }

    pub(super) fn takeovers(&self, victims: BTreeSet<Entity>) -> Vec<Move> {
        let mut victims =
            Vec::from_iter(victims.into_iter().filter(|it| self.draft.identity.may_exist(*it)));
        victims.sort_by_key(|it| {
            (self.search.distances.get(it).map(|it| it.0), it.id.kind() == Some(UniqueIdKind::User))
        });
        let moves = victims.into_iter().filter_map(|victim| match victim.id.kind() {
            Some(UniqueIdKind::User) => self.of_user(victim),
            Some(UniqueIdKind::Role) => self.of_role(victim),
            Some(_) | None => None,
        });
        let mut moves = Vec::from_iter(moves.flatten());
        self.spend(moves.len() / 8);
        moves.sort_by_key(|calls| {
            (calls.iter().any(|it| matches!(it.prize, Prize::ApiKey(..))), calls.len())
        });
        moves
    }

    /// Returns a trust policy that admits the actors, and instances.
    pub(super) fn trust_policy(&self) -> String {
        let ids = self
            .progress
            .distinct
            .iter()
            .take(TRUSTED_MAX)
            .map(|it| it.subject.entity.id.to_string());
        let callers = BTreeSet::from_iter(ids.chain([self.search.account.id.to_string()]));
        let statement = json!({
            "Effect": "Allow", "Action": [ASSUME, "sts:TagSession"],
            "Principal": { "AWS": callers, "Service": INSTANCES },
        });
        json!({ "Version": "2012-10-17", "Statement": statement }).to_string()
    }

    fn of_user(&self, victim @ Entity { account, id }: Entity) -> Option<Vec<Move>> {
        let (identity, prize) = (&self.draft.identity, Prize::Principal(victim));
        (!self.progress.origins.contains(&(prize, Vec::new()))).then_some(())?;
        let face = identity.face(victim);
        let name: model::UserName = parse(&face.name)?;
        let (user, on) =
            (|| Some(name.clone()), |it| Call { entity: Some(victim), ..Call::run(it, &face.arn) });
        if identity.is_disabled(victim) {
            return Some(vec![vec![
                Call { action: "iam:UpdateUser".to_owned(), ..on(Command::EnableUser(name)) }
                    .with("Status", "enabled"),
            ]]);
        }
        let mut password = Password::new(Secret::new("An-example-0".to_owned()));
        password.hash_not(id);
        let (password, reset) = (|| Some(password.clone()), Reset::NotRequired);
        let key = on(Command::CreateAccessKey(CreateAccessKey { user: user() })).giving(prize);
        let create = on(Command::CreateLoginProfile(CreateLoginProfile {
            user: user(),
            password: password(),
            reset,
        }))
        .giving(prize);
        let update =
            UpdateLoginProfile { user: name.clone(), password: password(), reset: Some(reset) };
        let delete = on(Command::DeleteLoginProfile(OneLoginProfile { user: user() }));
        // A password is of no use without the user's MFA devices.
        let devices = Vec::from_iter(identity.index().devices(account, id).map(|id| {
            let serial = SerialNumber(identity.face(Entity { account, id }).arn.to_string());
            on(Command::DeactivateMFADevice(OwnMfaDevice { user: user(), serial }))
        }));
        let passwords = [
            vec![create.clone()],
            vec![on(Command::UpdateLoginProfile(update)).giving(prize)],
            vec![delete, create],
        ];
        let mut moves = vec![vec![key.clone()]];
        moves.extend(passwords.map(|calls| [devices.clone(), calls].concat()));
        moves.extend(identity.index().sources(account, id).next().map(|old| {
            vec![
                on(Command::DeleteAccessKey(DeleteAccessKey {
                    user: user(),
                    key_id: old.to_string(),
                })),
                key,
            ]
        }));
        moves.extend(self.api_keys(victim, &name));
        Some(moves)
    }

    /// Returns the calls that give a user a new API key, or a new secret for one.
    fn api_keys(&self, user: Entity, name: &model::UserName) -> Vec<Move> {
        let on = |command| Call::on(&self.draft.identity, user, command);
        let for_service = |command, service: &str| {
            let call = on(command).with("iam:ServiceSpecificCredentialServiceName", service);
            call.giving(Prize::ApiKey(WayIn::of_api_key(service), user))
        };
        let mut moves = Vec::from([api_key::SERVICE, api_key::OPERATIONS_SERVICE].map(|it| {
            let create =
                CreateServiceCredential { user: name.clone(), service: it.into(), age: None };
            vec![for_service(Command::CreateServiceSpecificCredential(create), it)]
        }));
        let all = self.draft.identity.read_all(&SERVICE_CREDENTIAL, user);
        for (id, record) in all.iter().filter(|(id, _)| id.starts_with(api_key::ID_PREFIX)) {
            let Some(record) = record.must() else { continue };
            let (user, id, status) = (Some(name.clone()), id.to_string(), Status::Active);
            let key = OneServiceCredential { user: user.clone(), id: id.clone() };
            let reset = for_service(Command::ResetServiceSpecificCredential(key), &record.service);
            let update = UpdateServiceCredential { user, id, status };
            let update =
                on(Command::UpdateServiceSpecificCredential(update)).with("Status", "Active");
            moves.extend([vec![reset.clone()], vec![update, reset]]);
        }
        moves
    }

    fn of_role(&self, victim: Entity) -> Option<Vec<Move>> {
        let identity = &self.draft.identity;
        let role = Subject::copy(identity, victim, self.draft.now)?;
        let sessions = self.sessions(&role);
        let mut moves = Vec::from_iter(sessions.iter().map(|call| vec![call.clone()]));
        let instances = self.instances(&role).unwrap_or_default();
        if self.may("iam:UpdateAssumeRolePolicy") {
            let update = UpdateAssumeRolePolicy {
                name: parse(last_part(role.arn.as_str()))?,
                trust_policy: self.trust_policy(),
            };
            let update = vec![Call::on(identity, victim, Command::UpdateAssumeRolePolicy(update))];
            let after = moves.clone().into_iter().chain(instances.clone());
            moves.extend(after.map(|calls| [update.clone(), calls].concat()));
        }
        if !instances.is_empty() && self.admits(&role, INSTANCES, ASSUME) {
            moves.extend(instances);
        }
        for principal in
            role.trust.iter().flat_map(|it| it.principals()).filter(|_| self.may(FORGING))
        {
            if let Principal::Federated(arn) = principal
                && self.admits(&role, arn, "sts:AssumeRoleWithSAML")
            {
                moves.extend(self.forgeries(arn, &role).into_iter().flatten());
            }
        }
        Some(moves)
    }

    /// Returns the calls that assume a role with each name, source identity and tag that its own
    /// policies, or the trust policies of further roles, may ask for.
    fn sessions(&self, role: &Subject) -> Vec<Call> {
        let (search, prize) = (self.search, Prize::Principal(role.entity));
        let plain = Call {
            entity: Some(role.entity),
            prize,
            ..Call::new(Order::Assume, ASSUME, role.arn.to_string())
        };
        let trust = role.trust.iter().map(|trust| &trust.policy.source);
        let own = search.judge.statements(role.layers.sources().chain(trust)).into_iter();
        let further = search.trust.iter().filter(|_| search.distances.contains_key(&role.entity));
        let statements =
            Vec::from_iter(own.map(|it| it.0).chain(further.copied()).map(|it| (it, &role.keys)));
        let tested = statements.iter().flat_map(|(statement, keys)| statement.tested_values(keys));
        let tested = BTreeSet::from_iter(tested.map(|(key, it)| (key.to_owned(), it)));
        let values = |wanted: &'static str| {
            tested.iter().filter(move |it| it.0 == wanted).map(|it| filled(&it.1, "xx"))
        };
        let trusting =
            search.pools.iter().filter_map(|pool| pool.trusting.get(&role.entity.id)).flatten();
        let trusts = trusting.filter_map(|it| search.distances.get(it)?.1.trust.as_ref());
        let names = values(USER_ID).filter_map(|it| Some(it.split_once(':')?.1.to_owned()));
        let names = names.chain(trusts.flat_map(|trust| role.sessions_in(trust)));
        let mut sessions = vec![plain.clone()];
        sessions.extend(names.map(|name| plain.clone().with(SESSION_NAME, &name)));
        sessions.extend(
            values("aws:sourceidentity").map(|it| plain.clone().with("sts:SourceIdentity", &it)),
        );
        if self.may("iam:UpdateAssumeRolePolicy")
            || tested.len() + statements.len() > 1
                && role.has_free_tags(search.judge.probe.analyzer)
        {
            let required = tags_among(&tested, &["aws:requesttag/"]);
            let mut sets = self.tag_sets(&statements, TAGS, &required);
            sets.extend((!required.is_empty()).then_some(required));
            sessions.extend(sets.iter().map(|tags| plain.clone().with_tags(tags)));
        }
        sessions
    }

    /// Returns true if a role's trust policy admits a service or a provider.
    fn admits(&self, role: &Subject, party: &str, action: &str) -> bool {
        self.spend(2);
        let entries = self.search.judge.probe.entries(role, Callers::All, &[action]);
        entries.iter().any(|entry| entry.principal.ends_with(party))
    }

    /// Returns the ways to register an instance that has the role.
    fn instances(&self, role: &Subject) -> Option<Vec<Move>> {
        let (identity, id) = (&self.draft.identity, role.entity.id.as_str());
        let (_, instance, arn) = self
            .new_names("iam:RegisterInstance", UniqueIdKind::Instance, id)
            .into_iter()
            .next()?;
        let pass = Call {
            entity: Some(role.entity),
            ..Call::new(Order::Ask, "iam:PassRole", role.arn.to_string())
        };
        let through = |profile: &str, calls: Vec<Call>| {
            let register = RegisterInstance {
                name: parse(&instance)?,
                profile: parse(profile)?,
                token_valid_secs: 60,
            };
            let register = Call::run(Command::RegisterInstance(register), &arn)
                .giving(Prize::Principal(role.entity));
            Some(
                [vec![pass.clone().with("iam:PassedToService", INSTANCES)], calls, vec![register]]
                    .concat(),
            )
        };
        let link = |command: fn(RoleInProfile) -> Command, profile: &Arn, role: Entity| {
            let (name, role) =
                (parse(last_part(profile.as_str()))?, parse(&identity.face(role).name)?);
            Some(Call::run(command(RoleInProfile { profile: name, role }), profile))
        };
        let own = instance_profile::of_role(identity, role.entity).take(1);
        let own = own.filter_map(|profile| through(&identity.face(profile).name, Vec::new()));
        let new = self.new_names("iam:CreateInstanceProfile", UniqueIdKind::InstanceProfile, id);
        let new = new.into_iter().filter_map(|(path, name, arn)| {
            let create = CreateInstanceProfile {
                name: parse(&name)?,
                path: parse(&path)?,
                tags: Vec::new(),
            };
            let create = Call::run(Command::CreateInstanceProfile(create), &arn);
            through(
                &name,
                vec![create, link(Command::AddRoleToInstanceProfile, &arn, role.entity)?],
            )
        });
        let others =
            self.targets("iam:AddRoleToInstanceProfile").into_iter().filter_map(|profile| {
                let (face, old) =
                    (identity.face(profile), instance_profile::usable_role(identity, profile));
                let remove = old
                    .and_then(|old| link(Command::RemoveRoleFromInstanceProfile, &face.arn, old));
                let add = link(Command::AddRoleToInstanceProfile, &face.arn, role.entity)?;
                through(&face.name, remove.into_iter().chain([add]).collect())
            });
        Some(own.chain(others).chain(new).collect())
    }

    /// Returns the ways to give a SAML provider a signing key of the caller's. The stored metadata
    /// stands for metadata with that key.
    fn forgeries(&self, arn: &str, role: &Subject) -> Option<[Move; 2]> {
        let (identity, name) = (&self.draft.identity, last_part(arn));
        let provider = identity.find(role.entity.account, UniqueIdKind::SamlProvider, name)?;
        let metadata = identity.read(&SAML_METADATA, provider).shown()?.text.clone();
        let on = |command| Call::on(identity, provider, command);
        let last = |command| {
            on(command).with("RoleArn", role.arn.as_str()).giving(Prize::Principal(role.entity))
        };
        let (encryption, add_key, remove_key, context) = Default::default();
        let update = UpdateSamlProvider {
            arn: parse(arn)?,
            metadata: Some(metadata.clone()),
            encryption,
            add_key,
            remove_key,
            context,
        };
        let (tags, private_key, context) = Default::default();
        let create = CreateSamlProvider {
            name: parse(name)?,
            metadata,
            tags,
            encryption,
            private_key,
            context,
        };
        let delete = on(Command::DeleteSAMLProvider(OneSamlProvider { arn: parse(arn)? }));
        Some([
            vec![last(Command::UpdateSAMLProvider(update))],
            vec![delete, last(Command::CreateSAMLProvider(create))],
        ])
    }
}
