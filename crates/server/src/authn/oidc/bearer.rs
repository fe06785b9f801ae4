//! Verifies the JWTs of applications' users, at any node and without another node.
//!
//! **Invariants.** The node fetches keys only for a provider that is registered and that a rule
//! names. It renews them in the background, so a provider's outage delays no check. The cache
//! holds a token's hash and claims, never the token.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, PoisonError, RwLock},
    time::{Duration, Instant},
};

use aws_api::{ApiError, error_of};
use futures_util::future::join_all;
use identity::{
    Caller, Error, RequestContext, ValidCaller,
    authz::ways_in::{Opening, WayIn},
    sts::web_identity::{
        KeySource, TokenClaims, TokenRefusal, VerifiedToken,
        bearer::{Bearer, Presentation, has_provider, named_by_subject},
    },
};
use model::{AccountId, RoleName, Timestamp};
use node::Node;
use quick_cache::{Weighter, sync::Cache};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use super::{Verifier, jwt::Jwt, payload::check_unbound};
use crate::{
    config::{GatewaySettings, TokenRule},
    engine::handle::Core,
    runtime::shutdown::Stop,
};

/// The limit of `AssumeRoleWithWebIdentity`.
pub(crate) const TOKEN_BYTES_MAX: usize = 20_000;
/// After this time the node verifies a token again: the provider may have withdrawn its key.
const VERIFIED_FOR: Duration = Duration::from_secs(60);
const RENEW_EVERY: Duration = Duration::from_secs(30);
const CACHE_BYTES_MAX: u64 = 64 << 20;
/// An estimate of an entry's size, as a multiple of the token's length.
const GROWTH: u64 = 8;
const TOKENS_EXPECTED: usize = 10_000;

type Rules = Arc<[Arc<TokenRule>]>;

/// Verifies tokens by the rules in force.
pub(crate) struct BearerTokens {
    core: Core,
    verifier: Arc<Verifier>,
    rules: RwLock<Rules>,
    /// Set by [`Self::share_rules`]: the rules of each account that the settings do not name.
    copies: OnceLock<Mutex<BTreeMap<AccountId, Rules>>>,
    /// The analysis reads them too.
    openings: watch::Sender<Arc<[Opening]>>,
    verified: Cache<(AccountId, [u8; 32]), Arc<Signed>, Bytes>,
}

/// A token with a valid signature.
struct Signed {
    token: VerifiedToken,
    media_type: String,
    until: Instant,
    weight: u64,
    /// The last mapping to a principal, with its rule.
    mapped: Mutex<Option<(Arc<TokenRule>, Bearer)>>,
}

/// A token with a valid signature, and the rule that covers it in one check.
pub(crate) struct RuledToken {
    signed: Arc<Signed>,
    rule: Arc<TokenRule>,
    /// The position of the rule, from 1.
    pub(crate) number: u32,
}

#[derive(Clone)]
struct Bytes;

impl Weighter<(AccountId, [u8; 32]), Arc<Signed>> for Bytes {
    fn weight(&self, _: &(AccountId, [u8; 32]), signed: &Arc<Signed>) -> u64 {
        signed.weight
    }
}

impl BearerTokens {
    pub(crate) fn new(
        core: Core,
        verifier: Arc<Verifier>,
        openings: watch::Sender<Arc<[Opening]>>,
    ) -> Self {
        let verified = Cache::with_weighter(TOKENS_EXPECTED, CACHE_BYTES_MAX, Bytes);
        let (rules, copies) = Default::default();
        Self { core, verifier, rules, copies, openings, verified }
    }

    /// Applies the rules in every account. Only a temporary cluster does so, because each test has
    /// a new account there.
    pub(crate) fn share_rules(&self) {
        self.copies.get_or_init(Mutex::default);
    }

    pub(crate) fn set_rules(&self, settings: &GatewaySettings) {
        *self.rules.write().unwrap_or_else(PoisonError::into_inner) =
            settings.tokens.iter().cloned().map(Arc::new).collect();
        let mut openings = settings.openings();
        if self.copies.get().is_some() {
            let mut shared = openings.clone();
            shared.retain_mut(|it| it.account.take().is_some());
            openings.append(&mut shared);
        }
        self.openings.send_replace(openings.into());
        if let Some(copies) = self.copies.get() {
            copies.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
    }

    /// Returns the role of visitors in an account's checks of `action`.
    pub(crate) fn visitor_role(&self, account: AccountId, action: &str) -> Option<RoleName> {
        let all = self.openings.borrow();
        all.iter()
            .find(|it| it.way == WayIn::Visitor && it.covers(account, action))?
            .role()
            .cloned()
    }

    /// See [`named_by_subject`].
    pub(crate) fn session_name(
        &self,
        node: &Node,
        caller: &Caller,
        action: &str,
    ) -> Option<String> {
        caller.session.as_ref()?;
        let rules = self.rules_for(caller.account);
        let rules = rules.iter().filter(|rule| rule.opening.covers(caller.account, action));
        let roles = rules.filter_map(|rule| Some((&rule.issuer, rule.opening.role()?)));
        named_by_subject(node.identity(), caller, roles)
    }

    /// Returns a token that this node has verified lately, if a rule covers it.
    pub(crate) fn known(&self, account: AccountId, text: &str, action: &str) -> Option<RuledToken> {
        let signed = self.verified.get(&(account, Sha256::digest(text).into()));
        let signed = signed.filter(|signed| Instant::now() < signed.until)?;
        let (number, rule) =
            self.rule(account, &signed.token.claims, &signed.media_type, action).ok()?;
        Some(RuledToken { signed, rule, number })
    }

    /// Verifies a token's signature. The error has `Fault::Receiver` if the node lacks the keys.
    pub(crate) async fn verify(
        &self,
        account: AccountId,
        text: &str,
        action: &str,
    ) -> Result<RuledToken, ApiError> {
        let jwt = Jwt::parse(text).map_err(|cause| refusal(TokenRefusal::Malformed { cause }))?;
        let claims = self.verifier.claims(&jwt).map_err(refusal)?;
        let (number, rule) = self.rule(account, &claims, &jwt.media_type, action)?;
        let source = self.key_source(&rule, &jwt).await.map_err(refusal)?;
        let signed = Arc::new(Signed {
            token: VerifiedToken { claims, source },
            media_type: jwt.media_type,
            until: Instant::now() + VERIFIED_FOR,
            weight: text.len() as u64 * GROWTH,
            mapped: Mutex::default(),
        });
        self.verified.insert((account, Sha256::digest(text).into()), Arc::clone(&signed));
        Ok(RuledToken { signed, rule, number })
    }

    /// Fetches the keys of the rules' providers before a token needs them, until shutdown.
    pub(crate) async fn renew_keys(self: Arc<Self>, mut stop: Stop) {
        let renew_all = async {
            let _stopping = self.core.until(Node::serves).await;
            loop {
                let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner).clone();
                join_all(rules.iter().map(|rule| self.renew_if_due(rule))).await;
                tokio::time::sleep(RENEW_EVERY).await;
            }
        };
        tokio::select! {
            () = stop.stopped() => {}
            () = renew_all => {}
        }
    }

    /// Returns a list that has the account's rules, at their positions in the settings.
    fn rules_for(&self, account: AccountId) -> Rules {
        let copies = self.copies.get().map(|it| it.lock().unwrap_or_else(PoisonError::into_inner));
        let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(mut copies) = copies.filter(|_| rules.iter().all(|it| it.account != account))
        else {
            return rules;
        };
        let moved = || rules.iter().map(|rule| Arc::new(rule.moved_to(account))).collect();
        copies.entry(account).or_insert_with(moved).clone()
    }

    /// Returns the first rule that covers a token, with its position.
    fn rule(
        &self,
        account: AccountId,
        claims: &TokenClaims,
        media_type: &str,
        action: &str,
    ) -> Result<(u32, Arc<TokenRule>), ApiError> {
        let rules = self.rules_for(account);
        let own = (1..).zip(rules.iter()).filter(|(_, rule)| rule.account == account);
        let tested = own.map(|(at, rule)| (at, rule, rule.mismatch(claims, media_type, action)));
        let Some((number, rule, _)) = tested.clone().find(|(.., mismatch)| mismatch.is_none())
        else {
            let mut error = no_rule();
            error.message.extend(tested.filter_map(|(number, _, mismatch)| {
                let setting = mismatch.filter(|setting| *setting != "provider")?;
                Some(format!(" Entry {number} differs in `{setting}`."))
            }));
            return Err(error);
        };
        if !rule.caller_verifies_cnf() {
            check_unbound(claims).map_err(refusal)?;
        }
        Ok((number, Arc::clone(rule)))
    }

    fn is_registered(&self, rule: &TokenRule) -> bool {
        let read = |node: &Node| has_provider(node.identity(), rule.account, &rule.issuer);
        self.core.peek(read).unwrap_or(false)
    }

    async fn key_source(&self, rule: &TokenRule, jwt: &Jwt<'_>) -> Result<KeySource, TokenRefusal> {
        if !self.is_registered(rule) {
            return Err(TokenRefusal::NoProvider { issuer: format!("https://{}", rule.issuer) });
        }
        let kept = self.verifier.issuer(rule.account, &rule.issuer).kept_keys(Instant::now());
        match kept.filter(|keys| jwt.check_signature(&keys.keys).is_ok()) {
            Some(keys) => Ok(keys.source),
            None => self.verifier.find_key(rule.account, &rule.issuer, jwt).await,
        }
    }

    async fn renew_if_due(&self, rule: &TokenRule) {
        if !self.is_registered(rule) {
            return;
        }
        let (entry, now) = (self.verifier.issuer(rule.account, &rule.issuer), Instant::now());
        let Ok(_turn) = entry.asking.try_lock() else { return };
        let is_good = entry.kept_keys(now).is_some_and(|keys| now < keys.old);
        if !is_good && !entry.was_asked(now) {
            self.verifier.renew(rule.account, &rule.issuer, &entry).await;
        }
    }
}

impl RuledToken {
    /// Returns true for a condition key that only this token's provider may set.
    pub(crate) fn is_claim(&self, key: &str) -> bool {
        let issuer = self.rule.issuer.as_str();
        key.split_at_checked(issuer.len()).is_some_and(|(start, rest)| {
            start.eq_ignore_ascii_case(issuer) && rest.starts_with(':')
        })
    }

    /// Returns the token's principal in the node's state. `request` describes the client's
    /// connection.
    pub(crate) fn caller(
        &self,
        node: &Node,
        request: impl FnOnce() -> RequestContext,
        now: Timestamp,
    ) -> Result<Arc<ValidCaller>, ApiError> {
        let (Self { signed, rule, .. }, identity) = (self, node.identity());
        let mut mapped = signed.mapped.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((own, bearer)) = &*mapped
            && Arc::ptr_eq(own, rule)
            && bearer.is_current(identity, now)
        {
            return Ok(Arc::clone(&bearer.caller));
        }
        let presentation = Presentation {
            token: &signed.token,
            account: rule.account,
            audience: rule.audience(),
            mapping: &rule.opening.mapping,
            request: &request(),
            now,
        };
        let bearer = Bearer::with_options(identity, node.accounts(), presentation, &rule.options);
        let (_, bearer) = mapped.insert((Arc::clone(rule), bearer.map_err(|it| unmapped(&it))?));
        Ok(Arc::clone(&bearer.caller))
    }
}

fn unmapped(error: &Error) -> ApiError {
    if !matches!(error, Error::NoSuchEntity { .. }) {
        return error_of(error);
    }
    let message = "The token matches no active user, and its rule has no `fallback_role`.";
    ApiError { message: message.to_owned(), ..error_of(error) }
}

pub(crate) fn no_rule() -> ApiError {
    let message = "No entry of `gateways.tokens` has the token's issuer and audience, and the \
        action's service.";
    ApiError { message: message.to_owned(), ..refusal(TokenRefusal::Audience) }
}

fn refusal(refusal: TokenRefusal) -> ApiError {
    if refusal == TokenRefusal::Unreachable {
        return ApiError::service_unavailable("The node cannot get the identity provider's keys.");
    }
    error_of(&Error::Token(refusal))
}
