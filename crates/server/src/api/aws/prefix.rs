//! Reads the waits that an endpoint's path prefix asks for.

use aws_api::ApiError;
use node::Scope;

use super::strict;
use crate::service::dispatch::Until;

/// What a path may ask for.
const PREFIXES: &str =
    "~strict, or one or several of ~latest, ~propagated, ~confirmed and ~SCOPE between slashes";

/// What the endpoint's prefix asks to wait for: `/` is nothing, `/~SCOPE/` a scope,
/// `/~confirmed/` a name; with several, one after the other. `/~propagated/` is `/~serving/` for
/// reads as well. `/~latest/` waits before the call, for what other writers have.
/// `/~strict/` is all of these.
pub(super) fn path_until(path: &str) -> Result<Until, ApiError> {
    let wrong = ApiError::malformed_query_string;
    let mut until = Until::default();
    for part in path.trim_matches('/').split('/').filter(|part| !part.is_empty()) {
        let part = part.strip_prefix('~');
        let part = part.ok_or_else(|| wrong(format!("The path is /, or {PREFIXES}")))?;
        // Clients escape these in paths, or do not.
        let part = part.replace("%3A", ":").replace("%2C", ",");
        let twice = if part == "confirmed" {
            std::mem::replace(&mut until.confirmed, true)
        } else if part == "latest" {
            std::mem::replace(&mut until.latest, true)
        } else if part == "strict" {
            let visible = Some(Scope::Serving);
            let all = Until { latest: true, visible, confirmed: true, propagated: true };
            std::mem::replace(&mut until, all) != Until::default()
        } else if part == "propagated" {
            until.propagated = true;
            until.visible.replace(Scope::Serving).is_some()
        } else {
            let scope = node::parse_scope(&part);
            let scope = scope.map_err(|error| {
                wrong(format!("The path has an unknown part: it is {PREFIXES}, where {error}"))
            })?;
            until.visible.replace(scope).is_some()
        };
        if twice {
            let hint =
                if strict::is_strict(path) { ": ~strict includes every other prefix" } else { "" };
            return Err(wrong(format!("The path asks for one thing twice{hint}")));
        }
    }
    Ok(until)
}

#[cfg(test)]
mod tests {
    use crdt::NodeId;

    use super::*;

    #[test]
    fn the_path_tells_what_to_wait_for() {
        let until = |visible, confirmed| Ok(Until { visible, confirmed, ..Until::default() });
        let check = |path, scope| assert_eq!(path_until(path), until(scope, false), "{path}");
        check("/", None);
        check("/~all/", Some(Scope::All));
        check("/~all", Some(Scope::All));
        check("/~serving/", Some(Scope::Serving));
        check("/~quorum/", Some(Scope::Quorum));
        check("/~regions/", Some(Scope::Regions));
        let eu = || Some(Scope::Region("eu".to_owned()));
        check("/~region:eu/", eu());
        check("/~region%3Aeu/", eu());
        let nodes = || Some(Scope::Nodes([NodeId(1), NodeId(3)].into()));
        check("/~node:1,3/", nodes());
        check("/~node%3A1%2C3/", nodes());
        for path in ["/all/", "/~", "/~every/", "/~all/x", "/x", "/~node:0/", "/~region:/"] {
            assert!(path_until(path).is_err(), "{path}");
        }
        for path in ["/newest/", "/~newest/"] {
            let told = path_until(path).unwrap_err().message;
            let all = ["~latest", "~propagated", "~confirmed", "~SCOPE"];
            assert!(all.iter().all(|part| told.contains(part)), "{told}");
        }
        assert_eq!(path_until("/~confirmed/"), until(None, true));
        assert_eq!(path_until("/~all/~confirmed/"), until(Some(Scope::All), true));
        assert_eq!(path_until("/~confirmed/~quorum"), until(Some(Scope::Quorum), true));
        assert!(path_until("/~confirmed/~confirmed/").is_err());
        assert!(path_until("/~all/~quorum/").is_err());
        let visible = Some(Scope::Serving);
        let propagated = Until { visible, propagated: true, ..Until::default() };
        assert_eq!(path_until("/~propagated/"), Ok(propagated.clone()));
        assert_eq!(path_until("/~latest/"), Ok(Until { latest: true, ..Until::default() }));
        let both = Until { latest: true, ..propagated };
        assert_eq!(path_until("/~latest/~propagated/"), Ok(both));
        assert!(path_until("/~latest/~latest/").is_err());
        assert_eq!(path_until("/~strict/"), path_until("/~latest/~propagated/~confirmed/"));
        assert!(path_until("/~strict/~quorum/").is_err());
        assert!(path_until("/~latest/~strict/").is_err());
        assert!(path_until("/~propagated/~all/").is_err());
    }
}
