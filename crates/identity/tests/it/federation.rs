//! What the tests of sessions by identity providers have in common.

use identity::sts::federation::RoleRequest;
use model::Arn;

use crate::history::ACCOUNT;

/// Makes a role `ops` that trusts a provider for these actions, on a condition.
pub(crate) fn make_role(provider: &str, actions: &str, condition: &str) -> String {
    let trust = format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Principal":{{"Federated":
        "arn:aws:iam::{ACCOUNT}:{provider}"}},"Action":[{actions}],
        "Condition":{{{condition}}}}}}}"#
    );
    let trust: String = trust.split_whitespace().collect();
    format!(
        "root CreateRole ops {trust}
        root PutRolePolicy ops in allow:s3:*
        sync"
    )
}

/// A role's session.
pub(crate) fn wanted(role: &str) -> RoleRequest {
    let role_arn = Arn::iam(ACCOUNT, format!("role/{role}"));
    RoleRequest {
        role_arn,
        duration: None,
        policy: None,
        policy_arns: Vec::new(),
        token_bytes_min: 0,
    }
}
