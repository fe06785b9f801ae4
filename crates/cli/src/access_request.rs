//! `writ request`: asks for a group for a limited time, and decides other people's requests.

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use model::Timestamp;
use rpc::json::to_value;
use wire::v1;

use crate::{
    Environment, Error, Exit, Output, duration,
    single_call::Options,
    table::{self, plain, without_account},
};

pub(crate) const SERVICE: &str = "AccessRequests";

/// `writ request`.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Ask for a group. Another person can approve the request within 24 hours. Requires
    /// writ:RequestAccess.
    Create {
        /// The group to join.
        #[arg(long, value_name = "NAME")]
        group: String,
        /// The time from the approval to the grant's end, such as 30m, 2h or 7d. At most 366d.
        #[arg(long = "for", value_name = "DURATION", allow_hyphen_values = true)]
        #[arg(value_parser = duration::parse_secs)]
        seconds: u64,
        /// The reason, for the approver and the audit trail.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// Output and connection options.
        #[command(flatten)]
        options: Options,
    },
    /// List your requests and those that you may decide, the newest first. With writ:ListGrants,
    /// list all.
    List {
        /// A request's id or ARN, to list only that request.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: Option<String>,
        /// List only the requests that wait for a decision.
        #[arg(long)]
        pending: bool,
        /// Read a state that includes this consistency token's writes (repeatable).
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        token: Vec<String>,
        /// Output and connection options.
        #[command(flatten)]
        options: Options,
    },
    /// Turn another person's request into a grant. Requires iam:AddUserToGroup.
    Approve {
        /// Grant less time than the request asks for, such as 30m.
        #[arg(long = "for", value_name = "DURATION", allow_hyphen_values = true)]
        #[arg(value_parser = duration::parse_secs)]
        seconds: Option<u64>,
        /// The request.
        #[command(flatten)]
        decision: Decision,
    },
    /// Refuse another person's request. Requires iam:AddUserToGroup.
    Deny(Decision),
    /// Withdraw your own pending request.
    Cancel(Decision),
    /// Show a request with the access that it gives, also through roles, and its approvers.
    Show {
        /// The request's id or ARN.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// Output and connection options.
        #[command(flatten)]
        options: Options,
    },
}

/// The options of `approve`, `deny` and `cancel`.
#[derive(Clone, Debug, Args)]
pub struct Decision {
    /// The request's id or ARN, from `writ request list` or a change event.
    id: String,
    /// A note, for the list and the audit trail.
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
    #[command(flatten)]
    options: Options,
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let options = command.options().clone();
    let reply: v1::AccessRequestReply = match command {
        Command::List { id, pending: only_pending, token, options: _ } => {
            let (id, consistency_token) = (id.unwrap_or_default(), token.join(","));
            let filter = v1::ListAccessRequestsRequest {
                id,
                only_pending,
                consistency_token,
                ..Default::default()
            };
            let reply: v1::ListAccessRequestsReply =
                options.call(environment, (SERVICE, "ListAccessRequests"), &filter).await?;
            output.show(options.output, to_table(&reply.requests), || to_value(&reply))?;
            return Ok(Exit::Ok);
        }
        Command::Show { id, options: _ } => {
            let filter =
                v1::ListAccessRequestsRequest { id, with_details: true, ..Default::default() };
            let reply: v1::ListAccessRequestsReply =
                options.call(environment, (SERVICE, "ListAccessRequests"), &filter).await?;
            if reply.requests.is_empty() {
                return Err(Error::Refused(tonic::Status::not_found(
                    "you can see no such request",
                )));
            }
            let details = reply.details.as_ref().map(details).unwrap_or_default();
            output
                .show(options.output, to_table(&reply.requests) + &details, || to_value(&reply))?;
            return Ok(Exit::Ok);
        }
        Command::Create { group, seconds: duration_seconds, reason, options: _ } => {
            let message = v1::RequestAccessRequest { group, duration_seconds, reason };
            options.call(environment, (SERVICE, "RequestAccess"), &message).await?
        }
        Command::Approve { seconds, decision } => {
            let message =
                v1::DecideAccessRequest { duration_seconds: seconds, ..decision.message() };
            options.call(environment, (SERVICE, "ApproveAccessRequest"), &message).await?
        }
        Command::Deny(it) => {
            options.call(environment, (SERVICE, "DenyAccessRequest"), &it.message()).await?
        }
        Command::Cancel(it) => {
            options.call(environment, (SERVICE, "CancelAccessRequest"), &it.message()).await?
        }
    };
    let text = reply.request.as_ref().map(sentence).unwrap_or_default();
    output.show(options.output, text, || to_value(&reply))?;
    options.propagate(&reply.consistency_token, environment, output).await
}

impl Command {
    fn options(&self) -> &Options {
        match self {
            Self::Create { options, .. }
            | Self::List { options, .. }
            | Self::Show { options, .. } => options,
            Self::Approve { decision, .. } | Self::Deny(decision) | Self::Cancel(decision) => {
                &decision.options
            }
        }
    }
}

impl Decision {
    fn message(self) -> v1::DecideAccessRequest {
        let comment = self.comment.unwrap_or_default();
        v1::DecideAccessRequest { id: self.id, comment, duration_seconds: None }
    }
}

fn sentence(request: &v1::AccessRequest) -> String {
    let v1::AccessRequest { id, user, group, status, .. } = request;
    let (user, group) = (without_account(user), without_account(group));
    let until = until(request).map(|end| format!(" until {end}")).unwrap_or_default();
    format!("request {id} of {user} for {group} is {status}{until}\n")
}

fn to_table(requests: &[v1::AccessRequest]) -> String {
    let header = ["ID", "USER", "GROUP", "FOR", "STATUS", "UNTIL", "BY", "REASON", "COMMENT"];
    let row = |request: &v1::AccessRequest| {
        let cells = [
            request.id.clone(),
            without_account(&request.user),
            without_account(&request.group),
            duration::show_secs(request.duration_seconds),
            request.status.clone(),
            until(request).map(|end| end.to_string()).unwrap_or_default(),
            without_account(&request.decided_by),
            plain(&request.reason),
            plain(&request.comment),
        ];
        cells.map(table::or_dash)
    };
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(requests.iter().map(row));
    table::render(&rows)
}

fn details(details: &v1::AccessRequestDetails) -> String {
    let mut rows =
        vec![["THROUGH", "POLICY", "ACTIONS", "RESOURCES", "CONDITIONS"].map(str::to_owned)];
    for v1::RequestedAccess { role, policy, actions, resources, has_conditions } in &details.access
    {
        let conditions = if *has_conditions { "yes" } else { "" };
        let cells = [&*without_account(role), policy, actions, resources, conditions];
        rows.push(cells.map(|cell| table::or_dash(plain(cell))));
    }
    let mut text = format!("\n{}", table::render(&rows));
    if details.access.iter().any(|row| row.actions.is_empty() && !row.has_conditions) {
        text += "only an approver or an auditor sees the actions and resources\n";
    }
    if details.has_more_access {
        text += "the group gives more than this list shows\n";
    }
    if !details.approvers.is_empty() {
        let names = Vec::from_iter(details.approvers.iter().map(|arn| without_account(arn)));
        text += &plain(&format!("\napprovers: {}\n", names.join(", ")));
    }
    text
}

/// Returns the expiry of a pending request, or the end that an approval gave the grant.
fn until(request: &v1::AccessRequest) -> Option<Timestamp> {
    match request.status.as_str() {
        "pending" => Some(Timestamp::from_ms(request.expires_ms)),
        "approved" if request.grant_ends_ms > 0 => Some(Timestamp::from_ms(request.grant_ends_ms)),
        _ => None,
    }
}
