//! The user as whom a peer runs.

use std::ffi::OsString;
use std::fmt;

use peer_node::diag::error::Error;
use rustix::process::{getegid, geteuid};

use crate::os::{self, UserCredentials, accounts};

/// The capabilities that root needs to start a process of another user, to kill it, and to manage
/// its files.
const REQUIRED_CAPABILITIES: [&str; 6] = [
    "SETUID",
    "SETGID",
    "KILL",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
];

/// The user as the options name it.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum UserSpec {
    /// A name or a number.
    Named(String),
    FromCommand {
        uid: Option<u32>,
        gid: Option<u32>,
    },
}

/// A user other than that of this process.
#[derive(Clone, Debug)]
pub(crate) struct UserAccount {
    pub(crate) credentials: UserCredentials,
    /// The environment variables that describe the user.
    pub(super) variables: Vec<(&'static str, OsString)>,
}

impl UserSpec {
    /// Looks the user up. Returns `None` for the user of this process.
    pub(super) fn look_up_account(&self) -> Result<Option<UserAccount>, Error> {
        let (own_uid, own_gid) = (geteuid().as_raw(), getegid().as_raw());
        let bare = |uid, gid| UserAccount {
            credentials: UserCredentials {
                uid,
                gid,
                groups: Vec::new(),
            },
            variables: Vec::new(),
        };
        let account = match self {
            Self::FromCommand { uid, gid } => bare(uid.unwrap_or(own_uid), gid.unwrap_or(own_gid)),
            Self::Named(user) => match (accounts::find_user(user), user.parse()) {
                (
                    Some(accounts::UserEntry {
                        credentials,
                        name,
                        home,
                    }),
                    _,
                ) => UserAccount {
                    credentials,
                    variables: vec![("HOME", home), ("USER", name.clone()), ("LOGNAME", name)],
                },
                (None, Ok(uid)) => bare(uid, uid),
                (None, Err(_)) => return Err(self.option_error("this machine has no such user")),
            },
        };
        let UserCredentials { uid, gid, .. } = account.credentials;
        if uid == u32::MAX || gid == u32::MAX {
            return Err(self.option_error("the kernel reserves this number"));
        }
        if uid == own_uid && (gid == own_gid || matches!(self, Self::Named(_))) {
            return Ok(None);
        }
        if own_uid != 0 {
            let problem = format!(
                "only root can change the user or the group, and this process has uid {own_uid}"
            );
            return Err(self
                .option_error(problem)
                .hint("set the user only if the test runs as root"));
        }
        REQUIRED_CAPABILITIES
            .iter()
            .try_for_each(|capability| self.require_capability(capability, "it"))?;
        Ok(Some(account))
    }

    /// Fails if this process lacks a capability that `what` needs.
    pub(super) fn require_capability(&self, capability: &str, what: &str) -> Result<(), Error> {
        if !os::lacks_capability(capability) {
            return Ok(());
        }
        let problem =
            format!("{what} needs the capability `CAP_{capability}`, which this process lacks");
        Err(self
            .option_error(problem)
            .hint(format!("start the container with `--cap-add {capability}`")))
    }

    pub(crate) fn option_error(&self, problem: impl fmt::Display) -> Error {
        Error::option("user", format!("{self:?}"), problem)
    }
}

impl fmt::Debug for UserSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(user) => write!(f, "{user:?}"),
            Self::FromCommand { uid, gid } => {
                f.write_str("Command")?;
                uid.iter().try_for_each(|uid| write!(f, ".uid({uid})"))?;
                gid.iter().try_for_each(|gid| write!(f, ".gid({gid})"))
            }
        }
    }
}
