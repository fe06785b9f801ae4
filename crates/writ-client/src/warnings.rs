//! Logs each mistake in a declaration or a policy once, because every request would repeat it.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

const WARNINGS_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct Warnings(Mutex<BTreeSet<(String, Vec<String>)>>);

impl Warnings {
    pub(crate) fn undeclared(&self, action: &str, keys: &[String]) {
        if self.is_new(action, keys) {
            tracing::warn!(
                action,
                ?keys,
                "a policy uses keys that the resource does not declare, so they are unknown: \
                 correct the policy, declare each, or list it in `absent`"
            );
        }
    }

    pub(crate) fn unknown(&self, action: &str, keys: &[String]) {
        if self.is_new(action, keys) {
            tracing::warn!(
                action,
                ?keys,
                "a write was denied for a row with unknown keys: give each a value, or declare \
                 its relation with `parent`"
            );
        }
    }

    fn is_new(&self, action: &str, keys: &[String]) -> bool {
        !keys.is_empty() && {
            let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            logged.len() < WARNINGS_MAX && logged.insert((action.to_owned(), keys.to_vec()))
        }
    }
}
