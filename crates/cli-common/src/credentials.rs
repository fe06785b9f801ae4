//! What signs the calls: found where AWS's own tools find it, or in the context.
//!
//! **Invariants.** The environment wins, then the profile that `AWS_PROFILE` names, then a login to
//! the context's cluster, then the context's key, then the profile `default`. So credentials of
//! another cloud are never used where the cluster has some.
//!
//! **Must not know:** how a call is signed.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use model::Secret;

use crate::{Environment, context::Context, exit::Error, logins, text_file};

/// A key, and a session's token if it is a temporary one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The access key's id.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: Secret<String>,
    /// The session's token.
    pub session_token: Option<Secret<String>>,
}

impl Credentials {
    /// Finds credentials.
    ///
    /// # Errors
    /// When there are none, or a profile that is named does not exist.
    pub fn find(environment: &Environment, context: &Context) -> Result<Self, Error> {
        let none = || {
            Error::Usage(
                "no credentials: set AWS_ACCESS_KEY_ID or AWS_PROFILE, or run `writ login`".into(),
            )
        };
        Self::find_optional(environment, context)?.ok_or_else(none)
    }

    /// As [`Self::find`], but returns `None` if no credentials are set.
    pub fn find_optional(
        environment: &Environment,
        context: &Context,
    ) -> Result<Option<Self>, Error> {
        if let Some(found) = Self::from_environment(environment) {
            return Ok(Some(found));
        }
        if let Some(profile) = environment.get("AWS_PROFILE") {
            let missing = || Error::Usage(format!("there is no profile `{profile}` with keys"));
            let found = match Self::from_profile(environment, profile)? {
                None => from_login_profile(environment, context, profile)?,
                found => found,
            };
            return found.ok_or_else(missing).map(Some);
        }
        if let Some(found) = logins::credentials_for(environment, context, None)? {
            return Ok(Some(found));
        }
        if let Some(own) = &context.credentials {
            return Ok(Some(Self {
                access_key_id: own.access_key_id.clone(),
                secret_access_key: own.secret_access_key.clone(),
                session_token: None,
            }));
        }
        Self::from_profile(environment, "default")
    }

    /// Reads `AWS_ACCESS_KEY_ID` and the variables that go with it.
    pub fn from_environment(environment: &Environment) -> Option<Self> {
        let secret = |name| environment.get(name).map(|text| Secret::new(text.to_owned()));
        Some(Self {
            access_key_id: environment.get("AWS_ACCESS_KEY_ID")?.to_owned(),
            secret_access_key: secret("AWS_SECRET_ACCESS_KEY")?,
            session_token: secret("AWS_SESSION_TOKEN"),
        })
    }

    fn from_profile(environment: &Environment, profile: &str) -> Result<Option<Self>, Error> {
        let home = || Some(Path::new(environment.get("HOME")?).join(".aws/credentials"));
        let named = environment.get("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        let Some(path) = named.or_else(home) else { return Ok(None) };
        let found = match text_file::read(&path) {
            Ok(text) => Self::parse_profile(Secret::new(text).expose(), profile),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        };
        found.map_err(|cause| Error::Usage(format!("cannot read `{}`: {cause}", path.display())))
    }

    /// Reads one section of AWS's credentials file. As in the AWS CLI, keys are case-insensitive
    /// and `:` may replace `=`.
    ///
    /// # Errors
    /// When the profile is incomplete or a value is malformed.
    pub fn parse_profile(text: &str, profile: &str) -> Result<Option<Self>, String> {
        let mut values = [None, None, None];
        let names = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"\"'#;".contains(&byte);
        for (number, name, value) in profile_lines(text, profile) {
            let Some(index) = names.iter().position(|known| *known == name) else { continue };
            if !value.bytes().all(is_plain) {
                return Err(format!(
                    "line {number}: `{name}` must be ASCII without quotes, spaces or a comment"
                ));
            }
            values[index] = (!value.is_empty()).then(|| value.to_owned());
        }
        match values {
            [Some(access_key_id), Some(secret), token] => Ok(Some(Self {
                access_key_id,
                secret_access_key: Secret::new(secret),
                session_token: token.map(Secret::new),
            })),
            [None, None, _] => Ok(None),
            [None, Some(_), _] => Err(format!("profile `{profile}` lacks `{}`", names[0])),
            [Some(_), None, _] => Err(format!("profile `{profile}` lacks `{}`", names[1])),
        }
    }
}

/// Returns the settings of one section of AWS's credentials file: each line's number, its key in
/// lower case, and its value.
pub fn profile_lines<'a>(
    text: &'a str,
    profile: &str,
) -> impl Iterator<Item = (usize, String, &'a str)> {
    let mut inside = false;
    text.lines().map(str::trim).zip(1..).filter_map(move |(line, number)| {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            inside = name.trim() == profile;
            return None;
        }
        let (name, value) = line.split_once(['=', ':']).filter(|_| inside)?;
        Some((number, name.trim().to_ascii_lowercase(), value.trim()))
    })
}

/// Returns the login of an AWS profile that runs `writ credential-process` without a role.
fn from_login_profile(
    environment: &Environment,
    context: &Context,
    profile: &str,
) -> Result<Option<Credentials>, Error> {
    let home = || Some(Path::new(environment.get("HOME")?).join(".aws/config"));
    let path = environment.get("AWS_CONFIG_FILE").map(PathBuf::from).or_else(home);
    let text = path.and_then(|path| text_file::read(&path).ok()).unwrap_or_default();
    let headings = [format!("[profile {profile}]"), format!("[{profile}]")];
    let lines = text.lines().map(str::trim).skip_while(|line| headings.iter().all(|it| it != line));
    let command = lines.skip(1).take_while(|line| !line.starts_with('[')).find(|line| {
        line.starts_with("credential_process")
            && line.contains("writ credential-process")
            && !line.contains("--role")
    });
    let Some(command) = command else { return Ok(None) };
    let url = command.split_once("--url").map(|(_, url)| url.trim_matches([' ', '=', '"', '\'']));
    logins::credentials_for(environment, context, url)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::ContextCredentials;

    const FILE: &str = "[default]\naws_access_key_id = D\naws_secret_access_key = s\n\n[ p ]\n\
        # aws_access_key_id = no\naws_access_key_id=P\naws_secret_access_key = a=b\naws_session_token=t\n";

    fn context() -> Context {
        let credentials = ContextCredentials {
            access_key_id: "C".to_owned(),
            secret_access_key: Secret::new("s".to_owned()),
        };
        Context {
            ca_pem: String::new(),
            endpoints: Vec::new(),
            nodes: Vec::new(),
            credentials: Some(credentials),
        }
    }

    #[test]
    fn the_order_is_environment_profile_context_default() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("credentials");
        std::fs::write(&file, FILE).unwrap();
        let file = ("AWS_SHARED_CREDENTIALS_FILE", file.to_str().unwrap());
        let keys = [("AWS_ACCESS_KEY_ID", "E"), ("AWS_SECRET_ACCESS_KEY", "s")];
        let find = |variables: &[(&str, &str)], context: &Context| {
            let environment = Environment::of(variables.iter().copied());
            Credentials::find(&environment, context).map(|found| found.access_key_id)
        };
        let profile = ("AWS_PROFILE", "p");
        assert_eq!(find(&[file, profile, keys[0], keys[1]], &context()).unwrap(), "E");
        assert_eq!(find(&[file, profile], &context()).unwrap(), "P");
        assert_eq!(find(&[file], &context()).unwrap(), "C");
        let bare = Context { credentials: None, ..context() };
        assert_eq!(find(&[file], &bare).unwrap(), "D");
        assert!(find(&[], &bare).is_err());
        assert!(find(&[file, ("AWS_PROFILE", "q")], &context()).is_err());
    }

    #[test]
    fn a_secret_may_contain_an_equal_sign() {
        let found = Credentials::parse_profile(FILE, "p").unwrap().unwrap();
        assert_eq!(found.secret_access_key, Secret::new("a=b".to_owned()));
        assert_eq!(found.session_token, Some(Secret::new("t".to_owned())));
    }
}
