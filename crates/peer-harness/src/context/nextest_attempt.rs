//! Which of nextest's attempts of a test this process is.

use std::fmt;

use peer_base::util::setting;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct NextestAttempt {
    /// The first attempt has the number 1.
    pub(crate) number: usize,
    total: usize,
}

impl NextestAttempt {
    /// Returns `None` unless nextest is configured to retry.
    pub(crate) fn current() -> Option<Self> {
        let read_number = |name| setting::read_text(name)?.parse().ok();
        let number = read_number("NEXTEST_ATTEMPT")?;
        let total = read_number("NEXTEST_TOTAL_ATTEMPTS")?;
        (total > 1).then_some(Self { number, total })
    }

    pub(crate) fn is_retry(self) -> bool {
        self.number > 1
    }
}

impl fmt::Display for NextestAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "nextest attempt {} of {}", self.number, self.total)
    }
}
