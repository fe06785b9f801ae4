//! One declaration of a kind of row, from which its checks and plans come.
//!
//! **Invariants.** Checks and plans are strict, and have the same keys with the same types.

mod writes;

use std::{collections::BTreeMap, fmt, pin::Pin, sync::Arc};

use http::request::Parts;
use serde_json::json;
use tower::BoxError;

pub use self::writes::{WriteError, Written};
use crate::{
    Check, Client, Context, Dialect, Error, Fact, FieldType, InvalidSetting, PlanRequest, Relation,
    Subject, Type, TypedCheck, TypedPlanRequest, Variables, template,
};

const BATCH_CHECKS_MAX: usize = 1000;
/// Half of a node's limit, which leaves room for the subject and the consistency tokens.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// A node takes 5,000 values in a check. The rest is for the caller's own context.
const ROW_VALUES_MAX: usize = 4800;

/// The application's search for a row or a subject.
pub(crate) type Lookup<T> = Pin<Box<dyn Future<Output = Result<Option<T>, BoxError>> + Send>>;
type Load<R> = Box<dyn Fn(Variables, &Parts) -> Lookup<R> + Send + Sync>;

/// Describes rows of the type `R`. Its clones share the declaration.
///
/// ```
/// use writ_client::{Caller, Resource, Subject, Type};
///
/// struct Note { id: i64, price: f64 }
///
/// let notes = Resource::<Note>::builder("arn:aws:docs:::note/{id}")
///     .variable("id", Type::Integer, "notes.id", |note| note.id.into())
///     .attribute("docs:Price", Type::Number, "notes.price", |note| note.price.into())
///     .build()?;
/// let visitor = Caller::new(Subject::Principal("anonymous".into()));
/// let typed = notes.to_check(&visitor, "docs:Read", &Note { id: 3, price: f64::NAN })?;
/// assert_eq!(typed.check.resource, "arn:aws:docs:::note/3");
/// assert_eq!(typed.unknown, ["docs:Price"]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Resource<R>(pub(crate) Arc<ResourceBuilder<R>>);

/// The declaration of a [`Resource`].
#[must_use]
pub struct ResourceBuilder<R> {
    pub(crate) arn: String,
    variables: Vec<Field<R>>,
    attributes: Vec<Field<R>>,
    relations: BTreeMap<String, Relation>,
    absent: Vec<String>,
    pub(crate) load: Option<Load<R>>,
}

/// A subject with the fields that all its checks share.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Caller {
    /// The principal.
    pub subject: Subject,
    /// The condition keys of its connection.
    pub context: Context,
    /// The keys that its connection leaves in doubt. No entry in `absent` covers them.
    pub unknown: Vec<String>,
    /// Each answer covers these writes too.
    pub consistency_token: Option<String>,
}

struct Field<R> {
    name: String,
    kind: FieldType,
    /// A relation has none.
    column: Option<String>,
    get: Box<dyn Fn(&R) -> Fact + Send + Sync>,
}

impl<R> Resource<R> {
    /// Takes a row's ARN, with `{name}` for each variable.
    pub fn builder(arn: &str) -> ResourceBuilder<R> {
        let (variables, attributes, relations, absent, load) = Default::default();
        ResourceBuilder { arn: arn.to_owned(), variables, attributes, relations, absent, load }
    }

    /// Returns a row's ARN.
    ///
    /// # Errors
    /// When a variable is unreadable, because an ARN cannot be unknown.
    pub fn arn(&self, row: &R) -> Result<String, Error> {
        let value = |field: &Field<R>| match field.read(row) {
            Some(values) => Ok((field.name.clone(), values.concat())),
            None => Err(Error::UnreadableRow { variable: field.name.clone() }),
        };
        let values = self.0.variables.iter().map(value).collect::<Result<_, _>>()?;
        Ok(template::fill(&self.0.arn, &values))
    }

    /// Returns the argument for [`Client::check_typed`].
    ///
    /// # Errors
    /// As [`Self::arn`].
    pub fn to_check(&self, caller: &Caller, action: &str, row: &R) -> Result<TypedCheck, Error> {
        let absent = self.0.absent.clone();
        let check = TypedCheck { absent, ..caller.check(action, self.arn(row)?) };
        let mut keys = Vec::from_iter(self.0.attributes.iter().map(|it| (&it.name, it.read(row))));
        keys.sort_by_key(|(_, values)| values.as_ref().map(Vec::len));
        let mut count = 0;
        Ok(keys.into_iter().fold(check, |check, (key, values)| {
            count += values.as_ref().map_or(0, Vec::len);
            let values = values.filter(|_| count <= ROW_VALUES_MAX);
            check.with_fact(key, values.map_or(Fact::Unknown, Fact::from))
        }))
    }

    /// Returns the argument for [`Client::plan_typed`].
    pub fn to_plan(&self, caller: &Caller, action: &str, dialect: Dialect) -> TypedPlanRequest {
        let Caller { subject, context, unknown, consistency_token } = caller.clone();
        let columns = self.0.columns().map(|(field, column)| (field.name.clone(), column.clone()));
        let request = PlanRequest {
            columns: columns.collect(),
            absent: self.0.absent.clone(),
            context,
            dialect: Some(dialect),
            consistency_token,
            ..PlanRequest::new(subject, action, &self.0.arn)
        };
        let (types, relations) = (self.0.types(), self.0.relations.clone());
        TypedPlanRequest { unknown, types, relations, ..request.into() }
    }

    /// Returns the allowed actions of each row, for any number of rows.
    pub async fn allowed_actions<'a>(
        &self,
        client: &Client,
        caller: &Caller,
        actions: &[&'a str],
        rows: &[R],
    ) -> Result<Vec<Vec<&'a str>>, Error> {
        let subject_bytes = json!(caller.subject).to_string().len();
        let (mut decisions, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
        for row in rows {
            for action in actions {
                let mut typed = self.to_check(caller, action, row)?;
                typed.check.verdict_only = true;
                let size = json!(typed).to_string().len() - subject_bytes;
                if batch.len() == BATCH_CHECKS_MAX || bytes + size > BATCH_BYTES_MAX {
                    decisions.extend(client.batch_typed(&batch).await?);
                    (batch, bytes) = (Vec::new(), 0);
                }
                batch.push(typed);
                bytes += size;
            }
        }
        decisions.extend(client.batch_typed(&batch).await?);
        let mut decisions = decisions.iter();
        let mut is_allowed = |_: &&str| decisions.next().is_some_and(|one| one.allowed);
        Ok(rows.iter().map(|_| actions.iter().copied().filter(&mut is_allowed).collect()).collect())
    }

    /// Returns false if a path spells an integer or a UUID of the ARN in another way.
    pub(crate) fn is_canonical(&self, path: &Variables) -> bool {
        self.0.variables.iter().all(|field| match (field.kind, path.get(&field.name)) {
            (FieldType::One(kind), Some(value)) => kind.is_canonical(value),
            _ => true,
        })
    }
}

impl<R> Clone for Resource<R> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<R> fmt::Debug for Resource<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Resource").field(&self.0.arn).finish()
    }
}

impl<R> ResourceBuilder<R> {
    /// Declares a variable of the ARN: text, an enum, an integer or a UUID.
    pub fn variable<G>(mut self, name: &str, kind: Type, column: &str, get: G) -> Self
    where
        G: Fn(&R) -> Fact + Send + Sync + 'static,
    {
        let (name, kind, column) = (name.to_owned(), kind.into(), Some(column.to_owned()));
        self.variables.push(Field { name, kind, column, get: Box::new(get) });
        self
    }

    /// Declares a condition key. A value of another type is unknown.
    pub fn attribute<G>(
        mut self,
        key: &str,
        kind: impl Into<FieldType>,
        column: &str,
        get: G,
    ) -> Self
    where
        G: Fn(&R) -> Fact + Send + Sync + 'static,
    {
        let (name, kind, column) = (key.to_owned(), kind.into(), Some(column.to_owned()));
        self.attributes.push(Field { name, kind, column, get: Box::new(get) });
        self
    }

    /// Declares a key whose values are in another table. `get` returns a list or its JSON text.
    pub fn relation<G>(mut self, key: &str, relation: Relation, get: G) -> Self
    where
        G: Fn(&R) -> Fact + Send + Sync + 'static,
    {
        let (name, kind) = (key.to_owned(), FieldType::Array(relation.kind));
        self.relations.insert(name.clone(), relation);
        let get = Box::new(move |row: &R| get(row).parsed());
        self.attributes.push(Field { name, kind, column: None, get });
        self
    }

    /// Declares a key whose values come from a parent. `keys` returns the row's foreign key and the
    /// key of the loaded parent, and the values are unknown if they differ. `get` returns one value
    /// or a list. The JSON text of a list could be either, so it is unknown.
    pub fn parent<K, G>(mut self, key: &str, relation: Relation, keys: K, get: G) -> Self
    where
        K: Fn(&R) -> [Fact; 2] + Send + Sync + 'static,
        G: Fn(&R) -> Fact + Send + Sync + 'static,
    {
        let (name, kind) = (key.to_owned(), FieldType::Array(relation.kind));
        self.relations.insert(name.clone(), relation);
        let get = Box::new(move |row: &R| match keys(row).map(|key| key.values()) {
            [own, loaded] if own.is_none() || own != loaded => Fact::Unknown,
            [own, _] if own == Some(Vec::new()) => Fact::Absent,
            _ => {
                let value = get(row);
                match (&value, value.clone().parsed()) {
                    (Fact::List(_), _) => value,
                    (_, Fact::List(_)) => Fact::Unknown,
                    _ => Fact::List(vec![value]),
                }
            }
        });
        self.attributes.push(Field { name, kind, column: None, get });
        self
    }

    /// Lists resource keys that no row has. A final `*` covers a prefix. All others are unknown.
    pub fn absent(mut self, keys: impl IntoIterator<Item: Into<String>>) -> Self {
        self.absent.extend(keys.into_iter().map(Into::into));
        self
    }

    /// Finds the row for the variables of a route's path, before Writ has verified the client.
    /// The layer logs an error, and answers 500.
    pub fn load<F>(self, load: impl Fn(Variables, &Parts) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Option<R>, BoxError>> + Send + 'static,
    {
        Self { load: Some(Box::new(move |path, parts| Box::pin(load(path, parts)))), ..self }
    }

    /// Returns the resource.
    ///
    /// # Errors
    /// When the declaration is malformed.
    pub fn build(self) -> Result<Resource<R>, InvalidSetting> {
        match self.validate() {
            Ok(()) => Ok(Resource(Arc::new(self))),
            Err(problem) => Err(InvalidSetting::Resource { arn: self.arn, problem }),
        }
    }

    fn validate(&self) -> Result<(), &'static str> {
        let names: Vec<_> = self.variables.iter().map(|field| field.name.as_str()).collect();
        let unfit = [Type::Number, Type::Boolean, Type::Time].map(FieldType::One);
        let count = |name| self.fields().filter(|it| it.name.eq_ignore_ascii_case(name)).count();
        let types = self.types();
        if !names.iter().all(|name| self.arn.contains(&format!("{{{name}}}"))) {
            Err("the ARN lacks a declared variable")
        } else if self.variables.iter().any(|field| unfit.contains(&field.kind)) {
            Err("a variable must be text, an enum, an integer or a UUID")
        } else if !self.attributes.iter().all(|field| field.name.contains(':')) {
            Err("an attribute's name must be a condition key")
        } else if self.fields().any(|field| count(&field.name) > 1) {
            Err("a variable or a key is declared twice")
        } else if self.columns().any(|(field, column)| types[column] != field.kind) {
            Err("a column has two types")
        } else {
            template::validate(&self.arn, &names)
        }
    }

    fn types(&self) -> BTreeMap<String, FieldType> {
        self.columns().map(|(field, column)| (column.clone(), field.kind)).collect()
    }

    fn columns(&self) -> impl Iterator<Item = (&Field<R>, &String)> {
        self.fields().filter_map(|field| Some((field, field.column.as_ref()?)))
    }

    fn fields(&self) -> impl Iterator<Item = &Field<R>> {
        self.variables.iter().chain(&self.attributes)
    }
}

impl Caller {
    /// Returns a caller without condition keys.
    pub fn new(subject: Subject) -> Self {
        Self { subject, context: Context::new(), unknown: Vec::new(), consistency_token: None }
    }

    pub(crate) fn check(&self, action: &str, arn: String) -> TypedCheck {
        let Self { subject, context, unknown, consistency_token } = self.clone();
        let check = Check { context, consistency_token, ..Check::new(subject, action, arn) };
        TypedCheck { unknown, ..check.into() }
    }
}

impl<R> Field<R> {
    fn read(&self, row: &R) -> Option<Vec<String>> {
        self.kind.read((self.get)(row))
    }
}
