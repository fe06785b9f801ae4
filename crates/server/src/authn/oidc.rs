//! Verifies the tokens of identity providers.
//!
//! **Invariants.** The node fetches keys only for an issuer that the role's account registered or
//! trusts as a built-in provider. For each account and issuer, one fetch runs at a time, at most
//! once every `ASK_AGAIN_AFTER`. Slow issuers of one account do not delay other accounts. This
//! module checks only the signature; [`identity::sts::web_identity`] makes all other decisions.
//!
//! **Must not know:** client ids, trust policies.

pub(crate) mod bearer;
pub(crate) mod code_flow;
mod fetch;
mod jwt;
mod loopback;
mod payload;
mod saved;
mod tls;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use identity::sts::web_identity::{
    AssumeRoleWithWebIdentity, KeySource, TokenRefusal, VerifiedToken, Voucher, knows_issuer,
};
use model::{AccountId, OidcProviderName};
use rpc::shares::Shares;
use serde::Deserialize;
use thiserror::Error as ThisError;
use tokio::{
    sync::{Mutex as AsyncMutex, Semaphore},
    time::timeout,
};

pub use self::tls::TrustError;
use self::{
    fetch::{Addresses, Fetcher, HttpsUrl},
    jwt::{Jwt, KeySet, KeySetError, parse_keys},
    saved::{KeyFiles, SavedKeys},
};
use crate::{authn::refusal::NoSession, config::WebIdentity, engine::handle::Core, runtime::clock};

/// How long keys are good before they are asked for again.
const KEYS_GOOD_FOR: Duration = Duration::from_secs(900);
/// The default of `web_identity.keep_keys_s`.
const KEEP_KEYS_FOR: Duration = Duration::from_secs(7 * 86_400);
/// How long old keys outlast their key file, or an answer from a host without a trusted CA.
const KEYS_KEPT_FOR: Duration = Duration::from_secs(4 * 3600);
/// How long after an issuer was asked it may be asked again, for a key that it did not have or
/// after it failed.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// How long a call waits for its turn to ask.
const TURN_WITHIN: Duration = Duration::from_secs(5);
/// The same after a restart, when the call can use the saved keys instead.
const RESTORED_TURN_WITHIN: Duration = Duration::from_secs(1);
/// Issuers whose keys are kept, of all accounts together.
const ISSUERS_MAX: usize = 1_000;
/// Issuers that are asked at a time.
const ASKS_MAX: usize = 64;
/// Those of one account.
const ASKS_PER_ACCOUNT_MAX: usize = 4;
/// Concurrent requests to providers for one account's console sign-ins.
const SIGN_INS_PER_ACCOUNT_MAX: usize = 16;
/// The limit on an issuer's text in a log line.
const LOGGED_CHARS_MAX: usize = 300;

/// Why the node could not get an issuer's keys.
#[derive(Debug, ThisError)]
enum KeysError {
    #[error("cannot fetch the discovery document: {0}")]
    FetchDiscovery(fetch::FetchError),
    #[error("cannot fetch `jwks_uri`: {0}")]
    FetchKeys(fetch::FetchError),
    #[error("cannot read the file in `web_identity.key_files`: {0}")]
    File(std::io::Error),
    #[error(transparent)]
    Set(#[from] KeySetError),
    #[error("the discovery document is not a JSON object with `issuer` and `jwks_uri`")]
    Discovery,
    #[error("the discovery document's `issuer` is {0:?}, which differs from the provider's URL")]
    OtherIssuer(String),
    #[error("`{0}` is not an https URL without credentials")]
    Url(&'static str),
    #[error("the `jwks_uri` of an HTTP issuer must have the issuer's host and port")]
    OtherOrigin,
    #[error("too many issuers are asked at once")]
    Busy,
}

/// Keys as they were got.
#[derive(Clone)]
struct Keys {
    keys: Arc<KeySet>,
    source: KeySource,
    /// From then on others are asked for.
    old: Instant,
    /// How long after `old` they serve, while the node cannot get others.
    kept_for: Duration,
}

impl Keys {
    fn new(set: &[u8], source: KeySource, kept_for: Duration) -> Result<Self, KeysError> {
        let keys = Arc::new(parse_keys(set)?);
        Ok(Self { keys, source, old: Instant::now() + KEYS_GOOD_FOR, kept_for })
    }

    fn are_kept(&self, now: Instant) -> bool {
        now.checked_duration_since(self.old).is_none_or(|overdue| overdue < self.kept_for)
    }

    /// Whether they are the issuer's, whatever a provider's thumbprints say.
    fn are_vouched_for(&self) -> bool {
        match &self.source {
            KeySource::Configured => true,
            KeySource::Hosts(hosts) => hosts.iter().all(|host| *host == Voucher::Authority),
        }
    }
}

/// One issuer.
#[derive(Default)]
struct Issuer {
    known: Mutex<Known>,
    /// Held by who asks it. Keys that are good are given without it.
    asking: AsyncMutex<()>,
}

/// What is known of one issuer.
#[derive(Default)]
struct Known {
    keys: Option<Keys>,
    /// When it was last asked: the beginning, then the end.
    asked: Option<Instant>,
    /// True while the keys are from the data directory, and the issuer has had no chance to
    /// withdraw them.
    is_restored: bool,
}

impl Known {
    /// Returns false if the current keys are certainly the issuer's, and `others` may be from an
    /// impostor.
    fn accepts(&self, others: &Keys, now: Instant) -> bool {
        let better = |keys: &Keys| {
            keys.are_vouched_for() && keys.are_kept(now) && now < keys.old + KEYS_KEPT_FOR
        };
        others.are_vouched_for() || !self.keys.as_ref().is_some_and(better)
    }
}

impl Issuer {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The keys that are good.
    fn keys(&self, now: Instant) -> Option<Keys> {
        self.kept_keys(now).filter(|keys| now < keys.old || self.was_asked(now))
    }

    /// Returns the keys that may serve, even if their renewal is due.
    fn kept_keys(&self, now: Instant) -> Option<Keys> {
        let known = self.known();
        known.keys.clone().filter(|keys| !known.is_restored && keys.are_kept(now))
    }

    /// Whether it was asked so lately that it is not to be asked again.
    fn was_asked(&self, now: Instant) -> bool {
        self.known().asked.is_some_and(|asked| now < asked + ASK_AGAIN_AFTER)
    }
}

/// Verifies tokens.
pub struct Verifier {
    fetcher: Fetcher,
    files: BTreeMap<String, PathBuf>,
    /// The names of the issuers in `web_identity.http_issuers`.
    http_issuers: Vec<String>,
    keep_keys_for: Duration,
    /// Identifies the settings under which the node trusts issuers' hosts.
    trust: String,
    /// Empty for a verifier without a data directory.
    saved: OnceLock<Arc<Mutex<KeyFiles>>>,
    issuers: Mutex<Issuers>,
    asks: Semaphore,
    /// What each account has of them.
    account_asks: Arc<Shares<AccountId>>,
    /// The requests of console sign-ins, which must not crowd out key fetches.
    sign_ins: Arc<Shares<AccountId>>,
}

/// What is known of issuers, by the account that has them as providers and by name: each account
/// has its own, so that none can take what others need.
#[derive(Default)]
struct Issuers(BTreeMap<(AccountId, String), Arc<Issuer>>);

impl Issuers {
    /// What is known of one. If there is no room for it, the account that has most loses that which
    /// was asked longest ago.
    fn entry(&mut self, account: AccountId, issuer: &str) -> Arc<Issuer> {
        let key = (account, issuer.to_owned());
        if self.0.len() >= ISSUERS_MAX && !self.0.contains_key(&key) {
            let mut counts: BTreeMap<AccountId, usize> = BTreeMap::new();
            for (account, _) in self.0.keys() {
                *counts.entry(*account).or_default() += 1;
            }
            let most =
                counts.into_iter().max_by_key(|(_, count)| *count).map(|(account, _)| account);
            let own = self.0.iter().filter(|((account, _), _)| Some(*account) == most);
            let oldest = own.min_by_key(|(_, issuer)| issuer.known().asked);
            if let Some(key) = oldest.map(|(key, _)| key.clone()) {
                self.0.remove(&key);
            }
        }
        Arc::clone(self.0.entry(key).or_default())
    }
}

/// The part of a discovery document that is of use. OpenID Connect Discovery 1.0, section 3.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl Verifier {
    /// As the configuration has it.
    ///
    /// # Errors
    /// When the certificates to trust cannot be read.
    pub fn new(config: &WebIdentity) -> Result<Self, TrustError> {
        let addresses = if config.private_addresses { Addresses::Any } else { Addresses::Public };
        Ok(Self {
            fetcher: Fetcher::new(config.ca_file.as_deref(), addresses)?,
            files: config.files().collect(),
            http_issuers: config.http_names().map(str::to_owned).collect(),
            keep_keys_for: config.keep_keys_s.map_or(KEEP_KEYS_FOR, Duration::from_secs),
            trust: saved::trust(config),
            saved: OnceLock::new(),
            issuers: Mutex::default(),
            asks: Semaphore::new(ASKS_MAX),
            account_asks: Shares::new(ASKS_PER_ACCOUNT_MAX),
            sign_ins: Shares::new(SIGN_INS_PER_ACCOUNT_MAX),
        })
    }

    /// Loads the keys in the data directory, and saves the results of later fetches there. Blocks.
    pub(crate) fn restore(&self, data_dir: &Path) {
        let files = KeyFiles::new(data_dir, self.trust.clone());
        files.load(|SavedKeys { account, issuer, fetched, vouchers, set }| {
            // Keys that seem to be from the future have an unknown age.
            let age = Duration::from_millis(clock::wall().ms().checked_sub(fetched.ms())?);
            let keys = Keys::new(&set, KeySource::Hosts(vouchers), self.keep_keys_for).ok()?;
            let keys = Keys { old: keys.old.checked_sub(age)?, ..keys };
            (keys.are_kept(Instant::now()) && !self.files.contains_key(&issuer)).then(|| {
                *self.issuers().entry(account, &issuer).known() =
                    Known { keys: Some(keys), asked: None, is_restored: true };
            })
        });
        self.saved.get_or_init(|| Arc::new(Mutex::new(files)));
    }

    /// Verifies that the issuer that a call's token names signed it.
    ///
    /// # Errors
    /// When it is no token, of no issuer that the role's account knows, or not signed by it.
    pub async fn verify(
        &self,
        core: &Core,
        call: &AssumeRoleWithWebIdentity,
    ) -> Result<VerifiedToken, NoSession> {
        let token =
            Jwt::parse(call.token.expose()).map_err(|cause| TokenRefusal::Malformed { cause })?;
        let claims = self.claims(&token)?;
        payload::check_unbound(&claims)?;
        let account = core.peek(|node| {
            knows_issuer(node.identity(), node.accounts(), &call.wanted.role_arn, &claims)
        })?;
        let source = self.find_key(account?, claims.issuer(), &token).await?;
        Ok(VerifiedToken { claims, source })
    }

    /// Where the issuer's key came from that verifies a token. The keys are asked for anew if they
    /// are old or none does: an issuer may give a new key the name of the last, or none.
    async fn find_key(
        &self,
        account: AccountId,
        issuer: &OidcProviderName,
        token: &Jwt<'_>,
    ) -> Result<KeySource, TokenRefusal> {
        let entry = self.issuer(account, issuer);
        let verify = |keys: Keys| token.check_signature(&keys.keys).map(|()| keys.source);
        if let Some(Ok(source)) = entry.keys(Instant::now()).map(verify) {
            return Ok(source);
        }
        let limit = if entry.known().is_restored { RESTORED_TURN_WITHIN } else { TURN_WITHIN };
        let turn = timeout(limit, entry.asking.lock()).await;
        // The call that had the turn before may have asked.
        if turn.is_ok() && !entry.was_asked(Instant::now()) {
            self.renew(account, issuer, &entry).await;
        }
        entry.known().is_restored = false;
        let keys = entry.kept_keys(Instant::now()).ok_or(TokenRefusal::Unreachable)?;
        verify(keys).map_err(|cause| match turn {
            Ok(_) => TokenRefusal::Unverified { cause },
            // The running fetch may still bring the token's key.
            Err(_) => TokenRefusal::Unreachable,
        })
    }

    fn issuer(&self, account: AccountId, issuer: &OidcProviderName) -> Arc<Issuer> {
        self.issuers().entry(account, issuer.as_str())
    }

    fn issuers(&self) -> MutexGuard<'_, Issuers> {
        self.issuers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn renew(&self, account: AccountId, issuer: &OidcProviderName, entry: &Issuer) {
        let before = entry.known().asked.replace(Instant::now());
        let asked = self.ask(account, issuer).await;
        entry.known().asked = Some(Instant::now());
        match asked {
            Ok((keys, set)) if entry.known().accepts(&keys, Instant::now()) => {
                // INVARIANT: the file changes first, so a crash brings back no refused key.
                self.save(account, issuer, &keys.source, set).await;
                entry.known().keys = Some(keys);
            }
            Ok(_) => {}
            // The node asked nobody, and has no keys to go on with.
            Err(KeysError::Busy) if entry.known().keys.is_none() => entry.known().asked = before,
            Err(error) => {
                tracing::warn!(%issuer, %error, "cannot get the keys of an identity provider");
            }
        }
        entry.known().is_restored = false;
    }

    async fn save(
        &self,
        account: AccountId,
        issuer: &OidcProviderName,
        source: &KeySource,
        set: Vec<u8>,
    ) {
        let (Some(files), KeySource::Hosts(vouchers)) = (self.saved.get().cloned(), source.clone())
        else {
            return;
        };
        let issuer = issuer.as_str().to_owned();
        let keys = SavedKeys { account, issuer, fetched: clock::wall(), vouchers, set };
        let cached: Vec<_> = self.issuers().0.keys().cloned().collect();
        let saved = tokio::task::spawn_blocking(move || {
            let files = files.lock().unwrap_or_else(PoisonError::into_inner);
            files.save(&keys);
            if cached.len() >= ISSUERS_MAX {
                files.keep_only(&cached);
            }
        });
        // The panic hook stops the node.
        let _panicked = saved.await;
    }

    /// Returns an issuer's current keys, and the key set from which they come.
    async fn ask(
        &self,
        account: AccountId,
        issuer: &OidcProviderName,
    ) -> Result<(Keys, Vec<u8>), KeysError> {
        if let Some(path) = self.files.get(issuer.as_str()) {
            let path = path.clone();
            let read =
                tokio::task::spawn_blocking(move || cli_common::text_file::read(&path)).await;
            let read = read.unwrap_or_else(|error| Err(error.into()));
            let set = read.map_err(KeysError::File)?.into_bytes();
            let kept_for = self.keep_keys_for.min(KEYS_KEPT_FOR);
            return Ok((Keys::new(&set, KeySource::Configured, kept_for)?, set));
        }
        if self.is_http(issuer) {
            let set = loopback::key_set(issuer).await?;
            return Ok((Keys::new(&set, KeySource::Configured, KEYS_KEPT_FOR)?, set));
        }
        let _share = self.account_asks.take_for(account).ok_or(KeysError::Busy)?;
        let turn = timeout(TURN_WITHIN, self.asks.acquire()).await;
        let _turn = turn.ok().and_then(Result::ok).ok_or(KeysError::Busy)?;
        let url = format!("https://{issuer}");
        let discovery = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let discovery = HttpsUrl::parse(&discovery).ok_or(KeysError::Url("iss"))?;
        let document = self.fetcher.get(&discovery).await.map_err(KeysError::FetchDiscovery)?;
        let Discovery { issuer: named, jwks_uri } =
            serde_json::from_slice(&document.bytes).map_err(|_| KeysError::Discovery)?;
        if named != url {
            return Err(KeysError::OtherIssuer(named.chars().take(LOGGED_CHARS_MAX).collect()));
        }
        let jwks = HttpsUrl::parse(&jwks_uri).ok_or(KeysError::Url("jwks_uri"))?;
        let set = self.fetcher.get(&jwks).await.map_err(KeysError::FetchKeys)?;
        let source = KeySource::Hosts([document.voucher, set.voucher]);
        Ok((Keys::new(&set.bytes, source, self.keep_keys_for)?, set.bytes))
    }
}

#[cfg(test)]
mod tests {
    use hyper_util::client::proxy::matcher::Matcher;
    use tokio::net::TcpListener;

    use super::{jwt::testing::ed25519, *};

    const MISMATCH: TokenRefusal =
        TokenRefusal::Unverified { cause: "the signature does not match the issuer's key" };

    fn accounts() -> (AccountId, AccountId) {
        ("111111111111".parse().unwrap(), "222222222222".parse().unwrap())
    }

    #[tokio::test]
    async fn slow_issuers_of_an_account_keep_no_other_waiting() {
        let config = WebIdentity { private_addresses: true, ..WebIdentity::default() };
        let (mut verifier, (greedy, modest)) = (Verifier::new(&config).unwrap(), accounts());
        verifier.fetcher.proxies = Matcher::builder().build_strict().unwrap();
        let asks = || verifier.account_asks.take_for(greedy);
        let held: Vec<_> = std::iter::repeat_with(asks).take(ASKS_PER_ACCOUNT_MAX).collect();
        assert!(held.iter().all(Option::is_some));
        let host = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let name = format!("localhost:{}", host.local_addr().unwrap().port());
        let issuer = name.parse().unwrap();
        let token = Jwt::parse("eyJhbGciOiJFZERTQSJ9.e30.AA").unwrap();
        let refused = verifier.find_key(greedy, &issuer, &token).await;
        assert_eq!(refused, Err(TokenRefusal::Unreachable));
        let entry = verifier.issuers.lock().unwrap().entry(greedy, &name);
        assert!(entry.known().asked.is_none());
        tokio::select! {
            found = verifier.find_key(modest, &issuer, &token) => panic!("{found:?}"),
            asked = host.accept() => drop(asked.unwrap()),
        }
    }

    #[tokio::test]
    async fn a_new_key_that_is_called_like_the_last_is_asked_for() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys.json");
        let key_files = vec![format!("https://idp.example.com={}", path.display())];
        let verifier = Verifier::new(&WebIdentity { key_files, ..WebIdentity::default() }).unwrap();
        let ((account, _), issuer) = (accounts(), "idp.example.com".parse().unwrap());
        let [(old, sign_old), (new, sign_new)] = [ed25519(1), ed25519(2)];
        let show = |key: serde_json::Value| {
            std::fs::write(&path, serde_json::json!({ "keys": [key] }).to_string()).unwrap();
        };
        let header = r#"{"alg":"EdDSA","kid":"one"}"#;
        let (before, after) = (sign_old(header, "{}"), sign_new(header, "{}"));
        let find = async |token: &str| {
            verifier.find_key(account, &issuer, &Jwt::parse(token).unwrap()).await
        };
        show(old);
        assert_eq!(find(&before).await, Ok(KeySource::Configured));
        show(new);
        assert_eq!(find(&after).await, Err(MISMATCH), "it was asked just before");
        let entry = verifier.issuers.lock().unwrap().entry(account, issuer.as_str());
        entry.known().asked = None;
        assert_eq!(find(&after).await, Ok(KeySource::Configured));
        assert_eq!(find(&before).await, Err(MISMATCH));
        // Keys that are old do until there are others, but not for ever.
        std::fs::remove_file(&path).unwrap();
        let old = Instant::now();
        *entry.known() =
            Known { keys: entry.keys(old).map(|keys| Keys { old, ..keys }), ..Known::default() };
        assert!(entry.keys(old).is_none());
        assert_eq!(find(&after).await, Ok(KeySource::Configured));
        entry.known().asked = Some(old + KEYS_KEPT_FOR);
        assert!(entry.keys(old + KEYS_KEPT_FOR - Duration::from_secs(1)).is_some());
        assert!(entry.keys(old + KEYS_KEPT_FOR).is_none());
    }

    #[test]
    fn who_answers_in_an_issuers_place_does_not_take_its_keys_away() {
        let keys = |voucher: Voucher| {
            let source = KeySource::Hosts([Voucher::Authority, voucher]);
            Keys::new(br#"{"keys":[]}"#, source, KEEP_KEYS_FOR).unwrap()
        };
        let (own, other) = (keys(Voucher::Authority), keys(Voucher::Certificates(Vec::new())));
        let (later, late) = (own.old, own.old + KEYS_KEPT_FOR);
        let after = |first: &Keys, then: &Keys, now| {
            let known = Known { keys: Some(first.clone()), ..Known::default() };
            let kept = if known.accepts(then, now) { then } else { first };
            kept.source.clone()
        };
        assert_eq!(after(&own, &other, later), own.source);
        assert_eq!(after(&own, &other, late), other.source);
        assert_eq!(after(&other, &other, later), other.source);
        assert_eq!(after(&other, &own, later), own.source);
    }

    #[test]
    fn saved_keys_keep_their_age_and_need_the_same_settings() {
        let (usual, (account, _)) = (WebIdentity::default, accounts());
        let is_restored = |age_hours: i64, config: WebIdentity| {
            let (directory, issuer) = (tempfile::tempdir().unwrap(), "idp.example.com");
            let fetched = clock::wall().ms().saturating_add_signed(-age_hours * 3_600_000);
            let vouchers =
                [Voucher::Authority, Voucher::Certificates(vec!["a".repeat(40).parse().unwrap()])];
            KeyFiles::new(directory.path(), saved::trust(&usual())).save(&SavedKeys {
                account,
                issuer: issuer.to_owned(),
                fetched: model::Timestamp::from_ms(fetched),
                vouchers: vouchers.clone(),
                set: br#"{"keys":[]}"#.to_vec(),
            });
            let verifier = Verifier::new(&config).unwrap();
            verifier.restore(directory.path());
            let keys = verifier.issuers().entry(account, issuer).known().keys.clone();
            keys.inspect(|keys| assert_eq!(keys.source, KeySource::Hosts(vouchers))).is_some()
        };
        assert_eq!(
            [-1, 0, 168, 169].map(|it| is_restored(it, usual())),
            [false, true, true, false]
        );
        assert!(is_restored(10_000, WebIdentity { keep_keys_s: Some(u64::MAX), ..usual() }));
        assert!(!is_restored(1, WebIdentity { keep_keys_s: Some(0), ..usual() }));
        assert!(!is_restored(0, WebIdentity { private_addresses: true, ..usual() }));
        let key_files = vec!["https://idp.example.com=keys.json".to_owned()];
        assert!(!is_restored(0, WebIdentity { key_files, ..usual() }));
    }

    #[test]
    fn who_has_most_issuers_makes_room_for_others() {
        let (greedy, modest) = accounts();
        let mut issuers = Issuers::default();
        let kept = issuers.entry(modest, "idp.example.com");
        for number in 0..2 * ISSUERS_MAX {
            issuers.entry(greedy, &format!("idp{number}.example.com"));
        }
        assert_eq!(issuers.0.len(), ISSUERS_MAX);
        assert!(Arc::ptr_eq(&kept, &issuers.entry(modest, "idp.example.com")));
        issuers.entry(modest, "other.example.com");
        let of = |account| issuers.0.keys().filter(|(other, _)| *other == account).count();
        assert_eq!((of(greedy), of(modest)), (ISSUERS_MAX - 2, 2));
    }
}
