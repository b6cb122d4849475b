//! Decides whether a database of an existing server is free, and says why it is not.

use std::fmt;

use super::local_lock::LockState;
use super::marker::LeaseMarker;

/// What a test sees of a database.
pub(super) struct DatabaseFacts {
    /// Whether another connection has subscribed to the channel of the lease.
    pub(super) has_subscriber: bool,
    pub(super) has_keys: bool,
    pub(super) has_clients: bool,
    pub(super) marker: LeaseMarker,
    pub(super) lock: LockState,
}

/// Why a test cannot have a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UnavailableReason {
    Leased,
    HasClients,
    /// The calling test has it.
    HeldByCaller,
    /// A handle in this process has outlived its test.
    HeldUntilExit,
    /// It has keys, and its test runs on this machine, but has lost the subscription.
    HeldWithBrokenLease,
    /// It is empty, but the server has no memory for a lease.
    OutOfMemory,
    /// It has keys, and its last test has ended without a flush.
    LeftWithKeys,
    /// Its test has lost the subscription, and may or may not be alive.
    Disconnected {
        process: String,
    },
    HasUnknownKeys,
}

impl DatabaseFacts {
    /// Returns `None` if the database is free.
    pub(super) fn unavailable_reason(&self) -> Option<UnavailableReason> {
        if self.has_subscriber {
            return Some(UnavailableReason::Leased);
        }

        let holder = self.marker.possibly_live_holder(self.lock.acquired_id());
        let is_in_use = self.lock == LockState::Busy || (holder.is_some() && self.has_clients);
        // A test without its subscription does not flush, so it can free only an empty database.
        if is_in_use && !self.has_keys {
            return Some(UnavailableReason::Leased);
        }
        if self.lock == LockState::Busy {
            return Some(UnavailableReason::HeldWithBrokenLease);
        }
        if let Some(holder) = holder {
            let process = holder.describe_process();
            return Some(UnavailableReason::Disconnected { process });
        }

        if self.has_keys && self.marker.is_empty() {
            Some(UnavailableReason::HasUnknownKeys)
        } else if self.has_keys {
            Some(UnavailableReason::LeftWithKeys)
        } else if self.has_clients {
            Some(UnavailableReason::HasClients)
        } else {
            None
        }
    }
}

impl UnavailableReason {
    fn may_end_by_itself(&self) -> bool {
        matches!(self, Self::Leased | Self::HasClients)
    }

    /// The lower the rank, the less the user risks by emptying the database. `None` if a test is
    /// known to use it, or if it is empty.
    fn rank_for_emptying(&self) -> Option<u8> {
        match self {
            Self::LeftWithKeys => Some(0),
            Self::Disconnected { .. } => Some(1),
            Self::HasUnknownKeys => Some(2),
            Self::Leased
            | Self::HasClients
            | Self::HeldByCaller
            | Self::HeldUntilExit
            | Self::HeldWithBrokenLease
            | Self::OutOfMemory => None,
        }
    }

    /// Says what is the matter with the databases `numbers`.
    fn describe(&self, numbers: &str) -> String {
        match self {
            Self::Leased => format!("other tests hold these: {numbers}"),
            Self::HasClients => format!(
                "these still have clients: {numbers}; close the connections of each test at its end"
            ),
            Self::HeldByCaller => format!("this test already holds these: {numbers}"),
            Self::HeldUntilExit => {
                format!("the handles to these have outlived their tests: {numbers}")
            }
            Self::HeldWithBrokenLease => {
                format!("running tests use these, but have lost their leases: {numbers}")
            }
            Self::OutOfMemory => format!("these are empty, but the memory is full: {numbers}"),
            Self::LeftWithKeys => {
                format!("these have keys, perhaps of a killed or disconnected test: {numbers}")
            }
            Self::Disconnected { process } => format!(
                "{process} has leased these, and was killed or has lost its connection: {numbers}"
            ),
            Self::HasUnknownKeys => format!("these have keys of unknown origin: {numbers}"),
        }
    }
}

/// The databases that a search could not take. `Display` has one indented line for each reason.
#[derive(Clone, Default)]
pub(super) struct UnavailableDatabases(Vec<(u16, UnavailableReason)>);

impl UnavailableDatabases {
    pub(super) fn add(&mut self, number: u16, reason: UnavailableReason) {
        self.0.push((number, reason));
    }

    pub(super) fn may_become_free(&self) -> bool {
        self.0.iter().any(|(_, reason)| reason.may_end_by_itself())
    }

    /// Returns the setting of the server that a hint should offer to raise.
    pub(super) fn limiting_setting(&self) -> &'static str {
        let mut reasons = self.0.iter().map(|(_, reason)| reason);
        if reasons.any(|reason| *reason == UnavailableReason::OutOfMemory) {
            "maxmemory"
        } else {
            "databases"
        }
    }

    /// Returns the database that a hint should offer to empty.
    pub(super) fn best_to_empty(&self) -> Option<u16> {
        let ranked = self.0.iter().filter_map(|(number, reason)| {
            let rank = reason.rank_for_emptying()?;
            Some((*number, rank))
        });
        let (number, _) = ranked.min_by_key(|(_, rank)| *rank)?;
        Some(number)
    }
}

impl fmt::Display for UnavailableDatabases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups: Vec<(&UnavailableReason, String)> = Vec::new();
        for (number, reason) in &self.0 {
            match groups.iter_mut().find(|(other, _)| *other == reason) {
                Some((_, numbers)) => *numbers += &format!(", {number}"),
                None => groups.push((reason, number.to_string())),
            }
        }

        for (reason, numbers) in groups {
            write!(f, "\n  {}", reason.describe(&numbers))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::UnavailableReason::*;
    use super::*;
    use crate::servers::redis::local_lock::LockId;

    const OWN_LOCK: LockState = LockState::Acquired(LockId(1));
    const LOCAL_HOLDER: &str = "7@here/5eed/0000000000000001";
    const REMOTE_HOLDER: &str = "7@there/5eed/0000000000000002";

    fn empty_database(marker: &str, lock: LockState) -> DatabaseFacts {
        DatabaseFacts {
            has_subscriber: false,
            has_keys: false,
            has_clients: false,
            marker: LeaseMarker::parse(marker),
            lock,
        }
    }

    fn disconnected(process: &str) -> Option<UnavailableReason> {
        let process = process.to_owned();
        Some(Disconnected { process })
    }

    #[test]
    fn an_empty_database_is_free_only_if_all_its_tests_have_ended() {
        let reason = |marker: &str, lock| empty_database(marker, lock).unavailable_reason();
        for marker in ["", "ended", "1700000000", LOCAL_HOLDER] {
            assert_eq!(reason(marker, OWN_LOCK), None, "{marker}");
            assert_eq!(reason(marker, LockState::Busy), Some(Leased), "{marker}");
        }

        let both = format!("ended {LOCAL_HOLDER} {REMOTE_HOLDER}");
        assert_eq!(reason(&both, OWN_LOCK), disconnected("process 7 on there"));
        assert_eq!(
            reason(LOCAL_HOLDER, LockState::Unavailable),
            disconnected("process 7 on here")
        );
        assert_eq!(reason("mine", OWN_LOCK), disconnected("an unknown process"));
    }

    #[test]
    fn only_a_subscriber_can_free_a_database_with_keys() {
        for marker in ["", "ended", "1700000000", LOCAL_HOLDER, REMOTE_HOLDER] {
            for lock in [OWN_LOCK, LockState::Busy, LockState::Unavailable] {
                let mut facts = empty_database(marker, lock);
                facts.has_keys = true;
                facts.has_clients = true;
                let reason = facts.unavailable_reason().unwrap();
                assert!(!reason.may_end_by_itself());
                assert_eq!(
                    reason.rank_for_emptying().is_none(),
                    lock == LockState::Busy
                );

                facts.has_subscriber = true;
                assert_eq!(facts.unavailable_reason(), Some(Leased));
            }
        }
    }

    #[test]
    fn the_hint_prefers_what_a_test_has_left() {
        let mut databases = UnavailableDatabases::default();
        databases.add(4, HeldByCaller);
        assert_eq!(databases.best_to_empty(), None);
        databases.add(3, HasUnknownKeys);
        databases.add(2, LeftWithKeys);
        assert_eq!(databases.best_to_empty(), Some(2));
    }
}
