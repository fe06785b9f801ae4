//! Narrowed sessions. AWS STS: `GetScopedCredentials`.

use identity::{
    Query,
    sts::scoped::{GetScopedCredentials, ScopedSession},
};

use crate::{
    ApiError,
    call::{Action, Call},
    protocol::{
        form::Params,
        shape::{DELEGATION_DESCRIPTION, SESSION_POLICY, Shape},
        xml::Xml,
    },
    sts::{token_bytes_min, write_session},
};

pub(crate) const ACTIONS: &[Action] = &[Action::new("GetScopedCredentials", read)];

/// AWS: `scopedSessionDescriptionType`.
const DESCRIPTION: Shape = Shape { min: 2, max: 256, ..DELEGATION_DESCRIPTION };

fn read(mut params: Params<'_>) -> Result<Call, ApiError> {
    let policy = params.optional_shape("Policy", &SESSION_POLICY);
    let duration = params.optional_integer("DurationSeconds", 1, 129_600);
    let token_bytes_min = token_bytes_min(&mut params);
    // Only the audit record has the description.
    let _description = params.optional_shape("ScopedSessionDescription", &DESCRIPTION);
    params.finish()?;
    let call = GetScopedCredentials {
        policy: policy?,
        duration_secs: duration?.map(|secs| u32::try_from(secs).expect("its bounds were checked")),
        token_bytes_min: token_bytes_min?,
    };
    if call.policy.is_none() && call.duration_secs.is_none() {
        return Err(ApiError::validation("Specify Policy, DurationSeconds or both."));
    }
    Ok(Call::Query(Query::GetScopedCredentials(call)))
}

pub(crate) fn write(xml: &mut Xml, session: &ScopedSession) {
    let ScopedSession { credentials, arn, user_id, policies, source_identity } = session;
    write_session(xml, credentials);
    xml.element("SessionInfo", |xml| {
        xml.text("ScopedSessionId", user_id);
        xml.text("Arn", arn);
    });
    xml.text("ScopedPoliciesCount", policies);
    xml.optional("SourceIdentity", source_identity.as_ref());
}
