//! Converts directory entries into SCIM resources.

use identity::directory::{Entry, Kind, Subject};
use model::UniqueId;
use scim::{Error, Object, ResourceType};
use serde_json::{Value, json};

pub(super) fn entity_kind(kind: ResourceType) -> Kind {
    match kind {
        ResourceType::User => Kind::User,
        ResourceType::Group => Kind::Group,
    }
}

/// Parses the id in a path.
pub(super) fn subject(kind: ResourceType, id: &str) -> Result<Subject, Error> {
    let kind = entity_kind(kind);
    let missing = || Error::new(404, format!("no {} has this id", kind.word()));
    Ok(Subject { kind, id: kind.parse_id(id).ok_or_else(missing)? })
}

pub(super) fn location(base: &str, kind: ResourceType, id: UniqueId) -> String {
    format!("{base}/{}s/{id}", kind.name())
}

/// Returns the attributes to which a PATCH applies.
pub(super) fn attributes(kind: ResourceType, Entry { name, profile, .. }: &Entry) -> Object {
    let mut object: Object = serde_json::from_str(&profile.attributes).unwrap_or_default();
    object.insert(kind.name_attribute().to_owned(), name.as_str().into());
    if !profile.external_id.is_empty() {
        object.insert("externalId".to_owned(), profile.external_id.as_str().into());
    }
    object
}

pub(super) fn render(base: &str, kind: ResourceType, entry: &Entry) -> Value {
    let mut object = attributes(kind, entry);
    // A stored `active` only marks that a client has removed the attribute.
    let shows_status = kind == ResourceType::User && object.remove("active").is_none();
    let schemas = kind.schemas_of(&object);
    let mut resource = Value::Object(object);
    resource["schemas"] = schemas.into();
    resource["id"] = entry.id.as_str().into();
    resource["meta"] = json!({
        "resourceType": kind.name(),
        "created": entry.created.to_string(),
        "lastModified": entry.modified.to_string(),
        "location": location(base, kind, entry.id),
    });
    if shows_status {
        resource["active"] = (!entry.disabled).into();
    }
    let other = match kind {
        ResourceType::User => ResourceType::Group,
        ResourceType::Group => ResourceType::User,
    };
    let memberships = entry.memberships.iter().map(|(id, name)| {
        json!({ "value": id.as_str(), "display": name, "$ref": location(base, other, *id) })
    });
    resource[kind.membership_attribute()] = memberships.collect();
    resource
}
