//! The checks of a compliance report, in the order in which it shows them.

use serde::Serialize;

/// The name with which `--skip` selects all of [`NODE_CONTROLS`].
pub(super) const NODES: &str = "nodes";

/// The description of a check.
#[derive(Serialize)]
pub(super) struct Control {
    pub(super) id: &'static str,
    /// The number in PCI DSS v4.0.1.
    pub(super) requirement: &'static str,
    pub(super) title: &'static str,
    pub(super) fix: &'static str,
}

/// The checks that a node runs on the caller's account.
pub(super) const ACCOUNT_CONTROLS: &[Control] = &[
    Control {
        id: "password-length",
        requirement: "8.3.6",
        title: "Passwords have at least 12 characters",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "password-characters",
        requirement: "8.3.6",
        title: "Passwords contain letters and digits",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "password-reuse",
        requirement: "8.3.7",
        title: "The last four passwords cannot be reused",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "password-expiry",
        requirement: "8.3.9",
        title: "Passwords expire within 90 days",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "user-mfa",
        requirement: "8.4.2",
        title: "Every user with a password has MFA",
        fix: "Enable an MFA device, or delete the login profile.",
    },
    Control {
        id: "root-mfa",
        requirement: "8.4.1",
        title: "The root user has MFA, or no credentials",
        fix: "Enable an MFA device for the root user.",
    },
    Control {
        id: "root-keys",
        requirement: "8.2.2",
        title: "The root user has no active access key",
        fix: "Create a user or role for each administrator, then delete the root keys.",
    },
    Control {
        id: "root-use",
        requirement: "8.2.2",
        title: "The root user was not used in the last 30 days",
        fix: "Review the use in the audit trail, and record its approval.",
    },
    Control {
        id: "unused-passwords",
        requirement: "8.2.6",
        title: "No password has been unused for 90 days",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "unused-keys",
        requirement: "8.2.6",
        title: "No active key has been unused for 90 days",
        fix: "Run `writ compliance apply`.",
    },
    Control {
        id: "old-keys",
        requirement: "8.6.3",
        title: "Every active key is under 90 days old",
        fix: "Create a new key, deploy it, and delete the old one.",
    },
    Control {
        id: "current-data",
        requirement: "-",
        title: "The report includes every writer's changes",
        fix: "Run `writ doctor`, and restore the missing writers.",
    },
];

/// The checks that the CLI runs on each node's report.
pub(super) const NODE_CONTROLS: &[Control] = &[
    Control {
        id: "tls",
        requirement: "4.2.1",
        title: "API calls and audit uploads use TLS or loopback",
        fix: "Remove `tls.allow_plaintext`, and use https in `audit_delivery.url`.",
    },
    Control {
        id: "idle-timeout",
        requirement: "8.2.8",
        title: "Idle console sessions end within 15 minutes",
        fix: "Set `console.idle_timeout_s` to 900 or less.",
    },
    Control {
        id: "lockout",
        requirement: "8.3.4",
        title: "Ten failed sign-ins lock a user for 30 minutes",
        fix: "Restore the defaults of `console.lockout_failures` and `console.lockout_s`.",
    },
    Control {
        id: "audit-recording",
        requirement: "10.2.1",
        title: "Every node records calls",
        fix: "Set `audit.enabled`, and check the node's disk.",
    },
    Control {
        id: "audit-delivery",
        requirement: "10.3.3",
        title: "Every node delivers its audit files to a bucket",
        fix: "Check the `audit_delivery` settings and the node's log.",
    },
    Control {
        id: "audit-retention",
        requirement: "10.5.1",
        title: "Nodes are set to keep audit files for a year",
        fix: "Set `audit.keep_days` to 365 or more.",
    },
    Control {
        id: "clocks",
        requirement: "10.6.1",
        title: "Every clock is within 5 seconds of the reporting node's",
        fix: "Synchronize all machines with NTP.",
    },
];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    ACCOUNT_CONTROLS.iter().chain(NODE_CONTROLS).map(|control| control.id).chain([NODES])
}
