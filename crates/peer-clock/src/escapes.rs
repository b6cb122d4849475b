//! What cannot follow a clock, and what the user can do about it.

use crate::interface::Escape;

/// Docker refuses `pidfd_getfd` by default, and keeps root from tracing other users.
pub(crate) const PERMIT: &str = "if it changes its user or runs in a container, the test needs \
                                 `CAP_SYS_PTRACE` (in Docker, `--cap-add SYS_PTRACE`)";

pub(crate) const IO_URING: Escape = Escape {
    what: "`io_uring`",
    remedy: "turn it off in the server if its time-outs matter",
    is_wall: false,
};

/// A system call that the kernel runs by the true time.
pub(crate) fn call(what: &'static str, is_wall: bool) -> Escape {
    Escape {
        what,
        remedy: "if the test depends on it, configure a short time and wait for that",
        is_wall,
    }
}

pub(crate) fn closed_wait(is_wall: bool) -> Escape {
    Escape {
        what: "a wait that `peer` cannot access",
        remedy: PERMIT,
        is_wall,
    }
}

pub(crate) fn closed_timer(is_wall: bool) -> Escape {
    Escape {
        what: "a timerfd that `peer` cannot access",
        remedy: PERMIT,
        is_wall,
    }
}
