//! `writ import`: copies an AWS account's IAM entities, or AWS managed policies, into the cluster.
//!
//! **Invariants.** A file that does not parse changes nothing. The command keeps no state, so
//! running it again finishes an interrupted import.

mod changed_ids;
mod dump;
mod hold;
mod item;
mod report;
mod send;
mod translate;
pub(crate) mod undoing;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use identity::analysis::Sandbox;
use model::{AccountId, Timestamp};
use serde_json::json;
use wire::v1::{ImportMode, ImportOutcome, ImportResult};

pub(crate) use self::dump::LISTED_TWICE;
use self::{
    changed_ids::{ChangedIds, Severity},
    item::{Item, Kind},
    send::{Pass, Sender},
};
use crate::{
    Common, Environment, Error, Exit, Output, api_key,
    diff::undo,
    export::Export,
    options::Format,
    session::{Prefer, Session},
    text_file,
};

/// `writ import`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// The output of `aws iam get-account-authorization-details` or `writ export`, or JSON lines of
    /// AWS managed policies. `-` reads standard input.
    file: PathBuf,
    /// Report the results without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Only check that the file parses, without a cluster.
    #[arg(long, conflicts_with = "dry_run")]
    parse_only: bool,
    /// Overwrite existing entities that differ from the file. Affected users and roles are denied
    /// everything until their update succeeds.
    #[arg(long)]
    update: bool,
    /// Replace an account id in ARNs and policies. The dump's own account becomes the caller's
    /// account without this flag.
    #[arg(long, value_name = "FROM=TO", value_parser = parse_mapping)]
    map_account: Vec<(String, String)>,
    /// Import a policy even if the new account id or organization id weakens one of its
    /// restrictions. The report then has a warning.
    #[arg(long)]
    accept_changed_ids: bool,
    /// The treatment of the file's AWS managed policies, which apply to every account.
    #[arg(long, value_name = "MODE", default_value = "load")]
    aws_managed: AwsManaged,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    /// Connection options.
    #[command(flatten)]
    common: Common,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum AwsManaged {
    /// Load them with the account.
    Load,
    /// Load them, and import nothing else.
    Only,
    /// Use the cluster's documents, even if they differ from the file's.
    Skip,
}

/// A parsed file.
pub struct Dump {
    items: Vec<Item>,
    /// The pages that `writ diff --undo` has written.
    undo_pages: Vec<serde_json::Value>,
}

impl Dump {
    /// Reads and parses a file.
    ///
    /// # Errors
    /// When the file is unreadable, cut short or not a dump.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let failed = |cause| Error::Usage(format!("cannot import `{}`: {cause}", path.display()));
        let (_, Self { mut items, undo_pages }) = read(path, "import")?;
        if let Some(item) = items.iter().find(|item| item.entity.arn.starts_with("arn:aws-")) {
            let partition = item.entity.arn.split(':').nth(1).unwrap_or_default();
            return Err(failed(format!(
                "Writ has only the `aws` partition; replace `arn:{partition}:` with `arn:aws:`"
            )));
        }
        translate::check_unique_ids(&mut items);
        Ok(Self { items, undo_pages })
    }

    /// Loads a file into an account in memory, which keeps the file's account id.
    pub(crate) fn sandbox(path: &Path, now: Timestamp) -> Result<Sandbox, Error> {
        let failed = |cause| Error::Usage(format!("cannot load `{}`: {cause}", path.display()));
        let Self { items, .. } = Self::read(path)?;
        let account = translate::source_account(&items).and_then(|account| account.parse().ok());
        let account = account.ok_or_else(|| failed("it has no entity of an account".to_owned()))?;
        if let Some((item, fault)) = items.iter().find_map(|one| Some((one, one.fault.as_ref()?))) {
            return Err(failed(format!("{}: {fault}", item.entity.arn)));
        }
        let entities: Vec<_> = items.into_iter().map(|item| item.entity).collect();
        Sandbox::load(account, now, &entities).map_err(failed)
    }

    /// Imports the file as `writ import` does without flags.
    ///
    /// # Errors
    /// When no writer accepts the import. A failed entity only changes the exit code.
    pub async fn import(
        self,
        environment: &Environment,
        output: &mut Output<'_>,
    ) -> Result<Exit, Error> {
        let arguments = Arguments {
            file: PathBuf::new(),
            dry_run: false,
            parse_only: false,
            update: false,
            map_account: Vec::new(),
            accept_changed_ids: false,
            aws_managed: AwsManaged::Load,
            output: Format::Table,
            common: Common { endpoint: None },
        };
        import(self, arguments, environment, output).await
    }
}

/// Returns the text of a file that parses, and its entities. `doing` is the verb of an error.
pub(crate) fn read(path: &Path, doing: &str) -> Result<(String, Dump), Error> {
    let failed = |cause| Error::Usage(format!("cannot {doing} `{}`: {cause}", path.display()));
    let source = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
    let (text, _) = text_file::read_up_to(source, text_file::DUMP_BYTES_MAX)
        .map_err(|error| failed(error.to_string()))?;
    let dump = dump::parse(&text).map_err(failed)?;
    Ok((text, dump))
}

pub(crate) async fn run(
    arguments: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let dump = Dump::read(&arguments.file)?;
    if !arguments.parse_only {
        return import(dump, arguments, environment, output).await;
    }
    let count = dump.items.len();
    let text = format!("the file parses; entities: {count}\n");
    output.show(arguments.output, text, || json!({ "entity_count": count }))?;
    Ok(Exit::Ok)
}

async fn import(
    Dump { mut items, undo_pages }: Dump,
    arguments: Arguments,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let Arguments {
        file: _,
        dry_run,
        parse_only: _,
        update,
        map_account,
        accept_changed_ids,
        aws_managed,
        output: format,
        common,
    } = arguments;
    items.retain(|item| match aws_managed {
        AwsManaged::Load => true,
        AwsManaged::Only => item.kind == Kind::AwsPolicy,
        AwsManaged::Skip => item.kind != Kind::AwsPolicy,
    });
    let connection = Session::new(environment)?.connect_any(&common, Prefer::Writers).await?;
    let mut sender = Sender::open(connection.clone()).await?;
    if !undo_pages.is_empty() {
        let present = Export::present(connection).await?;
        let changes = undo_pages.iter().map(|page| undo::verify(page, &present));
        output.progress(&changes.collect::<Result<String, _>>()?)?;
    }
    let weakening = if accept_changed_ids { Severity::Warning } else { Severity::Failure };
    map_accounts(&mut items, map_account, &sender, weakening, output)?;
    undoing::check(&mut sender, &items).await?;
    let mode = if update { ImportMode::Update } else { ImportMode::Create };
    let results = apply(&mut sender, &items, Pass { mode, dry_run }, output).await?;
    output.result(&match format {
        Format::Table => report::to_table(&items, &results),
        Format::Json => {
            let report = json!({
                "account": sender.account,
                "dry_run": dry_run,
                "entities": report::to_json(&items, &results),
                "consistency_token": sender.token,
            });
            format!("{report:#}\n")
        }
    })?;
    let exit = if dry_run {
        output.progress("dry run: nothing was changed\n").map(|()| Exit::Ok)?
    } else {
        api_key::propagate_if_allowed(&sender.token, common, environment, output).await?
    };
    let failed = results.iter().filter(|one| one.outcome() == ImportOutcome::Failed).count();
    if failed == 0 {
        return Ok(exit);
    }
    output.progress(&format!("{failed} of {} entities cannot be imported\n", results.len()))?;
    Ok(Exit::Error)
}

fn map_accounts(
    items: &mut [Item],
    pairs: Vec<(String, String)>,
    Sender { account: target, organization_path, .. }: &Sender,
    weakening: Severity,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let Some(source) = translate::source_account(items) else { return Ok(()) };
    if source.parse::<AccountId>().is_err() {
        return Err(Error::Usage(format!("the dump's account id {source:?} is not 12 digits")));
    }
    let mut map = BTreeMap::from([(source.clone(), target.to_owned())]);
    for (from, to) in pairs {
        if let Some(other) = map.insert(from.clone(), to.clone()).filter(|other| *other != to) {
            return Err(Error::Usage(format!(
                "cannot map account {from} to both {other} and {to}; the credentials select the \
                 account to import into, here {target}"
            )));
        }
    }
    output.progress(&format!("importing account {source} into account {target}\n"))?;
    ChangedIds::new(items, &map, &source, organization_path).check(items, weakening);
    translate::map_accounts(items, &map, target);
    Ok(())
}

async fn apply(
    sender: &mut Sender,
    items: &[Item],
    pass: Pass,
    output: &mut Output<'_>,
) -> Result<Vec<ImportResult>, Error> {
    let dry = Pass { dry_run: true, ..pass };
    let (mut results, mut held) = (Vec::new(), BTreeSet::new());
    if pass.dry_run || pass.mode == ImportMode::Update {
        results = sender.import(items, dry, output).await?;
    }
    if pass.mode == ImportMode::Update {
        check_restrictions(items, &results)?;
        held = hold::send(sender, hold::needed(items, &results), dry, output).await?;
    }
    if !pass.dry_run {
        hold::check_releasable(items, &results, &held)?;
        let written = async {
            hold::send(sender, held.clone(), pass, output).await?;
            sender.import(items, pass, output).await
        };
        let written = written.await;
        if written.is_err() {
            output.progress("the import stopped early; run the same command to finish it\n")?;
        }
        results = written?;
    }
    for (item, result) in items.iter().zip(&mut results) {
        if result.outcome() == ImportOutcome::Failed && held.contains(&item.entity.arn) {
            result.reason += if pass.dry_run {
                " (this stops the whole update)"
            } else {
                " (on hold: the inline policy WritImportHold denies it everything)"
            };
        }
    }
    Ok(results)
}

/// Refuses an update that lists a grant without its end, if the grant may deny. The file may need
/// that `Deny` for ever, to limit the access that it gives.
fn check_restrictions(items: &[Item], plan: &[ImportResult]) -> Result<(), Error> {
    let mut planned = items.iter().zip(plan);
    let Some((item, name)) =
        planned.find_map(|(item, result)| Some((item, result.ending_restrictions.first()?)))
    else {
        return Ok(());
    };
    Err(Error::Refused(tonic::Status::failed_precondition(format!(
        "nothing was changed, because {} has {name} by a grant that may deny, and the file gives \
         no end: use a file of `writ export`, or end the grant first",
        item.entity.arn
    ))))
}

fn parse_mapping(text: &str) -> Result<(String, String), &'static str> {
    let is_account = |id: &str| id.parse::<AccountId>().is_ok();
    let pair = text.split_once('=').filter(|(from, to)| is_account(from) && is_account(to));
    pair.map(|(from, to)| (from.to_owned(), to.to_owned()))
        .ok_or("expected two 12-digit account ids, such as 111122223333=123456789012")
}
