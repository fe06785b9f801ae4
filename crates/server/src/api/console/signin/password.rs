//! The password pages: sign-in, the root link and changing a password.

use aws_api::Service;
use identity::{
    console::{
        login::{Attempt, find_account},
        root::{self, Email},
    },
    iam::account_property,
};
use model::AccountId;
use web_console::{Cookie, Failure, Response, url};

use super::{Handled, Visit, current, enter, in_field, mfa, page, submit};
use crate::{
    runtime::{clock, random},
    service::sign_in::{LoginName, Stepped},
};

/// Holds the account for "Remember this account".
const ACCOUNT_COOKIE: &str = "writ-account";
const REMEMBER_S: u64 = 365 * 86_400;
/// INVARIANT: the only message for a wrong account, user or password, and for a lockout.
const INCORRECT: &str =
    "The sign-in details are incorrect, or too many failed attempts have locked this user for now.";

pub(super) async fn user_form(visit: &Visit) -> Handled {
    let remembered = visit.cookie(ACCOUNT_COOKIE).unwrap_or_default();
    let account =
        if visit.fields.has("account") { visit.fields.get("account") } else { &remembered };
    Ok(sign_in_page(visit, account).await.with("remembered", &*remembered))
}

async fn sign_in_page(visit: &Visit, account: &str) -> Response {
    let help = help(visit, account).await;
    let buttons = visit.services.sign_in.buttons.iter().map(|button| button.label.as_str());
    page("signin/user.html").with("providers", buttons.collect::<Vec<_>>()).with("help", help)
}

/// Returns the help text of the account with this id or alias, or else of a cluster's only account.
pub(super) async fn help(visit: &Visit, account: &str) -> Option<String> {
    let read = visit.services.sign_in.read(|node| {
        let all = &node.accounts().0;
        let only = all.keys().next().copied().filter(|_| all.len() == 1);
        account_property::help(
            node.identity(),
            find_account(node.accounts(), account.trim()).or(only)?,
        )
    });
    read.await.ok().flatten()
}

pub(super) async fn sign_in_user(visit: &Visit) -> Handled {
    submit(sign_in_page(visit, visit.fields.get("account")).await, async {
        let account = visit.fields.get("account");
        let name = LoginName::User(account, visit.fields.get("username"));
        let mut response = sign_in(visit, name).await?;
        let value = if visit.fields.has("remember") { account.trim() } else { "" }.to_owned();
        response.cookies.push(Cookie { name: ACCOUNT_COOKIE, value, max_age_s: Some(REMEMBER_S) });
        Ok(response)
    })
    .await
}

pub(super) async fn root_form(_: &Visit) -> Handled {
    Ok(page("signin/root.html"))
}

pub(super) async fn sign_in_root(visit: &Visit) -> Handled {
    let name = LoginName::Root(visit.fields.get("email"));
    submit(page("signin/root.html"), sign_in(visit, name)).await
}

pub(super) async fn setup_form(visit: &Visit) -> Handled {
    Ok(open_link(visit).await?.1)
}

pub(super) async fn set_up_root(visit: &Visit) -> Handled {
    let (account, form) = open_link(visit).await?;
    submit(form, async {
        let typed = visit.fields.get("email");
        let email = Email::parse(typed).ok_or_else(|| {
            Failure::in_field("email", "Enter NAME@DOMAIN, in at most 254 ASCII characters.")
        })?;
        let (link, password) = ((account, visit.fields.get("token")), new_password(visit)?);
        let set = visit.services.sign_in.set_root_password(&visit.context, link, email, password);
        let token = set.await.map_err(|error| in_field("password", error.into()))?;
        Ok(Response::redirect(url("/console/root-signin", &[("email", typed.trim())]))
            .with_notice("The root user's password is set.")
            .with_written(token))
    })
    .await
}

pub(super) async fn change_form(_: &Visit) -> Handled {
    Ok(page("signin/password.html"))
}

pub(super) async fn change(visit: &Visit) -> Handled {
    submit(page("signin/password.html"), async {
        let (session, sign_in) = (current(visit)?, &visit.services.sign_in);
        let (old, new) = (visit.fields.get("current"), new_password(visit)?);
        if old == new {
            return Err(Failure::in_field("password", "Choose a different password."));
        }
        let hashed = sign_in.hash(&visit.context, new, session.caller.unique_id());
        let hashed = hashed.await?;
        let parameters = [("OldPassword", old), ("NewPassword", new)];
        let called = visit.call(&session.caller, Service::Iam, "ChangePassword", &parameters).await;
        let called = called.map_err(|failure| {
            if failure.message == aws_api::error_of(&identity::Error::WrongPassword).message {
                return Failure::in_field("current", "The current password is incorrect.");
            }
            if session.must_change_password && failure.code == "AccessDenied" {
                let advice = "Your permissions do not include iam:ChangePassword. Ask an \
                              administrator for a reset link.";
                return Failure::new(403, advice);
            }
            in_field("password", failure)
        })?;
        let cookie = sign_in.read(|node| {
            session.with_password(node.identity(), (node.keys(), &random::entropy()), &hashed)
        });
        let cookie = cookie.await?;
        Ok(enter(visit, cookie.as_ref().map_or("", |cookie| cookie.expose()))
            .with_notice("Your password is changed.")
            .with_written(called.token))
    })
    .await
}

/// Returns the response that follows a step of any sign-in.
pub(super) async fn proceed(visit: &Visit, (attempt, token): Stepped) -> Handled {
    match attempt {
        Attempt::SignedIn(cookie) => Ok(enter(visit, cookie.expose()).with_written(token)),
        Attempt::NeedsSecondFactor(pending) => {
            Ok(mfa::prompt(visit, pending.expose()).await?.1.with_written(token))
        }
        Attempt::Wrong | Attempt::Unknown | Attempt::Locked => Err(Failure::new(403, INCORRECT)),
        Attempt::PasswordExpired => {
            Err(Failure::new(403, "Your password has expired. Ask an administrator to reset it."))
        }
    }
}

pub(super) async fn sign_in(visit: &Visit, name: LoginName<'_>) -> Handled {
    let password = visit.fields.get("password");
    let stepped = visit.services.sign_in.password(&visit.context, name, password).await;
    proceed(visit, stepped?).await
}

/// Returns the link's account and its form.
async fn open_link(visit: &Visit) -> Result<(AccountId, Response), Failure> {
    let link = visit.services.sign_in.read(|node| {
        root::open_link(node.identity(), node.keys(), visit.fields.get("token"), clock::wall())
    });
    let message = "This link is invalid, expired or already used. \
                   The command \"writ account root-link\" creates a new one.";
    let (account, link) = link.await?.ok_or_else(|| Failure::new(403, message))?;
    let form = page("signin/root_setup.html").with("reset_mfa", link.reset_mfa);
    Ok((account, form.with("account", account.to_string())))
}

/// Applies the API's limits on a password, which a link would otherwise skip.
pub(super) fn new_password(visit: &Visit) -> Result<&str, Failure> {
    let password = visit.fields.get("password");
    let is_latin1 = password.chars().all(|c| (' '..='\u{ff}').contains(&c));
    if !is_latin1 || !(1..=128).contains(&password.chars().count()) {
        return Err(Failure::in_field("password", "Use 1 to 128 printable Latin-1 characters."));
    }
    if password != visit.fields.get("confirm") {
        return Err(Failure::in_field("confirm", "The two passwords differ."));
    }
    Ok(password)
}
