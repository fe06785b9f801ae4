//! What the words of a call name.

use std::collections::BTreeMap;

use crdt::Write;
use identity::{
    ConflictKind, Error, Identity, Reply,
    iam::{policy::PolicyVersion, timed},
};
use model::{KeyRef, Timestamp, UniqueId};
use wire::{Message as _, v1};

use super::{import::noun, nodes::Operation, world::World};
use crate::{
    history::{ACCOUNT, made_key},
    parse::{Call, parse},
};

/// What a word of a call names. Words are resolved where the call is made: in every order it is
/// about the same entity or version, whatever that is called by then.
#[derive(Clone, Debug)]
pub(crate) enum Word {
    Text(String),
    Named {
        prefix: &'static str,
        id: UniqueId,
    },
    /// The policy of an attachment that a call removes. An ended grant can outlast its policy.
    Detached {
        id: UniqueId,
        name: String,
    },
    /// The version of a policy that was made at a moment of its own.
    Version {
        policy: UniqueId,
        made: Timestamp,
    },
}

/// A name that no entity has.
const GONE: &str = "gone";
/// A version that no policy has.
const NO_VERSION: &str = "v99";

/// The names of what exists, where all is done in one order.
pub(crate) type Names = BTreeMap<UniqueId, String>;

/// The prefixes of words that name an entity, each with the entity's type.
const PREFIXES: [(&str, &str); 8] = [
    ("only:", "User"),
    ("trusts:", "User"),
    ("add:", "User"),
    ("remove:", "User"),
    ("group:", "Group"),
    ("role:", "Role"),
    ("limit:", "Policy"),
    ("policy:", "Policy"),
];

/// The effect of a call on names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Naming {
    /// The entity that the call creates or renames, and its name.
    pub(crate) given: Option<(UniqueId, String)>,
    /// The entity that the call creates.
    pub(crate) made: Option<UniqueId>,
    /// The entities that the call deletes.
    pub(crate) deleted: Vec<UniqueId>,
}

impl Naming {
    /// Reads it from the writes of a call, before `identity` applies them.
    pub(crate) fn of(identity: &Identity, writes: &[Write]) -> Self {
        let mut naming = Self::default();
        for Write { key, value } in writes {
            let KeyRef { id, tag, .. } = KeyRef::from_bytes(key).unwrap();
            match (ConflictKind::of(tag), value) {
                (ConflictKind::Name, Some(name)) => {
                    naming.given = Some((id, v1::Text::decode(&**name).unwrap().text));
                    naming.made = identity.state().get(key).is_empty().then_some(id);
                }
                (ConflictKind::Existence, None) => naming.deleted.push(id),
                _ => {}
            }
        }
        naming
    }

    pub(crate) fn apply(&self, names: &mut Names) {
        names.extend(self.given.clone());
        self.deleted.iter().for_each(|id| _ = names.remove(id));
    }
}

impl World {
    /// The words of a call, resolved as the node resolves them.
    pub(crate) fn words(&self, identity: &Identity, call: &str) -> Vec<Word> {
        let (action, arguments) = call.split_once(' ').unwrap();
        if action == "Undelete" {
            return self.undelete_words(identity, arguments).into_iter().map(Word::Text).collect();
        }
        let mut words = vec![Word::Text(action.to_owned())];
        for (at, text) in arguments.split(' ').enumerate() {
            let prefixed = PREFIXES
                .into_iter()
                .find_map(|(prefix, kind)| Some((prefix, kind, text.strip_prefix(prefix)?)));
            let named = prefixed.or_else(|| Some(("", kind_at(action, at)?, text)));
            let word = named.and_then(|(prefix, kind, name)| {
                let id = self.find(identity, kind, name)?;
                let removes = ["Detach", "End", "Expire"].iter().any(|it| action.starts_with(it));
                Some(match kind {
                    "Policy" if removes => Word::Detached { id, name: name.to_owned() },
                    _ => Word::Named { prefix, id },
                })
            });
            let names_version = ["SetDefaultPolicyVersion", "DeletePolicyVersion"];
            let word = word.or_else(|| match words.as_slice() {
                [_, Word::Named { id: policy, .. }] if names_version.contains(&action) => {
                    let (name, _) = arguments.split_once(' ')?;
                    let version = self.version(identity, name, |one| one.id.as_str() == text)?;
                    Some(Word::Version { policy: *policy, made: version.created })
                }
                _ => None,
            });
            // A name that the node lacks names nothing in any order.
            let unknown = prefixed.filter(|(_, _, name)| !name.starts_with("aws/"));
            let text = unknown.map_or(text.to_owned(), |(prefix, ..)| format!("{prefix}{GONE}"));
            words.push(word.unwrap_or(Word::Text(text)));
        }
        words
    }

    /// Replaces the words for the ids that a client learnt at any node: `#NAME` for the first entity
    /// with that name, `#key` for the newest credential, and `#request` for the newest request.
    pub(super) fn learn_ids(&self, earlier: &[Operation], call: &str) -> Option<String> {
        let replies = || earlier.iter().rev().map(|operation| &operation.reply);
        let id = |word: &str| match word.strip_prefix('#') {
            None => Some(word.to_owned()),
            Some("key") => replies().filter_map(made_key).find(|id| id.parse::<UniqueId>().is_ok()),
            Some("request") => replies().find_map(|reply| match reply {
                Reply::AccessRequest(request) => Some(request.id.clone()),
                _ => None,
            }),
            Some(name) => {
                let given = earlier.iter().filter_map(|it| it.naming.given.clone());
                let mut all = self.names.clone().into_iter().chain(given);
                all.find(|(_, own)| own == name).map(|(id, _)| id.to_string())
            }
        };
        Some(call.split(' ').map(id).collect::<Option<Vec<_>>>()?.join(" "))
    }

    /// The entity that a node takes a name for.
    pub(crate) fn find(&self, identity: &Identity, kind: &str, name: &str) -> Option<UniqueId> {
        self.get(identity, kind, name).map(|(id, _)| id)
    }

    /// Like [`Self::find`], with the error of a call that names a missing entity.
    pub(super) fn must_find(
        &self,
        identity: &Identity,
        kind: &str,
        name: &str,
    ) -> Result<UniqueId, Error> {
        let missing = || Error::NoSuchEntity { noun: noun(kind), name: name.to_owned() };
        self.find(identity, kind, name).ok_or_else(missing)
    }

    /// Returns the unique id and the ARN of the entity with this name.
    pub(super) fn get(
        &self,
        identity: &Identity,
        kind: &str,
        name: &str,
    ) -> Option<(UniqueId, String)> {
        let Call::Query(get) = parse(&format!("Get{kind}"), &[name], &[]) else { panic!("{kind}") };
        let (id, arn) = match self.ask(identity, &self.root, &get).ok()? {
            Reply::GetUser(identity::iam::user::GotUser::User(user)) => (user.id, user.arn),
            Reply::GetGroup(got) => (got.group.id, got.group.arn),
            Reply::GetRole(role) => (role.id, role.arn),
            Reply::GetOpenIDConnectProvider(provider) => (provider.id, provider.arn),
            Reply::GetSAMLProvider(provider) => (provider.id, provider.arn),
            Reply::GetInstanceProfile(profile) => (profile.id, profile.arn),
            Reply::GetPolicy(policy) if !name.starts_with("aws/") => {
                return Some((policy.id, policy.arn.to_string()));
            }
            _ => return None,
        };
        Some((id, arn.to_string()))
    }

    /// Expands a short word for a document. `trusts:USER` gets the user's current path.
    pub(super) fn expand(&self, identity: &Identity, word: &str) -> String {
        let trusted =
            word.strip_prefix("trusts:").and_then(|user| self.get(identity, "User", user));
        trusted.map_or_else(|| expand(word), |(_, arn)| format!("trust:{arn}"))
    }

    /// A version of a policy, as a node shows it.
    fn version(
        &self,
        identity: &Identity,
        policy: &str,
        is_meant: impl FnMut(&PolicyVersion) -> bool,
    ) -> Option<PolicyVersion> {
        let Call::Query(list) = parse("ListPolicyVersions", &[policy], &[]) else {
            panic!("a query")
        };
        match self.ask(identity, &self.root, &list) {
            Ok(Reply::ListPolicyVersions(versions)) => versions.items.into_iter().find(is_meant),
            _ => None,
        }
    }

    /// Returns the text of a word in a serial order.
    pub(crate) fn spell(&self, identity: &Identity, names: &Names, word: &Word) -> String {
        let name = |id| names.get(id).map_or(GONE, String::as_str);
        match word {
            Word::Text(text) => text.clone(),
            Word::Named { prefix, id } => format!("{prefix}{}", name(id)),
            Word::Detached { id, name: used } => {
                let is_free = !names.contains_key(id) && names.values().all(|it| it != used);
                let has_grants = timed::next_ending(identity, Timestamp::from_ms(0)).is_some();
                if is_free && has_grants { used.clone() } else { name(id).to_owned() }
            }
            Word::Version { policy, made } => {
                let version = self.version(identity, name(policy), |one| one.created == *made);
                version.map_or_else(|| NO_VERSION.to_owned(), |one| one.id.as_str().to_owned())
            }
        }
    }
}

/// What an argument of an action names.
fn kind_at(action: &str, at: usize) -> Option<&'static str> {
    let of = |kinds: &[&'static str]| kinds.get(at).copied();
    match action {
        "CreateUser" | "CreateGroup" | "CreateRole" | "CreatePolicy" => None,
        "CreateOpenIDConnectProvider" | "CreateSAMLProvider" | "AcquireRole" => None,
        _ if action.starts_with("ScimCreate") || action.starts_with("ImportNew") => None,
        "ImportInstanceProfile" => of(&["InstanceProfile"]),
        "CreateInstanceProfile" | "CreateServiceLinkedRole" => None,
        "CreateSignInLink" => of(&["User"]),
        "RequestAccess" => of(&["Group"]),
        "RegisterInstance" => (at == 1).then_some("InstanceProfile"),
        _ if action.ends_with("InstanceProfile") => of(&["InstanceProfile", "Role"]),
        _ if action.ends_with("LoginProfile") => of(&["User"]),
        _ if action.contains("OpenIDConnectProvider") => of(&["OpenIDConnectProvider"]),
        _ if action.contains("SAMLProvider") => of(&["SAMLProvider"]),
        "AddUserToGroup" | "RemoveUserFromGroup" => of(&["Group", "User"]),
        _ if action.ends_with("Membership") => of(&["Group", "User"]),
        "TagPolicy"
        | "ImportPolicy"
        | "UntagPolicy"
        | "DeletePolicy"
        | "CreatePolicyVersion"
        | "DeletePolicyVersion"
        | "SetDefaultPolicyVersion" => of(&["Policy"]),
        "UpdateAssumeRolePolicy" | "TagRole" | "UntagRole" => of(&["Role"]),
        "CreateAccessKey" | "UpdateAccessKey" | "DeleteAccessKey" => of(&["User"]),
        "EnableMFADevice" | "ResyncMFADevice" | "DeactivateMFADevice" => of(&["User"]),
        _ if action.contains("MFADevice") || action.ends_with("With") => None,
        _ if action.ends_with("SSHPublicKey") => of(&["User"]),
        _ if action.ends_with("SigningCertificate") => of(&["User"]),
        _ if action.ends_with("ServiceSpecificCredential") => of(&["User"]),
        _ => {
            let owner = ["User", "Group", "Role"].into_iter().find(|kind| action.contains(kind))?;
            let policy = action.starts_with("Attach")
                || action.starts_with("Detach")
                || action.ends_with("Attachment")
                || (action.starts_with("Put") && action.ends_with("Boundary"));
            if policy { of(&[owner, "Policy"]) } else { of(&[owner]) }
        }
    }
}

/// Short words for documents that `parse` has none for.
fn expand(word: &str) -> String {
    let tagged = |effect: &str, action: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"{effect}","Action":"{action}",
            "Resource":"*","Condition":{{"StringEquals":{{"aws:PrincipalTag/team":"x"}}}}}}}}"#
        )
    };
    match word.split_once(':') {
        Some(("allowtagged", action)) => tagged("Allow", action),
        Some(("denytagged", action)) => tagged("Deny", action),
        Some(("named", user)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"*",
            "Resource":"*","Condition":{{"StringEquals":{{"aws:username":"{user}"}}}}}}}}"#
        ),
        Some(("allowteam", action)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"{action}",
            "Resource":["arn:aws:iam::{ACCOUNT}:user/team/*","arn:aws:iam::{ACCOUNT}:group/team/*"]}}}}"#
        ),
        Some(("allowon", action)) => tagged("Allow", action).replace("Principal", "Resource"),
        Some(("allowbound", action)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"{action}",
            "Resource":"*","Condition":{{"StringEquals":{{
            "iam:PermissionsBoundary":"arn:aws:iam::{ACCOUNT}:policy/P"}}}}}}}}"#
        ),
        Some(("serves", service)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"sts:AssumeRole",
            "Principal":{{"Service":"{service}.amazonaws.com"}}}}}}"#
        ),
        Some(("thumb", digit)) => digit.repeat(40),
        Some(("federates", provider)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow",
            "Action":["sts:AssumeRoleWithWebIdentity","sts:AssumeRoleWithSAML"],
            "Principal":{{"Federated":["arn:aws:iam::{ACCOUNT}:oidc-provider/{provider}",
            "arn:aws:iam::{ACCOUNT}:saml-provider/{provider}"]}}}}}}"#
        ),
        Some(("subjects", pattern)) => format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow",
            "Action":"sts:AssumeRoleWithWebIdentity",
            "Principal":{{"Federated":"arn:aws:iam::{ACCOUNT}:oidc-provider/idp"}},
            "Condition":{{"StringLike":{{"idp:sub":"{pattern}"}}}}}}}}"#
        ),
        Some(("trustsall", users)) => {
            let arns = users.split('+').map(|user| format!("arn:aws:iam::{ACCOUNT}:user/{user}"));
            format!(
                r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow",
                "Action":"sts:AssumeRole","Principal":{{"AWS":{:?}}}}}}}"#,
                Vec::from_iter(arns)
            )
        }
        Some(("trusts", user)) => format!("trust:arn:aws:iam::{ACCOUNT}:user/{user}"),
        _ => crate::generated::grammar::spell(word),
    }
}

#[test]
fn the_orders_keep_the_denies_of_a_deleted_policy_that_no_call_detaches() {
    let world = World::new();
    let plan = "PutUserPolicy bob i allow:s3:*; GrantUserAttachment bob D 2 | \
                c TagUser bob team=x; b DetachUserPolicy ann D; c DeletePolicy D";
    let race = world.race(&plan.parse().unwrap());
    let subjects = super::Subjects::of(&race);
    let serial = super::Orders::new(&world, &race, &subjects).every(&super::Holders::new());
    assert_eq!(world.find(&race.merged, "Policy", "D"), None);
    let bob = world.find(&race.merged, "User", "bob").unwrap();
    let refused = subjects.name(!serial.by_all);
    assert!(refused.contains(&format!(r#"May({bob}, "s3:PutObject")"#)), "{refused}");
    assert!(!refused.contains(&format!(r#"May({bob}, "s3:GetObject")"#)), "{refused}");
}
