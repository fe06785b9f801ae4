//! The attributes of users and groups (RFC 7643, sections 3.1 and 4).
//!
//! A resource is modelled as a complex attribute whose name is its schema's URN. An extension is a
//! sub-attribute of the same form, which is also how it appears in JSON.

use crate::Object;

/// A kind of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceType {
    /// A user.
    User,
    /// A group.
    Group,
}

impl ResourceType {
    pub(crate) const ALL: [Self; 2] = [Self::User, Self::Group];

    /// Returns `User` or `Group`.
    pub fn name(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
        }
    }

    /// Returns the attribute that holds a resource's unique name.
    pub fn name_attribute(self) -> &'static str {
        match self {
            Self::User => "userName",
            Self::Group => "displayName",
        }
    }

    /// Returns the attribute that lists a resource's group memberships.
    pub fn membership_attribute(self) -> &'static str {
        match self {
            Self::User => "groups",
            Self::Group => "members",
        }
    }

    /// Returns the URNs of the schemas that a resource uses.
    pub fn schemas_of(self, resource: &Object) -> Vec<&'static str> {
        let extension = resource.contains_key(ENTERPRISE.name).then_some(ENTERPRISE.name);
        [self.schema().name].into_iter().chain(extension).collect()
    }

    pub(crate) fn schema(self) -> &'static Attribute {
        match self {
            Self::User => &USER,
            Self::Group => &GROUP,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    String,
    Boolean,
    DateTime,
    Binary,
    /// A URL, and the type of resource that it names.
    Reference(&'static str),
    Complex,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Attribute {
    pub(crate) name: &'static str,
    pub(crate) kind: Type,
    pub(crate) multi_valued: bool,
    pub(crate) read_only: bool,
    pub(crate) case_exact: bool,
    /// True for the resource's name, which is required and unique.
    pub(crate) is_name: bool,
    pub(crate) children: &'static [Attribute],
}

/// The attributes that lead from a resource to a value, outermost first.
pub(crate) type Path = Vec<&'static Attribute>;

impl Attribute {
    /// Resolves a path such as `name.givenName`, with or without its schema's URN.
    pub(crate) fn resolve(&self, text: &str) -> Option<Path> {
        if let Some(child) = self.child(text) {
            return Some(vec![child]);
        }
        let own = match text.rsplit_once(':') {
            Some((urn, rest)) => urn.eq_ignore_ascii_case(self.name).then_some(rest),
            None => Some(text),
        };
        let found = own.and_then(|own| match own.split_once('.') {
            Some((outer, inner)) => {
                self.child(outer).and_then(|it| Some(vec![it, it.child(inner)?]))
            }
            None => self.child(own).map(|child| vec![child]),
        });
        // Entra ID also writes an extension's attributes, such as `manager`, without the URN.
        found.or_else(|| {
            let extension = self.child(ENTERPRISE.name)?;
            Some([vec![extension], extension.resolve(text)?].concat())
        })
    }

    pub(crate) fn child(&self, name: &str) -> Option<&'static Self> {
        self.children.iter().find(|child| child.name.eq_ignore_ascii_case(name))
    }

    /// Returns false for the common attributes and for extensions, which a schema does not list.
    pub(crate) fn is_published(&self) -> bool {
        ![SCHEMAS, ID, EXTERNAL_ID, META, ENTERPRISE].iter().any(|other| other.name == self.name)
    }

    const fn read_only(self) -> Self {
        Self { read_only: true, ..self }
    }

    const fn exact(self) -> Self {
        Self { case_exact: true, ..self }
    }
}

const fn typed(name: &'static str, kind: Type) -> Attribute {
    let (multi_valued, read_only, case_exact, is_name) = (false, false, false, false);
    Attribute { name, kind, multi_valued, read_only, case_exact, is_name, children: &[] }
}

const fn text(name: &'static str) -> Attribute {
    typed(name, Type::String)
}

const fn reference(name: &'static str, target: &'static str) -> Attribute {
    typed(name, Type::Reference(target)).exact()
}

const fn complex(name: &'static str, children: &'static [Attribute]) -> Attribute {
    Attribute { children, ..typed(name, Type::Complex) }
}

const fn list(name: &'static str, children: &'static [Attribute]) -> Attribute {
    Attribute { multi_valued: true, ..complex(name, children) }
}

/// The usual sub-attributes of a multi-valued attribute.
const fn labelled(value: Attribute) -> [Attribute; 4] {
    [value, text("display"), text("type"), PRIMARY]
}

const PRIMARY: Attribute = typed("primary", Type::Boolean);
const SCHEMAS: Attribute = Attribute { multi_valued: true, ..text("schemas").read_only() };
const ID: Attribute = text("id").exact().read_only();
const EXTERNAL_ID: Attribute = text("externalId").exact();
const META: Attribute = complex(
    "meta",
    &[
        text("resourceType"),
        typed("created", Type::DateTime),
        typed("lastModified", Type::DateTime),
        reference("location", "uri"),
    ],
)
.read_only();

const USER: Attribute = complex(
    "urn:ietf:params:scim:schemas:core:2.0:User",
    &[
        SCHEMAS,
        ID,
        EXTERNAL_ID,
        META,
        Attribute { is_name: true, ..text("userName") },
        complex(
            "name",
            &[
                text("formatted"),
                text("familyName"),
                text("givenName"),
                text("middleName"),
                text("honorificPrefix"),
                text("honorificSuffix"),
            ],
        ),
        text("displayName"),
        text("nickName"),
        reference("profileUrl", "external"),
        text("title"),
        text("userType"),
        text("preferredLanguage"),
        text("locale"),
        text("timezone"),
        typed("active", Type::Boolean),
        list("emails", &labelled(text("value"))),
        list("phoneNumbers", &labelled(text("value"))),
        list("ims", &labelled(text("value"))),
        list("photos", &labelled(reference("value", "external"))),
        list(
            "addresses",
            &[
                text("formatted"),
                text("streetAddress"),
                text("locality"),
                text("region"),
                text("postalCode"),
                text("country"),
                text("type"),
                PRIMARY,
            ],
        ),
        list(
            "groups",
            &[
                text("value").exact().read_only(),
                reference("$ref", "Group").read_only(),
                text("display").read_only(),
            ],
        )
        .read_only(),
        list("entitlements", &labelled(text("value"))),
        list("roles", &labelled(text("value"))),
        list("x509Certificates", &labelled(typed("value", Type::Binary).exact())),
        ENTERPRISE,
    ],
);

pub(crate) const ENTERPRISE: Attribute = complex(
    "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User",
    &[
        text("employeeNumber"),
        text("costCenter"),
        text("organization"),
        text("division"),
        text("department"),
        complex(
            "manager",
            &[text("value").exact(), reference("$ref", "User"), text("displayName")],
        ),
    ],
);

const GROUP: Attribute = complex(
    "urn:ietf:params:scim:schemas:core:2.0:Group",
    &[
        SCHEMAS,
        ID,
        EXTERNAL_ID,
        META,
        Attribute { is_name: true, ..text("displayName") },
        list(
            "members",
            &[text("value").exact(), reference("$ref", "User"), text("display").read_only()],
        ),
    ],
);
