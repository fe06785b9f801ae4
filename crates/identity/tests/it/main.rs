//! Whole histories of calls, at one node and at two that exchange transactions.
#![expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "helpers of tests fail the test, and look at the variants they are about"
)]

mod accepted_findings;
mod access;
mod account_properties;
mod analysis;
mod api_keys;
mod authorization;
mod boundaries;
mod cached_calls;
mod chains;
mod collect;
mod condition_keys;
mod conflicts;
mod console;
mod credential_reports;
mod delegation;
mod delegation_races;
mod derived;
mod directory;
mod doubt_model;
mod escalation;
mod federated_users;
mod federation;
mod generated;
mod grants;
mod guard_rails;
mod harmless;
mod history;
mod import;
mod instance_profiles;
mod key_uses;
mod last_accessed;
mod limits;
mod listings;
mod matrix;
mod mend;
mod mfa_devices;
mod missed;
mod names;
mod nouns;
mod oidc_providers;
mod opened;
mod organization_access;
mod organizations;
mod outbound_federation;
mod parse;
mod parse_credentials;
mod parse_delegation;
mod parse_mfa;
mod parse_organization;
mod parse_outbound;
mod parse_providers;
mod parse_self_service;
mod parse_services;
mod passwords;
mod profiles;
mod race;
mod races;
mod released_names;
mod role_templates;
mod root_access;
mod saml_assertions;
mod saml_providers;
mod self_service;
mod server_certificates;
mod service_catalog;
mod service_credentials;
mod service_linked_roles;
mod sessions;
mod signing_certificates;
mod simulate;
mod ssh_public_keys;
#[path = "../../../crdt/tests/it/steps.rs"]
mod steps;
mod survival;
mod undelete;
mod web_identity;

/// As a node has it. Random races copy states all the time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
