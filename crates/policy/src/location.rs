//! Finds the JSON path and the extent of the part of a document at which a finding points.

use crate::{
    Position,
    json::{self, Json, Value},
};

/// One step from a JSON value to a part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathStep {
    /// The value of the member with this name.
    Value(String),
    /// The member's name itself.
    Key(String),
    /// An item of an array, counted from 0.
    Index(usize),
}

/// A place between two characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// The line and column of the next character.
    pub position: Position,
    /// The number of characters before it.
    pub offset: usize,
}

/// A part of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The path from the root. It is empty if the text is not JSON.
    pub path: Vec<PathStep>,
    /// The place before the first character.
    pub start: Point,
    /// The place after the last character.
    pub end: Point,
}

/// Locates positions in one text. Each call takes time linear in the text.
#[derive(Debug)]
pub struct Locator<'a> {
    text: &'a str,
    json: Option<Json>,
}

impl<'a> Locator<'a> {
    /// Reads a text, which may be malformed.
    pub fn new(text: &'a str) -> Self {
        Self { text, json: json::read(text).ok() }
    }

    /// Returns the value or key that starts at `position`, or else the one character there.
    pub fn locate(&self, position: Position) -> Location {
        let start = self.byte_at(position);
        let next = self.text.get(start..).and_then(|rest| rest.chars().next());
        let end = json::end(self.text, start).unwrap_or(start + next.map_or(0, char::len_utf8));
        let path = self.json.as_ref().map(|root| path(root, start)).unwrap_or_default();
        Location { path, start: self.point(start), end: self.point(end) }
    }

    fn byte_at(&self, Position { line, column }: Position) -> usize {
        let lines = self.text.split_inclusive('\n').take(line.saturating_sub(1));
        let line_start: usize = lines.map(str::len).sum();
        let characters = self.text.get(line_start..).unwrap_or_default().chars();
        line_start + characters.take(column.saturating_sub(1)).map(char::len_utf8).sum::<usize>()
    }

    fn point(&self, at: usize) -> Point {
        let offset = self.text.get(..at).unwrap_or(self.text).chars().count();
        Point { position: Position::of(self.text, at), offset }
    }
}

fn path(mut json: &Json, at: usize) -> Vec<PathStep> {
    let mut path = Vec::new();
    loop {
        let child = match &json.value {
            Value::Array(items) => {
                let item = items.iter().enumerate().rfind(|(_, item)| item.at <= at);
                item.map(|(index, item)| (PathStep::Index(index), item))
            }
            Value::Object(members) => {
                members.iter().rfind(|member| member.at <= at).map(|member| {
                    let step = if at < member.value.at { PathStep::Key } else { PathStep::Value };
                    (step(member.key.clone()), &member.value)
                })
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
        };
        let Some((step, child)) = child else { return path };
        path.push(step);
        json = child;
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn a_position_gives_the_path_and_extent_of_its_value_or_key() {
        let text = "{\"é\": [1,\n  {\"b\\\"\": \"x\"}]}";
        let show = |(text, line, column): (&str, usize, usize)| {
            let Location { path, start, end } =
                Locator::new(text).locate(Position { line, column });
            let part: String = text.chars().take(end.offset).skip(start.offset).collect();
            format!("{path:?} {part:?} to {}:{}\n", end.position.line, end.position.column)
        };
        let places = [
            (text, 1, 1),
            (text, 1, 2),
            (text, 1, 8),
            (text, 2, 4),
            (text, 2, 11),
            ("[é", 1, 2),
            ("[", 1, 2),
        ];
        expect![[r#"
            [] "{\"é\": [1,\n  {\"b\\\"\": \"x\"}]}" to 2:17
            [Key("é")] "\"é\"" to 1:5
            [Value("é"), Index(0)] "1" to 1:9
            [Value("é"), Index(1), Key("b\"")] "\"b\\\"\"" to 2:9
            [Value("é"), Index(1), Value("b\"")] "\"x\"" to 2:14
            [] "é" to 1:3
            [] "" to 1:2
        "#]]
        .assert_eq(&places.map(show).concat());
    }
}
