//! Console sign-in: the `[console]` table of the configuration, and its flags.

use clap::Args;
use identity::console::{Limits, SESSION_SECS_MAX};
use serde::{Deserialize, Serialize};

use super::{SingleSignOn, gateways::parse_tables};

/// The console's address, time-outs and lockout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConsoleSettings {
    /// The public origin.
    pub url: Option<String>,
    /// The idle time-out, in seconds.
    pub idle_timeout_s: u64,
    /// The absolute time-out, in seconds.
    pub session_timeout_s: u64,
    /// The number of failures that locks a user.
    pub lockout_failures: usize,
    /// The length of a lockout, in seconds.
    pub lockout_s: u64,
    /// The buttons on the sign-in page.
    pub single_sign_on: Vec<SingleSignOn>,
}

impl Default for ConsoleSettings {
    fn default() -> Self {
        Self {
            url: None,
            idle_timeout_s: 900,
            session_timeout_s: SESSION_SECS_MAX,
            lockout_failures: 10,
            lockout_s: 1_800,
            single_sign_on: Vec::new(),
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct ConsoleFlags {
    /// The origin at which browsers reach the console, such as `https://iam.example.com`, for root
    /// links and single sign-on. Defaults to the advertised addresses.
    #[arg(long, env = "WRIT_CONSOLE_URL")]
    pub console_url: Option<String>,
    /// End a console session after this many seconds without a request, at most 43200.
    #[arg(long, env = "WRIT_CONSOLE_IDLE_TIMEOUT_S")]
    pub console_idle_timeout_s: Option<u64>,
    /// End a console session this many seconds after sign-in, at most 43200.
    #[arg(long, env = "WRIT_CONSOLE_SESSION_TIMEOUT_S")]
    pub console_session_timeout_s: Option<u64>,
    /// Lock a user after this many failed sign-ins at all nodes together, from 1 to 100.
    #[arg(long, env = "WRIT_CONSOLE_LOCKOUT_FAILURES")]
    pub console_lockout_failures: Option<usize>,
    /// The length of a lockout and of the period in which failures count, at most 43200 seconds.
    #[arg(long, env = "WRIT_CONSOLE_LOCKOUT_S")]
    pub console_lockout_s: Option<u64>,
    /// The buttons on the sign-in page, as a TOML array of tables. Each has a `label`, and either
    /// the `url` of a SAML portal, or OpenID Connect's `provider`, `role`, `client_id` and an
    /// optional `client_secret_file`. Give every writer the same list.
    #[arg(long, env = "WRIT_CONSOLE_SINGLE_SIGN_ON", value_parser = parse_tables::<SingleSignOn>)]
    pub console_single_sign_on: Option<Box<[SingleSignOn]>>,
}

impl ConsoleSettings {
    pub(crate) fn limits(&self) -> Limits {
        Limits {
            idle_ms: self.idle_timeout_s * 1000,
            session_ms: self.session_timeout_s * 1000,
            lockout_failures: self.lockout_failures,
            lockout_ms: self.lockout_s * 1000,
        }
    }

    pub(super) fn overlay(&mut self, flags: ConsoleFlags) {
        self.url = flags.console_url.or(self.url.take());
        self.idle_timeout_s = flags.console_idle_timeout_s.unwrap_or(self.idle_timeout_s);
        self.session_timeout_s = flags.console_session_timeout_s.unwrap_or(self.session_timeout_s);
        self.lockout_failures = flags.console_lockout_failures.unwrap_or(self.lockout_failures);
        self.lockout_s = flags.console_lockout_s.unwrap_or(self.lockout_s);
        if let Some(buttons) = flags.console_single_sign_on {
            self.single_sign_on = buttons.into();
        }
    }

    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let is_origin = |text: &str| {
            let url = reqwest::Url::parse(text).ok().filter(|url| url.scheme().starts_with("http"));
            url.is_some_and(|url| url.origin().ascii_serialization() == text.trim_end_matches('/'))
        };
        let periods = [self.idle_timeout_s, self.session_timeout_s, self.lockout_s];
        if !periods.iter().all(|secs| (1..=SESSION_SECS_MAX).contains(secs)) {
            Some(
                "`console.idle_timeout_s`, `console.session_timeout_s` and `console.lockout_s` \
                 are from 1 to 43200",
            )
        } else if !(1..=100).contains(&self.lockout_failures) {
            Some("`console.lockout_failures` is from 1 to 100")
        } else if !self.url.as_deref().is_none_or(is_origin) {
            Some("`console.url` is a lower-case http or https URL without a path or default port")
        } else {
            self.single_sign_on.iter().find_map(SingleSignOn::fault)
        }
    }
}
