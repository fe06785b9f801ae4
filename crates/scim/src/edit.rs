//! Turns the body of a POST, PUT or PATCH into a resource's new state (RFC 7644, section 3.5).
//!
//! **Invariants.** Only an explicit `active: true` enables a user. Member changes are relative, so
//! that a PATCH of a large group need not read its members.

mod apply;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use self::apply::{Op, Operation};
use crate::{Error, Filter, Object, ResourceType, boolean, items, member, schema::Path};

/// The most bytes of one resource's attributes as JSON, without its members.
pub const ATTRIBUTE_BYTES_MAX: usize = 16 << 10;
/// The most changes of attributes in one request. Changes of members do not count.
pub const OPERATIONS_MAX: usize = 200;
/// The most values of a multi-valued attribute other than `members`.
pub const VALUES_MAX: usize = 100;

/// The result of a write request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edit {
    /// The `userName` of a user or the `displayName` of a group.
    pub name: String,
    /// The `externalId`, or an empty string.
    pub external_id: String,
    /// The other attributes. `active` is here only as null, after a client has removed it.
    pub attributes: Object,
    /// The status, if the request sets it.
    pub active: Option<bool>,
    /// The changes to a group's members.
    pub members: MemberEdit,
}

/// Changes to a group's members, by id. No id is in both sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberEdit {
    /// If true, every member that is not in `add` leaves the group.
    pub replace: bool,
    /// The members to add.
    pub add: BTreeSet<String>,
    /// The members to remove.
    pub remove: BTreeSet<String>,
}

impl Edit {
    /// Reads a whole resource from a POST or PUT. Unknown and read-only attributes are ignored.
    ///
    /// # Errors
    /// When the name is missing, a value has the wrong type, or the request is over a limit.
    pub fn replace(kind: ResourceType, body: &Object) -> Result<Self, Error> {
        let mut editor = Editor { kind, edit: Self::default(), operations: 0 };
        editor.edit.members.replace = kind == ResourceType::Group;
        editor.apply_each(Op::Replace, body)?;
        editor.finish()
    }

    /// Applies a `PatchOp` to a resource's attributes, which include its name and `externalId`.
    ///
    /// # Errors
    /// When any operation is invalid, or the result is over a limit.
    pub fn patch(kind: ResourceType, attributes: Object, body: &Object) -> Result<Self, Error> {
        let malformed = || Error::invalid_syntax("`Operations` must list at least one object");
        let operations = member(body, "Operations").and_then(Value::as_array);
        let mut editor =
            Editor { kind, edit: Self { attributes, ..Self::default() }, operations: 0 };
        for operation in operations.filter(|all| !all.is_empty()).ok_or_else(malformed)? {
            editor.patch(operation.as_object().ok_or_else(malformed)?)?;
        }
        editor.finish()
    }
}

struct Editor {
    kind: ResourceType,
    edit: Edit,
    operations: usize,
}

/// A PATCH path. The filter selects values of the path's multi-valued attribute.
struct Target {
    path: Path,
    filter: Option<Filter>,
}

impl Editor {
    fn patch(&mut self, operation: &Object) -> Result<(), Error> {
        let op = member(operation, "op").and_then(Value::as_str).map(str::to_ascii_lowercase);
        let (op, value) = match (op.as_deref(), member(operation, "value")) {
            (Some("add"), Some(value)) => (Op::Add, value),
            (Some("replace"), Some(value)) => (Op::Replace, value),
            (Some("remove"), value) => (Op::Remove, value.unwrap_or(&Value::Null)),
            (Some("add" | "replace"), None) => {
                return Err(Error::invalid_value("`add` and `replace` need a `value`"));
            }
            _ => return Err(Error::invalid_syntax("`op` must be `add`, `replace` or `remove`")),
        };
        let Some(path) = member(operation, "path").filter(|it| !it.is_null() && *it != "") else {
            return match value.as_object() {
                _ if op == Op::Remove => {
                    Err(Error::bad_request("noTarget", "`remove` needs a `path`"))
                }
                Some(values) => self.apply_each(op, values),
                None => Err(Error::invalid_value("without a `path`, `value` must be an object")),
            };
        };
        let path = path.as_str().ok_or_else(|| invalid_path("`path` must be a string"))?;
        match self.target(path)? {
            Some(target) if target.is_read_only() => {
                Err(Error::bad_request("mutability", format!("`{path:.200}` is read-only")))
            }
            Some(target) => self.apply(op, &target, value),
            None if self.is_ignored(path) => Ok(()),
            None => Err(invalid_path(format!("unknown attribute in the path `{path:.200}`"))),
        }
    }

    /// A password or a custom extension must not block a deactivation in the same request.
    fn is_ignored(&self, path: &str) -> bool {
        let (urn, name) = path.rsplit_once(':').unwrap_or(("", path));
        name.eq_ignore_ascii_case("password")
            || (urn.starts_with("urn:") && !urn.eq_ignore_ascii_case(self.kind.schema().name))
    }

    /// Applies each member of an object. Entra ID uses whole paths as the members' names.
    fn apply_each(&mut self, op: Op, values: &Object) -> Result<(), Error> {
        for (path, value) in values {
            if let Some(inner) = value.as_object()
                && path.eq_ignore_ascii_case(self.kind.schema().name)
            {
                self.apply_each(op, inner)?;
            } else if let Some(target) = self.target(path)?.filter(|it| !it.is_read_only()) {
                self.apply(op, &target, value)?;
            }
        }
        Ok(())
    }

    /// Parses a path. Returns `None` if the schema lacks the attribute.
    fn target(&self, text: &str) -> Result<Option<Target>, Error> {
        let schema = self.kind.schema();
        let Some((outer, rest)) = text.split_once('[') else {
            return Ok(schema.resolve(text).map(|path| Target { path, filter: None }));
        };
        let Some(mut path) = schema.resolve(outer) else { return Ok(None) };
        let (filter, inner) =
            rest.rsplit_once(']').ok_or_else(|| invalid_path("a path lacks `]`"))?;
        let parent = path.last().copied().filter(|parent| parent.multi_valued);
        let parent =
            parent.ok_or_else(|| invalid_path(format!("`{outer}` is not multi-valued")))?;
        match inner.strip_prefix('.').and_then(|name| parent.child(name)) {
            None if !inner.is_empty() => return Ok(None),
            child => path.extend(child),
        }
        Ok(Some(Target { path, filter: Some(Filter::parse_within(parent, filter)?) }))
    }

    fn apply(&mut self, op: Op, target: &Target, value: &Value) -> Result<(), Error> {
        let Edit { attributes, active, members, .. } = &mut self.edit;
        let Some(first) = target.path.first() else { return Ok(()) };
        match first.name {
            "members" => return members.apply(op, target, value),
            "active" if op == Op::Remove => _ = attributes.insert("active".to_owned(), Value::Null),
            "active" if value.is_null() => {}
            "active" => {
                let invalid = || Error::invalid_value("`active` must be a boolean");
                *active = Some(boolean(value).ok_or_else(invalid)?);
                attributes.remove("active");
            }
            name if first.is_name && op == Op::Remove => {
                return Err(Error::bad_request("mutability", format!("`{name}` is required")));
            }
            _ => Operation { op, filter: target.filter.as_ref(), value }
                .apply(attributes, &target.path)?,
        }
        self.operations += 1;
        if self.operations > OPERATIONS_MAX {
            let detail = format!("the request is over the limit of {OPERATIONS_MAX} operations");
            return Err(Error::invalid_value(detail));
        }
        let fits = serde_json::to_vec(attributes).is_ok_and(|it| it.len() <= ATTRIBUTE_BYTES_MAX);
        if fits { Ok(()) } else { Err(too_large()) }
    }

    fn finish(self) -> Result<Edit, Error> {
        let Self { kind, mut edit, operations: _ } = self;
        let mut take = |name: &str| match edit.attributes.remove(name) {
            Some(Value::String(text)) => text,
            _ => String::new(),
        };
        let (name, external_id) = (take(kind.name_attribute()), take("externalId"));
        if name.trim().is_empty() {
            return Err(Error::invalid_value(format!("`{}` is required", kind.name_attribute())));
        }
        Ok(Edit { name, external_id, ..edit })
    }
}

impl Target {
    fn is_read_only(&self) -> bool {
        self.path.iter().any(|attribute| attribute.read_only)
    }
}

impl MemberEdit {
    fn apply(&mut self, op: Op, target: &Target, value: &Value) -> Result<(), Error> {
        if target.path.len() > 1 || (target.filter.is_some() && op != Op::Remove) {
            return Err(Error::bad_request("mutability", "a member can only be added or removed"));
        }
        let ids = match &target.filter {
            Some(filter) => selected_ids(filter)?,
            None => items(value).iter().map(member_id).collect::<Result<_, _>>()?,
        };
        // Entra ID lists the members to remove in `value`. Only a bare `remove` empties the group.
        if op == Op::Replace || (op == Op::Remove && target.filter.is_none() && value.is_null()) {
            self.replace = true;
            self.add.clear();
        }
        let (from, to) = match op {
            Op::Add | Op::Replace => (&mut self.remove, &mut self.add),
            Op::Remove => (&mut self.add, &mut self.remove),
        };
        for id in ids {
            from.remove(id);
            to.insert(id.to_owned());
        }
        Ok(())
    }
}

fn selected_ids(filter: &Filter) -> Result<Vec<&str>, Error> {
    let ids =
        filter.candidates("value").filter(|_| !filter.reads("display") && !filter.reads("$ref"));
    let mut ids = ids.ok_or_else(|| Error::invalid_filter("select members with `value eq`"))?;
    ids.retain(|id| filter.matches(&json!({ "value": id })));
    Ok(ids)
}

fn member_id(item: &Value) -> Result<&str, Error> {
    let id = item.as_object().and_then(|item| member(item, "value")).unwrap_or(item).as_str();
    id.ok_or_else(|| Error::invalid_value("each member needs a user's id as its `value`"))
}

fn invalid_path(detail: impl Into<String>) -> Error {
    Error::bad_request("invalidPath", detail)
}

fn too_large() -> Error {
    Error::invalid_value(format!(
        "the attributes are over the limit of {ATTRIBUTE_BYTES_MAX} bytes"
    ))
}
