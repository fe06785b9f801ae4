//! The consistency tokens that a client carries.
//!
//! **Invariants.** An answer covers every answer that the client returned before the call began. A
//! reply's token replaces the tokens of its request, so the client holds at most one token per
//! concurrent call. Likewise, a batch of changes replaces the token of the batch before it, so the
//! client holds at most one token per consumer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use crate::{ChangeBatch, Error};

/// A node's limit for the tokens of one request.
const TOKENS_CHARS_MAX: usize = 8192;

/// An answer and its token.
pub(crate) type Answered<T> = Result<(T, String), Error>;

/// Each token, with the cursor of the consumer that brought it.
type Held = BTreeMap<String, Option<String>>;

#[derive(Default)]
pub(crate) struct Tokens(Mutex<Held>);

impl Tokens {
    /// Returns an answer that covers the held tokens and the `given` ones.
    pub(crate) async fn carry<T, F: Future<Output = Answered<T>>>(
        &self,
        given: BTreeSet<String>,
        send: impl Fn(String) -> F,
    ) -> Result<T, Error> {
        let held: BTreeSet<String> = self.held().keys().cloned().collect();
        let error = match covering(held.union(&given).cloned().collect(), &send).await {
            Ok((answer, newest)) => {
                self.replace(&held, Some(newest));
                return Ok(answer);
            }
            Err(error @ Error::TokenRefused { .. }) if !held.is_empty() => error,
            Err(error) => return Err(error),
        };
        // A bad token from the caller must not make the client forget its own.
        if !given.is_empty() {
            match covering(held.iter().cloned().collect(), &send).await {
                Ok(_) => return Err(error),
                Err(Error::TokenRefused { .. }) => {}
                Err(other) => return Err(other),
            }
        }
        self.replace(&held, None);
        Err(error)
    }

    /// Adds the token of a batch's last event, which covers all earlier events of its consumer.
    pub(crate) fn follow(&self, after: &str, batch: &ChangeBatch) {
        let mut held = self.held();
        let earlier = held.extract_if(.., |_, cursor| cursor.as_deref() == Some(after));
        let earlier: Vec<String> = earlier.map(|(token, _)| token).collect();
        let tokens = batch.events.last().map_or(earlier, |last| vec![last.token.clone()]);
        held.extend(tokens.into_iter().map(|token| (token, Some(batch.cursor.clone()))));
    }

    fn replace(&self, old: &BTreeSet<String>, new: Option<String>) {
        let mut held = self.held();
        held.retain(|token, _| !old.contains(token));
        held.extend(new.map(|token| (token, None)));
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns an answer that covers all tokens. If they need several requests, the last counts.
async fn covering<T, F: Future<Output = Answered<T>>>(
    mut tokens: Vec<String>,
    send: &impl Fn(String) -> F,
) -> Answered<T> {
    loop {
        let rest = tokens.split_off(fitting(&tokens));
        let (answer, newest) = send(tokens.join(",")).await?;
        if rest.is_empty() {
            return Ok((answer, newest));
        }
        tokens = [vec![newest], rest].concat();
    }
}

/// Returns the number of tokens for one request. With fewer than two, the list would not shrink.
fn fitting(tokens: &[String]) -> usize {
    let mut size = 0;
    let fits = |(index, token): &(usize, &String)| {
        size += token.len() + 1;
        *index < 2 || size <= TOKENS_CHARS_MAX + 1
    };
    tokens.iter().enumerate().take_while(fits).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_takes_tokens_up_to_the_limit_with_their_commas() {
        let count = |sizes: &[usize]| {
            fitting(&sizes.iter().map(|size| "t".repeat(*size)).collect::<Vec<_>>())
        };
        assert_eq!(count(&[]), 0);
        assert_eq!(count(&[4000, 4000, 190]), 3);
        assert_eq!(count(&[4000, 4000, 191]), 2);
        assert_eq!(count(&[8000, 8000, 1]), 2);
    }
}
