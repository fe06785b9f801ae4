//! The service-linked roles that AWS defines, read from `services.txt`.

/// The role of one service principal.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkedRole {
    /// The service principal without `.amazonaws.com`.
    service: &'static str,
    /// The role's name without a suffix.
    pub(super) role: &'static str,
    /// The name of the AWS managed policy that the role gets.
    pub(super) policy: Option<&'static str>,
    /// Whether `CustomSuffix` is allowed.
    pub(super) suffix: bool,
}

pub(super) fn find(principal: &str) -> Option<LinkedRole> {
    let service = principal.strip_suffix(".amazonaws.com")?;
    rows().filter_map(parse).find(|linked| linked.service == service)
}

fn rows() -> impl Iterator<Item = &'static str> {
    include_str!("services.txt").lines().filter(|line| !line.starts_with('#'))
}

fn parse(row: &'static str) -> Option<LinkedRole> {
    let mut words = row.split(' ');
    let (service, name, policy) = (words.next()?, words.next()?, words.next());
    let role = name.trim_end_matches("_*");
    Some(LinkedRole { service, role, policy, suffix: role != name })
}

#[cfg(test)]
mod tests {
    use model::{Path, PolicyName, RoleName};

    use super::*;

    #[test]
    fn rows_are_sorted_and_hold_valid_names() {
        let all: Vec<_> = rows().map(|row| parse(row).unwrap()).collect();
        assert!(all.is_sorted_by(|one, other| one.service < other.service));
        for LinkedRole { service, role, policy, suffix: _ } in all {
            assert!(format!("/{service}/").parse::<Path>().is_ok(), "{service}");
            assert!(role.parse::<RoleName>().is_ok(), "{role}");
            assert!(policy.is_none_or(|name| name.parse::<PolicyName>().is_ok()), "{service}");
        }
    }
}
