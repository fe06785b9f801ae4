//! `writ conflicts`: what concurrent changes disagree on, and how it is settled.
//!
//! **Invariants.** Everything is shown that the node tells: a conflict's ways out above all.
//!
//! **Must not know:** what a conflict is.

mod causes;
mod report;

use std::fmt::Write as _;

use model::Timestamp;
use rpc::json::to_value;
use rpc::v1::{access_client::AccessClient, conflicts_client::ConflictsClient};
use wire::v1::{
    self, Conflict, ConflictEvent, ConflictSide, WayOut,
    compare_access_request::Change as Edit,
    conflict_event::{Changed, Event, changed::Change},
};

use crate::{
    Common, Environment, Exit, Output,
    access::compare,
    arguments::Conflicts,
    exit::{Error, is_unavailable},
    options::Format,
    session::{Connection, Prefer, Session, request},
    table::plain,
};

/// The most gains, and the most losses, of one principal that `show` asks for.
const PREVIEW_DIFFERENCES_MAX: u32 = 25;
/// The most entries that `show` prints for one choice.
const PREVIEW_ENTRIES_MAX: usize = 20;

pub(crate) async fn run(
    command: Conflicts,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    match command {
        Conflicts::List { output: format, common } => {
            let reply = list(client(&common, Prefer::Writers, environment).await?).await?;
            output.show(format, plain(&table(&reply.conflicts)), || to_value(&reply))?;
        }
        Conflicts::Show { id, output: format, common } => {
            let connection =
                Session::new(environment)?.connect_any(&common, Prefer::Writers).await?;
            show(connection, id, format, output).await?;
        }
        Conflicts::Resolve { id, keep, remove: _, output: format, common } => {
            let choice = keep.map_or_else(|| "remove".to_owned(), |side| side.to_string());
            let mut client = client(&common, Prefer::Writers, environment).await?;
            let consistency_token = String::new();
            let message = v1::ResolveConflictRequest { id, choice, consistency_token };
            let reply = client.resolve_conflict(request(message)).await.map_err(Error::Refused)?;
            output.progress("resolved; the change's consistency token:\n")?;
            let reply = reply.into_inner();
            output.show(format, format!("{}\n", reply.consistency_token), || to_value(&reply))?;
        }
        Conflicts::Causes { output: format, admin } => {
            causes::list(&admin, format, environment, output).await?;
        }
        Conflicts::Keep { side, races, decide } => {
            let word = if races { "side" } else { "keep" };
            let decision = side.map_or_else(|| word.to_owned(), |side| side.to_string());
            return causes::decide(decide, decision, environment, output).await;
        }
        Conflicts::Reject(decide) => {
            return causes::decide(decide, "reject".to_owned(), environment, output).await;
        }
        Conflicts::DeleteQuarantined(decide) => {
            return causes::decide(decide, "delete".to_owned(), environment, output).await;
        }
        Conflicts::Watch { output: format, common } => {
            let client = client(&common, Prefer::Writers, environment).await?;
            return watch(client, format, output).await;
        }
    }
    Ok(Exit::Ok)
}

async fn client(
    common: &Common,
    prefer: Prefer,
    environment: &Environment,
) -> Result<ConflictsClient<Connection>, Error> {
    let session = Session::new(environment)?;
    Ok(ConflictsClient::new(session.connect_any(common, prefer).await?))
}

async fn show(
    connection: Connection,
    id: String,
    format: Format,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let message = v1::ShowConflictRequest { id, consistency_token: String::new() };
    let reply = ConflictsClient::new(connection.clone()).show_conflict(request(message)).await;
    let conflict = reply.map_err(Error::Refused)?.into_inner().conflict.unwrap_or_default();
    let (mut text, mut report) = (details(&conflict), value(&conflict));
    let choices = conflict.ways_out.iter().map(|way| &way.choice);
    for choice in choices.filter(|choice| conflict.has_preview && !choice.is_empty()) {
        let resolution = v1::ConflictResolution { id: conflict.id.clone(), choice: choice.clone() };
        let change = Some(Edit::Resolution(resolution));
        let question = v1::CompareAccessRequest {
            change,
            max_differences: PREVIEW_DIFFERENCES_MAX,
            ..Default::default()
        };
        let differences = match compare::ask(AccessClient::new(connection.clone()), question).await
        {
            Ok(compared) => compared.differences,
            Err(error) => {
                output.progress(&plain(&format!("cannot list the withheld access: {error}\n")))?;
                continue;
            }
        };
        report["access"][choice] = differences.iter().map(compare::to_json).collect();
        let flag =
            if choice == "remove" { "--remove".to_owned() } else { format!("--keep {choice}") };
        let entries: String =
            differences.iter().take(PREVIEW_ENTRIES_MAX).map(compare::describe).collect();
        text += &format!(
            "access that changes with {flag}:{}\n",
            if entries.is_empty() { " none" } else { "" }
        );
        text.extend(entries.lines().map(|entry| format!("  {entry}\n")));
        if differences.len() > PREVIEW_ENTRIES_MAX {
            text += &format!(
                "  and more: writ access compare --conflict {} --keep {choice}\n",
                conflict.id
            );
        }
    }
    output.result(&match format {
        Format::Json => format!("{report:#}\n"),
        Format::Table => plain(&text),
    })
}

/// All pages.
async fn list(mut client: ConflictsClient<Connection>) -> Result<v1::ListConflictsReply, Error> {
    let mut conflicts = Vec::new();
    let (mut marker, mut consistency_token) = (String::new(), String::new());
    loop {
        let message = v1::ListConflictsRequest { max_items: 0, marker, consistency_token };
        let reply = client.list_conflicts(request(message)).await.map_err(Error::Refused)?;
        let page = reply.into_inner();
        conflicts.extend(page.conflicts);
        if page.marker.is_empty() {
            return Ok(v1::ListConflictsReply { conflicts, ..page });
        }
        (marker, consistency_token) = (page.marker, page.consistency_token);
    }
}

/// Until the node ends it.
async fn watch(
    mut client: ConflictsClient<Connection>,
    format: Format,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let request = tonic::Request::new(v1::WatchConflictsRequest {});
    let stream = client.watch_conflicts(request).await.map_err(Error::Refused)?;
    let mut stream = stream.into_inner();
    loop {
        let Some(ConflictEvent { event }) = stream.message().await.map_err(lost)? else {
            return Err(Error::Unreachable("the node ended the watch".to_owned()));
        };
        let text = match &event {
            Some(Event::Listening(_)) => {
                output.progress("watching\n")?;
                continue;
            }
            Some(Event::Changed(changed)) => line(changed),
            Some(Event::Missed(missed)) => format!("missed up to {missed} events: list again\n"),
            // A newer node's event.
            None => continue,
        };
        output.result(&match format {
            Format::Table => text,
            Format::Json => format!("{}\n", to_value(&ConflictEvent { event })),
        })?;
    }
}

fn lost(status: tonic::Status) -> Error {
    if is_unavailable(&status) {
        return Error::Unreachable(format!("the watch was cut off: {}", status.message()));
    }
    Error::Refused(status)
}

fn line(changed: &Changed) -> String {
    let what = match changed.change() {
        Change::Appeared => "appeared",
        Change::Gone => "gone",
        Change::Unspecified => "changed",
    };
    format!("{what} {} {}\n", changed.id, changed.kind)
}

fn table(conflicts: &[Conflict]) -> String {
    if conflicts.is_empty() {
        return "no conflicts\n".to_owned();
    }
    let mut text = String::new();
    for Conflict { id, kind, noun, name, field, .. } in conflicts {
        writeln!(text, "{id}  {kind}  {noun} {name}: {field}").expect("a String takes any text");
    }
    text
}

fn details(conflict: &Conflict) -> String {
    let Conflict { id, kind, noun, name, arn, unique_id, field, sides, withheld, ways_out, .. } =
        conflict;
    let mut text = format!(
        "{id}  {kind}\n{noun} {name} ({unique_id}) {arn}\n{field}\nwithheld: {withheld}\nsides:\n"
    );
    for (side, number) in sides.iter().zip(1..) {
        let ConflictSide { node, author, author_arn, credential, at_ms, value, .. } = side;
        let call = report::or_stored(&side.call, &side.action);
        let person = report::or_stored(&side.person, report::or_stored(author_arn, author));
        let at = Timestamp::from_ms(*at_ms);
        let lead = if side.is_before { "the state without the calls that raced " } else { "" };
        let secret = if side.is_secret_known { "  [known secret]" } else { "" };
        writeln!(
            text,
            "  {number}. {value}{secret}\n     \
             {lead}{call} by {person} with {credential}, at node {node}, {at}"
        )
        .expect("a String takes any text");
        for line in side.document.iter().flat_map(|document| document.lines()) {
            writeln!(text, "     | {line}").expect("a String takes any text");
        }
    }
    text += "ways out:\n";
    for WayOut { choice, actions } in ways_out {
        let way = match choice.as_str() {
            "" => format!("call one of: {}", actions.join(", ")),
            "remove" => format!("writ conflicts resolve {id} --remove  ({})", actions.join(", ")),
            side => format!("writ conflicts resolve {id} --keep {side}  ({})", actions.join(", ")),
        };
        writeln!(text, "  {way}").expect("a String takes any text");
    }
    if ways_out.is_empty() {
        text += "  none that this version knows: ask a newer node\n";
    }
    if sides.iter().any(|side| !side.doubt.is_empty()) {
        let cause = &conflict.cause_id;
        text += &format!(
            "  for all calls of its cause: writ conflicts keep {cause}, or writ conflicts reject \
             {cause}\n"
        );
    }
    text
}

fn value(conflict: &Conflict) -> serde_json::Value {
    let Conflict { id, kind, noun, name, arn, unique_id, field, sides, withheld, ways_out, .. } =
        conflict;
    let sides: Vec<_> = sides
        .iter()
        .map(|side| {
            let ConflictSide {
                node,
                seq,
                author,
                author_arn,
                credential,
                at_ms,
                action,
                value,
                document,
                call,
                person,
                doubt,
                is_before,
                is_secret_known,
            } = side;
            serde_json::json!({
                "node": node, "seq": seq, "author": author, "author_arn": author_arn,
                "credential": credential, "at": Timestamp::from_ms(*at_ms).to_string(),
                "action": action, "value": value, "document": document, "call": call,
                "person": person, "doubt": doubt, "is_before": is_before,
                "is_secret_known": is_secret_known,
            })
        })
        .collect();
    let ways_out: Vec<_> = ways_out
        .iter()
        .map(|WayOut { choice, actions }| {
            serde_json::json!({ "choice": choice, "actions": actions })
        })
        .collect();
    serde_json::json!({
        "id": id, "kind": kind, "noun": noun, "name": name, "arn": arn, "unique_id": unique_id,
        "field": field, "sides": sides, "withheld": withheld, "ways_out": ways_out,
        "cause_id": conflict.cause_id,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conflict() -> Conflict {
        let side = |node, value: &str| ConflictSide {
            node,
            seq: 7,
            author: "AIDA".into(),
            author_arn: String::new(),
            credential: "access key AKIA".into(),
            at_ms: 1000,
            action: "PutUserPolicy".into(),
            value: value.into(),
            document: (node == 2).then(|| "{\n}".to_owned()),
            ..Default::default()
        };
        let way = |choice: &str| WayOut { choice: choice.into(), actions: vec!["iam:X".into()] };
        Conflict {
            has_preview: false,
            cause_id: "11ee".into(),
            id: "00ff".into(),
            kind: "inline_policy".into(),
            noun: "user".into(),
            name: "bob".into(),
            arn: "arn:b".into(),
            unique_id: "AIDB".into(),
            field: "inline policy `in`".into(),
            sides: vec![side(1, "removed"), side(2, "a document")],
            withheld: "much".into(),
            ways_out: vec![way("2"), way("remove"), way("")],
        }
    }

    #[test]
    fn a_conflict_is_shown_with_its_sides_and_ways_out() {
        let expected = "\
00ff  inline_policy
user bob (AIDB) arn:b
inline policy `in`
withheld: much
sides:
  1. removed
     PutUserPolicy by AIDA with access key AKIA, at node 1, 1970-01-01T00:00:01Z
  2. a document
     PutUserPolicy by AIDA with access key AKIA, at node 2, 1970-01-01T00:00:01Z
     | {
     | }
ways out:
  writ conflicts resolve 00ff --keep 2  (iam:X)
  writ conflicts resolve 00ff --remove  (iam:X)
  call one of: iam:X
";
        assert_eq!(details(&conflict()), expected);
        assert_eq!(table(&[conflict()]), "00ff  inline_policy  user bob: inline policy `in`\n");
        assert_eq!(table(&[]), "no conflicts\n");
    }

    #[test]
    fn what_people_wrote_does_not_steer_the_terminal() {
        assert_eq!(plain("a\u{1b}[2Jb\n\u{9b}c"), "a\u{fffd}[2Jb\n\u{fffd}c");
    }

    #[test]
    fn json_tells_as_much() {
        let parsed = value(&conflict());
        assert_eq!(parsed["sides"][1]["document"], "{\n}");
        assert_eq!(parsed["ways_out"][0]["choice"], "2");
    }
}
