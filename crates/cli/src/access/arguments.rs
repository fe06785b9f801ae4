//! The arguments of `writ access`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use crate::{Common, arguments::parse_pair, options::Format};

/// The flags of `compare` that name the changed entity.
const SUBJECTS: [&str; 6] = ["policy", "user", "group", "role", "conflict", "call"];

/// `writ access`.
#[derive(Clone, Debug, Subcommand)]
pub enum Access {
    /// List the account's principals that may perform an action on a resource.
    ///
    /// A principal may have the access at once, under conditions, or through a chain of roles.
    /// Exits with 5 if the list may be incomplete. Requires writ:ListPrincipalsWithAccess.
    WhoCan(WhoCan),
    /// List the access that a principal's policies grant, by service.
    ///
    /// Requires writ:GetPrincipalAccess.
    WhatCan(WhatCan),
    /// List the access that each principal would gain and lose by a change.
    ///
    /// Prints an example of each gain and loss, and writes nothing. Exits with 5 if a gain is
    /// undecided. Requires writ:ComparePrincipalAccess.
    #[command(group(ArgGroup::new("change").required(true).args(SUBJECTS)))]
    #[command(group(ArgGroup::new("owner").args(["user", "group", "role"])))]
    Compare(Box<Compare>),
    /// List roles that are open to outsiders, paths to administrator, and unused access.
    ///
    /// A path shows how a principal can make itself an administrator. Exits with 5 if the list may
    /// be incomplete. Requires writ:ListAccessFindings, and writ:GetComplianceReport for unused
    /// access.
    Findings(Findings),
    /// Accept a finding for a time, so that --fail-on ignores it.
    ///
    /// The finding returns at the end, or when its path changes. Requires writ:AcceptAccessFinding
    /// and writ:ListAccessFindings.
    Accept {
        /// The reason, for the list and the audit trail.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// The time from now to the end, such as 90d. At most 366d.
        #[arg(long = "for", value_name = "DURATION", value_parser = crate::duration::parse_secs)]
        seconds: u64,
        /// The findings.
        #[command(flatten)]
        findings: Selection,
    },
    /// End a finding's acceptance now.
    ///
    /// Requires writ:AcceptAccessFinding.
    Reopen(Selection),
    /// List your own access and your last sign-ins.
    ///
    /// Prints your groups and policies with their ends, the roles that you can assume, and the
    /// groups that you can request. Requires writ:GetOwnAccess.
    Mine(crate::single_call::Options),
}

/// The findings of `writ access accept` and `writ access reopen`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct Selection {
    /// The ids, from `writ access findings`.
    #[arg(required = true, value_name = "ID")]
    pub ids: Vec<String>,
    /// The value with which `writ access findings` listed them.
    #[arg(long, value_name = "DAYS", default_value_t = 90)]
    pub unused_days: u32,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ access who-can`.
#[derive(Clone, Debug, Args)]
pub struct WhoCan {
    /// The action, such as s3:GetObject.
    #[arg(long)]
    pub action: String,
    /// The resource's ARN.
    #[arg(long)]
    pub resource: String,
    /// A condition key and its value (repeatable).
    #[arg(long = "context", value_name = "KEY=VALUE", value_parser = parse_pair)]
    pub context: Vec<(String, String)>,
    /// List only the principals that a check with the given context allows.
    #[arg(long)]
    pub direct: bool,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ access what-can`.
#[derive(Clone, Debug, Args)]
pub struct WhatCan {
    /// The name, ARN or unique id of a user or a role, or the root user's ARN.
    #[arg(long)]
    pub principal: String,
    /// A condition key and its value (repeatable).
    #[arg(long = "context", value_name = "KEY=VALUE", value_parser = parse_pair)]
    pub context: Vec<(String, String)>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ access compare`.
#[derive(Clone, Debug, Args)]
pub struct Compare {
    /// The name or ARN of the managed policy whose versions to compare.
    #[arg(long, requires = "after")]
    pub policy: Option<String>,
    /// The version to compare from. If omitted, the policy's default version.
    #[arg(long, requires = "policy")]
    pub from: Option<String>,
    /// The version to compare to, such as v2.
    #[arg(long, group = "after", requires = "policy")]
    pub to: Option<String>,
    /// A file with the proposed document of `--policy` or `--inline`.
    #[arg(long, group = "after")]
    pub document: Option<PathBuf>,
    /// The name or ARN of the user that would change.
    #[arg(long)]
    pub user: Option<String>,
    /// The name or ARN of the group that would change.
    #[arg(long)]
    pub group: Option<String>,
    /// The name or ARN of the role that would change.
    #[arg(long)]
    pub role: Option<String>,
    /// The name or ARN of a policy that would be attached (repeatable).
    #[arg(long, requires = "owner", conflicts_with = "edit")]
    pub attach: Vec<String>,
    /// The name or ARN of a policy that would be detached (repeatable).
    #[arg(long, requires = "owner", conflicts_with = "edit")]
    pub detach: Vec<String>,
    /// The name of an inline policy that would get the `--document`.
    #[arg(long, value_name = "NAME", group = "edit", requires_all = ["owner", "document"])]
    pub inline: Option<String>,
    /// The name of an inline policy that would be deleted.
    #[arg(long, value_name = "NAME", group = "edit", requires = "owner")]
    pub delete_inline: Option<String>,
    /// A group that the user would join.
    #[arg(long, value_name = "GROUP", group = "edit")]
    pub join: Option<String>,
    /// A group that the user would leave.
    #[arg(long, value_name = "GROUP", group = "edit")]
    pub leave: Option<String>,
    /// The name or ARN of the policy that would become the permissions boundary.
    #[arg(long, value_name = "POLICY", group = "edit", requires = "owner")]
    pub boundary: Option<String>,
    /// The permissions boundary would be removed.
    #[arg(long, group = "edit", requires = "owner")]
    pub remove_boundary: bool,
    /// A file with the role's proposed trust policy.
    #[arg(long, value_name = "FILE", group = "edit")]
    pub trust: Option<PathBuf>,
    /// The id of a conflict that would be resolved.
    #[arg(long, value_name = "ID", requires = "keep")]
    pub conflict: Option<String>,
    /// The side of the conflict to keep: its number, or `remove` for none.
    #[arg(long, value_name = "SIDE", group = "edit")]
    pub keep: Option<String>,
    /// Any change, as an action and its NAME=VALUE parameters, such as `iam:DeleteGroup
    /// GroupName=staff`. A value `file://PATH` is that file's text. Repeat it for several calls.
    #[arg(long, num_args = 1.., value_name = "WORD", conflicts_with_all = ["edit", "after"])]
    pub call: Vec<String>,
    /// Compare only the requests that have this key and value (repeatable).
    #[arg(long = "context", value_name = "KEY=VALUE", value_parser = parse_pair)]
    pub context: Vec<(String, String)>,
    /// The most gains, and the most losses, to list for one principal.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub max: u32,
    /// Exit with 4 if a principal gains access.
    #[arg(long)]
    pub exit_code: bool,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ access findings`.
#[derive(Clone, Debug, Args)]
pub struct Findings {
    /// List only this kind (repeatable).
    #[arg(long, value_parser = identity::analysis::FindingKind::ALL.map(|kind| kind.word()))]
    pub kind: Vec<String>,
    /// The days without a use after which access counts as unused.
    #[arg(long, value_name = "DAYS", default_value_t = 90)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=365))]
    pub unused_days: u32,
    /// Exit with 1 if a finding that is not accepted has this severity or a higher one.
    #[arg(long, value_name = "SEVERITY", value_parser = super::findings::SEVERITIES)]
    pub fail_on: Option<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}
