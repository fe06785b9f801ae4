//! Joining: one-time tokens, known by their hash only.
//!
//! **Invariants.** A token admits one node, in the role it was made for, before it expires.
//!
//! **Must not know:** tokens themselves.

use crdt::NodeId;
use model::Timestamp;
use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, NodeState, Role, done};

/// Join tokens at a time, at most; the one that expires first makes room.
pub const JOIN_TOKENS_MAX: usize = 1_000;

/// The length of a join token's id, which is the start of its hash.
pub const JOIN_TOKEN_ID_BYTES: usize = 8;

/// SHA-256 of a join token.
pub type TokenHash = [u8; 32];

/// What a join token is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinToken {
    /// The role of the node it admits.
    pub role: Role,
    /// When it is no good any more.
    pub expires: Timestamp,
}

impl ControlState {
    /// Whether a token with this hash admits a node of this role at this time. All tokens are
    /// looked at, each to its last byte: how long it takes tells nothing of them.
    pub fn admits(&self, hash: &TokenHash, role: Role, now: Timestamp) -> bool {
        let mut admits = false;
        for (known, (token, _)) in &self.join_tokens {
            let differ = known.iter().zip(hash).fold(0, |differ, (a, b)| differ | (a ^ b));
            admits |= (differ == 0) & (token.role == role) & (now < token.expires);
        }
        admits
    }

    /// Returns the encoded [`identity::Authority`] of a token, or nothing. The admitting node
    /// judges it, because the control plane does not know the identities.
    pub fn token_authority(&self, hash: &TokenHash) -> &[u8] {
        self.join_tokens.get(hash).map_or(&[], |(_, authority)| authority)
    }

    pub(super) fn create_join_token(&mut self, create: &v1::CreateJoinToken) -> Applied {
        let (hash, token) = Self::join_token(create).ok_or(ControlRefusal::Malformed)?;
        if self.join_tokens.contains_key(&hash) {
            return Err(ControlRefusal::Malformed);
        }
        if self.join_tokens.len() >= JOIN_TOKENS_MAX {
            let first = self.join_tokens.iter().min_by_key(|(_, (token, _))| token.expires);
            if let Some(hash) = first.map(|(hash, _)| *hash) {
                self.join_tokens.remove(&hash);
            }
        }
        self.join_tokens.insert(hash, token);
        done()
    }

    pub(super) fn join_token(
        message: &v1::CreateJoinToken,
    ) -> Option<(TokenHash, (JoinToken, Vec<u8>))> {
        let hash = TokenHash::try_from(message.hash.as_slice()).ok()?;
        let role = Role::from_message(message.role())?;
        let token = JoinToken { role, expires: Timestamp::from_ms(message.expires_ms) };
        Some((hash, (token, message.authority.clone())))
    }

    pub(super) fn add_node(&mut self, add: &v1::AddNode) -> Applied {
        let hash = TokenHash::try_from(add.token_hash.as_slice())
            .map_err(|_| ControlRefusal::TokenUnknown)?;
        let token = self.join_tokens.get(&hash).ok_or(ControlRefusal::TokenUnknown)?.0;
        if Timestamp::from_ms(add.now_ms) >= token.expires {
            return Err(ControlRefusal::TokenExpired);
        }
        let entry = add.entry.as_ref().ok_or(ControlRefusal::Malformed)?;
        if Role::from_message(entry.role()) != Some(token.role) {
            return Err(ControlRefusal::TokenRole);
        }
        if self.next_node == u32::MAX {
            return Err(ControlRefusal::Malformed);
        }
        let entry = self.new_entry(entry, NodeState::Joining)?;
        self.join_tokens.remove(&hash);
        if !add.admission.is_empty() {
            self.admissions.insert(entry.node, add.admission.clone());
        }
        Ok(self.admit(entry))
    }

    /// Returns the members whose join is not yet confirmed, with the input of
    /// [`identity::Admission::of`].
    pub fn admissions(&self) -> impl Iterator<Item = (NodeId, &[u8])> {
        self.admissions.iter().map(|(node, admission)| (*node, admission.as_slice()))
    }

    pub(super) fn forget_admission(&mut self, node: NodeId) -> Applied {
        self.admissions.remove(&node);
        done()
    }

    /// Returns the unused tokens, including expired ones.
    pub fn join_tokens(&self) -> impl Iterator<Item = (&TokenHash, &JoinToken)> {
        self.join_tokens.iter().map(|(hash, (token, _))| (hash, token))
    }

    pub(super) fn revoke_join_token(&mut self, id: &[u8]) -> Applied {
        if id.len() != JOIN_TOKEN_ID_BYTES {
            return Err(ControlRefusal::Malformed);
        }
        let hash = self.join_tokens.keys().find(|hash| hash.starts_with(id)).copied();
        self.join_tokens.remove(&hash.ok_or(ControlRefusal::TokenUnknown)?);
        done()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::tests::command;

    #[test]
    fn revocation_needs_level_3_and_removes_only_the_named_token() {
        let mut state = ControlState::default();
        for line in ["init c", "update 1 host0:1 2", "token a replica 100", "token b replica 100"] {
            state.apply(&command(line));
        }
        let id = [b'a'; JOIN_TOKEN_ID_BYTES];
        let revoke = v1::RevokeJoinToken { id: id.to_vec() };
        let revoke = v1::control_command::Command::RevokeJoinToken(revoke);
        assert_eq!(state.apply_once(Some(&revoke)), Err(ControlRefusal::Malformed));
        state.apply(&command("update 1 host0:1 3"));
        assert_eq!(state.revoke_join_token(b""), Err(ControlRefusal::Malformed));
        assert_eq!(state.revoke_join_token(&id), done());
        assert_eq!(state.revoke_join_token(&id), Err(ControlRefusal::TokenUnknown));
        assert!(state.join_tokens().map(|(hash, _)| *hash).eq([[b'b'; 32]]));
    }
}
