//! Exact answers about an account: the effect of a change, every way to an access, and findings.
//!
//! **Invariants.** Each question has two steps. The first copies the policies that it needs, a page
//! at a time, and is the only one that reads the state. The second searches the copy, so the node
//! holds no lock meanwhile. An answer names each principal for which the search was undecided.

mod account;
mod comparison;
mod decision;
mod edit;
mod effective;
mod escalation;
mod federated;
mod findings;
mod impact;
mod phases;
mod preview;
mod privileges;
mod probe;
mod reach;
mod redirects;
mod sandbox;
mod subject;

pub use self::{
    account::{Account, PRINCIPALS_MAX},
    decision::DecisionPreview,
    edit::{Edit, Owner},
    effective::{EffectiveAccess, Share},
    federated::FEDERATED,
    findings::{Finding, FindingKind, Findings, Severity, UNUSED_DAYS_MAX},
    preview::{
        Effect, Effects, PREVIEW_ASSUMPTIONS, Preview, PrincipalEffect, preview_assumptions,
    },
    probe::{Gaps, Step},
    reach::{CHAIN_ROLES_MAX, Path, Paths, Reach},
    sandbox::Sandbox,
};
