//! The list of commands. It imports the commands, so none of them may import it.

use clap::Subcommand;

use crate::{
    access::Access,
    arguments::{Account, Check, Conflicts, Node, Policy, Status, Token, Wait},
};

/// A command of an operator.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show the cluster's nodes: roles, feature levels, lag, leader and digest agreement.
    Status(Status),
    /// Check every member's progress, clock, disks, certificates, version and settings, and the
    /// quorum. Exits with 1 on a problem. Requires writ:GetClusterStatus.
    Doctor(crate::doctor::Arguments),
    /// Check an account and the nodes against PCI DSS v4.0.1, and apply a preset.
    #[command(subcommand)]
    Compliance(crate::compliance::Command),
    /// Save clusters' addresses under names, and choose the cluster that commands use.
    #[command(subcommand)]
    Context(crate::context::command::Command),
    /// Sign in through the browser, and save temporary credentials for `writ` and the AWS tools.
    Login(crate::login::Login),
    /// Revoke and delete the credentials of `writ login`.
    Logout(crate::login::Cluster),
    /// Print the credentials of `writ login` for an AWS profile's `credential_process`.
    CredentialProcess(crate::login::CredentialProcess),
    /// Wait for writes to propagate. Exits with 0 if they did, 3 if they did not.
    Wait(Wait),
    /// Follow the account's changes, and print them or post them as webhooks. Requires
    /// writ:WatchChanges.
    Watch(crate::watch::Arguments),
    /// Check whether a principal may perform an action. Exits with 0 if allowed, 4 if denied.
    Check(Check),
    /// Show the rule, principal and condition keys of a client's JWT, or the reason for its
    /// refusal. Exits with 4 if refused. Requires writ:Check and writ:GetExplanation.
    CheckToken(crate::CheckTokenArguments),
    /// Check policy documents in local files.
    #[command(subcommand)]
    Policy(Policy),
    /// Store the actions of your own services, for the linter and for searches.
    #[command(subcommand)]
    Service(crate::service::Command),
    /// Analyze principals' access and preview the effect of policy changes.
    #[command(subcommand)]
    Access(Access),
    /// Inspect and resolve conflicts between concurrent changes.
    #[command(subcommand)]
    Conflicts(Conflicts),
    /// Disable, enable, invite and unlock users.
    #[command(subcommand)]
    User(crate::user::User),
    /// Revoke a role's sessions.
    #[command(subcommand)]
    Role(crate::offboarding::Role),
    /// Register, list and revoke the machines that get role credentials through `writ agent`.
    #[command(subcommand)]
    Instance(crate::instance::Command),
    /// Import an AWS account's users, groups, roles and policies, or load AWS managed policies.
    /// Exits with 1 if an entity was not imported. Requires writ:ImportAccount.
    Import(crate::import::Arguments),
    /// Print the account in the format that `writ import` reads, now or as of a time. Requires
    /// iam:GetAccountAuthorizationDetails.
    Export(crate::export::Arguments),
    /// Show the changes between two times or exports, with their authors, and prepare their
    /// undoing. Requires iam:GetAccountAuthorizationDetails.
    ///
    /// A time needs the archive. Exits with 1 if the account has open conflicts on either side.
    Diff(crate::diff::Arguments),
    /// Give a user a group, or a user, role or group a policy, for a limited time.
    ///
    /// Requires iam:AddUserToGroup or iam:Attach…Policy. The condition key
    /// writ:GrantDurationSeconds lets a policy permit short grants only.
    Grant(crate::grant::Arguments),
    /// Create, list and revoke the bearer keys that services use to call Writ.
    #[command(subcommand)]
    ApiKey(crate::api_key::Command),
    /// Show and rotate the cluster's encryption keys.
    #[command(subcommand)]
    Keys(crate::keys::Command),
    /// Manage the join tokens of new nodes, or compare the consistency tokens of writes.
    ///
    /// The two kinds are unrelated. A join token is a secret that admits one node to the cluster. A
    /// consistency token names a set of writes. For a client's JWT, use `writ check-token`.
    #[command(subcommand)]
    Token(Token),
    /// Create and list accounts, and require MFA.
    #[command(subcommand)]
    Account(Account),
    /// Remove nodes, and print the cluster's CA certificate.
    #[command(subcommand)]
    Node(Node),
    /// Show and change the cluster's profile: the lease, and the replicas' signing keys.
    #[command(subcommand)]
    Profile(crate::profile::Command),
    /// Bring back deleted users, groups, roles, policies and instance profiles, after a preview.
    ///
    /// Exits with 1 if a step is refused. Requires iam:GetAccountAuthorizationDetails, and the IAM
    /// actions that would make the same changes.
    Undelete(crate::undelete::Arguments),
    /// Ask for a group for a limited time, and decide other people's requests.
    #[command(subcommand)]
    Request(crate::access_request::Command),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_calls_as_a_node_says_which_node_to_ask() {
        #[derive(clap::Parser)]
        struct Line {
            #[command(subcommand)]
            command: Command,
        }
        let parse = |line: &str| <Line as clap::Parser>::try_parse_from(line.split(' '));
        let create = "writ account create 123456789012";
        assert!(parse(&format!("{create} --as-node d")).is_err());
        let line = parse(&format!("{create} --as-node d --endpoint h:1")).map(|l| l.command);
        let Ok(Command::Account(Account::Create { admin, .. })) = line else {
            panic!("another command");
        };
        assert_eq!(admin.as_node, Some("d".into()));
    }
}
