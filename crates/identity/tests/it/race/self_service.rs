//! The sign-in links and access requests of a history.
//!
//! In a call, `@link` is the newest link that opens at the node, and `@request` the newest request
//! that is pending there. A token or an id depends only on its moment, so it suits every order.

use identity::{
    Command, Error, Identity, Reply,
    console::{
        link::{self, Link, UseSignInLink},
        session,
    },
    iam::access_request,
};
use model::{Timestamp, UniqueId};
use wire::v1::ListAccessRequestsRequest;

use super::{
    answers::USERS,
    held::Held,
    plan::PASSWORDS,
    world::{World, entropy},
};
use crate::{
    console::LIMITS,
    history::{BEGIN_SECS, root},
};

impl World {
    /// Replaces `@link` or `@request`, if the node has one.
    pub(super) fn refer(&self, identity: &Identity, links: &[Link], call: &str) -> String {
        if call.contains("@request") {
            let (node, entropy) = (root(self.root.account), entropy(0));
            let filter = ListAccessRequestsRequest { only_pending: true, ..Default::default() };
            let all = access_request::list(identity, &self.ctx(&node, 0, &entropy), &filter);
            return call.replace("@request", all.unwrap().first().map_or("none", |it| &it.id));
        }
        let mut tokens = links.iter().map(|link| link.token.expose());
        let token = tokens.rfind(|it| call.contains("@link") && self.opens(identity, it, 0));
        call.replace("@link", token.map_or("none", |it| it))
    }

    pub(super) fn opens(&self, identity: &Identity, token: &str, secs: u64) -> bool {
        link::open(identity, &self.keys, token, Timestamp::from_secs(BEGIN_SECS + secs)).is_some()
    }

    /// As the shell does, opens the link first, and hashes the password for its user.
    pub(super) fn use_link(&self, identity: &Identity, words: &[&str]) -> Result<Command, Error> {
        let link = link::open(identity, &self.keys, words[0], Timestamp::from_secs(BEGIN_SECS));
        let Link { token, user, .. } = link.ok_or(Error::InvalidClientTokenId)?;
        Ok(Command::UseSignInLink(UseSignInLink::new(token, self.hashed(user, words[1]))))
    }

    /// Returns true if a password alone completes a user's sign-in, under its current name.
    pub(super) fn signs_in_without_mfa(&self, identity: &Identity, user: UniqueId) -> bool {
        let is_own = |name: &&str| self.find(identity, "User", name) == Some(user);
        let Some(name) = USERS.into_iter().find(is_own) else { return false };
        PASSWORDS.iter().any(|password| {
            let words = ["SignInUser", name, password].map(str::to_owned);
            let done = self.execute(identity, (&root(self.root.account), &words), 200);
            let Ok(Some(Held::Cookie(cookie))) = done.map(|it| it.held) else { return false };
            let sealing = (Timestamp::from_secs(BEGIN_SECS), &entropy(0), &self.keys);
            let session = session::open(identity, sealing, &LIMITS, cookie.expose());
            session.is_some_and(|session| !session.must_add_mfa())
        })
    }
}

pub(super) fn link_in(reply: &Reply) -> Option<Link> {
    let Reply::SignInLink(link) = reply else { return None };
    Some((**link).clone())
}

#[test]
fn the_orders_refuse_a_session_without_mfa_while_the_requirement_may_stand() {
    let world = World::new();
    let plan = "SetMfaRequirement true; PutUserPolicy ann admin allow:* | \
                c api!SetMfaRequirement false; a DeleteServiceSpecificCredential adm key15; \
                c node!SignInUser ann Correct1horse";
    let race = world.race(&plan.parse().unwrap());
    let subjects = super::Subjects::of(&race);
    let serial = super::Orders::new(&world, &race, &subjects).every(&super::Holders::new());
    let refused = subjects.name(!serial.by_all);
    assert!(refused.contains(r#"SessionMay(2, Some("s3:GetObject"))"#), "{refused}");
}
