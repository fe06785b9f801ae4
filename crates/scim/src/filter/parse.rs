//! The recursive-descent parser of filters.
//!
//! **Invariants.** Every recursion passes through `Parser::group`, which limits the depth.

use serde_json::Value;

use super::{Expression, FILTER_BYTES_MAX, FILTER_DEPTH_MAX, Operator, time};
use crate::{
    Error, boolean,
    schema::{Attribute, Path, Type},
};

type Parsed = Result<Expression, Error>;

pub(super) fn parse(scope: &'static Attribute, text: &str) -> Parsed {
    if text.len() > FILTER_BYTES_MAX {
        let detail = format!("the filter is over the limit of {FILTER_BYTES_MAX} bytes");
        return Err(Error::invalid_filter(detail));
    }
    let mut parser = Parser { rest: text, length: text.len(), depth: 0 };
    let expression = parser.or(scope)?;
    if parser.rest.trim().is_empty() {
        Ok(expression)
    } else {
        Err(parser.expected("`and` or `or`"))
    }
}

#[derive(Clone, Copy)]
struct Parser<'a> {
    rest: &'a str,
    length: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn or(&mut self, scope: &'static Attribute) -> Parsed {
        let mut parts = vec![self.and(scope)?];
        while self.keyword("or") {
            parts.push(self.and(scope)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Expression::Or(parts) })
    }

    fn and(&mut self, scope: &'static Attribute) -> Parsed {
        let mut parts = vec![self.term(scope)?];
        while self.keyword("and") {
            parts.push(self.term(scope)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Expression::And(parts) })
    }

    fn term(&mut self, scope: &'static Attribute) -> Parsed {
        if self.keyword("not") {
            self.require('(')?;
            return Ok(Expression::Not(Box::new(self.group(scope, ')')?)));
        }
        if self.symbol('(') {
            return self.group(scope, ')');
        }
        let path = self.path(scope)?;
        if !self.symbol('[') {
            return self.comparison(path);
        }
        let parent = path.last().copied().unwrap_or(scope);
        let mut inner = self.group(parent, ']')?;
        // Entra ID sends `emails[type eq "work"].value eq "…"`, which the RFC's grammar lacks.
        if self.symbol('.') {
            let child = self.path(parent)?;
            inner = Expression::And(vec![inner, self.comparison(child)?]);
        }
        Ok(Expression::Within(path, Box::new(inner)))
    }

    fn group(&mut self, scope: &'static Attribute, closing: char) -> Parsed {
        if self.depth == FILTER_DEPTH_MAX {
            let detail = format!("the filter is over the depth limit of {FILTER_DEPTH_MAX}");
            return Err(Error::invalid_filter(detail));
        }
        self.depth += 1;
        let inner = self.or(scope)?;
        self.depth -= 1;
        self.require(closing).map(|()| inner)
    }

    fn path(&mut self, scope: &Attribute) -> Result<Path, Error> {
        match self.word() {
            "" => Err(self.expected("an attribute")),
            name => scope
                .resolve(name)
                .ok_or_else(|| Error::invalid_filter(format!("unknown attribute `{name}`"))),
        }
    }

    fn comparison(&mut self, mut path: Path) -> Parsed {
        let operator = match self.word().to_ascii_lowercase().as_str() {
            "pr" => return Ok(Expression::Present(path)),
            "eq" => Operator::Equal,
            "ne" => Operator::NotEqual,
            "co" => Operator::Contains,
            "sw" => Operator::StartsWith,
            "ew" => Operator::EndsWith,
            "gt" => Operator::Greater,
            "ge" => Operator::AtLeast,
            "lt" => Operator::Less,
            "le" => Operator::AtMost,
            _ => return Err(self.expected("an operator such as `eq`")),
        };
        let value = match (operator, self.literal()?) {
            (Operator::Equal, Value::Null) => {
                return Ok(Expression::Not(Box::new(Expression::Present(path))));
            }
            (Operator::NotEqual, Value::Null) => return Ok(Expression::Present(path)),
            (_, value) => value,
        };
        // `emails co "x"` means `emails.value co "x"`.
        path.extend(path.last().and_then(|last| last.child("value")));
        let is_equality = matches!(operator, Operator::Equal | Operator::NotEqual);
        let value = path.last().and_then(|last| match last.kind {
            Type::Boolean => boolean(&value).filter(|_| is_equality).map(Value::from),
            Type::DateTime => time(value.as_str()?).map(|_| value),
            Type::String | Type::Binary | Type::Reference(_) => value.is_string().then_some(value),
            Type::Complex => None,
        });
        let value = value.ok_or_else(|| self.expected("a test that suits the attribute's type"))?;
        Ok(Expression::Compare(path, operator, value))
    }

    fn literal(&mut self) -> Result<Value, Error> {
        let invalid = self.expected("a quoted string, `true`, `false` or `null`");
        if !self.rest.trim_start().starts_with('"') {
            return serde_json::from_str(&self.word().to_ascii_lowercase()).map_err(|_| invalid);
        }
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter::<Value>();
        let value = values.next().and_then(Result::ok).ok_or(invalid)?;
        self.rest = self.rest.get(values.byte_offset()..).unwrap_or_default();
        Ok(value)
    }

    fn word(&mut self) -> &'a str {
        let text = self.rest.trim_start();
        let end = text.find(|c: char| c.is_whitespace() || "()[]\"".contains(c));
        let (word, rest) = text.split_at(end.unwrap_or(text.len()));
        self.rest = rest;
        word
    }

    /// Consumes the keyword if it is next.
    fn keyword(&mut self, keyword: &str) -> bool {
        let mut ahead = *self;
        let is_next = ahead.word().eq_ignore_ascii_case(keyword);
        if is_next {
            *self = ahead;
        }
        is_next
    }

    /// Consumes the symbol if it is next.
    fn symbol(&mut self, symbol: char) -> bool {
        let rest = self.rest.trim_start().strip_prefix(symbol);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn require(&mut self, symbol: char) -> Result<(), Error> {
        if self.symbol(symbol) { Ok(()) } else { Err(self.expected(&format!("`{symbol}`"))) }
    }

    fn expected(&self, wanted: &str) -> Error {
        let offset = self.length - self.rest.len();
        Error::invalid_filter(format!("expected {wanted} near byte {offset} of the filter"))
    }
}
