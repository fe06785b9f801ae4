//! The ways in which a caller comes to act as a user or role.
//!
//! **Invariants.** The node's authentication and the analysis read these same answers. No match
//! has a wildcard, so a new way does not compile until each question has an answer for it.

use model::{AccountId, RoleName, Timestamp, UniqueIdKind};
use policy::analysis::TOKEN_ACTIONS;

use super::{access::caller_of, check::principal_of};
use crate::{
    Caller, Reader,
    credentials::api_key,
    directory::{UserKey, find_user},
    sts::web_identity::bearer::{Mapping, users, visitor},
};

/// The commands whose changes SCIM can make.
const SCIM: &str =
    "CreateUser UpdateUser EnableUser CreateGroup UpdateGroup AddUserToGroup RemoveUserFromGroup";
/// A time after which no earlier holder of a name stops a new token.
const LATER_MS: u64 = 366 * 86_400_000;

/// A way in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum WayIn {
    /// An access key.
    AccessKey,
    /// A session from STS.
    Session,
    /// A sign-in at the console.
    Password,
    /// A link that sets a password.
    SignInLink,
    /// An API key for checks and SCIM.
    ApiKey,
    /// An API key that can also call operations.
    OperationsKey,
    /// A JWT that a rule maps to a user, a role or a fallback role.
    Token,
    /// A user that a proxy names.
    ProxyUser,
    /// A request without a credential.
    Visitor,
}

/// The source of a proof's facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Proof {
    /// One node's state and settings.
    Preview,
    /// An exported file.
    Export,
}

/// A way in that one entry of a node's settings opens.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Opening {
    /// The way.
    pub way: WayIn,
    /// `None` stands for every account.
    pub account: Option<AccountId>,
    /// The prefixes of the actions that it covers.
    pub services: Vec<String>,
    /// The principal. For a proxy, the name of its header takes the place of the claim.
    pub mapping: Mapping,
    /// The role of a token that names no user.
    pub fallback: Option<RoleName>,
    /// A token's issuer, or empty.
    pub issuer: String,
}

impl WayIn {
    /// All ways.
    pub const ALL: [Self; 9] = [
        Self::AccessKey,
        Self::Session,
        Self::Password,
        Self::SignInLink,
        Self::ApiKey,
        Self::OperationsKey,
        Self::Token,
        Self::ProxyUser,
        Self::Visitor,
    ];

    /// Returns the way of a caller that has an access key, an API key or a session.
    pub fn of(identity: &dyn Reader, caller: &Caller) -> Self {
        match (api_key::of_caller(identity, caller), &caller.session) {
            (Some(key), _) => Self::of_api_key(&key.service),
            (None, Some(session)) if session.console.is_some() => Self::Password,
            (None, Some(_)) => Self::Session,
            (None, None) => Self::AccessKey,
        }
    }

    pub(crate) fn of_api_key(service: &str) -> Self {
        if service == api_key::OPERATIONS_SERVICE { Self::OperationsKey } else { Self::ApiKey }
    }

    /// Returns true if the names of all users decide which user it stands for.
    pub fn goes_by_name(self) -> bool {
        match self {
            Self::Token | Self::ProxyUser => true,
            Self::AccessKey | Self::Session | Self::Password | Self::SignInLink => false,
            Self::ApiKey | Self::OperationsKey | Self::Visitor => false,
        }
    }

    /// Returns true if its holder can have the node run a command that adds access, given the
    /// permission. The empty name stands for every other call of IAM, STS and Writ.
    pub fn runs(self, command: &str) -> bool {
        match self {
            Self::AccessKey | Self::Session | Self::Password | Self::SignInLink => true,
            Self::ApiKey => SCIM.split(' ').any(|it| it == command),
            Self::OperationsKey => {
                Self::ApiKey.runs(command) || ["CreateGrant", "EndGrant"].contains(&command)
            }
            Self::Token | Self::ProxyUser | Self::Visitor => false,
        }
    }

    /// Returns the actions by which a trust policy opens one of these ways into its role.
    pub(crate) fn trust_actions(is_wanted: impl Fn(Self) -> bool) -> Vec<&'static str> {
        let of = |way| match way {
            Self::Session => &["sts:AssumeRole", TOKEN_ACTIONS[1], "sts:AssumeRoleWithSAML"][..],
            Self::Token => &TOKEN_ACTIONS[..1],
            Self::AccessKey | Self::Password | Self::SignInLink | Self::ApiKey => &[],
            Self::OperationsKey | Self::ProxyUser | Self::Visitor => &[],
        };
        Self::ALL.into_iter().filter(|way| is_wanted(*way)).flat_map(|it| of(it).to_vec()).collect()
    }

    /// Returns the assumptions that a proof makes about the ways that it cannot cover.
    pub fn assumptions(proof: Proof) -> Vec<&'static str> {
        let of = |way| match (way, proof) {
            (Self::Token | Self::ProxyUser | Self::Visitor, Proof::Preview) => {
                Some("all nodes have this node's rules for tokens, proxies and visitors")
            }
            (Self::Token | Self::ProxyUser | Self::Visitor, Proof::Export) => {
                Some("a token, a proxy's user or a visitor counts as the principal that it maps to")
            }
            (Self::Password, Proof::Export) => {
                Some("the password policy lets no user change its own password")
            }
            (Self::Password, Proof::Preview) => None,
            // These have at most the access of their principal.
            (Self::AccessKey | Self::Session | Self::SignInLink, _) => None,
            (Self::ApiKey | Self::OperationsKey, _) => None,
        };
        let mut all = Vec::from_iter(Self::ALL.into_iter().filter_map(of));
        all.dedup();
        all
    }
}

impl Opening {
    /// Returns an entry without an issuer or a fallback role.
    pub fn new(
        way: WayIn,
        account: Option<AccountId>,
        services: Vec<String>,
        mapping: Mapping,
    ) -> Self {
        Self { way, account, services, mapping, fallback: None, issuer: String::new() }
    }

    /// Returns true if it applies to this account's checks of `action`.
    pub fn covers(&self, account: AccountId, action: &str) -> bool {
        self.is_in(account) && self.has_service(action)
    }

    /// Returns true if it applies to checks of `action` in its account.
    pub fn has_service(&self, action: &str) -> bool {
        let service = action.split(':').next().unwrap_or_default();
        self.services.iter().any(|own| own.eq_ignore_ascii_case(service))
    }

    /// Returns the role that its callers can stand for.
    pub fn role(&self) -> Option<&RoleName> {
        match &self.mapping {
            Mapping::Role(role) => Some(role),
            Mapping::UserName(_) | Mapping::ExternalId(_) => self.fallback.as_ref(),
        }
    }

    pub(crate) fn is_in(&self, account: AccountId) -> bool {
        self.account.is_none_or(|own| own == account)
    }

    /// Returns the principal of a caller without any credential.
    pub(crate) fn stranger(
        &self,
        identity: &dyn Reader,
        (account, now): (AccountId, Timestamp),
    ) -> Option<Caller> {
        let role = self.role().filter(|_| self.is_in(account));
        match self.way {
            WayIn::Visitor => visitor(identity, account, role?, now),
            WayIn::AccessKey | WayIn::Session | WayIn::Password | WayIn::SignInLink => None,
            WayIn::ApiKey | WayIn::OperationsKey | WayIn::Token | WayIn::ProxyUser => None,
        }
    }

    /// Returns the principal of a caller that brings a name or an id, now or later. A role's trust
    /// policy may still refuse the caller.
    pub(crate) fn principal_for(
        &self,
        identity: &dyn Reader,
        (account, now): (AccountId, Timestamp),
        key: &UserKey,
    ) -> Option<Caller> {
        let principal = match self.way {
            WayIn::ProxyUser => find_user(identity, account, key)?.principal,
            WayIn::Token => match users::find(identity, account, key, now.plus_ms(LATER_MS)) {
                users::Found::User(user) => user,
                users::Found::Refused => return None,
                users::Found::Stranger => {
                    let name = self.fallback.as_ref()?.as_str();
                    principal_of(identity.find_by_spelling(account, UniqueIdKind::Role, name)?.id)?
                }
            },
            WayIn::AccessKey | WayIn::Session | WayIn::Password | WayIn::SignInLink => return None,
            WayIn::ApiKey | WayIn::OperationsKey | WayIn::Visitor => return None,
        };
        Some(caller_of(account, principal)).filter(|it| it.check_can_act(identity).is_ok())
    }

    /// Returns a phrase for the caller with this key, if that is the kind of key that it maps.
    pub(crate) fn caller_with(&self, key: &UserKey) -> Option<String> {
        let ((Mapping::UserName(source), UserKey::Name(value))
        | (Mapping::ExternalId(source), UserKey::ExternalId(value))) = (&self.mapping, key)
        else {
            return None;
        };
        Some(match self.issuer.as_str() {
            "" => format!("a proxy's user whose {source} is {value}"),
            issuer => format!("a token of {issuer} whose {source} is {value}"),
        })
    }
}
