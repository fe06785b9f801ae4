//! Whose sessions are, and what they let one do.

use identity::{Caller, Ctx, Error, SessionError, authorize, open_session, sts::Credentials};
use model::Entropy;

use crate::history::History;

impl History {
    /// Who comes with credentials that were made, as a node has it.
    pub(crate) fn who(&self, node: usize, made: &Credentials) -> Result<Caller, SessionError> {
        let (token, key) = (made.session_token.expose(), made.access_key_id.as_str());
        let identity = &self.replicas[node].identity;
        let (caller, secret) = open_session(identity, &self.keys, token, key, self.now())?;
        assert_eq!(secret, made.secret_access_key);
        Ok(caller)
    }

    /// Whether a caller may do something, as the first node has it.
    pub(crate) fn may_do(&self, caller: &Caller, action: &str, resource: &str) -> bool {
        self.authorize(caller, action, resource).is_ok()
    }

    /// Refuses a caller that may not do something.
    pub(crate) fn authorize(
        &self,
        caller: &Caller,
        action: &str,
        resource: &str,
    ) -> Result<(), Error> {
        self.with_ctx(caller, |ctx| {
            authorize(&self.replicas[0].identity, ctx, action, resource, &[])
        })
    }

    /// Runs `call` with the context of a request by the caller.
    pub(crate) fn with_ctx<T>(&self, caller: &Caller, call: impl FnOnce(&Ctx<'_>) -> T) -> T {
        let Self { request, keys, accounts, .. } = self;
        let (now, entropy) = (self.now(), &Entropy::new([0; 32]));
        call(&Ctx { now, entropy, caller, request, keys, accounts })
    }
}
