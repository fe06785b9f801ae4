//! The items that a directory's call takes away.

use model::UniqueIdKind;

use super::{GroupChange, Provision};
use crate::{
    iam::user_status::UserStatus,
    merge::missed::removal::{Owner, Part, Removal, disabled},
};

pub(crate) fn provisioned(provision: &Provision) -> Option<Removal> {
    // With any other change, the command reports the absence before it demands this action.
    let is_authorized = matches!(provision, Provision::UpdateUser(..))
        || matches!(provision, Provision::UpdateGroup(_, None, change) if only_removes(change));
    in_provision(provision).filter(|_| is_authorized)
}

/// Returns the removal among a directory's changes.
pub(crate) fn in_provision(provision: &Provision) -> Option<Removal> {
    match provision {
        Provision::UpdateUser(id, _, change) | Provision::PatchUser(id, _, change, _) => {
            (id.kind()? == UniqueIdKind::User && change.status? == UserStatus::Disabled)
                .then_some(())?;
            disabled(Owner::Id(*id))
        }
        Provision::UpdateGroup(id, _, change) | Provision::PatchGroup(id, _, change, _) => {
            (id.kind()? == UniqueIdKind::Group).then_some(())?;
            let members = change.remove.iter().copied().map(Part::MemberById);
            let listed =
                change.replace_with.iter().map(|it| it.union(&change.add).copied().collect());
            let parts = members.chain(listed.map(Part::MembersBut));
            Removal::of(Owner::Id(*id), parts)?.demanding("iam:RemoveUserFromGroup")
        }
        Provision::CreateUser(..) | Provision::CreateGroup(..) => None,
    }
}

fn only_removes(change: &GroupChange) -> bool {
    let GroupChange { profile, add, remove, replace_with } = change;
    profile.is_none() && add.is_empty() && (replace_with.is_some() || !remove.is_empty())
}
