//! Stores the values that a directory sent.
//!
//! **Invariants.** A change of attributes writes no identifier, so it never settles one.

use std::collections::BTreeMap;

use model::{Key, UniqueId};
use serde_json::Value;
use wire::v1;

use super::batch::Batch;
use crate::{
    directory::profile::{
        Identifier, attributes, combined, from_text, put_identifier, ranked, remove_attribute,
    },
    facts::fact::Fact,
    state::{
        entity::Entity,
        field::{DIRECTORY_ATTRIBUTE, DIRECTORY_PROFILE, NAME},
    },
};

/// A call releases this value if it changes the identifiers in a combined profile, and follows it
/// if it copies them.
const IDENTIFIERS: &str = "directory identifiers";

/// The parts of a profile that a caller sent. The other parts stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProfileChange {
    /// The directory's own id. An empty one removes it.
    pub external_id: Option<String>,
    /// The name in the directory, or an empty one if that is the IAM name.
    pub display_name: Option<String>,
    /// The new values of attributes, by name. `None` removes one.
    pub attributes: BTreeMap<String, Option<Value>>,
    /// If true, the change also removes every attribute that it does not name.
    pub removes_others: bool,
}

impl From<&v1::DirectoryProfile> for ProfileChange {
    fn from(
        v1::DirectoryProfile { external_id, display_name, attributes }: &v1::DirectoryProfile,
    ) -> Self {
        let attributes = from_text(attributes).into_iter();
        Self {
            external_id: Some(external_id.clone()),
            display_name: Some(display_name.clone()),
            attributes: attributes.map(|(name, value)| (name, Some(value))).collect(),
            removes_others: true,
        }
    }
}

impl ProfileChange {
    /// Returns true if the caller sent no part.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn sent(&self, identifier: Identifier) -> Option<&String> {
        match identifier {
            Identifier::ExternalId => self.external_id.as_ref(),
            Identifier::Name => self.display_name.as_ref(),
        }
    }
}

impl Batch<'_> {
    /// Stores a change of the profile. A creation or rename must be in the batch already.
    pub(super) fn set_profile(&mut self, id: UniqueId, change: &ProfileChange) {
        let entity = Entity { account: self.ctx.caller.account, id };
        if change.is_empty() {
            return;
        }
        // These compare with the stored values, but change a slot only to one that the caller sent.
        self.identity.without_copying(|| {
            self.set_identifiers(entity, change);
            self.set_attributes(entity, change);
        });
    }

    fn set_identifiers(&mut self, entity: Entity, change: &ProfileChange) {
        let (identity, mut written) = (self.identity, Vec::new());
        let is_new = !identity.may_exist(entity);
        let is_renamed = self.writes.has(&NAME, entity.id);
        for identifier in Identifier::ALL {
            let Some(text) = change.sent(identifier) else { continue };
            // An unchanged id must conflict with a concurrent change. An unchanged name is no
            // rename, and keeping it in a conflict would separate it from the IAM name.
            let is_needed = match identifier {
                _ if is_new => !text.is_empty(),
                Identifier::ExternalId => true,
                Identifier::Name => is_renamed || identifier.texts(identity, entity) != [&**text],
            };
            if is_needed {
                put_identifier(&mut self.writes, identity, entity, identifier, text);
                written.push(identifier);
            }
        }
        if !is_new && !written.is_empty() {
            self.reassert_combined(entity, &written);
        }
    }

    /// Writes one side of the combined profile again, so that an earlier release's concurrent write
    /// shows as a conflict. That also ends a conflict whose sides differ only in `written`
    /// identifiers. The side may hold another one, so the call depends on its unstable writers.
    fn reassert_combined(&mut self, entity: Entity, written: &[Identifier]) {
        let (identity, Entity { account, id }) = (self.identity, entity);
        let (key, combined) = (DIRECTORY_PROFILE.key(account, id), combined(identity, entity));
        let is_contested = combined.iter().any(|side| Some(side) != combined.first());
        let is_first = |it: &Identifier| it.sides(identity, entity).contains(&None);
        let stays_open =
            |it: &Identifier| !written.contains(it) && it.texts_in(&combined).len() > 1;
        if (is_contested || written.iter().any(is_first)) && !Identifier::ALL.iter().any(stays_open)
        {
            let value = ranked(identity, &key).first().and_then(|side| side.value.clone());
            self.writes.put_bytes(&Key::new(account, id, DIRECTORY_PROFILE.tag(), ""), value);
            let copies = Identifier::ALL.iter().any(|it| !written.contains(it));
            if copies && identity.doubts().was_released(id, IDENTIFIERS) {
                self.writes.declare(id, Fact::Follows(IDENTIFIERS));
            }
        }
    }

    fn set_attributes(&mut self, entity: Entity, change: &ProfileChange) {
        let stored = attributes(self.identity, entity);
        let others = stored
            .keys()
            .filter(|it| change.removes_others && !change.attributes.contains_key(*it));
        for (name, value) in change.attributes.iter().chain(others.map(|name| (name, &None))) {
            if stored.get(name).map_or(value.is_none(), |all| all.iter().all(|it| it == value)) {
                continue;
            }
            match value {
                Some(value) => {
                    let json = v1::Text { text: value.to_string() };
                    self.writes.put_of(&DIRECTORY_ATTRIBUTE, entity.id, name, &json);
                }
                None => remove_attribute(&mut self.writes, self.identity, entity, name),
            }
        }
    }
}
