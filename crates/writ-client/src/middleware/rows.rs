//! Hides the row type of a [`Resource`], so that one list holds the routes of all resources.

use std::fmt::Debug;

use http::{Extensions, request::Parts};

use crate::{Caller, Resource, TypedCheck, Variables, resource::Lookup};

/// A row's check, and the row as an extension for the handler.
type Loaded = (TypedCheck, Extensions);

pub(super) trait Rows: Debug + Send + Sync {
    fn can_load(&self) -> bool;

    fn accepts(&self, path: &Variables) -> bool;

    fn load(&self, path: Variables, parts: &Parts, caller: &Caller, action: &str)
    -> Lookup<Loaded>;
}

impl<R: Clone + Send + Sync + 'static> Rows for Resource<R> {
    fn can_load(&self) -> bool {
        self.0.load.is_some()
    }

    fn accepts(&self, path: &Variables) -> bool {
        self.is_canonical(path)
    }

    fn load(
        &self,
        path: Variables,
        parts: &Parts,
        caller: &Caller,
        action: &str,
    ) -> Lookup<Loaded> {
        let lookup = self.0.load.as_ref().expect("the layer has validated its routes")(path, parts);
        let (resource, caller, action) = (self.clone(), caller.clone(), action.to_owned());
        Box::pin(async move {
            let Some(row) = lookup.await? else { return Ok(None) };
            let check = resource.to_check(&caller, &action, &row)?;
            let mut extensions = Extensions::new();
            extensions.insert(row);
            Ok(Some((check, extensions)))
        })
    }
}
