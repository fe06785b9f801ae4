//! The credential report of an account: who has which credentials, as comma-separated values. AWS:
//! `GenerateCredentialReport`, `GetCredentialReport`.
//!
//! **Invariants.** A report is derived from the state and says nothing that nobody could ask for
//! otherwise; it holds no secret. What is contested reads as what cannot be used.
//! No credential of a disabled user reads as active.
//!
//! **Must not know:** how long a report is kept, and where.

use std::fmt::Write as _;

use model::{Timestamp, UniqueId, UniqueIdKind, fold};
use wire::v1;

use super::key_use::{self, KeyUse};
use crate::{
    Ctx, Error, Listing, Page, Reader,
    authz::authorize::{Extra, demand},
    console::{Limits, login::last_sign_in, status},
    credentials::{
        access_key::{self, Status},
        api_key, mfa_device,
        password_policy::Rules,
        signing_certificate, user_credential,
    },
    iam::timed::{self, Link},
    state::{
        entity::Entity,
        field::{self, LOGIN_PROFILE, SERVICE_CREDENTIAL, SIGNING_CERTIFICATE},
    },
};

/// AWS's columns.
const COLUMNS: &str = "user,arn,user_creation_time,password_enabled,password_last_used,\
    password_last_changed,password_next_rotation,mfa_active,access_key_1_active,\
    access_key_1_last_rotated,access_key_1_last_used_date,access_key_1_last_used_region,\
    access_key_1_last_used_service,access_key_2_active,access_key_2_last_rotated,\
    access_key_2_last_used_date,access_key_2_last_used_region,access_key_2_last_used_service,\
    cert_1_active,cert_1_last_rotated,cert_2_active,cert_2_last_rotated";
/// The columns that the console's report adds after them.
const STATE_COLUMNS: &str = ",user_status,sign_in_status,locked_until,link_expires,\
    api_keys_active,next_api_key_expiry,next_grant_end";
/// How many keys and certificates have columns. A merge can bring more about.
const OF_EACH: usize = 2;

/// AWS's words: a value does not apply, or is not known.
const NONE: &str = "N/A";
const UNKNOWN: &str = "no_information";

const ROOT: &str = "<root_account>";

const MS_PER_DAY: u64 = 86_400_000;

/// AWS: `GenerateCredentialReport`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Generate {
    /// Whether one is there that is new enough. Whoever keeps reports says so.
    pub kept: bool,
}

/// AWS: `GetCredentialReport`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Get;

/// A report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialReport {
    /// When it was made.
    pub made: Timestamp,
    /// Comma-separated values, a line an owner, those of columns' names first.
    pub text: String,
}

/// What `GenerateCredentialReport` came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Generated {
    /// This was made.
    New(CredentialReport),
    /// One is there.
    Kept,
}

/// What `GetCredentialReport` gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// That the caller may have the account's report. Whoever keeps reports puts it in its place.
    Allowed,
    /// This.
    Kept(CredentialReport),
}

pub(crate) fn generate(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Generate { kept }: &Generate,
) -> Result<Generated, Error> {
    demand(identity, ctx, "iam:GenerateCredentialReport", "*", &Extra::new())?;
    if *kept {
        return Ok(Generated::Kept);
    }
    Ok(Generated::New(CredentialReport { made: ctx.now, text: text(identity, ctx) }))
}

pub(crate) fn get(identity: &dyn Reader, ctx: &Ctx<'_>, Get: &Get) -> Result<Report, Error> {
    demand(identity, ctx, "iam:GetCredentialReport", "*", &Extra::new())?;
    Ok(Report::Allowed)
}

/// Returns one page of a current report, with the names that contain `search`, and the next page's
/// marker. Each page has the header.
///
/// # Errors
/// When the caller may not generate and get a report.
pub fn part(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    search: &str,
    page: &Page,
) -> Result<(String, Option<String>), Error> {
    generate(identity, ctx, &Generate { kept: true })?;
    get(identity, ctx, &Get)?;
    Ok(lines(identity, ctx, &fold(search), page, ("", &|_| Vec::new())))
}

/// Like [`part`], with further columns for the states that AWS lacks.
///
/// # Errors
/// When the caller may not generate and get a report.
pub fn part_with_states(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    limits: &Limits,
    search: &str,
    page: &Page,
) -> Result<(String, Option<String>), Error> {
    generate(identity, ctx, &Generate { kept: true })?;
    get(identity, ctx, &Get)?;
    let sees_grants = demand(identity, ctx, "writ:ListGrants", "*", &Extra::new()).is_ok();
    let at = |ms| (ms > 0).then(|| Timestamp::from_ms(ms));
    let states = |owner| {
        let sign_in = sign_in(identity, owner, limits, ctx.now);
        let mut keys = api_key::usable(identity, owner, ctx.now);
        keys.retain(|_| !identity.is_disabled(owner));
        let expiries = keys.iter().filter_map(|(id, _)| {
            at(identity.read_of(&SERVICE_CREDENTIAL, owner, id.as_str()).shown()?.expires_ms)
        });
        vec![
            standing(identity, owner).to_owned(),
            sign_in.state,
            date(at(sign_in.locked_until_ms)),
            date(at(sign_in.link_expires_ms)),
            keys.len().to_string(),
            date(expiries.min()),
            if sees_grants {
                date(next_grant_end(identity, owner, ctx.now))
            } else {
                UNKNOWN.into()
            },
        ]
    };
    Ok(lines(identity, ctx, &fold(search), page, (STATE_COLUMNS, &states)))
}

/// Tells whether a principal can act at all.
pub(crate) fn standing(identity: &dyn Reader, principal: Entity) -> &'static str {
    if identity.is_disabled(principal) {
        "disabled"
    } else if principal.id.kind() == Some(UniqueIdKind::Root) || identity.can_act(principal) {
        "enabled"
    } else {
        "conflict"
    }
}

/// Also describes the root user, whose password is never locked for all addresses or expired.
pub(crate) fn sign_in(
    identity: &dyn Reader,
    owner: Entity,
    limits: &Limits,
    now: Timestamp,
) -> v1::SignInStatus {
    if owner.id.kind() != Some(UniqueIdKind::Root) {
        return status::of(identity, (owner.account, owner.id), limits, now);
    }
    let is_set = identity.narrow(&LOGIN_PROFILE, owner).is_some_and(|it| it.hash.is_some());
    v1::SignInStatus { state: if is_set { "enabled" } else { "none" }.into(), ..Default::default() }
}

fn next_grant_end(identity: &dyn Reader, holder: Entity, now: Timestamp) -> Option<Timestamp> {
    let edges = field::tenures().flat_map(|it| identity.read_all(it, holder));
    let grants = edges.filter_map(|(target, edge)| {
        timed::show(identity, Link { holder, target: target.parse().ok()? }, &edge, now)
    });
    grants.map(|grant| Timestamp::from_ms(grant.ends_ms)).filter(|end| *end > now).min()
}

fn text(identity: &dyn Reader, ctx: &Ctx<'_>) -> String {
    lines(identity, ctx, "", &Page { marker: None, max_items: usize::MAX }, ("", &|_| Vec::new())).0
}

fn lines(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    search: &str,
    page: &Page,
    (more_columns, more_values): (&str, &dyn Fn(Entity) -> Vec<String>),
) -> (String, Option<String>) {
    let account = ctx.caller.account;
    let mut text = format!("{COLUMNS}{more_columns}\n");
    if page.marker.is_none() && ROOT.contains(search) {
        let more = more_values(Entity { account, id: UniqueId::root(account) });
        add(&mut text, root(identity, ctx).into_iter().chain(more));
    }
    let names = identity.index().names_from(account, UniqueIdKind::User, page.first_word());
    let names = names.filter(|(name, _)| name.contains(search));
    let users = names.filter_map(|(name, id)| identity.listed(name, Entity { account, id }));
    let Listing { items, next } = page.walk(users, Some);
    let max_age_days = Rules::of(identity, account).max_age_days();
    for user in items {
        add(
            &mut text,
            self::user(identity, user, max_age_days).into_iter().chain(more_values(user)),
        );
    }
    (text, next)
}

/// Adds a line. A name may have a comma in it.
fn add(text: &mut String, values: impl Iterator<Item = String>) {
    for (at, value) in values.enumerate() {
        let comma = if at == 0 { "" } else { "," };
        let quote = if value.contains([',', '"']) { "\"" } else { "" };
        let value = value.replace('"', "\"\"");
        write!(text, "{comma}{quote}{value}{quote}").expect("a string takes all");
    }
    text.push('\n');
}

fn root(identity: &dyn Reader, ctx: &Ctx<'_>) -> Vec<String> {
    let account = ctx.caller.account;
    let created = ctx.accounts.0.get(&account).map(|account| account.created);
    let mut values =
        vec![ROOT.to_owned(), model::Arn::iam(account, "root").to_string(), date(created)];
    let root = Entity { account, id: UniqueId::root(account) };
    let profile = identity.read(&LOGIN_PROFILE, root);
    let password = profile.must().filter(|profile| profile.hash.is_some());
    let changed = password.map(|password| Timestamp::from_ms(password.changed_ms));
    let used = last_sign_in(identity, root).map_or(UNKNOWN.to_owned(), |at| date(Some(at)));
    // The root password never expires.
    values.extend([changed.is_some().to_string(), used, date(changed), NONE.to_owned()]);
    values.extend(credentials(identity, root));
    values
}

fn user(identity: &dyn Reader, user: Entity, max_age_days: Option<u32>) -> Vec<String> {
    let face = identity.face(user);
    let mut values = vec![face.name, face.arn.to_string(), date(Some(face.created))];
    let password = identity.read(&LOGIN_PROFILE, user);
    // An invitation or reset link has replaced the password.
    values.extend(match password.must().filter(|profile| profile.link.is_none()) {
        Some(password) => {
            let changed = Timestamp::from_ms(password.changed_ms);
            let next = max_age_days.map(|days| changed.plus_ms(u64::from(days) * MS_PER_DAY));
            let used = last_sign_in(identity, user).map_or(UNKNOWN.to_owned(), |at| date(Some(at)));
            [(!identity.is_disabled(user)).to_string(), used, date(Some(changed)), date(next)]
        }
        None => ["false", NONE, NONE, NONE].map(str::to_owned),
    });
    values.extend(credentials(identity, user));
    values
}

/// Whether an owner has a second factor, its access keys and its certificates.
fn credentials(identity: &dyn Reader, owner: Entity) -> Vec<String> {
    let mut values = vec![has_mfa(identity, owner).to_string()];
    let mut keys = told(keys(identity, owner), |(_, status, _)| *status);
    let mut certificates = told(certificates(identity, owner), |(_, status)| *status);
    if identity.is_disabled(owner) {
        keys.iter_mut().for_each(|(_, status, _)| *status = Status::Inactive);
        certificates.iter_mut().for_each(|(_, status)| *status = Status::Inactive);
    }
    for at in 0..OF_EACH {
        values.extend(key(keys.get(at)));
    }
    for at in 0..OF_EACH {
        let one = certificates.get(at);
        values.push(one.is_some_and(|(_, status)| *status == Status::Active).to_string());
        values.push(date(one.map(|(uploaded, _)| *uploaded)));
    }
    values
}

/// Returns true if an MFA device is enabled for the owner beyond doubt.
pub(crate) fn has_mfa(identity: &dyn Reader, owner: Entity) -> bool {
    let mut devices = mfa_device::of(identity, owner);
    devices.any(|one| mfa_device::enabled_for(identity, one) == Some(owner.id))
}

/// Makes those that can be used come first where a merge gave more than the report has room for.
fn told<T>(mut credentials: Vec<T>, status: impl Fn(&T) -> Status) -> Vec<T> {
    if credentials.len() > OF_EACH {
        credentials.sort_by_key(|one| status(one) != Status::Active);
    }
    credentials
}

/// The keys that an owner may have, the oldest first.
pub(crate) fn keys(
    identity: &dyn Reader,
    owner: Entity,
) -> Vec<(Timestamp, Status, Option<KeyUse>)> {
    let Entity { account, id } = owner;
    let one = |id| {
        let key = Entity { account, id };
        let (created, status) = access_key::state(identity, key);
        (created, id, status, key_use::last(identity, key))
    };
    let mut keys: Vec<_> = identity.index().sources(account, id).map(one).collect();
    keys.sort_by_key(|(created, id, ..)| (*created, *id));
    keys.into_iter().map(|(created, _, status, used)| (created, status, used)).collect()
}

fn key(key: Option<&(Timestamp, Status, Option<KeyUse>)>) -> [String; 5] {
    let Some((created, status, used)) = key else {
        return ["false", NONE, NONE, NONE, NONE].map(str::to_owned);
    };
    let some = |text: Option<&String>| {
        text.filter(|text| !text.is_empty()).map_or(NONE, String::as_str).to_owned()
    };
    [
        (*status == Status::Active).to_string(),
        date(Some(*created)),
        date(used.as_ref().map(|used| used.at)),
        some(used.as_ref().map(|used| &used.region)),
        some(used.as_ref().map(|used| &used.service)),
    ]
}

/// The signing certificates that an owner may have, the oldest first.
fn certificates(identity: &dyn Reader, owner: Entity) -> Vec<(Timestamp, Status)> {
    let all = user_credential::all(identity, &SIGNING_CERTIFICATE, owner).into_iter();
    let mut certificates: Vec<_> = all
        .map(|(id, record)| {
            let uploaded = record.shown().map_or(0, |record| record.uploaded_ms);
            (uploaded, signing_certificate::status(identity, owner, &id))
        })
        .collect();
    certificates.sort_by_key(|(uploaded, _)| *uploaded);
    certificates.into_iter().map(|(ms, status)| (Timestamp::from_ms(ms), status)).collect()
}

/// A date as AWS's reports have it.
fn date(at: Option<Timestamp>) -> String {
    at.map_or_else(|| NONE.to_owned(), |at| at.to_string().replace('Z', "+00:00"))
}
