//! Every command and query either runs in the race plans, or has a reason here not to.
//!
//! The test reads the tables of both, so a new action fails it until it is classified.
//! An action counts as covered only once a node has accepted it in a history.

use std::collections::{BTreeMap, BTreeSet};

use identity::{COMMANDS, Command, Issue, QUERIES, provisioning::Provision};

use super::{
    instances,
    plan::{Plan, Step},
    themes::THEMES,
    world::World,
};
use crate::parse::Call;

/// The commands that no plan has, each group with its reason.
pub(super) const EXEMPT_COMMANDS: &[(&str, &str)] = &[
    (
        "No credential or decision depends on a server certificate.",
        "UploadServerCertificate UpdateServerCertificate DeleteServerCertificate
         TagServerCertificate UntagServerCertificate",
    ),
    (
        "The value is only shown.",
        "UpdateRoleDescription SetSecurityTokenServicePreferences PutAccountProperties",
    ),
    ("Raft orders these changes, so they have no races.", "CreateAccountAlias DeleteAccountAlias"),
    (
        "No decision reads the catalog of actions. `service_catalog.rs` races these calls.",
        "PutService DeleteService",
    ),
    (
        "No decision reads an acceptance. `accepted_findings.rs` races these calls.",
        "AcceptFinding ReopenFinding",
    ),
    (
        "It removes only entries of the bin, in the order that `undelete.rs` tests.",
        "ExpireDeletions",
    ),
    ("No decision reads a record of use.", "NoteKeyUse NoteServiceUses"),
    ("`reencryption.rs` shows that it changes no answer in any history.", "ReencryptSecrets"),
    (
        "A serial order has no conflict to resolve. `decisions.rs` adds the batches to each history.",
        "ResolveConflict ResolveConflicts",
    ),
    (
        "`delegation_races.rs` compares each race of these calls with all its orders.",
        "AssociateDelegationRequest UpdateDelegationRequest AcceptDelegationRequest
         RejectDelegationRequest SendDelegationToken",
    ),
    (
        "A request grants nothing until it is accepted. `delegation_races.rs` revokes its author.",
        "CreateDelegationRequest",
    ),
];

/// The same for queries. A query with one of [`READING_VERBS`] needs no entry.
const EXEMPT_QUERIES: &[(&str, &str)] = &[
    (
        "The reply holds no credential.",
        "GetUser GetGroup GetRole GetInstanceProfile GetPolicy GetPolicyVersion GetUserPolicy
         GetGroupPolicy GetRolePolicy GetLoginProfile GetAccountPasswordPolicy GetSSHPublicKey
         GetServerCertificate GetOpenIDConnectProvider GetSAMLProvider GetAccessKeyLastUsed
         GetMFADevice GetCredentialReport GetAccountSummary GetAccountAuthorizationDetails
         GetContextKeysForCustomPolicy GetContextKeysForPrincipalPolicy GetDelegationRequest
         GetHumanReadableSummary GetCallerIdentity GetAccessKeyInfo DecodeAuthorizationMessage
         GetServiceLinkedRoleDeletionStatus GetServiceLastAccessedDetails
         GetServiceLastAccessedDetailsWithEntities GetOrganizationsAccessReport
         GetOutboundWebIdentityFederationInfo GetRoleTemplateVersion GetAccountProperties
         GenerateCredentialReport GenerateServiceLastAccessedDetails
         GenerateOrganizationsAccessReport",
    ),
    ("`delegation_races.rs` trades the token in after each race.", "GetDelegatedAccessToken"),
    (
        "Other services verify the token without Writ, so no merge can recall it. Every history \
         asks whether the merged state issues one.",
        "GetWebIdentityToken",
    ),
];
const READING_VERBS: [&str; 3] = ["List", "Describe", "Simulate"];

/// The kinds of the commands that stand for several calls.
const KINDS: [&str; 8] = [
    "Issue::WebIdentity",
    "Issue::Saml",
    "Issue::Instance",
    "Issue::Permission",
    "Provision::CreateUser",
    "Provision::UpdateUser",
    "Provision::CreateGroup",
    "Provision::UpdateGroup",
];

/// The histories that are run for a call that nodes keep refusing.
const TRIES_MAX: usize = 200;

#[test]
fn every_call_that_changes_access_is_in_the_plans() {
    let mut wanted: BTreeSet<String> = KINDS.map(str::to_owned).into();
    wanted.extend(COMMANDS.iter().map(|row| format!("Command::{}", row.name)));
    let queries = QUERIES.iter().filter(|it| !READING_VERBS.iter().any(|v| it.starts_with(v)));
    wanted.extend(queries.map(|action| format!("Query::{action}")));
    let mut exempt = BTreeSet::new();
    for (kind, groups) in [("Command", EXEMPT_COMMANDS), ("Query", EXEMPT_QUERIES)] {
        for action in groups.iter().flat_map(|(_reason, actions)| actions.split_whitespace()) {
            let label = format!("{kind}::{action}");
            assert!(wanted.remove(&label), "{label} is exempt twice, or does not exist");
            exempt.insert(label);
        }
    }

    let (world, mut raced) = (World::new(), BTreeSet::new());
    let themed = |seed| THEMES.iter().map(move |theme| theme.plan(seed));
    let plans = (0..200).flat_map(themed).chain((0..3_000).map(Plan::random));
    run_new_calls(&instances::world(), (0..100).map(instances::plan), &wanted, &mut raced);
    run_new_calls(&world, plans, &wanted, &mut raced);
    let missing: Vec<_> = wanted.difference(&raced).collect();
    assert!(missing.is_empty(), "add these to a plan, or exempt them with a reason: {missing:?}");
    let stale: Vec<_> = exempt.intersection(&raced).collect();
    assert!(stale.is_empty(), "these are in the plans and need no exemption: {stale:?}");
}

/// Runs the plans that have a call which no node has accepted yet, until `raced` has all of `wanted`.
fn run_new_calls(
    world: &World,
    plans: impl Iterator<Item = Plan>,
    wanted: &BTreeSet<String>,
    raced: &mut BTreeSet<String>,
) {
    let mut tries = BTreeMap::<String, usize>::new();
    for plan in plans {
        let mut is_new = false;
        for step in plan.steps.iter().take(8) {
            let Step::Call(_, call) = step else { continue };
            let tried = tries.entry(action(call).to_owned()).or_default();
            is_new |= *tried < TRIES_MAX;
            *tried += 1;
        }
        if !is_new {
            continue;
        }
        for operation in world.race(&plan).operations {
            tries.insert(action(&operation.text[2..]).to_owned(), TRIES_MAX);
            raced.extend(labels(&operation.call));
        }
        if wanted.is_subset(raced) {
            return;
        }
    }
}

/// Returns the first word of a call, without its caller.
fn action(call: &str) -> &str {
    call.split(' ').next().unwrap().rsplit('!').next().unwrap()
}

pub(super) fn labels(call: &Call) -> Vec<String> {
    let command = match call {
        Call::Query(query) => return vec![format!("Query::{}", query.action())],
        Call::Command(command) => command,
    };
    let kind = match command {
        Command::Issue(issue) => Some(match &**issue {
            Issue::Signed(query) => format!("Query::{}", query.action()),
            Issue::WebIdentity(_) => KINDS[0].to_owned(),
            Issue::Saml(_) => KINDS[1].to_owned(),
            Issue::Instance(_) => KINDS[2].to_owned(),
            Issue::Permission { .. } => KINDS[3].to_owned(),
            // A history has no members. `derived/tokens.rs` races a join against each revocation.
            Issue::Join(_) => "Issue::Join".to_owned(),
            // A serial order has no doubted key. The same file races each revocation against it.
            Issue::FirstRootKey => "Issue::FirstRootKey".to_owned(),
        }),
        Command::Provision(provision) => Some(String::from(match &**provision {
            Provision::CreateUser(..) => KINDS[4],
            Provision::UpdateUser(..) | Provision::PatchUser(..) => KINDS[5],
            Provision::CreateGroup(..) => KINDS[6],
            Provision::UpdateGroup(..) | Provision::PatchGroup(..) => KINDS[7],
        })),
        _ => None,
    };
    kind.into_iter().chain([format!("Command::{}", command.action())]).collect()
}
