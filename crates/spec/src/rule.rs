//! The table of the rules, each with the scenario in which it is necessary.

/// A model with its bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scenario {
    /// A replica that any writer renews, while the writers change.
    OneWitness,
    /// The same replica, while the writers have leases of their own.
    LeasedWitness,
    /// A replica that needs a majority, while the writers change.
    MajorityReplica,
    /// A writer that needs a majority, while the writers change.
    MajorityWriter,
    /// The same writer, while two writers join.
    FiveWriters,
    /// A writer that joins under a deadline for all.
    NewWriter,
    /// A replica that restarts and changes its terms.
    Terms,
    /// A replica that tightens its terms to a majority while the writers change.
    TermsAndWriters,
    /// The garbage-collection barrier.
    Barrier,
    /// A replica that waits while another replica joins.
    WaitingReplica,
    /// The barrier, with a replica that stays away and later gets a snapshot.
    AbsentReplica,
    /// A replica and a copy of its data directory.
    CopiedReplica,
}

macro_rules! rules {
    ($($(#[doc = $doc:literal])* $rule:ident in $scenario:ident,)*) => {
        /// A rule of a protocol, which a model can switch off.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Rule {
            $($(#[doc = $doc])* $rule,)*
        }

        impl Rule {
            /// Every rule.
            pub const ALL: &[Self] = &[$(Self::$rule,)*];

            /// Returns a scenario that has a counterexample without this rule.
            pub fn scenario(self) -> Scenario {
                match self {
                    $(Self::$rule => Scenario::$scenario,)*
                }
            }
        }
    };
}

rules! {
    /// A reply counts only once the node has the writer's transactions.
    ReplyNeedsData in OneWitness,
    /// A reply counts only once the node knows the writer's roster.
    ReplyNeedsRoster in FiveWriters,
    /// A newcomer's reply does not count.
    NewcomerIsNoWitness in OneWitness,
    /// A newcomer serves once it has caught up with a writer that knows of its activation.
    NewcomerCatchesUp in OneWitness,
    /// For a lease with one witness, the timer starts when every writer has the change.
    TimerNeedsAllWriters in OneWitness,
    /// A wait does not go on while a writer reports a newer roster.
    WaitNeedsNewestRoster in OneWitness,
    /// The timers restart when the writers change, or when a removed writer stops.
    TimersRestart in OneWitness,
    /// No wait fences a replica that may follow a removed writer.
    FollowerIsNotFenced in OneWitness,
    /// A removed node's last lease starts when its witnesses know of the removal.
    StopNeedsWitnesses in OneWitness,
    /// A writer without its lease renews no replica's lease.
    WitnessNeedsLease in LeasedWitness,
    /// A writer without its lease still replies to the other writers.
    WritersRenewEachOther in MajorityWriter,
    /// A proof by a majority needs more than half of the writers.
    ProofNeedsMajority in MajorityWriter,
    /// The timer for such a proof starts when more than half of the writers have the change.
    TimerNeedsMajority in MajorityReplica,
    /// A reply counts for a majority only if its writer knew the current writers.
    ReplyNeedsCurrentWriters in MajorityWriter,
    /// The writers change again only after a majority has a proof under the last change.
    WritersChangeOneAtATime in MajorityWriter,
    /// While the writers have leases, a new node starts with a lease that needs a majority.
    NewNodeNeedsMajority in NewWriter,
    /// A node applies its recorded terms, whatever its settings are.
    RecordedTermsBind in Terms,
    /// A node promises terms only after it has read that it must enforce them.
    EnforceBeforePromise in Terms,
    /// A node loosens its terms only with a proof from writers that know the looser promise.
    ProofBeforeLoosening in Terms,
    /// Raft refuses a step from before the node's previous one.
    LateStepIsRefused in Terms,
    /// A proof outlives a change of the writers only if the node already enforced a majority.
    OldProofNeedsOldTerms in TermsAndWriters,
    /// A replica skips to a writer's epoch only over changes of replicas.
    SkipNeedsSharedEpoch in OneWitness,
    /// A replica's wait goes on only while the replica knows the other replicas of its epoch.
    WaitNeedsFleet in WaitingReplica,
    /// A transaction is stable only if every writer has it.
    StableNeedsEveryMember in Barrier,
    /// A transaction is stable only if the writers have it on disk.
    StableNeedsDisk in Barrier,
    /// The cut covers the transactions that a writer has only in memory.
    CutCoversMemory in Barrier,
    /// A writer's report counts only under the leader's roster.
    ReportNeedsRoster in Barrier,
    /// Raft refuses a barrier that was computed under another roster.
    BarrierNeedsRoster in Barrier,
    /// A node accepts nothing from a node that it knows as removed.
    RemovedNodeIsRefused in Barrier,
    /// A new writer creates no transaction before it has the stable ones.
    WriterNeedsStable in Barrier,
    /// A node collects only once it has applied the cut.
    CollectionNeedsCut in Barrier,
    /// A new barrier replaces a cut that only a removed node could deliver.
    LostCutIsReplaced in Barrier,
    /// No barrier waits for a replica.
    StableOmitsReplicas in AbsentReplica,
    /// A replica takes a snapshot only once it knows the snapshot's barrier.
    SnapshotNeedsBarrier in AbsentReplica,
    /// A replica merges no snapshot with a removed writer's transactions from outside the cut.
    MergeNeedsCut in AbsentReplica,
    /// A copy connects and serves only once Raft has recorded its incarnation.
    CopyNeedsRecord in CopiedReplica,
    /// The incarnation that a copy succeeds stays in the waits, as a removed node does.
    EarlierProcessDeparts in CopiedReplica,
}

impl Rule {
    /// Returns the name in snake case, which is also the name of the rule's plan in `sim`.
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            name.extend((letter.is_uppercase() && !name.is_empty()).then_some('_'));
            name.push(letter.to_ascii_lowercase());
        }
        name
    }
}
