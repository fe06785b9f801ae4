//! The arguments of the commands that do not declare their own. This file imports no command.
//!
//! **Invariants.** What a message cannot carry is refused here, before anything is sent.
//!
//! **Must not know:** how a command is carried out.

use std::{path::PathBuf, time::Duration};

use clap::{
    Args, Subcommand, ValueEnum, builder::NonEmptyStringValueParser as NonEmpty,
    builder::NonEmptyStringValueParser,
};
use model::{AccountId, Constraint};

use crate::{Admin, Common, duration, options::Format};

/// `writ status` and `writ doctor`.
#[derive(Clone, Debug, Args)]
pub struct Status {
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
    /// Authenticate with the node certificate in this data directory, which needs no access key and
    /// no writer. A writer's certificate works at every member, and a replica's only at that
    /// replica.
    #[arg(long, value_name = "DATA_DIR")]
    pub as_node: Option<PathBuf>,
}

/// How far a write has progressed on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Stage {
    /// The node has the write in memory.
    Received,
    /// The node has the write on disk.
    Durable,
    /// Every reply from the node reflects the write.
    Visible,
    /// The write is visible, and the account's names are confirmed as unique.
    Confirmed,
    /// All members agree that each has the write, and no concurrent write can still arrive.
    Stable,
    /// The write is visible, and in an archive that can restore it after the loss of every node.
    Archived,
}

/// `writ wait`.
#[derive(Clone, Debug, Args)]
pub struct Wait {
    /// The x-writ-consistency-token of a reply (repeatable). If omitted, wait for every write that
    /// any writer has.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub token: Vec<String>,
    /// Nodes to wait for: all, serving, quorum, regions (one node in each), region:NAME or
    /// node:ID[,ID...].
    #[arg(long, default_value = "all", value_parser = parse_scope)]
    pub scope: String,
    /// The stage that the writes must reach.
    #[arg(long, default_value = "visible")]
    pub stage: Stage,
    /// How long to wait, such as 500ms or 5m. The default is 10s, or 3s more than the lease.
    #[arg(long, value_parser = duration::parse)]
    pub timeout: Option<Duration>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ check`.
#[derive(Clone, Debug, Args)]
pub struct Check {
    /// The principal's name, ARN or unique id. A name requires iam:GetUser and iam:GetRole.
    #[arg(long)]
    pub principal: String,
    /// The action, such as s3:GetObject.
    #[arg(long)]
    pub action: String,
    /// The resource's ARN.
    #[arg(long)]
    pub resource: String,
    /// A condition key and its value (repeatable).
    #[arg(long = "context", value_name = "KEY=VALUE", value_parser = parse_pair)]
    pub context: Vec<(String, String)>,
    /// Evaluate a state that includes this consistency token's writes (repeatable).
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub token: Vec<String>,
    /// Explain the verdict, and show condition values that would allow a denied request. Requires
    /// writ:GetExplanation.
    #[arg(long)]
    pub explain: bool,
    /// Print the verdict without the matching statements, which is fastest.
    #[arg(long, conflicts_with = "explain")]
    pub verdict_only: bool,
    /// The default: a key that is neither in --context nor in --absent is unknown.
    #[arg(long)]
    pub strict: bool,
    /// A condition key that the request lacks; a final * covers a prefix (repeatable).
    #[arg(long, value_name = "KEY")]
    pub absent: Vec<String>,
    /// A file with the resource's policy.
    #[arg(long, value_name = "FILE")]
    pub resource_policy: Option<PathBuf>,
    /// The id of the account that owns the resource.
    #[arg(long, value_name = "ACCOUNT")]
    pub resource_account: Option<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
}

/// `writ policy`.
#[derive(Clone, Debug, Subcommand)]
pub enum Policy {
    /// Find errors and likely mistakes in a policy. Exits with 1 on an error or security warning.
    Lint(Lint),
    /// Prove that a new policy allows no more than an old one. Exits with 0 if it is no wider, 4 if
    /// it is, and 5 if that is undecided.
    Diff(PolicyDiff),
    /// Run the examples and proofs in TOML files against policy files or an exported account. Exits
    /// with 1 if one fails.
    Test(PolicyTest),
}

/// `writ policy lint`.
#[derive(Clone, Debug, Args)]
pub struct Lint {
    /// The file that holds the policy document.
    pub file: PathBuf,
    /// The kind of policy, which determines the allowed elements and the size limit.
    #[arg(long, default_value = "managed")]
    pub kind: PolicyKind,
    /// Treat the document as a role's trust policy, like `--kind trust`.
    #[arg(long, conflicts_with = "kind")]
    pub trust: bool,
    /// Also check against the services in this file, or in this directory's `.json` files. They
    /// have the shape of AWS's service reference. Repeat it for several.
    #[arg(long, value_name = "FILE_OR_DIR")]
    pub catalog: Vec<PathBuf>,
    /// A further OpenID Connect issuer that many tenants share, with a claim that names one, as
    /// `https://ISSUER=CLAIM`. Repeat it for several.
    #[arg(long, value_name = "ISSUER=CLAIM")]
    pub shared_issuer: Vec<::policy::issuers::TenantClaim>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
}

/// `writ policy diff`.
#[derive(Clone, Debug, Args)]
pub struct PolicyDiff {
    /// The file with the existing policy, or with a ceiling that the new one must stay under.
    pub old: PathBuf,
    /// The file with the new policy.
    pub new: PathBuf,
    /// The kind of both policies. By default, a policy with a `Principal` is a trust or resource
    /// policy.
    #[arg(long)]
    pub kind: Option<PolicyKind>,
    /// Compare each policy as its principal's only one. Otherwise a `Deny` that the new policy
    /// lifts counts as wider, because another policy may allow the request.
    #[arg(long)]
    pub alone: bool,
    /// The account of the role or resource; by default, any. To name one of its principals counts
    /// as wider than to name the account, because that principal needs no permission of its own.
    #[arg(long, value_name = "ID", value_parser = parse_account)]
    pub account: Option<AccountId>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
}

/// `writ policy test`.
#[derive(Clone, Debug, Args)]
pub struct PolicyTest {
    /// Test files, or directories to search for `.toml` files.
    #[arg(required = true, value_name = "DIR")]
    pub paths: Vec<PathBuf>,
    /// Fail if the tests decide by a smaller share of the statements.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub min_coverage: Option<u8>,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Also check the tests' actions against the services in this file or directory (repeatable).
    #[arg(long, value_name = "FILE_OR_DIR")]
    pub catalog: Vec<PathBuf>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: TestFormat,
}

/// The output format of `writ policy test`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TestFormat {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
    /// JUnit XML.
    Junit,
}

/// The purpose of a policy document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum PolicyKind {
    /// A managed policy or permissions boundary.
    Managed,
    /// A user's inline policy.
    User,
    /// A group's inline policy.
    Group,
    /// A role's inline policy.
    Role,
    /// A role's trust policy.
    Trust,
    /// A session policy.
    Session,
    /// A service control policy.
    Scp,
    /// A resource-based policy.
    Resource,
}

/// `writ conflicts`.
#[derive(Clone, Debug, Subcommand)]
pub enum Conflicts {
    /// List the account's open conflicts.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Show a conflict's concurrent values (sides), the access withheld, and how to resolve it.
    Show {
        /// The conflict's id, from `writ conflicts list`.
        #[arg(value_parser = parse_conflict)]
        id: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Resolve a conflict.
    #[command(group(clap::ArgGroup::new("choice").required(true).args(["keep", "remove"])))]
    Resolve {
        /// The conflict's id, from `writ conflicts list`.
        #[arg(value_parser = parse_conflict)]
        id: String,
        /// Keep the side with this number, from `writ conflicts show`.
        #[arg(long, value_name = "SIDE")]
        keep: Option<u32>,
        /// Remove the conflicting item.
        #[arg(long)]
        remove: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// List the open conflicts in groups, one for each race that caused them.
    Causes {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// Preview, and then keep, doubted calls or one side of races.
    Keep {
        /// For a race without doubted calls: the side to keep, from `writ conflicts causes`.
        #[arg(long, requires = "cause", conflicts_with_all = ["author", "node"])]
        side: Option<u32>,
        /// Keep the side of --author or --node in races, and leave the doubted calls undecided.
        #[arg(long, requires = "calls")]
        races: bool,
        /// The cause and the confirmation.
        #[command(flatten)]
        decide: DecideCause,
    },
    /// Preview, and then undo, doubted calls, including deletions.
    Reject(DecideCause),
    /// Preview, and then delete, the entities that lost their names, with all their parts.
    DeleteQuarantined(DecideCause),
    /// Print a line whenever a conflict opens or closes, until interrupted.
    Watch {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
}

/// `writ conflicts keep`, `reject` and `delete-quarantined`.
#[derive(Clone, Debug, Args)]
#[command(group(clap::ArgGroup::new("calls").multiple(true).args(["author", "node"])))]
#[non_exhaustive]
pub struct DecideCause {
    /// The cause's id, from `writ conflicts causes`. Without it, --author and --node select from
    /// all causes.
    #[arg(value_parser = parse_conflict, required_unless_present = "calls")]
    pub cause: Option<String>,
    /// Only the calls of this principal, and of the sessions that it started: a name, ARN or
    /// unique id. If a user and a role share the name, write user/NAME or role/NAME.
    #[arg(long, value_parser = NonEmpty::new())]
    pub author: Option<String>,
    /// Only the calls of the author's sessions with this name.
    #[arg(long, value_name = "NAME", requires = "author", value_parser = NonEmpty::new())]
    pub session: Option<String>,
    /// Only the calls that this node accepted.
    #[arg(long)]
    pub node: Option<u32>,
    /// With --as-node and without a cause: the account of the conflicts.
    #[arg(long, requires = "as_node")]
    pub account: Option<String>,
    /// Apply the preview at once. Without this option or --confirm, nothing changes.
    #[arg(long, conflicts_with = "confirm")]
    pub yes: bool,
    /// Apply the earlier preview that printed this token. Later conflicts stay open.
    #[arg(long, value_name = "PREVIEW", allow_hyphen_values = true)]
    pub confirm: Option<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
    /// Connection and authentication options.
    #[command(flatten)]
    pub admin: Admin,
}

/// The role of the joining node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Role {
    /// Accepts writes.
    Writer,
    /// Answers reads and checks.
    Replica,
}

/// `writ token`.
#[derive(Clone, Debug, Subcommand)]
pub enum Token {
    /// Create a join token, which lets one node join the cluster once.
    Create {
        /// The role of the joining node.
        #[arg(long, default_value = "writer")]
        role: Role,
        /// The time until an unused token expires, such as 10m or 2d. The node caps it at 7d.
        #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
        #[arg(value_parser = duration::parse_secs, allow_hyphen_values = true)]
        lifetime_secs: u64,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// List the unused join tokens, without their secrets.
    ///
    /// `writ instance list` shows enrolment tokens. Requires writ:ListJoinTokens.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// Revoke an unused join token.
    ///
    /// Requires writ:RevokeJoinToken.
    Revoke {
        /// The token's id from `writ token list`, or the token itself.
        id: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// Compare two consistency tokens, which name sets of writes and are not join tokens.
    ///
    /// Prints equal, before (the second covers more writes), after (the first covers more) or
    /// concurrent (each covers a write that the other lacks).
    Compare {
        /// The x-writ-consistency-token of a reply, or several separated by commas.
        one: String,
        /// The token to compare it with.
        other: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
}

/// `writ account`.
#[derive(Clone, Debug, Subcommand)]
pub enum Account {
    /// Create an account and print its root user's first access key. The secret is shown only once.
    Create {
        /// The 12-digit account id.
        #[arg(value_parser = parse_account)]
        account_id: AccountId,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// List the cluster's accounts. Requires organizations:ListAccounts in the first account.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Print a one-time link that sets the root user's e-mail address and console password.
    RootLink {
        /// The 12-digit account id.
        #[arg(value_parser = parse_account)]
        account_id: AccountId,
        /// Also deactivate the root user's MFA devices when the link is used.
        #[arg(long)]
        reset_mfa: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// Show or set whether your account's users must add an MFA device at their next sign-in.
    /// Requires iam:GetAccountPasswordPolicy to show, and iam:UpdateAccountPasswordPolicy to set.
    RequireMfa(RequireMfa),
}

/// `writ account require-mfa`.
#[derive(Clone, Debug, Args)]
pub struct RequireMfa {
    /// The new setting. If omitted, show the current one.
    pub(crate) setting: Option<Setting>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Setting {
    On,
    Off,
}

/// `writ node`.
#[derive(Clone, Debug, Subcommand)]
pub enum Node {
    /// Print the cluster's CA certificate, for `writ context add`.
    Ca {
        /// The data directory of any node.
        data_dir: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Remove a node from the cluster permanently.
    Remove {
        /// The node's id, from `writ status`.
        node: u32,
        /// First apply the node's writes that only a read replica or the archive has. Without this
        /// option, the command lists such writes and prints the list's id.
        #[arg(long, value_name = "LIST_ID", conflicts_with = "discard")]
        resubmit: Option<String>,
        /// Lose the node's writes that only read replicas or the archive have.
        #[arg(long)]
        discard: bool,
        /// Confirm that this node does not run, so that waits stop naming it.
        #[arg(long)]
        stopped: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// After a restore or a move, confirm that no node runs on the old data directories, so that
    /// waits stop naming those nodes.
    ConfirmOldStopped {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection and authentication options.
        #[command(flatten)]
        admin: Admin,
    },
    /// In an emergency, make one node serve its last state for a stated time. This voids the
    /// deadline for revocations there. Run it on that node's machine; it needs no other node.
    ServeStale(crate::emergency::ServeStale),
    /// Take one node out of rotation: it reports not ready, hands over the lead and ends its
    /// clients' connections, but still answers. Run it on that node's machine.
    Drain(crate::drain::Drain),
}

fn parse_scope(text: &str) -> Result<String, String> {
    let known = match text.split_once(':') {
        None => ["all", "serving", "quorum", "regions"].contains(&text),
        Some(("region", name)) => !name.is_empty(),
        Some(("node", ids)) => ids.split(',').all(|id| id.parse::<u32>().is_ok()),
        Some(_) => false,
    };
    let expected = || {
        let forms = "all, serving, quorum, regions, region:NAME or node:ID[,ID...]";
        format!("{forms} is expected")
    };
    known.then(|| text.to_owned()).ok_or_else(expected)
}

fn parse_conflict(text: &str) -> Result<String, String> {
    let known = text.len() == 20 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    known.then(|| text.to_ascii_lowercase()).ok_or_else(|| "20 hexadecimal digits".to_owned())
}

pub(crate) fn parse_account(text: &str) -> Result<AccountId, String> {
    text.parse().map_err(|constraint: Constraint| constraint.to_string())
}

pub(crate) fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        Some(_) | None => Err("KEY=VALUE is expected".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes_have_six_forms() {
        for good in ["all", "serving", "quorum", "regions", "region:eu", "node:7", "node:7,8"] {
            assert_eq!(parse_scope(good), Ok(good.to_owned()));
        }
        for bad in ["", "every", "region:", "node:x", "node:", "node:1,", "rack:1", "all:1"] {
            assert!(parse_scope(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_conflict_is_named_by_twenty_digits() {
        let good = "00FF10203040506070a0";
        assert_eq!(parse_conflict(good), Ok("00ff10203040506070a0".to_owned()));
        for bad in ["", "00ff", "g0ff10203040506070a0", "00ff10203040506070a00"] {
            assert!(parse_conflict(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_context_value_may_contain_an_equal_sign() {
        assert_eq!(parse_pair("k=a=b"), Ok(("k".to_owned(), "a=b".to_owned())));
        assert!(parse_pair("k").is_err() && parse_pair("=v").is_err());
    }
}
