//! Reads the title that a server's process gives itself.
//!
//! A backend of PostgreSQL has the title `postgres: USER DATABASE HOST(PORT) STATE`. It has
//! `[local]` in place of the host of a Unix socket.

/// Returns the part of a title that follows the address of the client.
pub fn state(title: &str) -> Option<&str> {
    let follows_port = |before: &str| {
        before
            .rsplit_once('(')
            .is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let title = title.strip_prefix("postgres: ")?;
    Some(
        title
            .split_once(") ")
            .filter(|(before, _)| follows_port(before))
            .or(title.split_once(" [local] "))?
            .1,
    )
}

/// What a state says of a session. The most notable kind comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    WaitsForLock,
    KeepsTransaction,
    Other,
    Idle,
}

impl Work {
    pub fn of(state: &str) -> Self {
        match state {
            "idle" => Self::Idle,
            _ if state.ends_with(" waiting") || state.contains(" waiting for ") => {
                Self::WaitsForLock
            }
            _ if state.starts_with("idle in transaction") => Self::KeepsTransaction,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_follows_the_client() {
        assert_eq!(
            state("postgres: main: me shop ::1(5000) UPDATE waiting"),
            Some("UPDATE waiting")
        );
        assert_eq!(
            state("postgres: me shop [local] idle in transaction (aborted)"),
            Some("idle in transaction (aborted)")
        );
        assert_eq!(
            ["postgres: checkpointer", "python3 -c f(1) waiting"].map(state),
            [None; 2]
        );
    }
}
