//! Keeps log filters working that name a module by its path in release 0.1.0.

/// The released and current paths of the modules that log, below `server::`.
const MOVED: &[(&str, &str)] = &[
    ("aws_http", "api::aws"),
    ("bootstrap", "cluster::bootstrap"),
    ("core", "engine::handle"),
    ("dev", "commands::dev"),
    ("drain", "cluster::membership::drain"),
    ("fence", "cluster::membership::fence"),
    ("grpc", "api::grpc"),
    ("home", "engine::data_dir"),
    ("http", "api::listener"),
    ("membership", "cluster::membership::activation"),
    ("names", "cluster::name_claims"),
    ("notes", "usage::queue"),
    ("parts", "runtime::supervisor"),
    ("raft", "cluster::raft"),
    ("removal", "cluster::membership::removal"),
    ("scrub", "engine::scrub"),
    ("server", "commands::serve"),
    ("service_uses", "usage::service_uses"),
    ("snapshots", "engine::snapshots"),
    ("stability", "cluster::gc_barrier"),
    ("streams", "cluster::streams"),
    ("telemetry", "observability::telemetry"),
    ("web_identity", "authn::oidc"),
];

/// Returns the filter with each released module path replaced by the current one.
pub(super) fn translate(filter: &str) -> String {
    let current = |directive: &str| {
        let path = directive.trim().strip_prefix("server::")?;
        let (module, rest) = path.split_at(path.find([':', '=', '[']).unwrap_or(path.len()));
        let (_, moved) = MOVED.iter().find(|(released, _)| *released == module)?;
        Some(format!("server::{moved}{rest}"))
    };
    let directives = filter.split(',').map(|one| current(one).unwrap_or_else(|| one.to_owned()));
    directives.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_paths_are_translated_and_current_ones_stay() {
        let current = "warn,server::cluster::raft::service=debug,server::authn=off";
        assert_eq!(translate("warn,server::raft::service=debug,server::authn=off"), current);
        assert_eq!(translate(current), current);
    }
}
