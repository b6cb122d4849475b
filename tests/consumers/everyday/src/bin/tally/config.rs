//! The arguments and the variables of the server.

use std::time::Duration;
use std::{env, io};

use anyhow::{Context, ensure};

const MAX_OPEN_FILES: libc::rlim_t = 128;

pub struct Config {
    pub id: usize,
    pub ports: Vec<u16>,
    /// How long the leader holds back each frame of changes: `TALLY_LINGER_MS`.
    pub linger: Duration,
}

impl Config {
    pub fn read() -> anyhow::Result<Self> {
        let mut arguments = env::args().skip(1);
        let id = arguments
            .next()
            .context("usage: tally ID PORT..")?
            .parse()?;
        let ports: Vec<u16> = arguments
            .map(|port| port.parse())
            .collect::<Result<_, _>>()?;
        ensure!(id < ports.len(), "member {id} has no port");
        let linger =
            Duration::from_millis(env::var("TALLY_LINGER_MS").map_or(Ok(0), |text| text.parse())?);
        Ok(Self { id, ports, linger })
    }

    pub fn is_leader(&self) -> bool {
        self.id == 0
    }

    /// Sets a low limit, so that a leak reaches it within a test.
    pub fn limit_open_files(&self) -> io::Result<()> {
        let limit = libc::rlimit {
            rlim_cur: MAX_OPEN_FILES,
            rlim_max: MAX_OPEN_FILES,
        };
        // SAFETY: the pointer is valid for the duration of the call.
        match unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// Whether this bug is switched on.
pub fn bug(name: &str) -> bool {
    env::var("TALLY_BUG").is_ok_and(|it| it == name)
}
