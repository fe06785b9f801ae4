//! The documents that describe the service (RFC 7643, sections 5 to 7).

use serde_json::{Value, json};

use crate::{
    Error, RESULTS_MAX, ResourceType, list_response,
    schema::{Attribute, ENTERPRISE, Type},
};

const CORE: &str = "urn:ietf:params:scim:schemas:core:2.0";

/// A discovery document. Without an id, it is the list of all documents of its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Document {
    /// `/ServiceProviderConfig`.
    Config,
    /// `/ResourceTypes`.
    ResourceTypes(Option<String>),
    /// `/Schemas`.
    Schemas(Option<String>),
}

impl Document {
    /// Renders the document for the service at the URL `base`.
    ///
    /// # Errors
    /// When the id is unknown.
    pub fn render(&self, base: &str) -> Result<Value, Error> {
        let (all, id): (Vec<Value>, _) = match self {
            Self::Config => return Ok(config(base)),
            Self::ResourceTypes(id) => {
                (ResourceType::ALL.map(|kind| resource_type(kind, base)).into(), id)
            }
            Self::Schemas(id) => {
                let [user, group] =
                    ResourceType::ALL.map(|it| schema(it.name(), it.schema(), base));
                (vec![user, group, schema("EnterpriseUser", &ENTERPRISE, base)], id)
            }
        };
        let Some(id) = id else { return Ok(list_response(all.len(), 1, all)) };
        let found = all.into_iter().find(|one| one.get("id").is_some_and(|own| own == id));
        found.ok_or_else(|| Error::new(404, "no schema or resource type has this id"))
    }
}

fn config(base: &str) -> Value {
    json!({
        "schemas": [format!("{CORE}:ServiceProviderConfig")],
        "patch": { "supported": true },
        "filter": { "supported": true, "maxResults": RESULTS_MAX },
        "bulk": { "supported": false, "maxOperations": 0, "maxPayloadSize": 0 },
        "changePassword": { "supported": false },
        "sort": { "supported": false },
        "etag": { "supported": false },
        "authenticationSchemes": [{
            "type": "oauthbearertoken",
            "name": "API key",
            "description": "A key from `writ api-key create`, sent as a bearer token",
            "primary": true,
        }],
        "meta": {
            "resourceType": "ServiceProviderConfig",
            "location": format!("{base}/ServiceProviderConfig"),
        },
    })
}

fn resource_type(kind: ResourceType, base: &str) -> Value {
    let name = kind.name();
    let extension = kind.schema().child(ENTERPRISE.name);
    let extension = extension.map(|it| json!({ "schema": it.name, "required": false }));
    let location = format!("{base}/ResourceTypes/{name}");
    json!({
        "schemas": [format!("{CORE}:ResourceType")],
        "id": name,
        "name": name,
        "endpoint": format!("/{name}s"),
        "schema": kind.schema().name,
        "schemaExtensions": extension.as_slice(),
        "meta": { "resourceType": "ResourceType", "location": location },
    })
}

fn schema(name: &str, schema: &Attribute, base: &str) -> Value {
    let location = format!("{base}/Schemas/{}", schema.name);
    json!({
        "schemas": [format!("{CORE}:Schema")],
        "id": schema.name,
        "name": name,
        "attributes": children(schema),
        "meta": { "resourceType": "Schema", "location": location },
    })
}

fn children(parent: &Attribute) -> Value {
    parent.children.iter().filter(|child| child.is_published()).map(describe).collect()
}

fn describe(attribute: &Attribute) -> Value {
    let (kind, detail) = match attribute.kind {
        Type::String => ("string", None),
        Type::Boolean => ("boolean", None),
        Type::DateTime => ("dateTime", None),
        Type::Binary => ("binary", None),
        Type::Reference(target) => ("reference", Some(("referenceTypes", json!([target])))),
        Type::Complex => ("complex", Some(("subAttributes", children(attribute)))),
    };
    let common: [(&str, Value); 8] = [
        ("name", attribute.name.into()),
        ("type", kind.into()),
        ("multiValued", attribute.multi_valued.into()),
        ("required", attribute.is_name.into()),
        ("caseExact", attribute.case_exact.into()),
        ("mutability", if attribute.read_only { "readOnly" } else { "readWrite" }.into()),
        ("returned", "default".into()),
        ("uniqueness", if attribute.is_name { "server" } else { "none" }.into()),
    ];
    common.into_iter().chain(detail).collect()
}
