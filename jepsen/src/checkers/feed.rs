//! The checker of the change feed. It follows the creation, revocations and deletion of each user.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{Excuse, Verdict, state::may_be_lost};
use crate::history::{Function::*, History, Op, Status};

/// The batches of one consumer.
struct Stream<'h> {
    /// The poll that gave the first cursor.
    first: &'h Op,
    /// The poll that reached the end of the feed after convergence.
    last: Option<&'h Op>,
    /// The position and the poll of each event's first delivery.
    events: HashMap<&'h str, (usize, &'h Op)>,
    /// The polls after which the consumer listed all users, with those users.
    listings: Vec<(&'h Op, HashSet<&'h String>)>,
}

pub(super) fn feed<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let consumers: BTreeSet<&String> = history.ok(Poll).map(|poll| &poll.value.key).collect();
    let causes = causes(history);
    for consumer in consumers {
        let polls: Vec<&Op> =
            history.ok_on(Poll, consumer).chain(history.ok_on(FinalPoll, consumer)).collect();
        let stream = Stream::of(&polls);
        let excused = |verdict: &Verdict<'_>| verdict.excuses.get(&Excuse::ListedAgain).copied();
        let before = excused(verdict).unwrap_or_default();
        stream.misses_nothing(history, verdict);
        let listed = excused(verdict).unwrap_or_default() - before;
        stream.has_causes_first(history, &causes, verdict);
        stream.invents_nothing(history, verdict);

        let serving: Vec<_> = polls.iter().filter(|poll| !poll.value.keys.is_empty()).collect();
        let moves = serving.windows(2).filter(|pair| pair[0].node != pair[1].node).count();
        let (events, listings) = (stream.events.len(), stream.listings.len());
        verdict.evidence.push(format!(
            "`{consumer}` had {events} events, {moves} changes of node and {listings} listings"
        ));
        if stream.last.is_none() {
            verdict.gap = Some(format!("`{consumer}` did not reach the end of the feed"));
        } else if moves == 0 {
            verdict.gap = Some(format!("`{consumer}` got all its events from one node"));
        } else if listed > events {
            verdict.gap = Some(format!("`{consumer}` learned of most changes by listing"));
        }
    }
}

impl<'h> Stream<'h> {
    fn of(polls: &[&'h Op]) -> Self {
        let mut events = HashMap::new();
        let keys = polls.iter().flat_map(|poll| poll.value.keys.iter().map(|key| (key, *poll)));
        for (position, (key, poll)) in keys.enumerate() {
            events.entry(key.as_str()).or_insert((position, poll));
        }
        let listings = polls.iter().filter(|poll| !poll.value.text.is_empty());
        Self {
            first: polls[0],
            last: polls.iter().copied().rfind(|poll| poll.f == FinalPoll && poll.is_true()),
            events,
            listings: listings.map(|poll| (*poll, poll.value.listed.iter().collect())).collect(),
        }
    }

    fn misses_nothing(&self, history: &'h History, verdict: &mut Verdict<'h>) {
        let Some(last) = self.last else { return };
        let converged = history.ok(Converge).filter(|op| op.end < last.start).last();
        let due = converged.map_or(0, |op| op.start);
        let kept: HashSet<&String> = history.ok(FinalRead).flat_map(|op| &op.value.keys).collect();
        for write in history.between(self.first.end, due) {
            let Some(event) = event(write).filter(|_| write.is_ok() && write.end < due) else {
                continue;
            };
            let excuse = || {
                if self.listed(history, write, last) {
                    return Some(Excuse::ListedAgain);
                }
                let has_lasted = write.f == Add && kept.contains(&write.value.key);
                (!has_lasted && may_be_lost(history, write)).then_some(Excuse::DestroyedDisk)
            };
            let message = "a consumer missed an acknowledged change";
            let holds = self.events.contains_key(event.as_str());
            verdict.require_or_excuse(holds, excuse, &[write, last], message);
        }
    }

    fn has_causes_first(
        &self,
        history: &'h History,
        causes: &[(&'h Op, &'h Op)],
        verdict: &mut Verdict<'h>,
    ) {
        let delivery = |write| self.events.get(event(write)?.as_str()).copied();
        for &(cause, effect) in causes.iter().filter(|(cause, _)| cause.start > self.first.end) {
            let Some((position, poll)) = delivery(effect) else { continue };
            verdict.require_or_excuse(
                delivery(cause).is_some_and(|(earlier, _)| earlier < position),
                || self.listed(history, cause, poll).then_some(Excuse::ListedAgain),
                &[cause, effect, poll],
                "a consumer saw a change before its cause",
            );
        }
    }

    fn invents_nothing(&self, history: &'h History, verdict: &mut Verdict<'h>) {
        let refused = |op: &&Op| matches!(op.f, Add | Remove) && op.status == Status::Fail;
        for write in history.ops.iter().filter(refused) {
            if let Some((_, poll)) = event(write).and_then(|key| self.events.get(key.as_str())) {
                verdict.require(false, &[write, poll], "a consumer saw a refused change");
            }
        }
    }

    /// Whether a listing up to the poll `by` showed the write's outcome. It cannot show a
    /// revocation, so any listing that may have followed one counts.
    fn listed(&self, history: &History, write: &Op, by: &Op) -> bool {
        let user = &write.value.key;
        self.listings.iter().any(|(poll, users)| {
            let was_removed = || history.on(Remove, user).any(|remove| remove.start < poll.end);
            let shows = if write.f == Add {
                users.contains(user) || was_removed()
            } else {
                write.f == Revoke || !users.contains(user)
            };
            poll.start <= by.start && write.start < poll.end && shows
        })
    }
}

/// Returns pairs of an acknowledged creation and a write that depends on it: through a token,
/// through its user, or as the next write at the same writer.
fn causes(history: &History) -> Vec<(&Op, &Op)> {
    let mut adds: Vec<&Op> = history.ok(Add).collect();
    adds.sort_by_key(|add| (add.node, add.end));
    let mut pairs = Vec::new();
    for effect in history.ops.iter().filter(|op| event(op).is_some()) {
        let user = if effect.f == Add { &effect.value.after } else { &effect.value.key };
        pairs.extend(history.ok_on(Add, user).map(|cause| (cause, effect)));
        let earlier = adds.partition_point(|add| (add.node, add.end) < (effect.node, effect.start));
        let previous = adds[..earlier].last().filter(|add| {
            let mut losses = history.data_losses(add.start, effect.end);
            add.node == effect.node && !losses.any(|loss| loss.nodes.contains(&add.node))
        });
        pairs.extend(previous.map(|cause| (*cause, effect)));
    }
    pairs
}

/// Returns the entry that a write causes in a poll's `keys`. No user gets the same one twice.
fn event(write: &Op) -> Option<String> {
    let action = match (write.f, write.value.text.as_str()) {
        (Add, _) => "CreateUser",
        (Remove, _) => "DeleteUser",
        (Revoke, "group") => "RemoveUserFromGroup",
        (Revoke, "attachment") => "DetachUserPolicy",
        (Revoke, "inline-policy") => "DeleteUserPolicy",
        (Revoke, "access-key" | "escalation") => "UpdateAccessKey",
        _ => return None,
    };
    // A regrant also calls `UpdateAccessKey`, and only users named `race` get one.
    let is_ambiguous = action == "UpdateAccessKey" && write.value.key.starts_with("race");
    (!is_ambiguous).then(|| format!("{action}:{}", write.value.key))
}
