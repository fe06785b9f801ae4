//! Parses a decision about a group of conflicts, and ties it to the token of its preview.
//!
//! **Invariants.** A token opens only for the decision and the selection that were previewed. It
//! holds the author's unique id, because the decision may rename or delete that author.

use crdt::{NodeId, VersionVector};
use data_encoding::HEXLOWER;
use identity::resolution::cause::{Decision, Plan, Selection};
use model::AccountId;
use node::Node;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use wire::v1;

use crate::service::{Call, Error};

/// The longest author or session name.
const TEXT_BYTES_MAX: usize = 2048;

/// One decision about the conflicts of a cause, an author or a node.
#[derive(Clone)]
pub(super) struct Group {
    /// Its author is set by [`Self::find_author`] or by [`Self::open`].
    pub(super) selection: Selection,
    pub(super) decision: Decision,
    word: String,
    author: Option<String>,
    account: Option<AccountId>,
}

impl Group {
    pub(super) fn parse(
        id: &str,
        word: &str,
        calls: Option<v1::CallSelection>,
    ) -> Result<Self, Error> {
        let v1::CallSelection { author, session_name, node, account_id } =
            calls.unwrap_or_default();
        if author.len().max(session_name.len()) > TEXT_BYTES_MAX {
            return Err(Error::invalid(format!("a name is over {TEXT_BYTES_MAX} bytes")));
        }
        let [id, author, session_name, account] = [id.to_owned(), author, session_name, account_id]
            .map(|it| Some(it).filter(|it| !it.is_empty()));
        let cause = id.map(|id| id.parse()).transpose();
        let cause = cause.map_err(|_| Error::invalid("a cause's id has 20 hexadecimal digits"))?;
        let account = account.map(|id| id.parse()).transpose();
        let account = account.map_err(|_| Error::invalid("an account's id has 12 digits"))?;
        let (decision, word) = match (word, word.parse()) {
            ("keep", _) => (Decision::Keep, word.to_owned()),
            ("reject", _) => (Decision::Reject, word.to_owned()),
            ("side", _) => (Decision::SelectedSide, word.to_owned()),
            ("delete", _) => (Decision::Delete, word.to_owned()),
            (_, Ok(number)) => (Decision::Side(number), number.to_string()),
            (_, Err(_)) => {
                let words = "`decision` is keep, reject, side, delete, or a side's number";
                return Err(Error::invalid(words));
            }
        };
        let selects_calls = author.is_some() || node.is_some();
        let fault = match (decision, selects_calls) {
            _ if session_name.is_some() && author.is_none() => Some("a session needs its author"),
            (_, false) if cause.is_none() => Some("name a cause, an author or a node"),
            (Decision::SelectedSide, false) => Some("name the side's author or node"),
            (Decision::Side(_), true) => {
                Some("choose a side by its number, or by its author or node, but not by both")
            }
            _ => None,
        };
        let selection = Selection { cause, author: None, session_name, node: node.map(NodeId) };
        let group = Self { selection, decision, word, author, account };
        fault.map_or(Ok(group), |fault| Err(Error::invalid(fault)))
    }

    /// Returns the account of the conflicts, or `None` if the operator's cause has none open.
    pub(super) fn account(&self, node: &Node, call: &Call) -> Result<Option<AccountId>, Error> {
        match (call.requester.account(), self.account, self.selection.cause) {
            (Some(own), Some(named), _) if own != named => {
                Err(Error::invalid("a caller decides only in its own account"))
            }
            (Some(account), ..) | (None, Some(account), _) => Ok(Some(account)),
            (None, None, Some(cause)) => Ok(node.identity().account_of_cause(cause)),
            (None, None, None) => {
                Err(Error::invalid("with a node's certificate, name a cause or an account"))
            }
        }
    }

    /// Looks up the named author among the callers in the account's conflicts.
    pub(super) fn find_author(&mut self, node: &Node, account: AccountId) -> Result<(), Error> {
        let (Some(name), None) = (&self.author, self.selection.author) else { return Ok(()) };
        match node.identity().callers_in_conflicts(account, name).as_slice() {
            [] => return Err(Error::not_found(format!("no open conflict has a call by `{name}`"))),
            [only] => self.selection.author = Some(*only),
            all => {
                let ids = Vec::from_iter(all.iter().map(|id| id.as_str())).join(", ");
                return Err(Error::invalid(format!(
                    "`{name}` names several authors: use one of {ids}"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn plan<'a>(
        &self,
        node: &'a Node,
        account: AccountId,
        previewed: &VersionVector,
    ) -> Result<Plan<'a>, Error> {
        let selected = (account, self.selection.clone());
        let plan = Plan::select(node.identity(), selected, self.decision, previewed);
        plan.misfit().map_or(Ok(plan), |reason| Err(Error::invalid(reason)))
    }

    /// Returns the error of a preview that covers no conflict.
    pub(super) fn missing(&self) -> Error {
        Error::not_found(match (self.selection.cause, self.decision) {
            (Some(cause), _) if self.selection == cause.into() && self.author.is_none() => {
                format!("cause {cause} has no open conflict")
            }
            (_, Decision::SelectedSide) => "no open race has a selected call".to_owned(),
            (_, Decision::Delete) => "no selected call has named a quarantined entity".to_owned(),
            _ => "no open conflict has a selected call that is doubted".to_owned(),
        })
    }

    /// Returns the token of a preview whose state has this consistency token.
    pub(super) fn seal(&self, consistency_token: &str) -> String {
        let author = self.selection.author.map(|id| format!("{id}.")).unwrap_or_default();
        format!("{}{author}{consistency_token}", self.prefix())
    }

    /// Takes the author from the token of this decision's preview, and returns its consistency
    /// token.
    pub(super) fn open<'a>(&mut self, preview_token: &'a str) -> Result<&'a str, Error> {
        let wrong =
            || Error::invalid("the token is not from a preview of this decision: preview it first");
        let rest = preview_token.strip_prefix(&self.prefix()).ok_or_else(wrong)?;
        if self.author.is_none() {
            return Ok(rest);
        }
        let (author, rest) = rest.split_once('.').ok_or_else(wrong)?;
        self.selection.author = Some(author.parse().map_err(|_| wrong())?);
        Ok(rest)
    }

    /// Returns the parameters of the audit record.
    pub(super) fn parameters(&self) -> Value {
        let Selection { cause, author: _, session_name, node } = &self.selection;
        let all = [
            ("causeId", json!(cause.map(|cause| cause.to_string()))),
            ("decision", json!(self.word)),
            ("author", json!(self.author)),
            ("sessionName", json!(session_name)),
            ("node", json!(node.map(|node| node.0))),
            ("accountId", json!(self.account.map(|account| account.to_string()))),
        ];
        all.into_iter().filter(|(_, value)| !value.is_null()).collect()
    }

    /// The token of a whole cause has the same form in every release.
    fn prefix(&self) -> String {
        let scope = match self.selection.cause {
            Some(cause) if self.author.is_none() && self.selection.node.is_none() => {
                cause.to_string()
            }
            _ => HEXLOWER.encode(&Sha256::digest(self.parameters().to_string())[..8]),
        };
        format!("{}.{scope}.", self.word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAUSE: &str = "00ff10203040506070a0";

    #[test]
    fn a_decision_needs_a_selection_that_fits_it() {
        for (id, word, author, node, is_valid) in [
            (CAUSE, "keep", "", None, true),
            (CAUSE, "reject", "user/eve", None, true),
            (CAUSE, "2", "", None, true),
            (CAUSE, "delete", "", None, true),
            ("", "side", "", Some(3), true),
            ("", "keep", "user/eve", Some(3), true),
            ("", "keep", &"x".repeat(TEXT_BYTES_MAX), None, true),
            ("", "keep", &"x".repeat(TEXT_BYTES_MAX + 1), None, false),
            (CAUSE, "remove", "", None, false),
            ("00ff", "keep", "", None, false),
            ("", "keep", "", None, false),
            (CAUSE, "side", "", None, false),
            (CAUSE, "2", "", Some(3), false),
        ] {
            assert_eq!(parse(id, word, author, node).is_ok(), is_valid, "{id} {word} {node:?}");
        }
    }

    #[test]
    fn a_token_opens_only_for_its_own_selection() {
        let all = || {
            [
                (CAUSE, "keep", "", None),
                (CAUSE, "keep", "user/eve", None),
                (CAUSE, "keep", "", Some(3)),
                ("", "keep", "user/eve", None),
                ("", "keep", "user/bob", None),
                ("", "keep", "", Some(3)),
                ("", "keep", "", Some(2)),
                ("", "side", "", Some(3)),
            ]
            .map(|(id, word, author, node)| parse(id, word, author, node).ok().unwrap())
        };
        let id = model::UniqueId::root("123456789012".parse().unwrap());
        for (at, mut previewed) in all().into_iter().enumerate() {
            previewed.selection.author = previewed.author.as_ref().map(|_| id);
            let token = previewed.seal("state");
            for (other, mut group) in all().into_iter().enumerate() {
                assert_eq!(group.open(&token).ok(), (at == other).then_some("state"));
                assert!(at != other || group.selection == previewed.selection);
            }
        }
    }

    fn parse(id: &str, word: &str, author: &str, node: Option<u32>) -> Result<Group, Error> {
        let calls = v1::CallSelection { author: author.to_owned(), node, ..Default::default() };
        Group::parse(id, word, Some(calls))
    }
}
