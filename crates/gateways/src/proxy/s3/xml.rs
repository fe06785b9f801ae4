//! Reads the XML in the body of a request.
//!
//! **Invariants.** XML parsers differ on comments, CDATA, prefixes and entities. A body with any of
//! these is refused, so the store finds no value that Writ has not seen.

use std::borrow::Cow;

use quick_xml::{Reader, escape::unescape, events::Event};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    Encoding,
    Malformed,
}

pub(super) struct Xml<'a> {
    text: &'a str,
    reader: Reader<&'a [u8]>,
}

impl<'a> Xml<'a> {
    pub(super) fn new(body: &'a [u8]) -> Result<Self, Unreadable> {
        let text = str::from_utf8(body).map_err(|_| Unreadable::Encoding)?;
        // The reader skips a byte order mark, and its positions would then be wrong.
        if text.starts_with('\u{feff}') {
            return Err(Unreadable::Malformed);
        }
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        Ok(Self { text, reader })
    }

    /// Opens the next child and returns its name, or closes the current element and returns `None`.
    pub(super) fn next_child(&mut self) -> Result<Option<String>, Unreadable> {
        loop {
            match self.next()? {
                Event::Start(start) => return Ok(Some(start.name().as_ref().to_owned())),
                Event::End(_) => return Ok(None),
                Event::Text(text) if text.trim().is_empty() => {}
                Event::Decl(declaration) => {
                    let is_utf8 = |name: Result<Cow<'_, str>, _>| {
                        name.is_ok_and(|it| it.eq_ignore_ascii_case("utf-8"))
                    };
                    if !declaration.encoding().is_none_or(is_utf8) {
                        return Err(Unreadable::Encoding);
                    }
                }
                Event::Empty(_)
                | Event::Text(_)
                | Event::CData(_)
                | Event::Comment(_)
                | Event::PI(_)
                | Event::DocType(_)
                | Event::GeneralRef(_)
                | Event::Eof => return Err(Unreadable::Malformed),
            }
        }
    }

    /// Reads the text of the current element, and closes it.
    pub(super) fn content(&mut self) -> Result<String, Unreadable> {
        let start = self.position();
        loop {
            let (end, event) = (self.position(), self.next()?);
            if matches!(event, Event::End(_)) {
                let escaped = self.text.get(start..end).ok_or(Unreadable::Malformed)?;
                return unescape(escaped).map(Into::into).map_err(|_| Unreadable::Malformed);
            }
            if !matches!(event, Event::Text(_) | Event::GeneralRef(_)) {
                return Err(Unreadable::Malformed);
            }
        }
    }

    /// Returns true if only white space remains.
    pub(super) fn is_finished(&self) -> bool {
        self.text.get(self.position()..).unwrap_or_default().trim().is_empty()
    }

    fn next(&mut self) -> Result<Event<'a>, Unreadable> {
        self.reader.read_event().map_err(|_| Unreadable::Malformed)
    }

    fn position(&self) -> usize {
        usize::try_from(self.reader.buffer_position()).unwrap_or(usize::MAX)
    }
}
