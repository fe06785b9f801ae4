//! `writ diff`: compares an account at two times, or two exports, and prepares the undoing.
//!
//! **Invariants.** The command changes nothing in the cluster. `writ import --update` does that.

mod changes;
mod file;
mod report;
mod trust;
pub(crate) mod undo;

use std::{
    mem::take,
    path::{Path, PathBuf},
};

use clap::{Args, builder::NonEmptyStringValueParser};
use tonic::Status;
use wire::v1::ExportHistoryReply as History;

use crate::{
    Common, Environment, Error, Exit, Output,
    export::{ArchiveReader, Export, Source, check_time},
    import::undoing::{self, Answer},
    options::Format,
};

/// `writ diff`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// A time, such as 2h or 2026-03-01T11:00:00+02:00, or a file of `writ export`.
    from: String,
    /// A later time or another file. The default is the present.
    to: Option<String>,
    /// Only the changes of this author: a name or ARN, root, user/NAME, role/NAME or a unique id.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    author: Option<String>,
    /// Only this entity: a name or ARN, or a type and a name such as group/staff. Repeat the flag
    /// for more.
    #[arg(long, value_name = "ENTITY")]
    only: Vec<String>,
    /// Create this file, with which `writ import --update` reverts the listed changes and keeps all
    /// others.
    #[arg(long, value_name = "FILE", conflicts_with = "to")]
    undo: Option<PathBuf>,
    /// Create that file although a writer does not answer. Its changes of those entities then
    /// conflict with the import.
    #[arg(long, requires = "undo")]
    without_all_writers: bool,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    /// Connection options.
    #[command(flatten)]
    common: Common,
}

/// An argument that names one side.
enum Side {
    Time(String),
    File(Export),
}

pub(crate) async fn run<'a>(
    arguments: Arguments,
    (environment, archive): (&'a Environment, Option<ArchiveReader<'a>>),
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let Arguments { from, to, author, only, undo, without_all_writers, output: format, common } =
        arguments;
    let (from, to) = (Side::read(from)?, to.map(Side::read).transpose()?);
    if author.is_some()
        && [Some(&from), to.as_ref()].iter().any(|it| matches!(it, Some(Side::File(_))))
    {
        return Err(Error::Usage("--author needs times, because an export has no authors".into()));
    }
    if undo.is_some() && archive.is_some() {
        return Err(Error::Usage(
            "--undo needs the present state, so it takes no --archive".into(),
        ));
    }
    let source = Source { common, environment, archive };
    let (before, after, History { authors, unheard, mut other_calls, .. }) =
        read(from, to, &source, output).await?;
    if let (Some(_), Some(node), false) = (&undo, unheard.first(), without_all_writers) {
        return Err(Error::Refused(Status::failed_precondition(format!(
            "writer {node} does not answer, and may have revocations that conflict with an \
             undoing: wait for it, or pass --without-all-writers"
        ))));
    }
    let mut entities = changes::between(&before.json, &after.json, &authors);
    let author = author.map(|it| changes::find_author(&it, &entities, (&authors, &other_calls)));
    let author = author.transpose()?;
    let rules = undo::Undoing::new(&entities, [&before, &after], author.as_deref());
    changes::keep_named(&mut entities, &only)?;
    other_calls.retain(|calls| {
        author.as_ref().is_none_or(|id| calls.author_id == *id)
            && (only.is_empty() || entities.iter().any(|it| it.ids.contains(&&*calls.entity_id)))
    });
    let all = entities.iter().flat_map(|entity| entity.changes.values());
    let unknown = all.filter(|authors| authors.is_empty()).count();
    changes::keep_changed(&mut entities, author.as_deref());
    let text = report::to_text(&entities, &other_calls);
    output.show(format, text, || report::to_json(&entities, &other_calls))?;
    if author.is_some() && unknown > 0 {
        output
            .progress(&format!("{unknown} more changes have no known author: omit --author\n"))?;
    }
    if let Some(path) = undo {
        let draft = rules.file(&entities, &Answer::default());
        let answer = if draft.count == 0 {
            Answer::default()
        } else {
            undoing::preview(source.connect().await?, &draft.text).await?
        };
        rules.file(&entities, &answer).save(&path, &other_calls, output)?;
    }
    if before.has_conflicts || after.has_conflicts {
        output.progress(
            "the account has open conflicts at one of the times, and the comparison shows only one \
             side of each, which may allow more; see `writ conflicts list`\n",
        )?;
        return Ok(Exit::Error);
    }
    Ok(Exit::Ok)
}

/// Returns both sides, and the rest of the writer's reply if both are times.
async fn read(
    from: Side,
    to: Option<Side>,
    source: &Source<'_>,
    output: &mut Output<'_>,
) -> Result<(Export, Export, History), Error> {
    let (at, until) = match (from, to) {
        (Side::Time(at), Some(Side::Time(until))) => (at, until),
        (Side::Time(at), None) => (at, "now".to_owned()),
        (from, to) => {
            let mut export = async |side| match side {
                Some(Side::File(export)) => Ok(export),
                Some(Side::Time(at)) => source.export(Some(at), output).await,
                None => source.export(None, output).await,
            };
            return Ok((export(Some(from)).await?, export(to).await?, History::default()));
        }
    };
    let mut reply = source.history(at, until, output).await?;
    Ok((Export::of(take(&mut reply.at))?, Export::of(take(&mut reply.until))?, reply))
}

impl Side {
    fn read(text: String) -> Result<Self, Error> {
        let path = Path::new(&text);
        match check_time(&text) {
            Ok(time) => Ok(Self::Time(time)),
            Err(cause) if text != "-" && !path.exists() => {
                Err(Error::Usage(format!("`{text}` is no file and no time: {cause}")))
            }
            Err(_) => file::read(path).map(Self::File),
        }
    }
}
