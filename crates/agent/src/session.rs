//! A role session, as the cluster returns it and the state directory caches it.
//!
//! The types have no `Debug`, because they hold secrets. Times are seconds since 1970.

use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Session {
    pub(crate) credentials: Credentials,
    pub(crate) instance: Instance,
    pub(crate) instance_profile_id: String,
    pub(crate) instance_profile_arn: String,
    #[serde(default = "now_secs")]
    pub(crate) received: u64,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: String,
    pub(crate) session_token: String,
    pub(crate) expiration: u64,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Instance {
    pub(crate) instance_id: String,
    pub(crate) role_name: String,
    pub(crate) create_date: u64,
}

impl Session {
    /// Returns zero once the credentials have expired.
    pub(crate) fn remaining_secs(&self) -> u64 {
        self.credentials.expiration.saturating_sub(now_secs())
    }
}

fn now_secs() -> u64 {
    crate::now().secs()
}
