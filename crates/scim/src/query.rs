//! The parameters of a read: filter, page and attribute selection (RFC 7644, section 3.4.2).

use serde_json::{Value, json};

use crate::{Error, Filter, Object, ResourceType, is_unassigned, items, member, schema::Path};

/// The most resources on one page.
pub const RESULTS_MAX: usize = 1000;
const RESULTS_DEFAULT: usize = 100;
/// The most names in `attributes` or `excludedAttributes`, and the longest name.
const SELECTED_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 256;

/// The parameters from a query string or a `SearchRequest`.
#[derive(Clone, Debug)]
pub struct Query {
    /// The position of the first result, from 1.
    pub start_index: usize,
    /// The page size.
    pub count: usize,
    filter: Option<String>,
    attributes: Vec<String>,
    excluded: Vec<String>,
}

impl Query {
    /// Reads a query string. Unknown parameters, such as Entra ID's feature flags, are ignored.
    ///
    /// # Errors
    /// As [`Self::from_body`].
    pub fn from_url(query: &str) -> Result<Self, Error> {
        let pairs = form_urlencoded::parse(query.as_bytes()).into_owned();
        Self::from_body(&pairs.map(|(name, value)| (name, value.into())).collect())
    }

    /// Reads a `SearchRequest`.
    ///
    /// # Errors
    /// When a parameter has the wrong type or is over a limit.
    pub fn from_body(body: &Object) -> Result<Self, Error> {
        let filter = match member(body, "filter") {
            None | Some(Value::Null) => None,
            Some(Value::String(text)) => Some(text.clone()),
            Some(_) => return Err(Error::invalid_filter("`filter` must be a string")),
        };
        Ok(Self {
            start_index: number(body, "startIndex")?.unwrap_or(1).max(1),
            count: number(body, "count")?.unwrap_or(RESULTS_DEFAULT).min(RESULTS_MAX),
            filter,
            attributes: names(body, "attributes")?,
            excluded: names(body, "excludedAttributes")?,
        })
    }

    /// Parses the filter for each type, and leaves out the types that lack one of its attributes.
    ///
    /// # Errors
    /// When the filter is valid for none of the types.
    pub fn filters(
        &self,
        kinds: &[ResourceType],
    ) -> Result<Vec<(ResourceType, Option<Filter>)>, Error> {
        let parse = |&kind: &ResourceType| {
            Ok((kind, self.filter.as_deref().map(|text| Filter::parse(kind, text)).transpose()?))
        };
        let (valid, invalid): (Vec<Result<_, Error>>, _) =
            kinds.iter().map(parse).partition(Result::is_ok);
        if valid.is_empty() { invalid } else { valid }.into_iter().collect()
    }

    /// Returns true if the client named attributes to return or to leave out.
    pub fn has_selection(&self) -> bool {
        !self.attributes.is_empty() || !self.excluded.is_empty()
    }

    /// Returns true if the response includes any part of a top-level attribute.
    pub fn returns(&self, kind: ResourceType, name: &str) -> bool {
        (self.attributes.is_empty() || !below(&resolve(kind, &self.attributes), name).is_empty())
            && !below(&resolve(kind, &self.excluded), name).iter().any(Vec::is_empty)
    }

    /// Removes the attributes that the client did not ask for. `id` and `schemas` always stay.
    pub fn select(&self, kind: ResourceType, mut resource: Value) -> Value {
        if !self.attributes.is_empty() {
            prune(&mut resource, &resolve(kind, &self.attributes), Listed::Stay);
        }
        prune(&mut resource, &resolve(kind, &self.excluded), Listed::Go);
        resource
    }
}

/// Returns one page of `total` results.
pub fn list_response(total: usize, start_index: usize, resources: Vec<Value>) -> Value {
    Value::from_iter([
        ("schemas", json!(["urn:ietf:params:scim:api:messages:2.0:ListResponse"])),
        ("totalResults", total.into()),
        ("startIndex", start_index.into()),
        ("itemsPerPage", resources.len().into()),
        ("Resources", resources.into()),
    ])
}

/// The RFC reads a negative number as the smallest valid one.
fn number(body: &Object, name: &str) -> Result<Option<usize>, Error> {
    let Some(value) = member(body, name).filter(|value| !value.is_null()) else { return Ok(None) };
    let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    let invalid = || Error::invalid_value(format!("`{name}` must be a 64-bit integer"));
    Ok(Some(usize::try_from(number.ok_or_else(invalid)?).unwrap_or(0)))
}

fn names(body: &Object, name: &str) -> Result<Vec<String>, Error> {
    let texts = member(body, name).into_iter().flat_map(items).filter_map(Value::as_str);
    let names = texts.flat_map(|text| text.split(',')).map(str::trim).filter(|it| !it.is_empty());
    let names: Vec<String> = names.take(SELECTED_MAX + 1).map(str::to_owned).collect();
    if names.len() > SELECTED_MAX || names.iter().any(|name| name.len() > NAME_BYTES_MAX) {
        return Err(Error::invalid_value(format!(
            "`{name}` is over the limit of {SELECTED_MAX} names of {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(names)
}

fn resolve(kind: ResourceType, names: &[String]) -> Vec<Path> {
    names.iter().filter_map(|name| kind.schema().resolve(name)).collect()
}

/// Returns the rest of each path that starts with `name`.
fn below(paths: &[Path], name: &str) -> Vec<Path> {
    let split = paths.iter().filter_map(|path| path.split_first());
    split.filter(|(first, _)| first.name == name).map(|(_, rest)| rest.to_vec()).collect()
}

/// The fate of the attributes that a selection lists.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listed {
    Stay,
    Go,
}

fn prune(value: &mut Value, paths: &[Path], listed: Listed) {
    if let Some(values) = value.as_array_mut() {
        values.iter_mut().for_each(|value| prune(value, paths, listed));
        values.retain(|value| !is_unassigned(value));
    } else if let Some(object) = value.as_object_mut() {
        object.retain(|name, child| match below(paths, name) {
            _ if name == "id" || name == "schemas" => true,
            rest if rest.is_empty() => listed == Listed::Go,
            rest if rest.iter().any(Vec::is_empty) => listed == Listed::Stay,
            rest => {
                prune(child, &rest, listed);
                !is_unassigned(child)
            }
        });
    }
}
