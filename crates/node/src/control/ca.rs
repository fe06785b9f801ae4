//! Rotation of the cluster's certificate authority (CA).
//!
//! **Invariants.** The state holds one CA private key and trusts at most two CAs. A command names
//! the CA that its proposer saw, so a delayed command cannot affect a later rotation.
//!
//! **Must not know:** how certificates are made or verified.

use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, done};

/// The number of rotations that a client's CA certificate outlasts. rustls follows at most six.
const CROSS_CERTIFICATES_MAX: usize = 4;

impl ControlState {
    /// Returns the links to earlier CAs, or `None` before the first rotation.
    pub fn ca_history(&self) -> Option<&v1::CaHistory> {
        self.ca_history.as_ref()
    }

    /// Returns true from the start of a rotation until the previous CA is retired.
    pub fn is_rotating_ca(&self) -> bool {
        self.ca_history.as_ref().is_some_and(|history| history.trusts_previous)
    }

    pub(super) fn rotate_ca(&mut self, rotate: &v1::RotateCa) -> Applied {
        let v1::RotateCa { replaced_key, certificate, key, cross_certificate, reissue_ms } =
            rotate.clone();
        let is_complete = key.is_some() && !certificate.is_empty() && !cross_certificate.is_empty();
        if !is_complete {
            return Err(ControlRefusal::Malformed);
        }
        // Comparing the encrypted key also detects a new key-encryption key.
        if self.is_rotating_ca() || replaced_key != self.ca_key {
            return Err(ControlRefusal::CaChanged);
        }
        let history = self.ca_history.get_or_insert_default();
        history.previous = std::mem::replace(&mut self.ca_certificate, certificate);
        history.cross_certificates.insert(0, cross_certificate);
        history.cross_certificates.truncate(CROSS_CERTIFICATES_MAX);
        (history.trusts_previous, history.reissue_ms) = (true, reissue_ms);
        self.ca_key = key;
        done()
    }

    pub(super) fn retire_ca(&mut self, retire: &v1::RetireCa) -> Applied {
        let history = self.ca_history.as_mut().ok_or(ControlRefusal::Malformed)?;
        if retire.successor != self.ca_certificate {
            return Err(ControlRefusal::CaChanged);
        }
        (history.trusts_previous, history.reissue_ms) = (false, 0);
        done()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_ca_commands_are_refused() {
        let (mut state, changed) = (cluster(), Err(ControlRefusal::CaChanged));
        state.rotate_ca(&rotate(1)).unwrap();
        assert_eq!(state.rotate_ca(&rotate(2)), changed);
        state.retire_ca(&retire(1)).unwrap();
        assert_eq!(state.rotate_ca(&rotate(1)), changed);
        state.rotate_ca(&rotate(2)).unwrap();
        assert_eq!(state.retire_ca(&retire(1)), changed);
        assert!(ControlState::decode(&state.encode()).unwrap().is_rotating_ca());
    }

    #[test]
    fn the_newest_cross_certificates_are_kept() {
        let mut state = cluster();
        for number in 1..=5 {
            state.rotate_ca(&rotate(number)).unwrap();
            state.retire_ca(&retire(number)).unwrap();
        }
        assert_eq!(state.ca_history().unwrap().cross_certificates, [[5], [4], [3], [2]]);
    }

    #[test]
    fn ca_rotation_waits_for_the_feature_level() {
        let state = ControlState { feature_level: 1, ..cluster() };
        let command = v1::control_command::Command::RotateCa(rotate(1));
        assert_eq!(state.check_level_of(&command), Err(ControlRefusal::Malformed));
    }

    fn cluster() -> ControlState {
        ControlState { feature_level: 2, ca_key: key(0), ..ControlState::default() }
    }

    fn key(number: u8) -> Option<v1::Sealed> {
        Some(v1::Sealed { ciphertext: vec![number], ..Default::default() })
    }

    fn rotate(number: u8) -> v1::RotateCa {
        v1::RotateCa {
            replaced_key: key(number - 1),
            certificate: vec![number],
            key: key(number),
            cross_certificate: vec![number],
            reissue_ms: 0,
        }
    }

    fn retire(number: u8) -> v1::RetireCa {
        v1::RetireCa { successor: vec![number] }
    }
}
