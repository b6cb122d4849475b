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

impl UserAccount {
    /// Creates an account without supplementary groups and without variables.
    fn from_ids(uid: u32, gid: u32) -> Self {
        Self {
            credentials: UserCredentials {
                uid,
                gid,
                groups: Vec::new(),
            },
            variables: Vec::new(),
        }
    }

    /// Looks up a name or a number. A number without an entry in the system's database is also used
    /// as the group. Returns `None` for an unknown name.
    fn find(user: &str) -> Option<Self> {
        let Some(entry) = accounts::find_user(user) else {
            let uid = user.parse().ok()?;
            return Some(Self::from_ids(uid, uid));
        };

        Some(Self {
            credentials: entry.credentials,
            variables: vec![
                ("HOME", entry.home),
                ("USER", entry.name.clone()),
                ("LOGNAME", entry.name),
            ],
        })
    }
}

impl UserSpec {
    /// Looks the user up. Returns `None` for the user of this process, unless a `Command` asks for
    /// another group. Fails if the user is unknown, an id is reserved, or this process lacks the
    /// privileges to switch to the user.
    pub(super) fn look_up_account(&self) -> Result<Option<UserAccount>, Error> {
        let own_uid = geteuid().as_raw();
        let own_gid = getegid().as_raw();
        let account = match self {
            Self::FromCommand { uid, gid } => {
                UserAccount::from_ids(uid.unwrap_or(own_uid), gid.unwrap_or(own_gid))
            }
            Self::Named(user) => UserAccount::find(user)
                .ok_or_else(|| self.option_error("this machine has no such user"))?,
        };

        let UserCredentials { uid, gid, .. } = account.credentials;
        if uid == u32::MAX || gid == u32::MAX {
            return Err(self.option_error("the kernel reserves this number"));
        }

        // Naming the user of this process changes no group, but the `gid` of a `Command` does.
        let keeps_group = gid == own_gid || matches!(self, Self::Named(_));
        if uid == own_uid && keeps_group {
            return Ok(None);
        }

        self.require_privileges(own_uid)?;
        Ok(Some(account))
    }

    /// Fails unless this process is root, and has the [`REQUIRED_CAPABILITIES`].
    fn require_privileges(&self, own_uid: u32) -> Result<(), Error> {
        if own_uid != 0 {
            let problem = format!(
                "only root can change the user or the group, and this process has uid {own_uid}"
            );
            return Err(self
                .option_error(problem)
                .hint("set the user only if the test runs as root"));
        }

        for capability in REQUIRED_CAPABILITIES {
            self.require_capability(capability, "it")?;
        }
        Ok(())
    }

    /// Fails if this process lacks a capability. The error says that `subject` needs it.
    pub(super) fn require_capability(&self, capability: &str, subject: &str) -> Result<(), Error> {
        if !os::lacks_capability(capability) {
            return Ok(());
        }
        let problem =
            format!("{subject} needs the capability `CAP_{capability}`, which this process lacks");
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
                if let Some(uid) = uid {
                    write!(f, ".uid({uid})")?;
                }
                if let Some(gid) = gid {
                    write!(f, ".gid({gid})")?;
                }
                Ok(())
            }
        }
    }
}
