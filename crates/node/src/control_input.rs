//! Applies a new state of the control plane to a node.

use std::sync::Arc;

use identity::{AccountInfo, Accounts, KeyRing};
use model::Timestamp;
use wire::v1;

use crate::{ControlState, Effect, Fence, Node, roster::roster, token::Tokens};

impl Node {
    pub(crate) fn control_of(
        &mut self,
        now: Timestamp,
        message: &v1::ControlState,
        data_keys: Vec<(u32, [u8; 32])>,
    ) -> Vec<Effect> {
        match ControlState::from_message(message) {
            Ok(control) => self.control_state(now, control, data_keys),
            Err(error) => vec![Effect::Alarm { what: error.to_string() }],
        }
    }

    pub(crate) fn control_state(
        &mut self,
        now: Timestamp,
        control: ControlState,
        data_keys: Vec<(u32, [u8; 32])>,
    ) -> Vec<Effect> {
        if control.cluster_id() != self.cluster_id {
            let what = "the control plane's state is from another cluster".to_owned();
            return vec![Effect::Alarm { what }];
        }
        let newest = (control.epoch(), control.barrier().number);
        if newest < (self.control.epoch(), self.control.barrier().number) {
            return Vec::new();
        }
        let (ring, rotation) = (control.key_ring(), control.rotation());
        self.keys = KeyRing::new(data_keys, ring.current)
            .with_session_keys(rotation.session.current, rotation.accepted_session_keys());
        let history = self.history().clone();
        self.tokens = Tokens::new(&self.cluster_id, &ring.token_mac_key);
        self.tokens.history = history;
        self.on_disk.forget_token();
        let accounts = control.accounts().iter().map(|(id, account)| {
            let alias = account.alias.clone();
            (*id, AccountInfo { created: account.created, alias })
        });
        self.accounts = Accounts(accounts.collect());
        self.identity.set_organization(control.organization());
        self.identity.set_feature_level(control.feature_level());
        // A pruned member stays in replication's roster until the next state.
        let lists_pruned = self.replication.roster().members.len() != self.control.roster().len();
        let is_new = lists_pruned || !control.shares_members_with(&self.control);
        let roster = is_new.then(|| roster(&control, &self.control));
        self.conflicts.extend(self.identity.set_names(Arc::clone(control.names())));
        self.note_joining(&control);
        self.control = control;
        self.leaving.take_if(|epoch| *epoch < self.control.shared_epoch());
        let mut effects = Vec::new();
        if let Some(roster) = roster {
            self.apply_limits();
            self.replication.set_fleet(self.control.shared_epoch(), self.control.omits_replicas());
            effects = self.replication.set_roster(now.ms(), roster);
        }
        effects.extend(self.replication.set_barrier(now.ms(), self.control.barrier()));
        let mut out = self.perform(now, effects);
        if self.control.is_removed(self.me) {
            out.extend(self.fence(Fence::Removed));
        } else if self.is_superseded(self.me, self.incarnation) {
            out.extend(self.fence(Fence::Superseded));
        }
        out
    }
}
