//! A node's rules for tokens, proxies and visitors, and the real callers that they let in.

use std::{cell::RefCell, sync::Arc};

use identity::{
    PolicySetInterner, Profile, ValidCaller,
    authz::{
        question::Question,
        ways_in::{Opening, WayIn},
    },
    directory::{UserKey, find_user},
    sts::web_identity::{
        TokenClaims, VerifiedToken,
        bearer::{Bearer, Mapping, Options, Presentation, visitor},
    },
};
use model::UniqueId;
use policy::Verdict;

use super::store::Store;
use crate::{history::ACCOUNT, parse::name, race::sessions::id_token};

pub(super) const PROVIDER: &str =
    "CreateOpenIDConnectProvider idp web 1111111111111111111111111111111111111111";
/// One check for each service of the [`openings`].
pub(super) const CHECKS: [[&str; 2]; 3] =
    [["shop:Refund", "*"], ["s3:GetObject", "arn:aws:s3:::x/1"], ["wiki:Read", "*"]];

/// Tokens stand for their user or for `r`, and in `wiki` always for `r`. Visitors have `s`.
pub(super) fn openings() -> Vec<Opening> {
    let new = |way, services: &str, mapping| {
        let services = services.split(' ').map(str::to_owned).collect();
        let mut opening = Opening::new(way, Some(name(ACCOUNT)), services, mapping);
        opening.issuer = if way == WayIn::Token { "https://idp" } else { "" }.to_owned();
        opening
    };
    let mut by_name = new(WayIn::Token, "shop s3", Mapping::UserName("sub".to_owned()));
    by_name.fallback = Some(name("r"));
    vec![
        by_name,
        new(WayIn::Token, "wiki", Mapping::Role(name("r"))),
        new(WayIn::ProxyUser, "shop s3 wiki", Mapping::UserName("x-user".to_owned())),
        new(WayIn::Visitor, "shop", Mapping::Role(name("s"))),
    ]
}

/// Returns the caller of a request that comes now, under the name `subject`.
pub(super) fn enter(store: &Store, opening: &Opening, subject: &str) -> Option<Arc<ValidCaller>> {
    let (identity, account, now) = (&store.identity, name(ACCOUNT), store.now.plus_ms(2_000));
    let caller = match opening.way {
        WayIn::Token => {
            let claims = serde_json::json!({
                "iss": "https://idp", "sub": subject, "aud": "web",
                "iat": now.ms() / 1_000, "exp": now.ms() / 1_000 + 600,
            });
            let claims = TokenClaims::parse(claims.to_string().as_bytes()).unwrap();
            let (token, mut options) =
                (&VerifiedToken { claims, ..id_token() }, Options::default());
            options.fallback_role = opening.fallback.clone();
            let (audience, mapping, request) = ("web", &opening.mapping, &store.request);
            let shown = Presentation { token, account, audience, mapping, request, now };
            return Some(
                Bearer::with_options(identity, &store.accounts, shown, &options).ok()?.caller,
            );
        }
        WayIn::ProxyUser => find_user(identity, account, &UserKey::Name(subject.to_owned())),
        WayIn::Visitor => visitor(identity, account, opening.role()?, now),
        other => panic!("no setting opens {other:?}"),
    };
    ValidCaller::new(identity, caller?, now).map(Arc::new)
}

/// Returns the principal for which a real check allows this request.
pub(super) fn allowed_as(
    store: &Store,
    opening: &Opening,
    subject: &str,
    [action, resource]: [&str; 2],
) -> Option<UniqueId> {
    opening.has_service(action).then_some(())?;
    let (valid, interner) =
        (enter(store, opening, subject)?, RefCell::<PolicySetInterner>::default());
    let id = valid.caller().unique_id();
    let profile =
        Profile::new(&store.identity, &store.accounts, id.as_str(), || interner.borrow_mut())?;
    let question =
        Question { credential: Some(&valid), ..Question::new(action, resource, store.now) };
    (question.verdict(&store.identity, &profile) == Verdict::Allow).then_some(id)
}
