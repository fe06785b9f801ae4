//! Console sign-in: the `[console]` table of the configuration.

use identity::console::{Limits, SESSION_SECS_MAX};

use super::{SingleSignOn, settings};

settings! {
    /// The console's address, time-outs and lockout.
    pub struct ConsoleSettings {
        /// The origin at which browsers reach the console, such as `https://iam.example.com`, for
        /// root links and single sign-on. Defaults to the advertised addresses.
        pub url: Option<String> = None,
        /// End a console session after this many seconds without a request, at most 43200.
        pub idle_timeout_s: u64 = 900,
        /// End a console session this many seconds after sign-in, at most 43200.
        pub session_timeout_s: u64 = SESSION_SECS_MAX,
        /// Lock a user after this many failed sign-ins at all nodes together, from 1 to 100.
        pub lockout_failures: usize = 10,
        /// The length of a lockout and of the period in which failures count, at most 43200
        /// seconds.
        pub lockout_s: u64 = 1_800,
        /// The buttons on the sign-in page, as a TOML array of tables. Each has a `label`, and
        /// either the `url` of a SAML portal, or OpenID Connect's `provider`, `role`, `client_id`
        /// and an optional `client_secret_file`. Give every writer the same list.
        pub single_sign_on: Vec<SingleSignOn> as Toml = Vec::new(),
    }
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
