//! The schedule of the compliance preset: the `[compliance]` table.

use model::AccountId;

use super::settings;

settings! {
    /// The accounts to which the Raft leader applies the preset, and the interval.
    pub struct ComplianceSettings {
        /// Apply the compliance preset to these accounts on a schedule. The Raft leader does it, so
        /// give every writer the same settings.
        pub accounts: Vec<String> = Vec::new(),
        /// The interval between scheduled runs of the preset, in seconds. Give every writer the
        /// same value.
        pub every_s: u64 = 3_600,
        /// The ARNs of users whose credentials the scheduled preset leaves alone. Give every writer
        /// the same list.
        pub exempt_users: Vec<String> = Vec::new(),
    }
}

impl ComplianceSettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        if self.every_s == 0 {
            Some("`compliance.every_s` is at least 1")
        } else if self.accounts.iter().any(|id| id.parse::<AccountId>().is_err()) {
            Some("`compliance.accounts` lists account ids of 12 digits")
        } else if self.exempt_users.iter().any(|arn| user(arn).is_none()) {
            Some("`compliance.exempt_users` lists ARNs of users, without wildcards")
        } else {
            None
        }
    }

    /// Whether a user is exempt. As in IAM, neither the path nor letter case tells users apart.
    pub(crate) fn exempts(&self, arn: &str) -> bool {
        self.exempt_users.iter().any(|exempt| user(exempt) == user(arn))
    }
}

/// Returns the account and the lower-case name in a user's ARN.
fn user(arn: &str) -> Option<(AccountId, String)> {
    let (account, path) = arn.strip_prefix("arn:aws:iam::")?.split_once(":user/")?;
    let name = path.rsplit('/').next().filter(|name| name.parse::<model::UserName>().is_ok())?;
    Some((account.parse().ok()?, name.to_ascii_lowercase()))
}
