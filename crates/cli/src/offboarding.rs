//! Disables and enables users, and revokes roles' sessions. Each change waits for every node.
//!
//! **Invariants.** A command exits with 0 only if every node has its change. Once the change is
//! saved, the command prints its result even if a later step fails.

use std::{fmt::Write as _, time::Duration};

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use model::Timestamp;
use rpc::v1::offboarding_client::OffboardingClient;
use serde_json::{Value, json};
use wire::v1::{self, wait_outcome::Result as WaitResult};

use crate::{
    Common, Environment, Error, Exit, Output, duration,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table, wait,
};

/// The change that [`user`] makes.
pub(crate) enum Switch {
    Disable,
    Enable,
}

/// `writ role`.
#[derive(Clone, Debug, Subcommand)]
pub enum Role {
    /// End a role's existing sessions, and the sessions and tokens that came from them. Exits with
    /// 3 if a node may still accept them. Requires iam:PutRolePolicy and writ:WaitForPropagation.
    RevokeSessions {
        /// The role's name.
        role: String,
        /// End only the sessions of this federated subject: an ID token's `sub`, or a SAML
        /// assertion's `NameID`.
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        subject: Option<String>,
        /// Output and connection options.
        #[command(flatten)]
        options: Options,
    },
}

/// Output and connection options.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// How long to wait for every node. The command then exits with 3, and the change stays saved.
    /// The default is that of `writ wait`.
    #[arg(long, value_parser = duration::parse)]
    timeout: Option<Duration>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    common: Common,
}

pub(crate) async fn user(
    switch: Switch,
    name: &str,
    options: &Options,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let disables = matches!(switch, Switch::Disable);
    let connection =
        Session::new(environment)?.connect_any(&options.common, Prefer::Writers).await?;
    let mut client = OffboardingClient::new(connection.clone());
    let message = || request(v1::UserRequest { user: name.to_owned() });
    let (status, saved) = if disables {
        ("disabled", client.disable_user(message()).await)
    } else {
        ("enabled", client.enable_user(message()).await)
    };
    let saved = saved.map_err(Error::Refused)?.into_inner();
    let mut report = Report {
        text: format!("user {name} is {status}"),
        json: json!({ "user": name, "status": status }),
    };
    let mut exit = report.wait(connection, saved, options, output).await?;
    if disables {
        if exit == Exit::NotPropagated {
            output.progress("then run this command again: the list may lack credentials\n")?;
        }
        // A credential that this node has not received yet raced the change, and is withheld.
        match client.list_created_credentials(message()).await {
            Ok(reply) => report.add_credentials(name, reply.get_ref()),
            Err(refusal) => {
                let cause = Error::Refused(refusal);
                output.progress(&format!("cannot list the credentials of others: {cause}\n"))?;
                report.json["created_credentials"] = Value::Null;
                exit = if exit == Exit::Ok { Exit::Error } else { exit };
            }
        }
    }
    report.print(options, output).map(|()| exit)
}

pub(crate) async fn role(
    Role::RevokeSessions { role, subject, options }: Role,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let connection =
        Session::new(environment)?.connect_any(&options.common, Prefer::Writers).await?;
    let of_subject = subject.as_ref().map(|text| format!(" for {text:?}")).unwrap_or_default();
    let mut report = Report {
        text: format!("the sessions of role {role}{of_subject} are revoked"),
        json: json!({ "role": role, "subject": subject }),
    };
    let message = request(v1::RevokeRoleSessionsRequest { role, subject });
    let saved = OffboardingClient::new(connection.clone()).revoke_role_sessions(message).await;
    let saved = saved.map_err(Error::Refused)?.into_inner();
    let exit = report.wait(connection, saved, &options, output).await?;
    report.print(&options, output).map(|()| exit)
}

/// Returns true if the change is archived. An outage of the archive only causes a warning.
async fn wait_for_archive(
    connection: Connection,
    change: &v1::WaitRequest,
    output: &mut Output<'_>,
) -> Result<bool, Error> {
    const WAIT_MS_MAX: u32 = 3000;
    let message = v1::WaitRequest {
        consistency_token: change.consistency_token.clone(),
        scope: "quorum".to_owned(),
        stage: v1::Stage::Archived.into(),
        timeout_ms: Some(change.timeout_ms)
            .filter(|ms| (1..WAIT_MS_MAX).contains(ms))
            .unwrap_or(WAIT_MS_MAX),
    };
    let is_archived = wait::wait(connection, &message, output).await.is_ok_and(|it| it.archived);
    if !is_archived {
        output.progress(&format!(
            "warning: the change may not be in the archive yet, so a restore could undo it: run \
             `writ wait --stage archived --token {}`\n",
            message.consistency_token
        ))?;
    }
    Ok(is_archived)
}

/// A command's result in both formats.
struct Report {
    text: String,
    json: Value,
}

impl Report {
    /// Waits for every node, and completes the first line of the text with the outcome.
    async fn wait(
        &mut self,
        connection: Connection,
        v1::OffboardingReply { consistency_token }: v1::OffboardingReply,
        options: &Options,
        output: &mut Output<'_>,
    ) -> Result<Exit, Error> {
        let message = v1::WaitRequest {
            consistency_token,
            scope: "all".to_owned(),
            stage: v1::Stage::Visible.into(),
            timeout_ms: options.timeout.map_or(0, duration::to_ms),
        };
        let outcome = match wait::wait(connection.clone(), &message, output).await {
            Ok(outcome) => outcome,
            Err(error) => v1::WaitOutcome {
                reason: format!("the wait failed: {error}"),
                ..v1::WaitOutcome::default()
            },
        };
        if outcome.has_archive {
            self.json["archived"] = wait_for_archive(connection, &message, output).await?.into();
        }
        let is_everywhere =
            outcome.result() == WaitResult::Propagated && outcome.may_still_serve.is_empty();
        self.text +=
            if is_everywhere { " on every node\n" } else { ", but not yet on every node\n" };
        let missing = outcome.missing.iter().map(|it| format!("node {}: {}", it.node, it.why));
        for line in missing.chain([outcome.reason.clone()]).filter(|line| !line.is_empty()) {
            writeln!(self.text, "  {line}").expect("a String takes any text");
        }
        self.text += &wait::remarks(&outcome);
        let token = &message.consistency_token;
        let nodes = |nodes: &[v1::NodeWait]| -> Value {
            nodes.iter().map(|it| json!({ "node": it.node, "reason": it.why })).collect()
        };
        let fates = outcome.survival.iter().flat_map(|survival| &survival.fates);
        self.json["propagated"] = is_everywhere.into();
        self.json["missing_nodes"] = nodes(&outcome.missing);
        self.json["fenced_nodes"] = nodes(&outcome.fenced);
        self.json["may_still_serve"] = nodes(&outcome.may_still_serve);
        self.json["overruled"] = fates.map(|fate| fate.what.as_str()).collect();
        self.json["consistency_token"] = token.as_str().into();
        if is_everywhere {
            return Ok(Exit::Ok);
        }
        if options.output == Format::Json && !outcome.reason.is_empty() {
            output.progress(&format!("{}\n", outcome.reason))?;
        }
        output.progress(&format!("the change is saved: run `writ wait --token {token}`\n"))?;
        for v1::NodeWait { node, .. } in &outcome.may_still_serve {
            output.progress(&format!(
                "stop node {node}, and run `writ node remove {node} --stopped`\n"
            ))?;
        }
        Ok(Exit::NotPropagated)
    }

    fn add_credentials(&mut self, user: &str, reply: &v1::ListCreatedCredentialsReply) {
        let mut rows = vec![["KIND", "ID", "OWNER", "CREATED"].map(str::to_owned)];
        let mut items = Vec::new();
        for v1::CreatedCredential { kind, id, owner, created_ms } in reply.credentials.clone() {
            let created = Timestamp::from_ms(created_ms).to_string();
            let id = Some(id).filter(|id| !id.is_empty());
            items.push(json!({ "kind": kind, "id": id, "owner": owner, "created": created }));
            rows.push([kind, id.unwrap_or_else(|| "-".to_owned()), owner, created]);
        }
        self.text += &if items.is_empty() {
            format!("\nWrit knows of no credential that {user} created for others.\n")
        } else {
            let advice = "Replace or delete them, because the user may know their secrets";
            let table = table::render(&rows);
            format!("\n{user} created these credentials for others. {advice}:\n{table}")
        };
        if reply.truncated {
            self.text += "There are more. Run the command again when these are gone.\n";
        }
        self.json["created_credentials"] = items.into();
        self.json["truncated"] = reply.truncated.into();
    }

    fn print(self, options: &Options, output: &mut Output<'_>) -> Result<(), Error> {
        output.result(&match options.output {
            Format::Table => self.text,
            Format::Json => format!("{:#}\n", self.json),
        })
    }
}
