//! Lists the principals that have an access, one principal's access, the effect of a change, and an
//! account's findings.
//!
//! **Invariants.** A caller asks about its own account. Answers quote policies, so each question
//! needs an action of its own. Each answer comes with its consistency token.

use identity::{
    Holder, Listing, Page, PrincipalAccess, WhoCan,
    analysis::{
        Account, Edit, EffectiveAccess, Effects, FindingKind, Findings, PRINCIPALS_MAX, Paths,
        Preview, Reach, Share,
    },
    authz::question::Ownership,
};
use model::UniqueId;

use super::{Call, Error, analysis, call::Permission};
use crate::authz::checker;

pub(crate) const LIST_PRINCIPALS: &str = "writ:ListPrincipalsWithAccess";
pub(crate) const GET_ACCESS: &str = "writ:GetPrincipalAccess";

/// A change to preview.
pub(crate) struct Comparison {
    pub(crate) edit: Edit,
    pub(crate) context: Vec<(String, Vec<String>)>,
    pub(crate) page: Page,
    /// The most gains, and the most losses, to list for one principal.
    pub(crate) differences_max: usize,
}

pub(crate) async fn who_can(
    call: &Call,
    question: &WhoCan,
    ownership: Ownership,
    token: &str,
) -> Result<(Listing<Holder>, String), Error> {
    call.authorize(&Permission::Account(LIST_PRINCIPALS), token).await?;
    call.query(|node, ctx| {
        let (account, ownership) = (ctx.caller.account, checker::ownership(node, ownership));
        Ok(identity::who_can_with(node.identity(), ctx.now, account, question, ownership))
    })
    .await
}

/// [`who_can`], with the ways of the page's other principals.
pub(crate) async fn who_can_with_paths(
    call: &Call,
    question: &WhoCan,
    ownership: Ownership,
    token: &str,
) -> Result<(Listing<Holder>, Paths, String), Error> {
    call.authorize(&Permission::Account(LIST_PRINCIPALS), token).await?;
    // One read, so that both parts cover the same principals.
    let started = call.query(|node, ctx| {
        let (identity, account) = (node.identity(), ctx.caller.account);
        let ownership = checker::ownership(node, ownership);
        let mut holders = identity::who_can_with(identity, ctx.now, account, question, ownership);
        let reach =
            Reach::start(identity, (account, ctx.now), question, (ownership, &mut holders.items));
        Ok((holders, reach))
    });
    let ((holders, reach), token) = started.await?;
    let mut reach = reach.ok_or_else(too_many_principals)?;
    let token = read_all(call, &mut reach.account, token).await?;
    Ok((holders, analysis::run(|analyzer| reach.answer(analyzer)).await?, token))
}

pub(crate) async fn what_can(
    call: Call,
    principal: &str,
    context: &[(String, Vec<String>)],
    token: &str,
) -> Result<(PrincipalAccess, String), Error> {
    call.authorize(&Permission::Account(GET_ACCESS), token).await?;
    call.query(|node, ctx| {
        let (identity, accounts) = (node.identity(), node.accounts());
        // A principal of another account looks like one that does not exist.
        if identity::principal_account(identity, accounts, principal) != Some(ctx.caller.account) {
            let (noun, name) = (identity::EntityType::Principal, principal.to_owned());
            return Err(identity::Error::NoSuchEntity { noun, name });
        }
        identity::what_can(identity, accounts, ctx.now, principal, context)
    })
    .await
}

/// One page of a principal's access.
pub(crate) struct AccessRows {
    pub(crate) rows: Vec<(String, policy::Grant, Share)>,
    /// The matches on all pages.
    pub(crate) total: usize,
    pub(crate) can_act: bool,
}

/// Lists a principal's `Allow`s that match `search`, with the share of each that is left.
pub(crate) async fn effective(
    call: Call,
    id: UniqueId,
    search: &str,
    (skip, count): (usize, usize),
) -> Result<AccessRows, Error> {
    call.authorize(&Permission::Account(GET_ACCESS), "").await?;
    let read = call.query(|node, ctx| {
        let (noun, name) = (identity::EntityType::Principal, id.to_string());
        EffectiveAccess::read(node.identity(), (ctx.caller.account, ctx.now), id)
            .ok_or(identity::Error::NoSuchEntity { noun, name })
    });
    let (mut access, search) = (read.await?.0, search.to_owned());
    analysis::run(move |analyzer| {
        let all = access.rows(&search);
        let total = all.len();
        let rows = all.into_iter().skip(skip).take(count).map(|(service, grant)| {
            let share = access.plain_share(&service, &grant);
            let share = share.unwrap_or_else(|| access.share(analyzer, &grant));
            (service, grant, share)
        });
        AccessRows { rows: rows.collect(), total, can_act: access.can_act }
    })
    .await
}

pub(crate) async fn compare(
    call: Call,
    Comparison { edit, context, page, differences_max }: Comparison,
    token: &str,
) -> Result<(Effects, String), Error> {
    call.authorize(&Permission::Account("writ:ComparePrincipalAccess"), token).await?;
    let read = call.query(|node, ctx| {
        let (identity, account) = (node.identity(), ctx.caller.account);
        if let Edit::Resolution(resolve) = &edit
            && !identity.conflict(account, resolve.id)?.kind.has_preview()
        {
            return Ok(None);
        }
        Preview::read(identity, (account, ctx.now), &edit, &context, &page).map(Some)
    });
    let (preview, token) = read.await?;
    let preview = preview.ok_or_else(|| {
        Error::precondition("only a conflict about policies or memberships has a preview")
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
        Ok(Account::start(node.identity(), (ctx.caller.account, ctx.now), unused_days))
    });
    let (account, token) = started.await?;
    let mut account = account.ok_or_else(too_many_principals)?;
    let token = read_all(&call, &mut account, token).await?;
    Ok((analysis::run(move |analyzer| account.findings(analyzer, &kinds)).await?, token))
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
