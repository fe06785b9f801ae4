//! The calls of `writ login` and `writ logout`.

use identity::{
    Command, Reply, RequestContext, SessionError,
    console::{
        session::SignOut,
        terminal::{self, RedeemLoginCode},
    },
    sts::Credentials,
};
use model::{Arn, Secret};

use super::{Error, SignIn};
use crate::runtime::clock;

impl SignIn {
    /// Exchanges a code for credentials, and returns them with their principal.
    pub(crate) async fn redeem(
        &self,
        request: &RequestContext,
        command: RedeemLoginCode,
    ) -> Result<(Credentials, Arn), Error> {
        self.admission.admit(request)?;
        let approver = self.read(|node| {
            let caller = terminal::approver(node.identity(), node.keys(), &command, clock::wall());
            caller.map(|caller| (caller.arn(node.identity()), caller))
        });
        let (arn, caller) = approver.await??;
        match self.recorded(request, &caller, Command::RedeemLoginCode(command)).await? {
            (Reply::GetSessionToken(credentials), _) => Ok((credentials, arn)),
            _ => unreachable!("a command has its own reply"),
        }
    }

    /// Revokes a terminal's credentials. It succeeds if they have already ended.
    pub(crate) async fn revoke(
        &self,
        request: &RequestContext,
        key_id: &str,
        secret: &str,
        token: &str,
    ) -> Result<(), Error> {
        self.admission.admit(request)?;
        let opened = self.read(|node| {
            identity::open_session(node.identity(), node.keys(), token, key_id, clock::wall())
        });
        match opened.await? {
            // Every service that the terminal calls sees the token, so the token proves nothing.
            Ok((caller, own)) if own == Secret::new(secret.to_owned()) => {
                let command = Command::ConsoleLogout(SignOut::ThisSession);
                self.change(request, &caller, command).await.map(drop)
            }
            Ok(_) | Err(SessionError::Invalid) => {
                Err(Error::denied("The credentials are not from this cluster."))
            }
            Err(_) => Ok(()),
        }
    }
}
