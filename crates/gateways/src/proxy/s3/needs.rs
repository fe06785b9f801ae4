//! The permissions that a call needs.
//!
//! **Invariants.** Each call that the store could run in place of the client's needs its own
//! permission, with the condition keys of that other call.

use super::{
    Call, S3Refusal, StoreKind,
    call::Object,
    conditions::{self, Conditions},
    delete, habits,
    inputs::{ACL, VERSION_ID},
    operations::{DELETE_OBJECT, GET_OBJECT, Row},
    target::{FinalSlash, Target},
    values::Value,
};
use crate::{Context, Permission, entry, proxy::Refusal};

/// The permissions of one call.
pub(super) struct Needs {
    pub(super) permissions: Vec<Permission>,
    pub(super) conditions: Conditions,
    kind: StoreKind,
}

/// An object or a bucket, and the store's reading of its name.
#[derive(Clone, Copy)]
struct On<'a> {
    target: &'a Target,
    version: Option<&'a str>,
    slash: FinalSlash,
}

impl Needs {
    pub(super) fn of(call: &Call<'_>, store: Option<StoreKind>) -> Result<Self, S3Refusal> {
        let kind = store.unwrap_or_default();
        let conditions = Conditions::of(call, kind);
        let mut needs = Self { permissions: Vec::new(), conditions, kind };
        match call.row.subresource() {
            "delete" => needs.add_deletions(call, store)?,
            _ => needs.add_own(call, store),
        }
        if let Some(source) = &call.source {
            needs.add_operation(&GET_OBJECT, needs.on(source), &conditions::of_request(call));
        }
        Ok(needs)
    }

    fn add_own(&mut self, call: &Call<'_>, store: Option<StoreKind>) {
        let Call { row, target, parameters, .. } = call;
        let (version, slash) =
            (parameters.get(VERSION_ID.name), habits::final_slash(self.kind, call));
        let (on, readings) = (On { target, version, slash }, self.conditions.readings.clone());
        for keys in &readings {
            self.add_operation(row, on, keys);
            for prefix in habits::other_prefixes(store, parameters) {
                let others = keys.iter().filter(|(key, _)| key != "s3:prefix").cloned();
                self.add_operation(row, on, &others.chain([entry("s3:prefix", prefix)]).collect());
            }
        }
        if let Some(bare) = habits::fallback(store, call) {
            let keys = [conditions::of_request(call), conditions::of_operation(bare)].concat();
            self.add_operation(bare, on, &keys);
        }
        self.add_further(call, on, &readings.into_iter().next().unwrap_or_default());
    }

    /// `DeleteObjects` needs the permissions of one `DeleteObject` for each key.
    fn add_deletions(
        &mut self,
        call: &Call<'_>,
        store: Option<StoreKind>,
    ) -> Result<(), S3Refusal> {
        let objects = delete::parse(call.body().ok_or(Refusal::MultiObjectDelete)?)?;
        let keys = conditions::of_request(call);
        for delete::Object { key, version } in objects {
            let target = Target::of_decoded(&format!("{}/{key}", call.target.bucket), store)?;
            let object = Object::new(target, version.as_deref(), store)?;
            self.add_operation(&DELETE_OBJECT, self.on(&object), &keys);
            self.add_further(call, self.on(&object), &keys);
        }
        Ok(())
    }

    /// Adds the action of an operation on a version, on the current object, or on both.
    fn add_operation(&mut self, row: &Row, on: On<'_>, keys: &Context) {
        let versioned = row.version_action.zip(on.version);
        if versioned.is_none() || self.kind.may_ignore_versions() {
            self.add(row.action, on, keys);
        }
        if let Some((action, _)) = versioned {
            let keys = self.with_version(on, keys);
            self.add(action, on, &keys);
        }
    }

    /// Adds the actions that a call needs besides its own.
    fn add_further(&mut self, call: &Call<'_>, on: On<'_>, keys: &Context) {
        // A new bucket is private anyway.
        let is_default = |value: &&Value| {
            (call.row.action, &*value.name, value.text()) == ("CreateBucket", ACL, "private")
        };
        let values = call.headers.0.iter().filter(|value| !is_default(value));
        let mut actions = Vec::from_iter(values.flat_map(Value::actions).copied());
        if call.row.subresource() == "attributes" {
            actions
                .push(on.version.map_or("GetObjectAttributes", |_| "GetObjectVersionAttributes"));
        }
        actions.sort_unstable();
        actions.dedup();
        for action in actions {
            let keys = self.with_version(on, keys);
            self.add(action, on, &keys);
        }
    }

    fn with_version(&mut self, on: On<'_>, keys: &Context) -> Context {
        let version = on.version.map(|id| self.conditions.of_version(id, self.kind));
        [keys.clone(), version.unwrap_or_default()].concat()
    }

    fn add(&mut self, action: &str, on: On<'_>, context: &Context) {
        self.permissions.extend(on.target.arns(on.slash).into_iter().map(|resource| Permission {
            action: format!("s3:{action}"),
            resource,
            context: context.clone(),
        }));
    }

    fn on<'a>(&self, object: &'a Object) -> On<'a> {
        On { target: &object.target, version: object.version(), slash: self.kind.final_slash() }
    }
}
