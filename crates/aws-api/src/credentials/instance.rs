//! Instances. AWS has none of these actions.
//!
//! **Invariants.** No error shows an enrolment secret or a signature.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use identity::{
    Command, Query,
    credentials::instance::{
        Instance, InstanceRefusal, NewInstance, RegisterInstance, RevokeInstance,
    },
    sts::instance::InstanceSession,
};
use model::{
    Secret, Timestamp,
    instance::{self, SessionRequest},
};

use crate::{
    ApiError,
    call::{Action, Call, list_by_path, only_owner},
    protocol::{
        form::{Params, Violation},
        shape::Shape,
        xml::Xml,
    },
    sts::{duration, write_assumed},
};

const TOKEN_VALID_SECS_DEFAULT: u32 = 86_400;
const TOKEN_VALID_SECS_MAX: i64 = 30 * 86_400;
const SHORT_TEXT: Shape = Shape { min: 1, max: 128, pattern: "", accepts: |_| true };

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("RegisterInstance", register),
    Action::new("ListInstances", |p| list_by_path(p).map(Query::ListInstances).map(Call::Query)),
    Action::new("RevokeInstance", |p| {
        Ok(Call::Command(Command::RevokeInstance(RevokeInstance { name: only_owner(p)? })))
    }),
];

pub(crate) const STS_ACTIONS: &[Action] = &[
    Action::new(instance::ENROL, |mut params| {
        let secret = params.required_secret("EnrolmentSecret", &SHORT_TEXT);
        proof(params, secret.map(Some))
    }),
    Action::new(instance::ASSUME, |params| proof(params, Ok(None))),
];

/// An instance's request with its signature, which has not been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceProof {
    /// The signed request.
    pub request: SessionRequest,
    /// The Ed25519 signature.
    pub signature: Secret<[u8; 64]>,
    /// The consistency token of the registration.
    pub registered: Option<String>,
}

fn register(mut params: Params<'_>) -> Result<Call, ApiError> {
    let name = params.required("InstanceName");
    let profile = params.required("InstanceProfileName");
    let secs = params.optional_integer("DurationSeconds", 1, TOKEN_VALID_SECS_MAX);
    params.finish()?;
    let secs = secs?.and_then(|secs| u32::try_from(secs).ok());
    let token_valid_secs = secs.unwrap_or(TOKEN_VALID_SECS_DEFAULT);
    let command = RegisterInstance { name: name?, profile: profile?, token_valid_secs };
    Ok(Call::Command(Command::RegisterInstance(command)))
}

fn proof(
    mut params: Params<'_>,
    enrolment_secret: Result<Option<Secret<String>>, Violation>,
) -> Result<Call, ApiError> {
    let account = params.required("AccountId");
    let instance = params.required("InstanceId");
    let public_key = params.required_shape("PublicKey", &SHORT_TEXT);
    let signed_at = params.required_integer("SignedAtMs", 0, i64::MAX);
    let duration = duration::<43_200>(&mut params);
    let signature = params.required_secret("Proof", &SHORT_TEXT);
    let registered = params.optional_text("ConsistencyToken", 0, 8192);
    params.finish()?;
    let request = SessionRequest {
        account: account?,
        instance: instance?,
        public_key: decode("PublicKey", &public_key?)?,
        signed_at: Timestamp::from_ms(signed_at?.unsigned_abs()),
        duration_secs: duration?.map_or(3600, |duration| duration.secs()),
        enrolment_secret: enrolment_secret?,
    };
    let signature = Secret::new(decode("Proof", signature?.expose())?);
    Ok(Call::Instance(Box::new(InstanceProof { request, signature, registered: registered? })))
}

fn decode<const N: usize>(name: &str, text: &str) -> Result<[u8; N], ApiError> {
    let bytes = STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| ApiError::validation(format!("{name} must be {N} bytes in base64.")))
}

pub(crate) fn write(xml: &mut Xml, instance: &Instance) {
    let Instance { id, name, arn, created, status, profile, role, fingerprint } = instance;
    xml.text("InstanceName", name);
    xml.text("InstanceId", id);
    xml.text("Arn", arn);
    xml.text("CreateDate", created);
    xml.text("Status", status.word());
    xml.optional("InstanceProfileName", profile.as_ref());
    xml.optional("RoleName", role.as_ref());
    xml.optional("Fingerprint", fingerprint.as_ref());
}

pub(crate) fn write_new(xml: &mut Xml, NewInstance { instance, token }: &NewInstance) {
    xml.element("Instance", |xml| write(xml, instance));
    xml.text("EnrolmentToken", token.to_text().expose());
}

pub(crate) fn write_session(xml: &mut Xml, session: &InstanceSession) {
    let InstanceSession { role, instance, profile_id, profile_arn } = session;
    write_assumed(xml, role);
    xml.element("Instance", |xml| write(xml, instance));
    xml.text("InstanceProfileId", profile_id);
    xml.text("InstanceProfileArn", profile_arn);
}

pub(crate) fn refusal(refusal: InstanceRefusal) -> ApiError {
    use InstanceRefusal as R;
    let code = match refusal {
        R::Unknown | R::OtherKey => instance::REVOKED,
        R::NotEnrolled => instance::NOT_ENROLLED,
        R::Conflict => instance::IN_CONFLICT,
        R::WrongToken | R::UsedToken | R::ExpiredToken | R::RevokedToken => instance::INVALID_TOKEN,
        R::NotTrusted => "AccessDenied",
        R::NoRole => return ApiError::invalid_input(refusal.to_string()),
    };
    ApiError { code, ..ApiError::access_denied(refusal.to_string()) }
}
