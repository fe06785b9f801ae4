//! The evaluations of release 55342988, in which one invalid item or value fails the request.

use serde_json::Value;

use super::{Batch, Evaluation, Freshness, Outcome, ReplyForm, entities::check_all_known};
use crate::{InvalidField, Question, Verdict};

/// A request for one decision or for a batch.
#[derive(Debug)]
pub struct Evaluations {
    /// The questions, in order. There is at least one.
    pub questions: Vec<Question>,
    /// The form of the reply.
    pub form: ReplyForm,
}

impl Evaluations {
    /// Parses a single evaluation.
    pub fn parse_single(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        Self::strict(Batch::parse_single(body, account)?)
    }

    /// Parses a batch.
    pub fn parse_batch(body: &[u8], account: &str) -> Result<Self, InvalidField> {
        Self::strict(Batch::parse_batch(body, account)?)
    }

    fn strict(Batch { items, form }: Batch) -> Result<Self, InvalidField> {
        let question = |item: Result<Evaluation, _>| {
            item.and_then(|item| check_all_known(&item.unknown_keys).map(|()| item.question))
        };
        Ok(Self { questions: items.into_iter().map(question).collect::<Result<_, _>>()?, form })
    }
}

impl ReplyForm {
    #[doc(hidden)]
    pub fn render(self, verdicts: &[Verdict], freshness: &Freshness) -> Value {
        self.reply(&Vec::from_iter(verdicts.iter().copied().map(Outcome::Decided)), freshness)
    }
}
