//! `writ access`: the principals that have an access, the effect of a change, and findings.
//!
//! **Invariants.** All pages are shown. An answer that may be incomplete says
//! so, and does not end with 0.
//!
//! **Must not know:** how decisions are made.

mod accept;
mod arguments;
pub(crate) mod compare;
mod findings;
mod mine;

use rpc::json::to_value;
use rpc::v1::access_client::AccessClient;
use wire::v1::{
    AccessGrant, AccessHolder, AccessPath, AccessStep, SearchGaps, ServiceAccess, Share, Verdict,
    WhatCanReply, WhatCanRequest, WhoCanReply, WhoCanRequest,
};

pub(crate) use self::arguments::Access;
use self::arguments::{WhatCan, WhoCan};
use crate::{
    Common, Environment, Exit, Output, catalog,
    check::{group, place},
    exit::Error,
    names,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table::{line, plain},
};

pub(crate) async fn run(
    command: Access,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    match command {
        Access::WhoCan(question) => who_can(question, environment, output).await,
        Access::WhatCan(question) => {
            what_can(question, environment, output).await.map(|()| Exit::Ok)
        }
        Access::Compare(question) => compare::run(*question, environment, output).await,
        Access::Findings(question) => findings::run(question, environment, output).await,
        Access::Accept { reason, seconds, findings } => {
            accept::run(findings, Some((reason, seconds)), environment, output).await
        }
        Access::Mine(options) => mine::run(options, environment, output).await,
        Access::Reopen(findings) => accept::run(findings, None, environment, output).await,
    }
}

/// Returns a request that leaves the node the time to reach its limit of steps.
fn search<T>(question: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(question);
    request.set_timeout(std::time::Duration::from_secs(120));
    request
}

async fn client(
    common: &Common,
    environment: &Environment,
) -> Result<AccessClient<Connection>, Error> {
    let session = Session::new(environment)?;
    Ok(AccessClient::new(session.connect_any(common, Prefer::Replicas).await?))
}

async fn who_can(
    WhoCan { action, resource, context, direct, output: format, common }: WhoCan,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let faults = catalog::action_faults(&catalog::load(&[])?, std::slice::from_ref(&action));
    let faults = faults.unwrap_or_default();
    for fault in &faults {
        output.progress(&plain(&format!("warning: {fault}\n")))?;
    }
    let mut client = client(&common, environment).await?;
    let (context, with_paths) = (group(context), !direct);
    let mut question =
        WhoCanRequest { action, resource, context, with_paths, ..Default::default() };
    let mut all = WhoCanReply::default();
    loop {
        let page = client.who_can(search(question.clone())).await.map_err(Error::Refused)?;
        let page = page.into_inner();
        for fault in page.warnings.iter().filter(|fault| !faults.contains(fault)) {
            output.progress(&plain(&format!("warning: {fault}\n")))?;
        }
        if format == Format::Table {
            let entries = page.holders.iter().map(holder).chain(page.paths.iter().map(path));
            output.result(&plain(&entries.collect::<String>()))?;
        }
        add_page(&mut all, page);
        if all.marker.is_empty() {
            break;
        }
        // Later pages come from no older state.
        question.marker.clone_from(&all.marker);
        question.consistency_token.clone_from(&all.consistency_token);
    }
    output.show(format, "", || to_value(&all))?;
    if with_paths && all.gaps.is_none() {
        output.progress("this node's release does not search for conditions or chains\n")?;
    }
    warn_of_gaps(all.gaps.iter().flat_map(gaps).collect(), output)
}

fn add_page(all: &mut WhoCanReply, page: WhoCanReply) {
    let WhoCanReply { holders, marker, consistency_token, paths, gaps, warnings } = page;
    all.warnings.extend(warnings);
    all.holders.extend(holders);
    all.paths.extend(paths);
    (all.marker, all.consistency_token) = (marker, consistency_token);
    if let Some(SearchGaps { mut undecided, cut_short, longer_paths }) = gaps {
        let known = all.gaps.get_or_insert_default();
        undecided.retain(|one| !known.undecided.contains(one));
        known.undecided.extend(undecided);
        known.cut_short |= cut_short;
        known.longer_paths |= longer_paths;
    }
}

fn path(AccessPath { principal, unique_id, steps }: &AccessPath) -> String {
    let how = match steps.as_slice() {
        [first, ..] if first.principal != *principal => ", from outside the account",
        [only] if only.conditions.is_empty() => "",
        [_] => ", under conditions",
        _ => ", through roles",
    };
    let mut text = format!("{principal} ({unique_id}){how}\n");
    write_steps(&mut text, principal, steps);
    text
}

/// Numbers the steps if there are several. It names each caller other than `principal`.
fn write_steps(text: &mut String, principal: &str, steps: &[AccessStep]) {
    for (step, number) in steps.iter().zip(1..) {
        let AccessStep { principal: caller, action, resource, conditions, statements } = step;
        let number = if steps.len() > 1 { format!("{number}. ") } else { String::new() };
        let caller = if caller == principal { String::new() } else { format!("as {caller}: ") };
        line(text, format_args!("  {number}{caller}{action} on {resource}"));
        let indent = " ".repeat(2 + number.len().max(2));
        if !conditions.is_empty() {
            line(text, format_args!("{indent}when {}", conditions.join(" and ")));
        }
        for statement in statements {
            line(text, format_args!("{indent}by {}", place(statement, None)));
        }
    }
}

/// Returns a sentence for each part that an answer lacks.
fn gaps(SearchGaps { undecided, cut_short, longer_paths }: &SearchGaps) -> Vec<String> {
    let each = undecided.iter().map(|one| format!("{} is undecided: {}", one.principal, one.cause));
    let others = [
        cut_short.then_some("the search stopped at its limit of steps"),
        longer_paths.then_some("some paths are longer than the search follows"),
    ];
    each.chain(others.into_iter().flatten().map(str::to_owned)).collect()
}

fn warn_of_gaps(mut missing: Vec<String>, output: &mut Output<'_>) -> Result<Exit, Error> {
    missing.sort();
    missing.dedup();
    for gap in &missing {
        output.progress(&plain(&format!("incomplete: {gap}\n")))?;
    }
    Ok(if missing.is_empty() { Exit::Ok } else { Exit::Undecided })
}

fn holder(
    AccessHolder { principal, unique_id, statements, in_part, ends_ms }: &AccessHolder,
) -> String {
    let mut text = format!("{principal} ({unique_id})\n");
    if let Some(ms) = ends_ms {
        line(
            &mut text,
            format_args!("  until {}, when a grant ends", model::Timestamp::from_ms(*ms)),
        );
    }
    if *in_part {
        line(&mut text, format_args!("  for some of the requests that match"));
    }
    for statement in statements {
        line(&mut text, format_args!("  by {}", place(statement, None)));
    }
    text
}

async fn what_can(
    WhatCan { principal, context, output: format, common }: WhatCan,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let connection = Session::new(environment)?.connect_any(&common, Prefer::Replicas).await?;
    let principal = names::principal(&connection, principal, "", output).await?;
    let mut client = AccessClient::new(connection);
    let question = WhatCanRequest { principal, context: group(context), ..Default::default() };
    let reply = client.what_can(request(question)).await.map_err(Error::Refused)?;
    let reply = reply.into_inner();
    output.show(format, access(&reply), || to_value(&reply))
}

fn access(reply: &WhatCanReply) -> String {
    let WhatCanReply { principal, root, services, .. } = reply;
    let mut text = format!("{principal}\n");
    if *root {
        line(&mut text, format_args!("  everything: no policy limits root"));
    } else if services.is_empty() {
        line(&mut text, format_args!("  nothing"));
    }
    for ServiceAccess { service, grants } in services {
        line(&mut text, format_args!("{service}"));
        grants.iter().for_each(|one| grant(&mut text, one));
    }
    text
}

fn grant(text: &mut String, grant: &AccessGrant) {
    let list = |all_but: bool, patterns: &[String]| {
        format!("{}{}", if all_but { "all but " } else { "" }, patterns.join(", "))
    };
    let actions = list(grant.all_actions_but, &grant.actions);
    let resources = list(grant.all_resources_but, &grant.resources);
    let verdict = match (grant.share(), grant.verdict()) {
        _ if grant.contested => " (contested: allows nothing)",
        (Share::All, _) => "",
        (Share::Some, _) => " (in part)",
        (Share::Undecided | Share::Unspecified, _) => " (undecided)",
        (Share::Nothing, Verdict::ExplicitDeny) => " (denied)",
        (Share::Nothing, _) => " (not as things are)",
    };
    line(text, format_args!("  {actions} on {resources}{verdict}"));
    if !grant.condition_keys.is_empty() {
        line(text, format_args!("    depending on {}", grant.condition_keys.join(", ")));
    }
    if let Some(statement) = &grant.statement {
        line(text, format_args!("    by {}", place(statement, None)));
    }
    for denial in &grant.denials {
        line(text, format_args!("    limited by {}", place(denial, None)));
    }
}
