//! The schedule of the compliance preset: the `[compliance]` table, and its flags.

use clap::Args;
use model::AccountId;
use serde::{Deserialize, Serialize};

/// The accounts to which the Raft leader applies the preset, and the interval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ComplianceSettings {
    /// Account ids. An empty list turns the schedule off.
    pub accounts: Vec<String>,
    /// The interval, in seconds.
    pub every_s: u64,
    /// The ARNs of users whose credentials the schedule leaves alone.
    pub exempt_users: Vec<String>,
}

impl Default for ComplianceSettings {
    fn default() -> Self {
        Self { accounts: Vec::new(), every_s: 3_600, exempt_users: Vec::new() }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct ComplianceFlags {
    /// Apply the compliance preset to these accounts on a schedule. The Raft leader does it, so
    /// give every writer the same settings.
    #[arg(long, env = "WRIT_COMPLIANCE_ACCOUNTS", value_delimiter = ',')]
    pub compliance_accounts: Option<Vec<String>>,
    /// The interval between scheduled runs of the preset, in seconds. Give every writer the same
    /// value.
    #[arg(long, env = "WRIT_COMPLIANCE_EVERY_S")]
    pub compliance_every_s: Option<u64>,
    /// The ARNs of users whose credentials the scheduled preset leaves alone. Give every writer the
    /// same list.
    #[arg(long, env = "WRIT_COMPLIANCE_EXEMPT_USERS", value_delimiter = ',')]
    pub compliance_exempt_users: Option<Vec<String>>,
}

impl ComplianceSettings {
    pub(super) fn overlay(&mut self, flags: ComplianceFlags) {
        let ComplianceFlags { compliance_accounts, compliance_every_s, compliance_exempt_users } =
            flags;
        self.accounts = compliance_accounts.unwrap_or_else(|| self.accounts.clone());
        self.every_s = compliance_every_s.unwrap_or(self.every_s);
        self.exempt_users = compliance_exempt_users.unwrap_or_else(|| self.exempt_users.clone());
    }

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
