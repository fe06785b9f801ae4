//! Applies one operation to stored attributes, and checks the new values against the schema.

use serde_json::Value;

use super::{ATTRIBUTE_BYTES_MAX, VALUES_MAX, too_large};
use crate::{
    Error, Filter, Object, boolean, is_unassigned, items,
    schema::{Attribute, Type},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Add,
    Replace,
    Remove,
}

#[derive(Clone, Copy)]
pub(super) struct Operation<'a> {
    pub(super) op: Op,
    pub(super) filter: Option<&'a Filter>,
    pub(super) value: &'a Value,
}

impl Operation<'_> {
    pub(super) fn apply(self, object: &mut Object, path: &[&Attribute]) -> Result<(), Error> {
        let [attribute, rest @ ..] = path else { return Ok(()) };
        let old = object.remove(attribute.name).unwrap_or_default();
        let new = match attribute.multi_valued {
            true => self.on_list(attribute, rest, items(&old))?.into(),
            false => self.on_value(attribute, rest, &old)?,
        };
        if !is_unassigned(&new) {
            object.insert(attribute.name.to_owned(), new);
        }
        Ok(())
    }

    fn on_value(
        self,
        attribute: &Attribute,
        rest: &[&Attribute],
        old: &Value,
    ) -> Result<Value, Error> {
        if rest.is_empty() {
            return if self.op == Op::Remove {
                Ok(Value::Null)
            } else {
                merge(attribute, old, self.value)
            };
        }
        let mut object = old.as_object().cloned().unwrap_or_default();
        self.apply(&mut object, rest).map(|()| object.into())
    }

    fn on_list(
        self,
        attribute: &Attribute,
        rest: &[&Attribute],
        old: &[Value],
    ) -> Result<Vec<Value>, Error> {
        check_count(attribute, items(self.value))?;
        let mut new = match (self.filter, rest) {
            (None, []) => self.on_whole_list(attribute, old)?,
            _ => self.on_selected(attribute, rest, old)?,
        };
        new.retain(|value| !is_unassigned(value));
        keep_one_primary(&mut new, old);
        check_count(attribute, &new).map(|()| new)
    }

    fn on_whole_list(self, attribute: &Attribute, old: &[Value]) -> Result<Vec<Value>, Error> {
        let given = items(self.value).iter().map(|value| merge(attribute, &Value::Null, value));
        let given: Vec<Value> = given.collect::<Result<_, _>>()?;
        let is_given = |value: &Value| given.iter().any(|part| includes(value, part));
        Ok(match self.op {
            Op::Add => {
                old.iter().chain(given.iter().filter(|it| !old.contains(it))).cloned().collect()
            }
            Op::Remove if self.value.is_null() => Vec::new(),
            Op::Remove => old.iter().filter(|value| !is_given(value)).cloned().collect(),
            Op::Replace => given,
        })
    }

    fn on_selected(
        self,
        attribute: &Attribute,
        rest: &[&Attribute],
        old: &[Value],
    ) -> Result<Vec<Value>, Error> {
        let is_selected = |value: &Value| self.filter.is_none_or(|filter| filter.matches(value));
        let mut values = old.to_vec();
        // Entra ID sets `emails[type eq "work"].value` whether or not such an address exists.
        if self.op != Op::Remove && !self.value.is_null() && !values.iter().any(is_selected) {
            let created = self.filter.map_or(Some(Object::new()), Filter::example);
            let no_target = || Error::bad_request("noTarget", "the path's filter matches no value");
            values.push(created.ok_or_else(no_target)?.into());
        }
        for value in values.iter_mut().filter(|value| is_selected(value)) {
            *value = self.on_value(attribute, rest, value)?;
        }
        Ok(values)
    }
}

/// Checks a single value. A complex value keeps the old sub-attributes that `new` does not name.
fn merge(attribute: &Attribute, old: &Value, new: &Value) -> Result<Value, Error> {
    let wrong = |kind| Error::invalid_value(format!("`{}` must be {kind}", attribute.name));
    match (attribute.kind, new) {
        (_, Value::Null) => Ok(Value::Null),
        (_, Value::String(text)) if text.len() > ATTRIBUTE_BYTES_MAX => Err(too_large()),
        (Type::Boolean, _) => boolean(new).map(Value::from).ok_or_else(|| wrong("a boolean")),
        (Type::Complex, Value::Object(members)) => {
            let mut object = old.as_object().cloned().unwrap_or_default();
            for (name, value) in members {
                let path = attribute.resolve(name).unwrap_or_default();
                Operation { op: Op::Replace, filter: None, value }.apply(&mut object, &path)?;
            }
            Ok(object.into())
        }
        // Entra ID sends a manager as a bare id, or as a list of one.
        (Type::Complex, Value::String(id)) if attribute.name == "manager" => {
            Ok(Value::from_iter((!id.is_empty()).then_some(("value", id.as_str()))))
        }
        (Type::Complex, _) => match items(new) {
            [one @ Value::Object(_)] => merge(attribute, old, one),
            _ => Err(wrong("an object")),
        },
        (_, Value::String(_)) => Ok(new.clone()),
        _ => Err(wrong("a string")),
    }
}

/// Returns true if `value` has every sub-attribute of a non-empty `part`.
fn includes(value: &Value, part: &Value) -> bool {
    let mut members = part.as_object().into_iter().flatten();
    !is_unassigned(part) && members.all(|(name, wanted)| value.get(name) == Some(wanted))
}

/// RFC 7644, section 3.5.2: a new primary value takes the mark from the others.
fn keep_one_primary(values: &mut [Value], old: &[Value]) {
    let is_primary = |value: &Value| value.get("primary") == Some(&Value::Bool(true));
    let Some(kept) = values.iter().position(|it| is_primary(it) && !old.contains(it)) else {
        return;
    };
    let others = values.iter_mut().enumerate().filter(|(index, _)| *index != kept);
    for primary in others.filter_map(|(_, value)| value.get_mut("primary")) {
        *primary = false.into();
    }
}

fn check_count(attribute: &Attribute, values: &[Value]) -> Result<(), Error> {
    if values.len() > VALUES_MAX {
        let detail = format!("`{}` is over the limit of {VALUES_MAX} values", attribute.name);
        return Err(Error::invalid_value(detail));
    }
    Ok(())
}
