//! The caller of a trust or resource policy, where the search chooses it.
//!
//! A principal of an account has `aws:PrincipalArn` and `aws:PrincipalAccount`, so that `Principal`
//! and conditions on those keys describe one caller. Any other caller is a [`Party`].
//!
//! **Invariants.** The formula ties the two keys together for each account that a document names.
//! For other accounts, `example` makes them agree before it asks the evaluator.

use std::{collections::BTreeSet, slice};

use model::{Arn, UniqueIdKind};

use super::{Encoder, Name, Place, key::Key};
use crate::{
    Document, DocumentKind, Layer, Principal, SourceLabel,
    analysis::{
        Callers, ResourcePolicy,
        solve::{Class, Dimension, Glob, Literal, Step, Test, Value},
    },
    statement::Principals,
    truth::Bound,
};

pub(crate) const ARN_KEY: &str = "aws:principalarn";
pub(crate) const ACCOUNT_KEY: &str = "aws:principalaccount";
const ACCOUNT: [Step; 12] = [Step::One(Class::Digit); 12];
const NAME: [Step; 2] = [Step::One(Class::NO_COLON), Step::Many(Class::NO_COLON)];

/// A caller that is no principal of an account. Its dimension holds the prefix and a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Party {
    Service,
    Federated,
    Canonical,
    Anonymous,
}

impl Party {
    pub(crate) const ALL: [Self; 4] =
        [Self::Service, Self::Federated, Self::Canonical, Self::Anonymous];
    /// The flag for a caller with a permissions boundary, which `NotPrincipal` never exempts.
    pub(crate) const BOUNDARY_FLAG: &str = "boundary";

    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Self::Service => "the service ",
            Self::Federated => "a user of ",
            Self::Canonical => "the canonical user ",
            Self::Anonymous => "an anonymous caller",
        }
    }

    /// Returns the party and the name that a principal stands for. The name `*` stands for all.
    pub(crate) fn of(principal: &Principal) -> Option<(Self, &str)> {
        match principal {
            Principal::Service(name) => Some((Self::Service, name)),
            Principal::Federated(name) => Some((Self::Federated, name)),
            Principal::Canonical(name) => Some((Self::Canonical, name)),
            Principal::Anyone
            | Principal::Account(_)
            | Principal::Arn(_)
            | Principal::Session(_)
            | Principal::UniqueId(_) => None,
        }
    }
}

impl<'a> Encoder<'a> {
    /// Adds the facts that hold for every caller in the question's scope.
    pub(super) fn add_callers(&mut self, documents: &[&Document]) {
        self.has_callers = true;
        let (arn, account) = (self.caller_key(ARN_KEY), self.caller_key(ACCOUNT_KEY));
        let is_principal = self.is_principal();
        for (dimension, forms) in [(arn, arn_forms(documents)), (account, vec![Glob::new(ACCOUNT)])]
        {
            let has_form = self.matches(dimension, forms);
            let is_absent = self.formula.atom(dimension, Test::Absent);
            let axiom = self.choose(is_principal, has_form, is_absent);
            let is_several = self.formula.atom(dimension, Test::Several);
            self.axioms.extend([axiom, !is_several]);
        }
        let mut accounts = named_accounts(documents);
        if let Callers::Within(own) | Callers::Outside(own) = self.requests.callers {
            accounts.insert(own.to_string());
        }
        for named in &accounts {
            let in_arn = self.matches(arn, [in_account(named)]);
            let is_account = self.is_account(named);
            let axiom = self.choose(in_arn, is_account, !is_account);
            self.axioms.push(axiom);
        }
        // Only a resource policy can be asked about the last two.
        let has_resource = documents.iter().any(|one| one.kind() == DocumentKind::Resource);
        let parties = Party::ALL.into_iter().take(if has_resource { 4 } else { 2 });
        let party = self.party();
        self.require(party, parties.map(|party| party_glob(party, "*")));
        let in_scope = match self.requests.callers {
            Callers::All => Literal::TRUE,
            Callers::Within(own) => self.is_account(&own.to_string()),
            Callers::Outside(own) => {
                let others =
                    [self.is_account(&own.to_string()), self.is_party(Party::Service, "*")];
                !self.formula.any(&others)
            }
            Callers::Strangers => self.is_stranger(documents, &accounts),
        };
        self.axioms.push(in_scope);
    }

    pub(super) fn resource_policy(&mut self, policy: &'a ResourcePolicy) -> Literal {
        let sources = slice::from_ref(&policy.source);
        let is_trust = policy.source.label == SourceLabel::Trust;
        let layer = if is_trust { Layer::Trust } else { Layer::Resource };
        let allows = self.any_source_allows(sources, layer, &|encoder, place| {
            encoder.names_caller(place, policy, Bound::Certainly)
        });
        let denies = self.any_source_denies(sources, layer, &|encoder, place| {
            encoder.names_caller(place, policy, Bound::Possibly)
        });
        self.formula.all(&[allows, !denies])
    }

    pub(super) fn is_principal(&mut self) -> Literal {
        let arn = self.caller_key(ARN_KEY);
        !self.formula.atom(arn, Test::Absent)
    }

    pub(super) fn is_account(&mut self, account: &str) -> Literal {
        let key = self.caller_key(ACCOUNT_KEY);
        self.matches(key, [Glob::literal(account)])
    }

    pub(super) fn is_party(&mut self, party: Party, name: &str) -> Literal {
        let dimension = self.party();
        let both = [!self.is_principal(), self.matches(dimension, [party_glob(party, name)])];
        self.formula.all(&both)
    }

    fn caller_key(&mut self, key: &str) -> Dimension {
        let account = "111122223333";
        let arn = format!("arn:aws:iam::{account}:user/example");
        let initial = Value::text(if key == ARN_KEY { arn.as_str() } else { account });
        self.dimension(Name::Key(key.to_owned()), initial)
    }

    fn party(&mut self) -> Dimension {
        self.text_dimension(Name::Party, &format!("{}example.com", Party::Federated.prefix()))
    }

    fn names_caller(&mut self, place: Place<'_>, policy: &ResourcePolicy, bound: Bound) -> Literal {
        let principals = match &place.statement.principals {
            Principals::Any(principals) => principals,
            Principals::AllBut(principals) => return !self.is_exempt(principals, policy),
        };
        let mut cases = Vec::new();
        for principal in principals {
            let [as_role, as_other] = [true, false]
                .map(|is_role| policy.naming.admits(principal, place.statement, is_role));
            let is_stale = policy.is_stale(principal);
            let is_trust = place.document.kind() == DocumentKind::Trust;
            let case = match (bound, principal) {
                (Bound::Certainly, _) if is_stale || !as_role => continue,
                (Bound::Certainly, _) if !as_other => self.is_of_kind("role/"),
                // In a trust policy, `*` can deny a service or a provider but cannot allow it.
                (Bound::Certainly, Principal::Anyone) if is_trust => self.is_principal(),
                (Bound::Certainly | Bound::Possibly, _) => self.is_caller(principal),
            };
            cases.push(case);
        }
        self.principals.extend(&cases);
        self.formula.any(&cases)
    }

    /// See `ResourceLayer::is_exempt`.
    fn is_exempt(&mut self, principals: &[Principal], policy: &ResourcePolicy) -> Literal {
        let mut any = |wanted: &dyn Fn(&Principal) -> bool| {
            let those = principals.iter().filter(|one| wanted(one) && !policy.is_stale(one));
            let cases: Vec<Literal> = those.map(|one| self.is_caller(one)).collect();
            self.formula.any(&cases)
        };
        let on_its_own = any(&|one| *one == Principal::Anyone || Party::of(one).is_some());
        let account = any(&|one| matches!(one, Principal::Account(_)));
        let entity = any(&|one| matches!(one, Principal::Arn(_) | Principal::UniqueId(_)));
        let session = any(&|one| matches!(one, Principal::Session(_)));
        let (is_root, is_role) = (self.is_of_kind("root"), self.is_of_kind("role/"));
        let [entity, session] =
            [[is_root, entity], [!is_role, session]].map(|one| self.formula.any(&one));
        let is_listed = self.formula.all(&[account, entity, session]);
        let is_listed = self.formula.any(&[on_its_own, is_listed]);
        let has_boundary =
            [self.flag(Party::BOUNDARY_FLAG.to_owned()), self.is_principal(), !is_root];
        let has_boundary = self.formula.all(&has_boundary);
        self.oddities.push(has_boundary);
        self.formula.all(&[is_listed, !has_boundary])
    }

    fn is_caller(&mut self, principal: &Principal) -> Literal {
        let arn = self.caller_key(ARN_KEY);
        match principal {
            Principal::Anyone => Literal::TRUE,
            Principal::Account(account) => self.is_account(&account.to_string()),
            Principal::Arn(own) => self.matches(arn, [Glob::literal(own)]),
            Principal::Session(own) => self.is_session(own),
            Principal::UniqueId(id) => {
                let kind = if id.kind() == Some(UniqueIdKind::Role) { "role/" } else { "user/" };
                let ids = self.text_dimension(Name::UniqueId, "");
                let both = [self.is_of_kind(kind), self.matches(ids, [Glob::literal(id.as_str())])];
                self.formula.all(&both)
            }
            Principal::Service(_) | Principal::Federated(_) | Principal::Canonical(_) => {
                Party::of(principal)
                    .map_or(Literal::FALSE, |(party, name)| self.is_party(party, name))
            }
        }
    }

    fn is_session(&mut self, text: &str) -> Literal {
        let arn = self.caller_key(ARN_KEY);
        let Ok(parsed) = text.parse::<Arn>() else { return Literal::FALSE };
        let names = parsed.resource().strip_prefix("assumed-role/");
        let Some((role, session)) = names.and_then(|names| names.split_once('/')) else {
            return self.matches(arn, [Glob::literal(text)]);
        };
        // A session's ARN omits the role's path.
        let roles = format!("arn:{}:iam::{}:role/", parsed.partition(), parsed.account());
        let roles = ["", "*/"].map(|path| Glob::wildcards(&format!("{roles}{path}{role}")));
        let sessions = self.text_dimension(Name::Session, "example");
        let both = [self.matches(arn, roles), self.matches(sessions, [Glob::literal(session)])];
        self.formula.all(&both)
    }

    fn is_of_kind(&mut self, beginning: &str) -> Literal {
        let arn = Key::Free(self.caller_key(ARN_KEY));
        let field = [Step::Many(Class::NO_COLON), Step::Char(':')];
        let steps = field.repeat(5).into_iter().chain(Step::chars(beginning));
        let set = super::Set::of([Glob::new(steps.chain([Step::ANYTHING]))]);
        self.has_value(&arn, set, true)
    }
}

impl ResourcePolicy {
    fn is_stale(&self, principal: &Principal) -> bool {
        principal.bindable_arn().is_some_and(|arn| self.stale_arns.iter().any(|one| one == arn))
    }
}

/// Returns the glob for the ARNs of one account.
pub(super) fn in_account(account: &str) -> Glob {
    let field = [Step::Many(Class::NO_COLON), Step::Char(':')];
    let head = Step::chars("arn:").chain(field.repeat(3));
    Glob::new(head.chain(Step::chars(account)).chain([Step::Char(':'), Step::ANYTHING]))
}

fn party_glob(party: Party, name: &str) -> Glob {
    let prefix = Step::chars(party.prefix());
    match (party, name) {
        (Party::Anonymous, _) => Glob::new(prefix),
        (_, "*") => Glob::new(prefix.chain([Step::One(Class::Any), Step::ANYTHING])),
        (_, name) => Glob::new(prefix.chain(Step::chars(name))),
    }
}

/// Returns the forms of `aws:PrincipalArn`, in each partition that a document may mean.
fn arn_forms(documents: &[&Document]) -> Vec<Glob> {
    let is_named = |name: &&str| documents.iter().any(|document| document.text().contains(name));
    let partitions = ["aws-cn", "aws-us-gov"].into_iter().filter(is_named).chain(["aws"]);
    let kinds = [("iam", "root"), ("iam", "user/"), ("iam", "role/"), ("sts", "federated-user/")];
    let mut forms = Vec::new();
    for (partition, (service, kind)) in partitions.flat_map(|one| kinds.map(|kind| (one, kind))) {
        let head = format!("arn:{partition}:{service}::");
        let name = [NAME[0], Step::ANYTHING].into_iter().filter(|_| kind != "root");
        let tail = [Step::Char(':')].into_iter().chain(Step::chars(kind)).chain(name);
        forms.push(Glob::new(Step::chars(&head).chain(ACCOUNT).chain(tail)));
    }
    let named = documents.iter().flat_map(|document| document.principals());
    let arns = named.filter_map(|one| if let Principal::Arn(arn) = one { Some(arn) } else { None });
    forms.extend(arns.map(|arn| Glob::literal(arn)));
    forms
}

/// Returns each run of twelve digits in the documents, and the accounts of their principals.
fn named_accounts(documents: &[&Document]) -> BTreeSet<String> {
    let mut accounts = BTreeSet::new();
    for document in documents {
        // The text may hide a principal's digits in JSON escapes.
        let principals = document.principals().map(|principal| format!("{principal:?}"));
        for text in principals.chain([document.text().to_owned()]) {
            let runs = text.split(|c: char| !c.is_ascii_digit());
            accounts.extend(runs.filter(|run| run.len() == ACCOUNT.len()).map(str::to_owned));
        }
    }
    accounts
}
