//! The theme of the ids and names by which a JWT stands for a user.

use super::Theme;

/// `zo-2752b8868684` is the IAM name of both `zoë` and `zoË`.
pub(super) const SUBJECTS: Theme = Theme {
    name: "subjects",
    base: &[],
    openings: &[
        "ScimUpdateUser {user} - id:y",
        "ScimUpdateUser {user} - id:y; root!ScimUpdateUser {user} - title:{value}",
        "ScimUpdateUser {user} - id:y",
        "ScimUpdateUser {user} - id:y; root!ScimUpdateUser {user} - title:x",
        "ScimUpdateUser {user} zoë",
        "ScimUpdateUser {user} - title:{value}",
    ],
    setup: &[
        "ScimUpdateUser {user} - id:x title:z",
        "ScimUpdateUser {user} - id:x",
        "ScimUpdateUser {user2} zoë",
    ],
    calls: &[
        "ScimUpdateUser {user} - id:{value}",
        "ScimUpdateUser {user} - id:y; root!ScimUpdateUser {user} - title:{value}",
        "ScimUpdateUser {user} - id:",
        "ScimUpdateUser {user} - title:{value}",
        "ScimUpdateUser {user} - title:{value}",
        "ScimUpdateUser {user} - title:{value}",
        "ScimUpdateUser {user} {user2} id:{value}",
        "ScimUpdateUser {user} zoë",
        "ScimUpdateUser zo-2752b8868684 zoË",
        "ScimUpdateUser zo-2752b8868684 zoË; root!ScimUpdateUser zo-2752b8868684 - title:y",
        "ScimUpdateUser zo-2752b8868684 - title:{value}",
        "ScimUpdateUser zo-2752b8868684 - id:{value}",
        "ScimUpdateUser zo-2752b8868684 {user}",
        "UpdateUser zo-2752b8868684 {user}",
        "ScimCreateUser {user} id:{value}",
        "ScimDeleteUser {user}",
        "{switch}",
    ],
};
