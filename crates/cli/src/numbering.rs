//! Names a policy's statement by its position.

/// The number of a policy's first statement.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Numbering {
    /// For people. The console counts in the same way.
    #[default]
    FromOne,
    /// For JSON, in which a number is always the index into `Statement`.
    FromZero,
}

impl Numbering {
    /// Returns a text such as ``statement 2 `Sid` ``.
    pub(crate) fn statement(self, index: usize, sid: Option<&str>) -> String {
        let number = match self {
            Self::FromOne => index.saturating_add(1),
            Self::FromZero => index,
        };
        let sid = sid.filter(|sid| !sid.is_empty()).map(|sid| format!(" `{sid}`"));
        format!("statement {number}{}", sid.unwrap_or_default())
    }
}
