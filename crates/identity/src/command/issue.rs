//! The command that issues a credential, and records the issue in the same transaction.

use super::first_key;
use crate::{
    Ctx, Error, Merged, Outcome, Reply,
    authority::{
        admission,
        issue::{Issue, credentials_in, permit, record_session, unsigned},
    },
    call::writes::Writes,
    sts::{
        self, saml_assertion,
        web_identity::{self},
    },
};

pub(crate) fn issue(identity: &dyn Merged, ctx: &Ctx<'_>, issue: &Issue) -> Result<Outcome, Error> {
    let mut writes = Writes::new(ctx.caller.account);
    let reply = match issue {
        Issue::Signed(query) => crate::query(identity, ctx, query)?,
        Issue::WebIdentity(verified) => {
            let (call, token) = &**verified;
            let session = web_identity::assume(identity, &unsigned(ctx)?, call, token)?;
            Reply::AssumeRoleWithWebIdentity(Box::new(session))
        }
        Issue::Saml(verified) => {
            let ((call, assertion, endpoint), unsigned) = (&**verified, &unsigned(ctx)?);
            let session =
                saml_assertion::assume(identity, unsigned, call, assertion, endpoint.as_deref())?;
            Reply::AssumeRoleWithSAML(Box::new(session))
        }
        Issue::Instance(request) => {
            let session = sts::instance::assume(identity, &unsigned(ctx)?, request)?;
            Reply::InstanceSession(Box::new(session))
        }
        Issue::Permission { action, resource } => {
            Reply::Issued(permit(identity, ctx, (action, resource), &mut writes)?)
        }
        Issue::FirstRootKey => {
            first_key::confirm(identity, unsigned(ctx)?.now, &mut writes);
            Reply::Done
        }
        Issue::Join(token) => {
            unsigned(ctx)?;
            Reply::Issued(admission::join(identity, ctx, token, &mut writes)?)
        }
    };
    if let Some(credentials) = credentials_in(&reply) {
        record_session(identity, ctx, credentials, &mut writes)?;
    }
    Ok(Outcome::written(writes, reply))
}
