//! `writ grant`: creates, lists, extends and ends memberships and attachments that have an end.

use clap::{Args, Subcommand};
use model::Timestamp;
use rpc::json::to_value;
use rpc::v1::grants_client::GrantsClient;
use serde_json::{Value, json};
use tonic::{Code, Response};
use wire::v1::{
    self,
    grant_subject::{Access, Holder},
};

use crate::{
    Common, Environment, Error, Exit, Output,
    api_key::propagate,
    duration, names,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table,
};

/// `writ grant`.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(arg_required_else_help = true)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    term: Option<Term>,
}

#[derive(Clone, Debug, Subcommand)]
enum Command {
    /// List the account's grants by their ends. Requires writ:ListGrants.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        #[command(flatten)]
        common: Common,
    },
    /// Let an active grant end later. Requires the same permission as creating it.
    Extend {
        #[command(flatten)]
        change: Change,
        #[command(flatten)]
        term: Term,
    },
    /// End a grant, and the sessions that it gave, now. Requires iam:RemoveUserFromGroup or
    /// iam:Detach…Policy.
    End(Change),
}

/// The options of every change.
#[derive(Clone, Debug, Args)]
struct Change {
    /// The user that gets the group or the policy.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The role that gets the policy.
    #[arg(long, value_name = "NAME")]
    role: Option<String>,
    /// With --user: the group to join. With --policy: the group that gets the policy.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// The name or ARN of the managed policy to attach. A name requires iam:ListPolicies.
    #[arg(long)]
    policy: Option<String>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    common: Common,
}

#[derive(Clone, Debug, Args)]
struct Term {
    /// The time from now to the end, such as 30m, 2h or 7d. At most 366d.
    #[arg(long = "for", value_name = "DURATION", allow_hyphen_values = true)]
    #[arg(value_parser = duration::parse_secs)]
    seconds: u64,
    /// The reason, for the list and the audit trail.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(
    Arguments { command, mut change, term }: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (reply, change) = match command {
        Some(Command::List { output: format, common }) => {
            let connection =
                Session::new(environment)?.connect_any(&common, Prefer::Writers).await?;
            let grants = list(&mut GrantsClient::new(connection)).await?;
            return output.result(&render(grants, format)).map(|()| Exit::Ok);
        }
        None => {
            let term = term.ok_or_else(|| Error::Usage("a grant needs --for".to_owned()))?;
            let mut client = change.connect(environment).await?;
            (client.create_grant(request(change.request(term)?)).await, change)
        }
        Some(Command::Extend { mut change, term }) => {
            let mut client = change.connect(environment).await?;
            (client.extend_grant(request(change.request(term)?)).await, change)
        }
        Some(Command::End(mut change)) => (Ok(change.end(environment).await?), change),
    };
    let v1::GrantReply { grant, consistency_token } = reply.map_err(Error::Refused)?.into_inner();
    let grant = grant.unwrap_or_default();
    output.result(&match change.output {
        Format::Table => sentence(&grant),
        Format::Json => {
            let mut object = to_json(&grant);
            object["token"] = consistency_token.as_str().into();
            format!("{object:#}\n")
        }
    })?;
    propagate(consistency_token, change.common, environment, output).await
}

impl Change {
    /// Connects to a writer, and replaces the policy's name with its ARN.
    async fn connect(
        &mut self,
        environment: &Environment,
    ) -> Result<GrantsClient<Connection>, Error> {
        let connection = self.connect_if_valid(environment).await?;
        names::policies(&connection, self.policy.iter_mut().collect()).await?;
        Ok(GrantsClient::new(connection))
    }

    async fn connect_if_valid(&self, environment: &Environment) -> Result<Connection, Error> {
        self.subject()?;
        Session::new(environment)?.connect_any(&self.common, Prefer::Writers).await
    }

    /// Also sends the call for a policy that the node lacks, because another node may have it.
    async fn end(&mut self, environment: &Environment) -> Result<Response<v1::GrantReply>, Error> {
        let connection = self.connect_if_valid(environment).await?;
        let found = names::policies(&connection, self.policy.iter_mut().collect()).await;
        let holders = [("User", &self.user), ("Role", &self.role), ("Group", &self.group)];
        let holder = holders.iter().find_map(|(kind, name)| Some((*kind, name.as_deref()?)));
        let missing = match (found, &mut self.policy) {
            (Err(Error::Refused(status)), Some(name)) if status.code() == Code::NotFound => {
                let arn = names::guess_policy(&connection, holder.unwrap_or_default(), name).await;
                *name = arn.ok_or_else(|| Error::Refused(status.clone()))?;
                Some(status)
            }
            (found, _) => found.map(|()| None)?,
        };
        let message = request(v1::EndGrantRequest { subject: Some(self.subject()?) });
        let reply = GrantsClient::new(connection).end_grant(message).await;
        reply.map_err(|status| Error::Refused(missing.unwrap_or(status)))
    }

    fn subject(&self) -> Result<v1::GrantSubject, Error> {
        let Self { user, role, group, policy, .. } = self.clone();
        let (holder, access) = match (user, role, group, policy) {
            (Some(user), None, Some(group), None) => (Holder::User(user), Access::MemberOf(group)),
            (Some(user), None, None, Some(arn)) => (Holder::User(user), Access::PolicyArn(arn)),
            (None, Some(role), None, Some(arn)) => (Holder::Role(role), Access::PolicyArn(arn)),
            (None, None, Some(group), Some(arn)) => (Holder::Group(group), Access::PolicyArn(arn)),
            _ => {
                let usage =
                    "give --user and --group, or --policy and one of --user, --role and --group";
                return Err(Error::Usage(usage.to_owned()));
            }
        };
        Ok(v1::GrantSubject { holder: Some(holder), access: Some(access) })
    }

    fn request(&self, Term { seconds, reason }: Term) -> Result<v1::GrantRequest, Error> {
        let (subject, reason) = (Some(self.subject()?), reason.unwrap_or_default());
        Ok(v1::GrantRequest { subject, duration_seconds: seconds, reason })
    }
}

async fn list(client: &mut GrantsClient<Connection>) -> Result<Vec<v1::TimedGrant>, Error> {
    let (mut grants, mut marker) = (Vec::new(), None);
    loop {
        let page = client.list_grants(request(v1::ListGrantsRequest { marker })).await;
        let page = page.map_err(Error::Refused)?.into_inner();
        grants.extend(page.grants);
        marker = page.marker;
        if marker.is_none() {
            return Ok(grants);
        }
    }
}

fn sentence(v1::TimedGrant { holder, access, ends_ms, status, .. }: &v1::TimedGrant) -> String {
    if status == "ended" {
        return format!("ended the grant of {access} to {holder}\n");
    }
    format!("granted {access} to {holder} until {}\n", Timestamp::from_ms(*ends_ms))
}

fn render(grants: Vec<v1::TimedGrant>, format: Format) -> String {
    format.render(to_table(grants.clone()), || {
        to_value(&v1::ListGrantsReply { grants, marker: None })
    })
}

fn to_table(grants: Vec<v1::TimedGrant>) -> String {
    let mut rows = vec![["HOLDER", "ACCESS", "ENDS", "STATUS", "BY", "REASON"].map(str::to_owned)];
    for v1::TimedGrant { holder, access, ends_ms, reason, granted_by, status } in grants {
        let ends = Timestamp::from_ms(ends_ms).to_string();
        // The account is the caller's own, but the ARN of a policy can be AWS's.
        let short = table::without_account;
        let access = if access.contains(":policy/") { access } else { short(&access) };
        rows.push([
            short(&holder),
            access,
            ends,
            status,
            short(&granted_by),
            table::plain(&reason),
        ]);
    }
    table::render(&rows)
}

fn to_json(grant: &v1::TimedGrant) -> Value {
    let v1::TimedGrant { holder, access, ends_ms, reason, granted_by, status } = grant;
    json!({
        "holder": holder,
        "access": access,
        "ends": Timestamp::from_ms(*ends_ms).to_string(),
        "ends_ms": ends_ms,
        "reason": reason,
        "granted_by": granted_by,
        "status": status,
    })
}
