//! Lists the principals that have an access, one principal's access, and the effect of a change.
//!
//! **Invariants.** A caller asks about its own account. Answers quote policies, so each question
//! needs an action of its own. Each answer comes with its consistency token.

use identity::{
    AccessChange, CompareAccess, Holder, Listing, PrincipalAccess, WhoCan,
    authz::question::Ownership,
};

use super::{Call, Error, call::Permission};

pub(crate) const LIST_PRINCIPALS: &str = "writ:ListPrincipalsWithAccess";
pub(crate) const GET_ACCESS: &str = "writ:GetPrincipalAccess";

pub(crate) async fn who_can(
    call: Call,
    question: &WhoCan,
    ownership: Ownership,
    token: &str,
) -> Result<(Listing<Holder>, String), Error> {
    call.authorize(&Permission::Account(LIST_PRINCIPALS), token).await?;
    call.query(|node, ctx| {
        Ok(identity::who_can_with(
            node.identity(),
            ctx.now,
            ctx.caller.account,
            question,
            crate::authz::checker::ownership(node, ownership),
        ))
    })
    .await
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

pub(crate) async fn compare(
    call: Call,
    question: &CompareAccess,
    token: &str,
) -> Result<(Listing<AccessChange>, String), Error> {
    call.authorize(&Permission::Account("writ:ComparePrincipalAccess"), token).await?;
    call.query(|node, ctx| {
        identity::compare_access(node.identity(), ctx.now, ctx.caller.account, question)
    })
    .await
}
