//! Calls about tokens for services outside as words. `EnableOutboundWebIdentityFederation NAME…`
//! brings a key of each name, for ES384; a name that begins with `rsa` is for RS256.

use identity::{
    Command, Query,
    sts::outbound_federation::{
        DisableOutboundFederation, EnableOutboundFederation, GetOutboundFederation,
        GetWebIdentityToken, NewTokenKey, SigningAlgorithm,
    },
};
use model::Secret;

use crate::parse::{name, tags};

fn key(id: &str) -> NewTokenKey {
    let is_rsa = id.starts_with("rsa");
    NewTokenKey {
        id: id.to_owned(),
        algorithm: if is_rsa { SigningAlgorithm::Rs256 } else { SigningAlgorithm::Es384 },
        public_key: format!("public {id}"),
        private_key: Secret::new(format!("private {id}").into_bytes()),
    }
}

pub(crate) fn command(action: &str, a: &[&str]) -> Option<Command> {
    Some(match action {
        "EnableOutboundWebIdentityFederation" => {
            let issuers = Some("https://id.example.com".to_owned());
            let keys = a.iter().map(|id| key(id)).collect();
            let enable = EnableOutboundFederation { issuers, keys };
            Command::EnableOutboundWebIdentityFederation(enable)
        }
        "DisableOutboundWebIdentityFederation" => {
            Command::DisableOutboundWebIdentityFederation(DisableOutboundFederation)
        }
        _ => return None,
    })
}

/// `GetWebIdentityToken AUDIENCE[,AUDIENCE] ALGORITHM [SECONDS [KEY=VALUE…]]`.
pub(crate) fn query(action: &str, a: &[&str]) -> Option<Query> {
    Some(match action {
        "GetOutboundWebIdentityFederationInfo" => {
            Query::GetOutboundWebIdentityFederationInfo(GetOutboundFederation)
        }
        "GetWebIdentityToken" => Query::GetWebIdentityToken(GetWebIdentityToken {
            audience: a[0].split(',').map(name).collect(),
            algorithm: SigningAlgorithm::of(a[1]).unwrap(),
            duration_secs: a.get(2).map(|secs| secs.parse().unwrap()),
            tags: tags(a.get(3..).unwrap_or_default()),
            subject: Default::default(),
        }),
        _ => return None,
    })
}
