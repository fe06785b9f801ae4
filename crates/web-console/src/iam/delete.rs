//! Deletes a user, group, role or policy together with the items that depend on it.
//!
//! **Invariants.** Nothing is removed unless the caller may delete the entity itself. Credentials
//! and members go before policies, so that they never act without a policy's `Deny`.

use serde_json::{Value, json};

use super::{GROUP, Kind, POLICY, ROLE, USER};
use crate::{
    Failure, Page, Request, Result,
    form::{Control, Form},
    request::{card, items, optional, text},
};

/// One type of dependent item.
struct Relation {
    label: &'static str,
    /// The action that lists the items, and the member of its reply that holds them.
    list: (&'static str, &'static str),
    /// The action that removes an item, and the parameter that identifies the item.
    remove: (&'static str, &'static str),
}

const ATTACHED: Relation = Relation {
    label: "Attached policy",
    list: ("ListAttached*Policies", "AttachedPolicies"),
    remove: ("Detach*Policy", "PolicyArn"),
};
const INLINE: Relation = Relation {
    label: "Inline policy",
    list: ("List*Policies", "PolicyNames"),
    remove: ("Delete*Policy", "PolicyName"),
};
const OF_USER: &[Relation] = &[
    Relation {
        label: "Console password",
        list: ("GetLoginProfile", "LoginProfile"),
        remove: ("DeleteLoginProfile", "UserName"),
    },
    Relation {
        label: "Access key",
        list: ("ListAccessKeys", "AccessKeyMetadata"),
        remove: ("DeleteAccessKey", "AccessKeyId"),
    },
    Relation {
        label: "Service credential",
        list: ("ListServiceSpecificCredentials", "ServiceSpecificCredentials"),
        remove: ("DeleteServiceSpecificCredential", "ServiceSpecificCredentialId"),
    },
    Relation {
        label: "SSH key",
        list: ("ListSSHPublicKeys", "SSHPublicKeys"),
        remove: ("DeleteSSHPublicKey", "SSHPublicKeyId"),
    },
    Relation {
        label: "Signing certificate",
        list: ("ListSigningCertificates", "Certificates"),
        remove: ("DeleteSigningCertificate", "CertificateId"),
    },
    Relation {
        label: "MFA device",
        list: ("ListMFADevices", "MFADevices"),
        remove: ("DeactivateMFADevice", "SerialNumber"),
    },
    Relation {
        label: "Group membership",
        list: ("ListGroupsForUser", "Groups"),
        remove: ("RemoveUserFromGroup", "GroupName"),
    },
    ATTACHED,
    INLINE,
];
const OF_GROUP: &[Relation] = &[
    Relation {
        label: "Member",
        list: ("GetGroup", "Users"),
        remove: ("RemoveUserFromGroup", "UserName"),
    },
    ATTACHED,
    INLINE,
];
const OF_ROLE: &[Relation] = &[
    Relation {
        label: "Instance profile",
        list: ("ListInstanceProfilesForRole", "InstanceProfiles"),
        remove: ("RemoveRoleFromInstanceProfile", "InstanceProfileName"),
    },
    ATTACHED,
    INLINE,
];
const OF_POLICY: &[Relation] = &[
    Relation {
        label: "Attachment to user",
        list: ("ListEntitiesForPolicy", "PolicyUsers"),
        remove: ("DetachUserPolicy", "UserName"),
    },
    Relation {
        label: "Attachment to group",
        list: ("ListEntitiesForPolicy", "PolicyGroups"),
        remove: ("DetachGroupPolicy", "GroupName"),
    },
    Relation {
        label: "Attachment to role",
        list: ("ListEntitiesForPolicy", "PolicyRoles"),
        remove: ("DetachRolePolicy", "RoleName"),
    },
    Relation {
        label: "Other version",
        list: ("ListPolicyVersions", "Versions"),
        remove: ("DeletePolicyVersion", "VersionId"),
    },
];

pub(super) fn page(kind: &Kind) -> Page {
    kind.form(&format!("Delete {}", kind.noun), "Delete*", &format!("{} deleted.", kind.word))
        .destructive("You cannot undo this.")
        .input("confirm", "Type the name to confirm", Control::Text)
        .load(|request| {
            let rows = dependents(request).map(|found| {
                found.iter().map(|(relation, id)| json!([relation.label, id])).collect()
            });
            Ok(json!({ "dependents": card(rows) }))
        })
        .submit(delete)
        .at(&kind.path("/delete"))
}

fn delete(form: &Form, request: &mut Request<'_>) -> Result {
    let kind = Kind::of(request);
    let subject @ (_, id) = kind.subject(request);
    let name = id.rsplit('/').next().unwrap_or_default();
    if request.fields.get("confirm").trim() != name {
        return Err(Failure::in_field("confirm", format!("The name is {name}.")));
    }
    let delete = || request.iam(&kind.action("Delete*"), &[subject]);
    match delete() {
        Ok(_) => {}
        // The API authorizes a deletion before it looks for dependents.
        Err(failure) if failure.code == "DeleteConflict" => {
            let mut removed = 0;
            let cleared = dependents(request)?.iter().try_for_each(|(relation, id)| {
                let (action, key) = relation.remove;
                let both = [subject, (key, id)];
                let parameters = if key == kind.key { &both[..1] } else { &both };
                request.iam(&kind.action(action), parameters).map(|_| removed += 1)
            });
            cleared.and_then(|()| delete()).map_err(|mut failure| {
                failure.message += &format!(" (Dependent items already removed: {removed}.)");
                failure
            })?;
        }
        Err(failure) => return Err(failure),
    }
    request.fields.remove(kind.key);
    Ok(form.done(request))
}

fn dependents(request: &Request<'_>) -> Result<Vec<(&'static Relation, String)>> {
    let kind = Kind::of(request);
    check_deletable(request, kind)?;
    let relations = match kind {
        USER => OF_USER,
        GROUP => OF_GROUP,
        ROLE => OF_ROLE,
        _ => OF_POLICY,
    };
    let mut found = Vec::new();
    for relation @ Relation { list: (action, member), remove: (_, key), .. } in relations {
        let reply = optional(request.iam(&kind.action(action), &[kind.subject(request)]))?;
        if reply["IsTruncated"] == true {
            let message = "More than 100 items of one type depend on this. Remove them first.";
            return Err(Failure::new(409, message));
        }
        let listed = &reply[member];
        let listed: &[Value] =
            if listed.is_object() { std::slice::from_ref(listed) } else { items(listed) };
        for item in listed.iter().filter(|item| item["IsDefaultVersion"] != true) {
            found.push((relation, text(item.get(key).unwrap_or(item)).to_owned()));
        }
    }
    Ok(found)
}

/// Refuses deletions that could stop halfway, or that would lift a permissions boundary.
fn check_deletable(request: &Request<'_>, kind: &Kind) -> Result<()> {
    let reply = request.iam(&kind.action("Get*"), &[kind.subject(request)])?;
    let (entity, me) = (&reply[kind.word], &request.me["id"]);
    let message = if entity[kind.action("*Id")] == *me {
        "You are signed in as this principal. Delete it from another session."
    } else if items(&reply["Users"]).iter().any(|member| member["UserId"] == *me) {
        "You are a member of this group. Leave it first."
    } else if kind == POLICY && entity["PermissionsBoundaryUsageCount"] != 0 {
        "This policy is a permissions boundary. Replace or remove those boundaries first."
    } else {
        return Ok(());
    };
    Err(Failure::new(409, message))
}
