//! Lists the principals that have an access, one principal's access, the effect of a change, and an
//! account's findings.
//!
//! **Invariants.** A caller asks about its own account. Answers quote policies, so each question
//! needs an action of its own. Each answer comes with its consistency token.

pub(crate) mod calls;
pub(crate) mod compare;
pub(crate) mod differences;
pub(crate) mod findings;
pub(crate) mod questions;

use std::{collections::BTreeMap, sync::Arc};

use identity::{
    Ctx, Holder, Listing, Page, WhoCan,
    analysis::{
        Account, Edit, Effects, FindingKind, Findings, PRINCIPALS_MAX, Paths, Preview, Reach,
    },
    authz::ways_in::Opening,
};
use model::{Timestamp, UniqueId};
use node::Node;

use super::{Call, Error, analysis, call::Permission};

pub(crate) const LIST_PRINCIPALS: &str = "writ:ListPrincipalsWithAccess";
pub(crate) const GET_ACCESS: &str = "writ:GetPrincipalAccess";
pub(super) const COMPARE_ACCESS: &str = "writ:ComparePrincipalAccess";

/// A change to preview.
pub(crate) struct Comparison {
    pub(crate) edit: Edit,
    pub(crate) context: Vec<(String, Vec<String>)>,
    pub(crate) page: Page,
    /// The most gains, and the most losses, to list for one principal.
    pub(crate) differences_max: usize,
}

/// The holders of an access, and the end of each one's grant.
pub(crate) type Holders = (Listing<Holder>, BTreeMap<UniqueId, Timestamp>);

pub(crate) async fn who_can(
    call: &Call,
    question: &WhoCan,
    token: &str,
) -> Result<(Holders, String), Error> {
    call.authorize(&Permission::Account(LIST_PRINCIPALS), token).await?;
    call.query(|node, ctx| Ok(holders(node, ctx, question))).await
}

fn holders(node: &Node, ctx: &Ctx<'_>, question: &WhoCan) -> Holders {
    let (identity, account) = (node.identity(), ctx.caller.account);
    let all = identity::who_can(identity, ctx.now, account, question);
    let ends = identity::access_ends(identity, (account, ctx.now), question, &all.items);
    (all, ends)
}

/// Returns the ways in that this node's settings open.
fn openings(call: &Call) -> Arc<[Opening]> {
    call.guard.cluster.openings.borrow().clone()
}

/// [`who_can`], with the ways of the page's other principals.
pub(crate) async fn who_can_with_paths(
    call: &Call,
    question: &WhoCan,
    token: &str,
) -> Result<(Holders, Paths, String), Error> {
    call.authorize(&Permission::Account(LIST_PRINCIPALS), token).await?;
    // One read, so that both parts cover the same principals.
    let started = call.query(|node, ctx| {
        let (identity, account) = (node.identity(), ctx.caller.account);
        let mut holders = holders(node, ctx, question);
        let own = &mut holders.0.items;
        let mut reach = Reach::start(identity, (account, ctx.now), question, own);
        reach.iter_mut().for_each(|it| it.account.open(identity, &openings(call)));
        Ok((holders, reach))
    });
    let ((holders, reach), token) = started.await?;
    let mut reach = reach.ok_or_else(too_many_principals)?;
    let token = read_all(call, &mut reach.account, token).await?;
    Ok((holders, analysis::run_for(call, |analyzer| reach.answer(analyzer)).await?, token))
}

pub(crate) async fn compare(
    call: Call,
    Comparison { edit, context, page, differences_max }: Comparison,
    token: &str,
) -> Result<(Effects, String), Error> {
    call.authorize(&Permission::Account(COMPARE_ACCESS), token).await?;
    let read = call.query(|node, ctx| {
        let (identity, account) = (node.identity(), ctx.caller.account);
        if let Edit::Resolution(resolve) = &edit
            && !identity.conflict(account, resolve.id)?.kind.has_preview()
        {
            return Ok(None);
        }
        Preview::read_with(identity, (account, ctx.now), (&edit, &context, &page), &openings(&call))
            .map(Some)
    });
    let (preview, token) = read.await?;
    let preview = preview.ok_or_else(|| {
        Error::precondition("only a conflict about policies, memberships or tags has a preview")
    })?;
    Ok((analysis::run(move |analyzer| preview.answer(analyzer, differences_max)).await?, token))
}

pub(crate) async fn findings(
    call: Call,
    kinds: Vec<FindingKind>,
    unused_days: u32,
    token: &str,
) -> Result<(Findings, String), Error> {
    call.authorize(&Permission::Account("writ:ListAccessFindings"), token).await?;
    let unused_days = kinds.iter().any(|kind| kind.is_about_usage()).then_some(unused_days);
    if unused_days.is_some() {
        // These findings show the state of credentials, as that report does.
        call.authorize(&Permission::Account("writ:GetComplianceReport"), "").await?;
    }
    let started = call.query(|node, ctx| {
        let mut copy = Account::start(node.identity(), (ctx.caller.account, ctx.now), unused_days);
        copy.iter_mut().for_each(|it| it.open(node.identity(), &openings(&call)));
        Ok(copy)
    });
    let (account, token) = started.await?;
    let mut account = account.ok_or_else(too_many_principals)?;
    let token = read_all(&call, &mut account, token).await?;
    Ok((analysis::run_for(&call, move |analyzer| account.findings(analyzer, &kinds)).await?, token))
}

/// Copies the rest of an account, and releases the state's lock after each page. Returns the
/// consistency token of the last read.
async fn read_all(call: &Call, account: &mut Account, mut token: String) -> Result<String, Error> {
    while account.has_more() {
        tokio::task::yield_now().await;
        let read = call.query(|node, _| {
            account.read_page(node.identity());
            Ok(())
        });
        token = read.await?.1;
    }
    Ok(token)
}

fn too_many_principals() -> Error {
    Error::precondition(format!(
        "the account is over the limit of {PRINCIPALS_MAX} principals for this search"
    ))
}
