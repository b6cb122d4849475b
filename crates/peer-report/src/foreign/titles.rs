//! Reads the title that a server's process gives itself.
//!
//! A backend of PostgreSQL has the title `postgres: USER DATABASE HOST(PORT) STATE`. It has
//! `[local]` in place of the host of a Unix socket.

/// Returns the state of a database session: the part of its title that follows the address of the
/// client. Returns `None` for the title of any other process.
pub fn session_state(title: &str) -> Option<&str> {
    let title = title.strip_prefix("postgres: ")?;

    if let Some((before, state)) = title.split_once(") ")
        && let Some((_, port)) = before.rsplit_once('(')
        && port.parse::<u16>().is_ok()
    {
        return Some(state);
    }

    let (_, state) = title.split_once(" [local] ")?;
    Some(state)
}

/// What a database session is doing. The most notable kind comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SessionActivity {
    WaitsForLock,
    /// The session is idle in an open transaction.
    KeepsTransaction,
    /// The session does anything else, such as running a statement.
    Working,
    Idle,
}

impl SessionActivity {
    /// Classifies the [`session_state`] of a session.
    pub fn from_state(state: &str) -> Self {
        if state == "idle" {
            Self::Idle
        } else if state.ends_with(" waiting") || state.contains(" waiting for ") {
            Self::WaitsForLock
        } else if state.starts_with("idle in transaction") {
            Self::KeepsTransaction
        } else {
            Self::Working
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_follows_the_client() {
        assert_eq!(
            session_state("postgres: main: me shop ::1(5000) UPDATE waiting"),
            Some("UPDATE waiting")
        );
        assert_eq!(
            session_state("postgres: me shop [local] idle in transaction (aborted)"),
            Some("idle in transaction (aborted)")
        );
        assert_eq!(
            ["postgres: checkpointer", "python3 -c f(1) waiting"].map(session_state),
            [None; 2]
        );
    }
}
