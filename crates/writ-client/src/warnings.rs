//! Logs each mistake in a declaration or a policy once, because every request would repeat it.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

use crate::Decision;

const WARNINGS_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct Warnings(Mutex<BTreeSet<(String, Vec<String>)>>);

impl Warnings {
    /// `unknown` has the keys that the check itself listed as unknown.
    pub(crate) fn decided(&self, action: &str, unknown: &[String], decision: &Decision) {
        self.lacked(action, &decision.undeclared_keys);
        if !decision.allowed && decision.error.is_none() && self.is_new(action, unknown) {
            tracing::warn!(action, ?unknown, "a check was denied while these keys were unknown");
        }
    }

    pub(crate) fn lacked(&self, action: &str, keys: &[String]) {
        if self.is_new(action, keys) {
            tracing::warn!(
                action,
                ?keys,
                "a policy tests keys that the request lacks: give each a value, list it in \
                 `absent`, or correct the policy"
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
