//! `writ undelete`: lists deleted entities, previews their return, and applies the preview.

use clap::{Args, Subcommand};
use model::Timestamp;
use rpc::{
    json::to_value,
    v1::{access_client::AccessClient, deletions_client::DeletionsClient},
};
use wire::v1::{self, compare_access_request::Change};

use crate::{
    Common, Environment, Error, Exit, Output,
    access::compare,
    api_key::propagate,
    duration,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table,
};

/// The steps of one call. Each waits for the disk, and the call has a deadline.
const BATCH_STEPS: usize = 50;
/// A preview can list every entity of an account.
const REPLY_BYTES_MAX: usize = 256 << 20;

/// `writ undelete`.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    selection: Selection,
    /// Execute the steps, if they are still those of the preview that printed this plan.
    #[arg(long, value_name = "PLAN")]
    apply: Option<String>,
    /// Execute the steps without a separate preview.
    #[arg(long, conflicts_with = "apply")]
    yes: bool,
    /// Also preview the access that each principal gains and loses, for up to 1,000 steps. Requires
    /// writ:ComparePrincipalAccess.
    #[arg(long, conflicts_with_all = ["apply", "yes"])]
    access: bool,
    /// Accept an entity that loses a boundary or a Deny, or that another author also deleted.
    #[arg(long)]
    force: bool,
    /// Proceed although a writer does not answer. Its revocations take effect when it returns.
    #[arg(long)]
    without_all_writers: bool,
}

#[derive(Clone, Debug, Subcommand)]
enum Command {
    /// List the deleted entities of the last 30 days, the latest first.
    List(Selection),
}

#[derive(Clone, Debug, Args)]
struct Selection {
    /// A name or ARN, a type and a name such as user/ada, or a former unique id.
    #[arg(value_name = "ENTITY")]
    entities: Vec<String>,
    /// Only the deletions of this author: a name or ARN, root, user/NAME or role/NAME.
    #[arg(long)]
    author: Option<String>,
    /// Only the deletions since this time, such as 2h, 2026-03-01 or 2026-03-01T11:00:00+02:00.
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<u64>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    #[command(flatten)]
    common: Common,
}

pub(crate) async fn run(
    arguments: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    if let Some(Command::List(selection)) = &arguments.command {
        return list(selection, environment, output).await;
    }
    let Arguments { selection, apply: plan, yes, force, .. } = &arguments;
    if selection.entities.is_empty() && (selection.author.is_none() || selection.since.is_none()) {
        return Err(Error::Usage("name the entities, or give --author and --since".to_owned()));
    }
    let connection = selection.connect(environment).await?;
    let mut client =
        DeletionsClient::new(connection.clone()).max_decoding_message_size(REPLY_BYTES_MAX);
    let asked = request(v1::PreviewUndeleteRequest { filter: selection.filter(), force: *force });
    let preview = client.preview_undelete(asked).await.map_err(Error::Refused)?.into_inner();
    if !preview.warning.is_empty() {
        let cause = table::plain(&preview.warning);
        output.progress(&format!("warning: {cause}; see --without-all-writers\n"))?;
    }
    let has_work = preview.steps.iter().any(is_due);
    if has_work && (*yes || plan.as_ref() == Some(&preview.plan)) {
        return apply(client, &arguments, preview.steps, environment, output).await;
    }
    let advice = match has_work {
        true => format!("Nothing has changed. To execute this, add --apply {}\n", preview.plan),
        false => "There is no step to execute.\n".to_owned(),
    };
    let (mut text, mut json) = (render(&preview.steps), to_value(&preview));
    if has_work && arguments.access {
        let differences = compare_access(connection, &preview.steps).await?;
        text.extend(differences.iter().map(compare::describe));
        json["differences"] = differences.iter().map(compare::to_json).collect();
    }
    output.show(selection.output, text + &advice, || json)?;
    if has_work && plan.is_some() {
        output.progress("error: the steps have changed since that preview\n")?;
        return Ok(Exit::Error);
    }
    Ok(if preview.steps.iter().any(is_refused) { Exit::Error } else { Exit::Ok })
}

async fn apply(
    mut client: DeletionsClient<Connection>,
    &Arguments { ref selection, force, without_all_writers, .. }: &Arguments,
    steps: Vec<v1::UndeleteStep>,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (due, others): (Vec<_>, Vec<_>) = steps.into_iter().partition(is_due);
    let mut done = v1::UndeleteReply::default();
    for batch in due.chunks(BATCH_STEPS) {
        let asked = v1::UndeleteRequest { steps: batch.to_vec(), force, without_all_writers };
        let reply = client.undelete(request(asked)).await.map_err(Error::Refused)?.into_inner();
        done.steps.extend(reply.steps);
        done.consistency_token = reply.consistency_token;
        if done.steps.last().is_some_and(is_refused) {
            break;
        }
        if done.steps.len() < due.len() {
            output.progress(&format!("{} of {} steps\n", done.steps.len(), due.len()))?;
        }
    }
    let executed = || done.steps.iter().filter(|step| !is_refused(step));
    let mut summary = format!("Executed {} of {} steps.\n", executed().count(), due.len());
    if executed().any(|step| step.change == "create" && step.arn.contains(":user/")) {
        summary += "Users are disabled and have no credentials; see `writ user enable`.\n";
    }
    done.steps.extend(others);
    output.show(selection.output, render(&done.steps) + &summary, || to_value(&done))?;
    let exit =
        propagate(done.consistency_token, selection.common.clone(), environment, output).await?;
    Ok(if done.steps.iter().any(is_refused) { Exit::Error } else { exit })
}

async fn compare_access(
    connection: Connection,
    steps: &[v1::UndeleteStep],
) -> Result<Vec<v1::AccessDifference>, Error> {
    let call = |v1::UndeleteStep { id, linked_ids, .. }: &_| v1::PlannedCall {
        action: "writ:Undelete".to_owned(),
        parameters: vec![format!("Id={id}"), format!("LinkedIds={}", linked_ids.join(","))],
    };
    let calls = steps.iter().filter(|step| is_due(step)).map(call).collect();
    let change = Some(Change::Calls(v1::CallsChange { calls }));
    let question = v1::CompareAccessRequest { change, ..Default::default() };
    Ok(compare::ask(AccessClient::new(connection), question).await?.differences)
}

async fn list(
    selection: &Selection,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut client = DeletionsClient::new(selection.connect(environment).await?);
    let mut all = v1::ListDeletedReply::default();
    loop {
        let asked = v1::ListDeletedRequest { filter: selection.filter(), marker: all.marker };
        let page = client.list_deleted(request(asked)).await.map_err(Error::Refused)?.into_inner();
        all.entities.extend(page.entities);
        all.marker = page.marker;
        if all.marker.is_none() {
            break;
        }
    }
    let mut rows = vec![["ENTITY", "DELETED", "BY", "FORMER ID"].map(str::to_owned)];
    for v1::DeletedEntity { id, arn, deleted_ms, deleted_by } in &all.entities {
        let at = Timestamp::from_ms(*deleted_ms).to_string();
        rows.push([short(arn), &at, short(deleted_by), id].map(table::plain));
    }
    output.show(selection.output, table::render(&rows), || to_value(&all)).map(|()| Exit::Ok)
}

impl Selection {
    async fn connect(&self, environment: &Environment) -> Result<Connection, Error> {
        Session::new(environment)?.connect_any(&self.common, Prefer::Writers).await
    }

    fn filter(&self) -> Option<v1::DeletionFilter> {
        let (entities, author) = (self.entities.clone(), self.author.clone().unwrap_or_default());
        Some(v1::DeletionFilter { entities, author, since_ms: self.since.unwrap_or(0) })
    }
}

fn render(steps: &[v1::UndeleteStep]) -> String {
    let mut text = String::new();
    for step @ v1::UndeleteStep { arn, change, restores, notes, refusal, .. } in steps {
        if is_refused(step) {
            table::line(&mut text, format_args!("refused {}: {refusal}", short(arn)));
        } else {
            let verb = if is_due(step) { change } else { "leave" };
            table::line(&mut text, format_args!("{verb} {}", short(arn)));
            restores.iter().for_each(|part| table::line(&mut text, format_args!("  + {part}")));
        }
        notes.iter().for_each(|note| table::line(&mut text, format_args!("  ! {note}")));
    }
    text
}

fn is_refused(step: &v1::UndeleteStep) -> bool {
    !step.refusal.is_empty()
}

fn is_due(step: &v1::UndeleteStep) -> bool {
    !is_refused(step) && step.change != "none"
}

fn short(arn: &str) -> &str {
    arn.splitn(6, ':').nth(5).unwrap_or(arn)
}

/// Returns milliseconds since 1970. A filter reads 0 as no time.
fn parse_since(text: &str) -> Result<u64, String> {
    duration::parse_time(text).map(|time| time.ms().max(1))
}
