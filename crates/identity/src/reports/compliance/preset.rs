//! Plans the IAM calls of `writ compliance apply`.
//!
//! **Invariants.** The plan keeps every stricter password rule. It disables no credential of the
//! caller or the root user, and does not expire a password that the caller could not replace. A
//! node's own plan grants nothing.

use model::{Credential, Timestamp, UniqueId, UniqueIdKind};

use super::{DAYS_MAX, HISTORY_MIN, Held, Inventory, Kind, LENGTH_MIN, Owner};
use crate::{Caller, Reader, credentials::password_policy::PasswordPolicy};

/// The starting point for an account without a policy. Users must be able to replace a password
/// that the preset expires.
const INITIAL: PasswordPolicy = PasswordPolicy {
    minimum_length: LENGTH_MIN,
    require_symbols: false,
    require_numbers: false,
    require_uppercase: false,
    require_lowercase: false,
    allow_users_to_change: true,
    max_age_days: None,
    reuse_prevention: None,
    hard_expiry: false,
};

type Parameters = Vec<(&'static str, String)>;

/// One IAM call of the preset.
#[derive(Debug)]
pub struct Change {
    /// The IAM action.
    pub action: &'static str,
    /// The call's parameters, or the reason why the preset skips the call.
    pub parameters: Result<Parameters, &'static str>,
    /// The credential's owner, or the password policy.
    pub resource: String,
    /// A description for the operator.
    pub detail: String,
}

impl Change {
    /// Returns the name of the credential's owner, or `None` for the password policy.
    pub fn user(&self) -> Option<&str> {
        let (_, name) = self.parameters.iter().flatten().find(|(key, _)| *key == "UserName")?;
        Some(name)
    }

    /// Whether a new plan would still contain this call. It reads at most one user.
    pub fn is_due(&self, identity: &dyn Reader, caller: &Caller, now: Timestamp) -> bool {
        let user = match self.user() {
            Some(name) => identity.find(caller.account, UniqueIdKind::User, name),
            None => caller.entity().filter(|it| it.id.kind() == Some(UniqueIdKind::User)),
        };
        let plan = Inventory::of_users(identity, caller.account, user, now).preset_for(caller);
        plan.iter().any(|due| due.action == self.action && due.parameters == self.parameters)
    }
}

impl Inventory {
    /// Like [`Self::preset`]. If the caller is a node, a first password policy does not let users
    /// change their passwords: an administrator may have deleted the policy to end that right.
    pub fn preset_for(&self, caller: &Caller) -> Vec<Change> {
        let allow_users_to_change = !matches!(caller.credential, Credential::Node(_));
        self.plan(caller.unique_id(), &PasswordPolicy { allow_users_to_change, ..INITIAL })
    }

    /// Returns the changes that bring the account to the preset.
    pub fn preset(&self, caller: UniqueId) -> Vec<Change> {
        self.plan(caller, &INITIAL)
    }

    fn plan(&self, caller: UniqueId, initial: &PasswordPolicy) -> Vec<Change> {
        let mut changes = self.tighten_policy(caller, initial);
        for kind in [Kind::Password, Kind::AccessKey, Kind::ApiKey] {
            for (owner, held) in self.all(kind) {
                let Some(detail) = held.unused() else { continue };
                let (action, parameters) = disable(owner, held);
                let parameters = if owner.id == caller {
                    Err("it belongs to the caller")
                } else if owner.id == self.root.id {
                    Err("it belongs to the root user")
                } else if held.is_in_doubt {
                    Err("its user was active with an unknown credential; review the key")
                } else {
                    Ok(parameters)
                };
                changes.push(Change { action, parameters, resource: owner.arn.clone(), detail });
            }
        }
        changes
    }

    fn tighten_policy(&self, caller: UniqueId, initial: &PasswordPolicy) -> Vec<Change> {
        let old = self.policy.as_ref().unwrap_or(initial);
        // A policy in conflict with its deletion does not let users change their passwords.
        let may_be_deleted = self.policy.is_some() && self.has_default_rules;
        // The default rules demand three character classes, so their replacement does too.
        let three_classes = self.has_default_rules;
        let mut new = PasswordPolicy {
            minimum_length: old.minimum_length.max(LENGTH_MIN),
            require_numbers: true,
            require_uppercase: old.require_uppercase || three_classes,
            require_lowercase: old.require_lowercase || three_classes || !old.require_uppercase,
            max_age_days: Some(old.max_age_days.unwrap_or(DAYS_MAX).min(DAYS_MAX)),
            reuse_prevention: old.reuse_prevention.max(Some(HISTORY_MIN)),
            allow_users_to_change: old.allow_users_to_change && !may_be_deleted,
            ..old.clone()
        };
        let change = |detail, parameters| {
            let resource = "password policy".to_owned();
            Change { action: "UpdateAccountPasswordPolicy", parameters, resource, detail }
        };
        let mut changes = Vec::new();
        let expires_caller = new.max_age_days != old.max_age_days
            && self.all(Kind::Password).any(|(owner, held)| owner.id == caller && held.is_old());
        if expires_caller && (new.hard_expiry || !new.allow_users_to_change) {
            new.max_age_days = old.max_age_days;
            let reason = "it could lock the caller out; change the caller's password first";
            changes.push(change(format!("MaxPasswordAge={DAYS_MAX}"), Err(reason)));
        }
        if self.policy.as_ref() != Some(&new) {
            let (old, new) = (self.policy.as_ref().map(parameters), parameters(&new));
            let changed = new.iter().filter(|rule| !old.iter().any(|old| old.contains(rule)));
            let changed: Vec<_> = changed.map(|(name, value)| format!("{name}={value}")).collect();
            changes.push(change(changed.join(", "), Ok(new)));
        }
        changes
    }
}

fn disable(owner: &Owner, held: &Held) -> (&'static str, Parameters) {
    let user = ("UserName", owner.name.clone());
    let (action, id) = match held.kind {
        Kind::Password => return ("DeleteLoginProfile", vec![user]),
        Kind::AccessKey => ("UpdateAccessKey", "AccessKeyId"),
        Kind::ApiKey => ("UpdateServiceSpecificCredential", "ServiceSpecificCredentialId"),
    };
    (action, vec![user, (id, held.id.clone()), ("Status", "Inactive".to_owned())])
}

fn parameters(policy: &PasswordPolicy) -> Parameters {
    let numbers = [
        ("MinimumPasswordLength", Some(policy.minimum_length)),
        ("MaxPasswordAge", policy.max_age_days),
        ("PasswordReusePrevention", policy.reuse_prevention),
    ];
    let flags = [
        ("RequireSymbols", policy.require_symbols),
        ("RequireNumbers", policy.require_numbers),
        ("RequireUppercaseCharacters", policy.require_uppercase),
        ("RequireLowercaseCharacters", policy.require_lowercase),
        ("AllowUsersToChangePassword", policy.allow_users_to_change),
        ("HardExpiry", policy.hard_expiry),
    ];
    let numbers = numbers.into_iter().filter_map(|(name, value)| Some((name, value?.to_string())));
    let flags = flags.into_iter().filter(|(_, is_set)| *is_set);
    numbers.chain(flags.map(|(name, _)| (name, "true".to_owned()))).collect()
}
