//! What the words of a call name.

use std::collections::BTreeMap;

use identity::{EntityType, Identity, Reply, iam::policy::PolicyVersion};
use model::{Timestamp, UniqueId};

use super::{nodes::Operation, world::World};
use crate::{
    history::ACCOUNT,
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
    /// The version of a policy that was made at a moment of its own.
    Version {
        policy: UniqueId,
        made: Timestamp,
    },
}

/// A version that no policy has.
const NO_VERSION: &str = "v99";

/// The names of what exists, where all is done in one order.
pub(crate) type Names = BTreeMap<UniqueId, String>;

impl World {
    /// The words of a call, resolved as the node resolves them.
    pub(crate) fn words(&self, identity: &Identity, call: &str) -> Vec<Word> {
        let (action, arguments) = call.split_once(' ').unwrap();
        let mut words = vec![Word::Text(action.to_owned())];
        for (at, text) in arguments.split(' ').enumerate() {
            let prefixed = [("trusts:", "User"), ("limit:", "Policy")]
                .into_iter()
                .find_map(|(prefix, kind)| Some((prefix, kind, text.strip_prefix(prefix)?)));
            let named = prefixed.or_else(|| Some(("", kind_at(action, at)?, text)));
            let word = named.and_then(|(prefix, kind, name)| {
                Some(Word::Named { prefix, id: self.find(identity, kind, name)? })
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
            words.push(word.unwrap_or_else(|| Word::Text(text.to_owned())));
        }
        words
    }

    /// The entity that a node takes a name for.
    pub(crate) fn find(&self, identity: &Identity, kind: &str, name: &str) -> Option<UniqueId> {
        let Call::Query(get) = parse(&format!("Get{kind}"), &[name], &[]) else { panic!("{kind}") };
        match self.ask(identity, &self.root, &get) {
            Ok(Reply::GetUser(identity::iam::user::GotUser::User(user))) => Some(user.id),
            Ok(Reply::GetGroup(got)) => Some(got.group.id),
            Ok(Reply::GetRole(role)) => Some(role.id),
            Ok(Reply::GetOpenIDConnectProvider(provider)) => Some(provider.id),
            Ok(Reply::GetSAMLProvider(provider)) => Some(provider.id),
            Ok(Reply::GetInstanceProfile(profile)) => Some(profile.id),
            Ok(Reply::GetPolicy(policy)) if !name.starts_with("aws/") => Some(policy.id),
            _ => None,
        }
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

    /// How a word is said where all is done in one order.
    pub(crate) fn spell(&self, identity: &Identity, names: &Names, word: &Word) -> String {
        let name = |id| names.get(id).map_or("gone", String::as_str);
        match word {
            Word::Text(text) => text.clone(),
            Word::Named { prefix, id } => format!("{prefix}{}", name(id)),
            Word::Version { policy, made } => {
                let version = self.version(identity, name(policy), |one| one.created == *made);
                version.map_or_else(|| NO_VERSION.to_owned(), |one| one.id.as_str().to_owned())
            }
        }
    }

    /// Whether a call was refused for a name that only one of the two has in the merge, because the
    /// holder was deleted or either of them is called otherwise.
    ///
    /// Such an order does not count. Names are given at once, and rivals refused as long as they
    /// are (DESIGN §4), so that to give a rival another name is the way out for both; and a deletion
    /// that was accepted is not taken back by what was concurrent, so that who took the name after
    /// it, or had not seen its holder, has it rightly.
    pub(crate) fn refused_by_no_rival(
        &self,
        identity: &Identity,
        (refused, error): (&Operation, &identity::Error),
        operations: &[Operation],
    ) -> bool {
        let identity::Error::EntityAlreadyExists { noun, name } = error else { return false };
        // Roles trust a provider by its name, whoever has that.
        let providers = [EntityType::OidcProvider, EntityType::SamlProvider];
        if [EntityType::MfaDeviceInUse, EntityType::LoginProfile].contains(noun)
            || providers.contains(noun)
        {
            return false;
        }
        let (kind, delete, update) = match noun {
            EntityType::User => ("User", "DeleteUser", "UpdateUser"),
            EntityType::Group => ("Group", "DeleteGroup", "UpdateGroup"),
            EntityType::Role => ("Role", "DeleteRole", ""),
            EntityType::Policy => ("Policy", "DeletePolicy", ""),
            EntityType::InstanceProfile => ("InstanceProfile", "DeleteInstanceProfile", ""),
            other => panic!("{other:?} has no name"),
        };
        let name = name.rsplit('/').next().unwrap_or(name);
        let holder = self.find(identity, kind, name).unwrap();
        let is = |operation: &Operation, action: &str, of: UniqueId| {
            matches!(operation.words.as_slice(), [Word::Text(text), Word::Named { id, .. }, ..]
                if text.replace("ServiceLinked", "") == action && *id == of)
        };
        let is_called_otherwise = |of: UniqueId| {
            let renames = || operations.iter().enumerate().filter(|(_, o)| is(o, update, of));
            let is_last = |at: usize| renames().all(|(_, later)| later.seen >> at & 1 == 0);
            let gives_it =
                |rename: &Operation| matches!(&rename.words[2], Word::Text(text) if text == name);
            renames().next().is_some()
                && !renames().any(|(at, rename)| is_last(at) && gives_it(rename))
        };
        operations.iter().any(|operation| is(operation, delete, holder))
            || is_called_otherwise(holder)
            || made(&refused.reply).is_some_and(is_called_otherwise)
    }
}

/// What a call made that has a name.
pub(crate) fn made(reply: &Reply) -> Option<UniqueId> {
    Some(match reply {
        Reply::CreateUser(user) => user.id,
        Reply::CreateGroup(group) => group.id,
        Reply::CreateRole(role)
        | Reply::AcquireRole(role)
        | Reply::CreateServiceLinkedRole(role) => role.id,
        Reply::CreatePolicy(policy) => policy.id,
        Reply::CreateInstanceProfile(profile) => profile.id,
        Reply::CreateOpenIDConnectProvider(provider) => provider.id,
        Reply::CreateSAMLProvider(provider) => provider.id,
        _ => return None,
    })
}

/// Takes down what is called how after a call.
pub(crate) fn note_names(names: &mut Names, (words, spelled): (&[Word], &[String]), reply: &Reply) {
    if let Some(id) = made(reply) {
        let name = match reply {
            Reply::AcquireRole(role) | Reply::CreateServiceLinkedRole(role) => {
                role.name.to_string()
            }
            _ => spelled[1].clone(),
        };
        names.insert(id, name);
    }
    let Some(Word::Named { id, .. }) = words.get(1) else { return };
    match spelled[0].as_str() {
        "UpdateUser" | "UpdateGroup" => _ = names.insert(*id, spelled[2].clone()),
        "DeleteUser"
        | "DeleteGroup"
        | "DeleteRole"
        | "DeleteServiceLinkedRole"
        | "DeletePolicy"
        | "DeleteInstanceProfile"
        | "DeleteOpenIDConnectProvider"
        | "DeleteSAMLProvider" => _ = names.remove(id),
        _ => {}
    }
}

/// What an argument of an action names.
fn kind_at(action: &str, at: usize) -> Option<&'static str> {
    let of = |kinds: &[&'static str]| kinds.get(at).copied();
    match action {
        "CreateUser" | "CreateGroup" | "CreateRole" | "CreatePolicy" => None,
        "CreateOpenIDConnectProvider" | "CreateSAMLProvider" | "AcquireRole" => None,
        "CreateInstanceProfile" | "CreateServiceLinkedRole" => None,
        "RegisterInstance" => (at == 1).then_some("InstanceProfile"),
        _ if action.ends_with("InstanceProfile") => of(&["InstanceProfile", "Role"]),
        _ if action.ends_with("LoginProfile") => of(&["User"]),
        _ if action.contains("OpenIDConnectProvider") => of(&["OpenIDConnectProvider"]),
        _ if action.contains("SAMLProvider") => of(&["SAMLProvider"]),
        "AddUserToGroup" | "RemoveUserFromGroup" => of(&["Group", "User"]),
        "TagPolicy"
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
                || (action.starts_with("Put") && action.ends_with("Boundary"));
            if policy { of(&[owner, "Policy"]) } else { of(&[owner]) }
        }
    }
}

/// Short words for documents that `parse` has none for.
pub(crate) fn expand(word: &str) -> String {
    let tagged = |effect: &str, action: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"{effect}","Action":"{action}",
            "Resource":"*","Condition":{{"StringEquals":{{"aws:PrincipalTag/team":"x"}}}}}}}}"#
        )
    };
    match word.split_once(':') {
        Some(("allowtagged", action)) => tagged("Allow", action),
        Some(("denytagged", action)) => tagged("Deny", action),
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
        Some(("trusts", user)) => format!("trust:arn:aws:iam::{ACCOUNT}:user/{user}"),
        _ => word.to_owned(),
    }
}
