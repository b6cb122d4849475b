//! The warnings about calls that did not run, and about objects that did not end as values do.

use std::fmt;
use std::panic::Location;

use peer_base::util::timeouts::{DESTRUCTOR_TIMEOUT, format_duration};

/// A call has tested nothing, because of how the test is written. Each `call` has the name of a
/// function and the source location of its call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallWarning {
    /// The origin or the node has refused the call. `check` is set if the test can expect that.
    Refused {
        call: String,
        problem: String,
        remedy: Option<String>,
        check: Option<&'static str>,
    },
    /// The call was made before the `operation` that ended its node, but not polled before it.
    PolledTooLate {
        call: String,
        operation: &'static str,
    },
    /// The caller gave up while the call `earlier` was using the object.
    BehindCall { call: String, earlier: String },
    /// The caller gave up while the call waited for the destructor of a dropped object.
    BehindDestructor { call: String },
    /// The call got no result, after the call `earlier` had got one that nobody received.
    AfterLateResult { call: String, earlier: String },
    /// The `method` at this location was given no node or object.
    AsksNobody {
        method: &'static str,
        location: &'static Location<'static>,
    },
    /// The function of the `agree` at this location has only one possible answer.
    AsksNothing {
        location: &'static Location<'static>,
    },
}

const TIME_OUT_IN_NODE: &str = "a function runs on after the test has stopped waiting, so put the \
                                time limit inside it, as with `tokio::time::timeout`";

impl fmt::Display for CallWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused {
                call,
                problem,
                remedy,
                check,
            } => {
                write!(f, "the call to {call} never ran: {problem}")?;
                if let Some(remedy) = remedy {
                    write!(f, "; {remedy}")?;
                }
                if let Some(check) = check {
                    write!(f, "; if the test expects that, ask the error `{check}`")?;
                }
                Ok(())
            }
            Self::PolledTooLate { call, operation } => write!(
                f,
                "the call to {call} was made before `{operation}`, but not sent before it, because \
                 a call is sent when it is first awaited; to interrupt the function, write \
                 `.begin().await?` after the call"
            ),
            Self::BehindCall { call, earlier } => write!(
                f,
                "the call to {call} had not begun when the test stopped waiting, because the call \
                 to {earlier} still used the object; {TIME_OUT_IN_NODE}"
            ),
            Self::BehindDestructor { call } => write!(
                f,
                "the call to {call} had not begun when the test stopped waiting, because it waited \
                 for the destructor of a dropped object; limit the call with its own `.timeout(..)`, \
                 which does not count that time"
            ),
            Self::AfterLateResult { call, earlier } => write!(
                f,
                "the call to {call} got no result, but the earlier call to {earlier} may have \
                 taken what it waited for: that call succeeded after the test had given it up; \
                 {TIME_OUT_IN_NODE}"
            ),
            Self::AsksNobody { method, location } => write!(
                f,
                "`{method}` at {location} called nobody, because its selection is empty; check the \
                 range or the filter that selects the nodes"
            ),
            Self::AsksNothing { location } => write!(
                f,
                "the function of `agree` at {location} returns nothing, on which all nodes agree \
                 at once; return what they must agree on, for example by removing the `;` after \
                 its last expression"
            ),
        }
    }
}

/// An object has ended earlier or later than the test's code suggests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectWarning {
    pub(crate) type_name: &'static str,
    /// The source location of the call that has made the object.
    pub(crate) held_at: &'static Location<'static>,
    pub(crate) problem: ObjectProblem,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ObjectProblem {
    /// The test has dropped the handle as soon as `hold_all` had returned it.
    Discarded,
    /// The destructor has not returned in time. `place` says where it is, if that is known.
    DestructorHangs { node: String, place: Option<String> },
    /// The destructor has not begun in time, because this call uses the object.
    StillInUse { node: String, call: String },
}

impl fmt::Display for ObjectWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let object = format!("the `{}` that was made at {}", self.type_name, self.held_at);
        let limit = format_duration(DESTRUCTOR_TIMEOUT);

        match &self.problem {
            ObjectProblem::Discarded => write!(
                f,
                "{object} was dropped at once, and without any call; keep the handles for as long \
                 as the test needs the objects, as in `let _objects = ..`, or await `release()` to \
                 end them on purpose"
            ),
            ObjectProblem::DestructorHangs { node, place } => {
                write!(
                    f,
                    "in `{node}`, the destructor of {object} did not return within {limit}"
                )?;
                if let Some(place) = place {
                    write!(f, "; it hangs {place}")?;
                }
                f.write_str("; if it needs more time, await `release().timeout(..)`")
            }
            ObjectProblem::StillInUse { node, call } => write!(
                f,
                "in `{node}`, {object} outlived its last handle by {limit}, because the call to \
                 {call} still used it; {TIME_OUT_IN_NODE}"
            ),
        }
    }
}
