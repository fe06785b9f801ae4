//! Sessions of member accounts' root users. AWS STS: `AssumeRoot`.
//!
//! **Must not know:** which tasks there are.

use identity::{
    Query,
    sts::root_session::{AssumeRoot, AssumedRoot},
};

use crate::{
    ApiError,
    call::{Action, Call},
    iam::policy::arn_text,
    protocol::{form::Params, xml::Xml},
    sts::{token_bytes_min, write_session},
};

pub(crate) const ACTIONS: &[Action] = &[Action::new("AssumeRoot", assume)
    .but("the session ends if root sessions are disabled or its requester is deleted")];

/// AWS: `RootDurationSecondsType`.
const SECS_MAX: i64 = 900;

fn assume(mut params: Params<'_>) -> Result<Call, ApiError> {
    let target = params.required_text("TargetPrincipal", 12, 2048);
    let task = params.structure("TaskPolicyArn", |policy| arn_text(policy, "arn"));
    let duration = params.optional_integer("DurationSeconds", 0, SECS_MAX);
    let token_bytes_min = token_bytes_min(&mut params);
    params.finish()?;
    let duration_secs = duration?.and_then(|secs| u32::try_from(secs).ok());
    let (target, task, token_bytes_min) = (target?, task?, token_bytes_min?);
    let call = AssumeRoot { target, task, duration_secs, token_bytes_min };
    Ok(Call::Query(Query::AssumeRoot(call)))
}

/// The answer to `AssumeRoot`.
pub(crate) fn write(xml: &mut Xml, assumed: &AssumedRoot) {
    let AssumedRoot { credentials, source_identity } = assumed;
    write_session(xml, credentials);
    xml.optional("SourceIdentity", source_identity.as_ref());
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::{Reply, sts::Credentials};
    use model::{Secret, Timestamp};

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    #[test]
    fn calls_are_read() {
        let task = "TaskPolicyArn.arn=arn:aws:iam::aws:policy/root-task/S3UnlockBucketPolicy";
        check_calls(
            &[
                &format!("Action=AssumeRoot&TargetPrincipal=222222222222&{task}"),
                &format!("Action=AssumeRoot&TargetPrincipal=222222222222&{task}&DurationSeconds=0"),
                &format!("Action=AssumeRoot&TargetPrincipal=2&{task}&DurationSeconds=901"),
                "Action=AssumeRoot",
            ],
            expect_file!["../../testdata/root_session-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let credentials = Credentials {
            access_key_id: "ASIAIOSFODNN7EXAMPLE".parse().unwrap(),
            secret_access_key: Secret::new("secret".to_owned()),
            session_token: Secret::new("token".to_owned()),
            expires: Timestamp::from_secs(1_700_000_000),
        };
        let assumed = |source: Option<&str>| {
            let source_identity = source.map(str::to_owned);
            Reply::AssumeRoot(AssumedRoot { credentials: credentials.clone(), source_identity })
        };
        check_replies(
            [("AssumeRoot", assumed(None)), ("AssumeRoot", assumed(Some("walker")))],
            expect_file!["../../testdata/root_session-replies.txt"],
        );
    }
}
