//! What clients are told of names: confirmed, provisional or lost.
//!
//! **Must not know:** who proposes, how the control plane decides.

use crdt::{Dot, NodeId, VersionVector, covers, dominates};
use model::{AccountId, UniqueId};

use crate::{Merged, NameKey, reader::names::Undecided, state::entity::Entity};

/// Which names to ask about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamesOf {
    /// That which this write gave.
    Write(Dot),
    /// All of an account, or of all accounts, that were given by writes that are covered.
    Account {
        /// Whose.
        account: Option<AccountId>,
        /// What covers the writes.
        upto: VersionVector,
    },
}

/// What is decided about names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameVerdict {
    /// Whoever has them keeps them.
    Confirmed,
    /// About some nothing is decided.
    Provisional,
    /// These are others'.
    Lost(Vec<LostName>),
}

/// Who is called what another is called by right.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostName {
    /// The name.
    pub name: NameKey,
    /// Who lost it.
    pub id: UniqueId,
    /// Who has it; `None` if that one gave it up.
    pub holder: Option<UniqueId>,
}

impl std::fmt::Display for LostName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { name, id, holder } = self;
        write!(f, "the name `{}` of {id} is ", name.fold)?;
        match holder {
            Some(holder) => write!(f, "that of {holder}"),
            None => f.write_str("that of another, which is gone"),
        }
    }
}

impl NamesOf {
    fn are_covered(&self, by: &VersionVector) -> bool {
        match self {
            Self::Write(write) => covers(by, write),
            Self::Account { account: _, upto } => dominates(by, upto),
        }
    }

    fn asks(&self, account: AccountId, dot: Dot) -> bool {
        match self {
            Self::Write(write) => *write == dot,
            Self::Account { account: of, upto } => {
                of.is_none_or(|of| of == account) && covers(upto, &dot)
            }
        }
    }
}

impl dyn Merged + '_ {
    /// What is decided about names. Names that were given up meanwhile are nobody's concern;
    /// a write that has not arrived may have given any.
    pub fn name_verdict(&self, asked: &NamesOf) -> NameVerdict {
        if !asked.are_covered(self.state().vector()) || has_undecided(self.undecided(), asked) {
            return NameVerdict::Provisional;
        }
        let mut lost = Vec::new();
        for (name, decision) in &self.names().decisions {
            let of_name = decision.lost.iter().filter(|claim| {
                let entity = Entity { account: name.account, id: claim.id };
                // Two writes may have given it the name, of which the table has one.
                let given = self.claims_to(name, entity).unwrap_or_default();
                given.iter().any(|dot| asked.asks(name.account, *dot))
            });
            let holder = self.holder(name);
            lost.extend(of_name.map(|claim| LostName { name: name.clone(), id: claim.id, holder }));
        }
        if lost.is_empty() { NameVerdict::Confirmed } else { NameVerdict::Lost(lost) }
    }
}

fn has_undecided(undecided: &Undecided, asked: &NamesOf) -> bool {
    let of_node = |node: NodeId| {
        undecided.of(node).any(|(seq, entity)| asked.asks(entity.account, Dot::new(node, seq)))
    };
    match asked {
        NamesOf::Write(Dot { actor, counter: _ }) => of_node(*actor),
        NamesOf::Account { .. } => undecided.0.keys().any(|node| of_node(*node)),
    }
}
