//! The error type of all operations. Its text is meant for people. Code should inspect an error
//! through its methods.
//!
//! An error can have *watchers* ([`ErrorWatcher`]), through which the origin finds the errors that
//! a test has never looked at. The methods for users tell the watchers. The library's own code uses
//! the `unwatched_*` methods, so that its reads do not count.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::text::{sanitize, secrets};
use peer_base::util::timeouts;
use serde::{Deserialize, Serialize};

use crate::diag::panic::RemotePanic;

#[cfg_attr(not(erlang), path = "error/exception/none.rs")]
mod exception;
mod kind;

pub use exception::{Class, Exception};
pub use kind::ErrorKind;

/// The error of every operation of this crate.
///
/// The error text names the operation and the node. It says what happened and, if known, what to do
/// about it. The text ends with the node's last output, with colours removed and other control
/// characters escaped. [`kind`](Self::kind) tells the errors apart. The frequent questions also
/// have a method, such as [`is_timeout`](Self::is_timeout), [`is_panic`](Self::is_panic) and
/// [`is_noconnection`](Self::is_noconnection).
///
/// The text has `***` in place of passwords and the other secrets that `peer::secrets` describes.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!().await?;
/// let error = peer
///     .apply::<u64, _>("nobody", "home", ())
///     .await
///     .unwrap_err();
/// assert!(error.is_undef());
/// assert!(error.to_string().contains("nobody::home"));
/// # peer.stop().await?; Ok(()) }
/// ```
#[derive(Clone)]
pub struct Error(Box<ErrorDetails>);

#[derive(Clone)]
struct ErrorDetails {
    kind: DetailedKind,
    operation: FailedOperation,
    node: Option<String>,
    /// What has happened, followed by any notes. A panic and an exception describe themselves, so
    /// for them this has only the notes.
    description: String,
    /// The advice to set a longer time limit. It is displayed before `hint`.
    timeout_hint: Option<&'static str>,
    hint: Option<String>,
    output: Option<String>,
    /// What the failed operation was a part of. It precedes the operation on the first line.
    context: Option<String>,
    /// Whether this is the error of a call that has not left the origin.
    is_unsent: bool,
    watchers: Vec<Arc<dyn ErrorWatcher>>,
}

/// Learns whether any code has looked at an error. It is dropped with the last clone of that error.
pub trait ErrorWatcher: Send + Sync + RefUnwindSafe {
    /// The error was formatted, or one of its public methods was called.
    fn on_read(&self) {}

    /// The error was asked whether it is a panic.
    fn on_panic_read(&self) {}

    /// The error was asked for its kind, or whether it is a refusal of a certain kind.
    fn on_refusal_read(&self) {}
}

/// The operation that failed.
#[derive(Clone)]
pub enum FailedOperation {
    /// The start of a peer.
    Start,
    /// Any other operation, such as "call to `suite::sum`".
    Named(String),
}

impl<T: Into<String>> From<T> for FailedOperation {
    fn from(name: T) -> Self {
        Self::Named(name.into())
    }
}

/// The [`ErrorKind`], with the details that the methods of the error return.
#[derive(Clone, Debug, PartialEq)]
pub enum DetailedKind {
    Timeout,
    Panic(RemotePanic),
    /// The function returned an error.
    Returned,
    /// An Erlang function raised an exception.
    Raised(Box<Exception>),
    Undef,
    BadArg,
    BadOption,
    NameInUse,
    /// The requested release of OTP is not installed.
    NotAvailable,
    /// The node is not connected, because it is booting, stopping or down. If it is down, the field
    /// says why.
    NoConnection(Option<Reason>),
    /// The origin's task that controls the peer (OTP's control process) has ended, so the peer
    /// cannot be stopped or called.
    NoProcess(Option<Reason>),
    Released,
    BootFailed {
        /// Why the process went down, if it was spawned at all.
        reason: Option<Reason>,
        /// Whether the cause is a resource shortage or a time-out, so that a retry may succeed.
        is_infrastructure: bool,
    },
    /// A tool that was run to its end did not exit with status 0.
    ToolFailed(Reason),
    /// A message or a reply exceeds the limit of the connection.
    TooLarge,
    /// A value that could not be encoded or decoded.
    Codec,
    NoScope,
    Barrier(BarrierBreakCause),
    Io,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BarrierBreakCause {
    /// The participants disagree on who takes part in the barrier, or the caller is not a
    /// participant.
    Refused,
    Down(Reason),
    TimedOut,
    Ended,
}

impl Error {
    /// Creates the error of an `operation`, such as "call to `suite::sum`". `description` says
    /// what happened.
    #[doc(hidden)]
    pub fn new(
        kind: DetailedKind,
        operation: impl Into<FailedOperation>,
        description: impl Into<String>,
    ) -> Self {
        Self(Box::new(ErrorDetails {
            kind,
            operation: operation.into(),
            node: None,
            description: description.into(),
            timeout_hint: None,
            hint: None,
            output: None,
            context: None,
            is_unsent: false,
            watchers: Vec::new(),
        }))
    }

    /// Creates the error of an invalid start option. `problem` says what is wrong with `value`.
    #[doc(hidden)]
    pub fn option(option: &str, value: impl fmt::Display, problem: impl fmt::Display) -> Self {
        Self::bad_option(format!("invalid option `{option}: {value}`: {problem}"))
    }

    /// Creates the error of start options that cannot work. `description` says why.
    #[doc(hidden)]
    pub fn bad_option(description: String) -> Self {
        Self::new(DetailedKind::BadOption, FailedOperation::Start, description)
    }

    /// Creates the error of an operation that got no `waited_for`, such as "reply", in time.
    #[doc(hidden)]
    pub fn timeout(operation: impl Into<String>, limit: Duration, waited_for: &str) -> Self {
        let description = format!(
            "no {waited_for} within {}",
            timeouts::format_duration(limit)
        );
        Self::new(DetailedKind::Timeout, operation, description)
    }

    /// Adds a hint that advises the user to set a longer time limit.
    #[doc(hidden)]
    pub fn timeout_hint(mut self, hint: &'static str) -> Self {
        self.0.timeout_hint = Some(hint);
        self
    }

    /// Removes the advice to set a longer time limit. A failure report does this if it knows why
    /// the node does not answer.
    #[doc(hidden)]
    pub fn without_timeout_hint(mut self) -> Self {
        self.0.timeout_hint = None;
        self
    }

    /// Sets the node that the error is about.
    #[doc(hidden)]
    pub fn on(mut self, node: impl Into<String>) -> Self {
        self.0.node = Some(node.into());
        self
    }

    #[doc(hidden)]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Sets the node's last output. The error shows it unless it is empty.
    #[doc(hidden)]
    pub fn output(mut self, tail: String) -> Self {
        self.0.output = if tail.is_empty() { None } else { Some(tail) };
        self
    }

    /// Whether a boot failed because of the machine (the infrastructure), that is, from a resource
    /// shortage or a time-out. In that case, a retry may succeed.
    #[doc(hidden)]
    pub fn is_infrastructure(&self) -> bool {
        matches!(
            &self.watched_details().kind,
            DetailedKind::BootFailed {
                is_infrastructure: true,
                ..
            }
        )
    }

    /// Removes the node's last output from the error. A failure report does this if it shows that
    /// output elsewhere.
    #[doc(hidden)]
    pub fn without_output(mut self) -> Self {
        self.0.output = None;
        self
    }

    /// Begins the message with `context`, which says what the failed operation was a part of.
    #[doc(hidden)]
    pub fn context(mut self, context: String) -> Self {
        self.0.context = Some(context);
        self
    }

    #[doc(hidden)]
    pub fn add_watcher(&mut self, watcher: Arc<dyn ErrorWatcher>) {
        self.0.watchers.push(watcher);
    }

    /// Lets the watchers of `other` also watch this error, which stands for both.
    #[doc(hidden)]
    pub fn merge(&mut self, other: &Self) {
        self.0.watchers.extend(other.0.watchers.iter().cloned());
        self.0.is_unsent &= other.0.is_unsent;
    }

    /// Sets the answer of [`is_unsent`](Self::is_unsent).
    #[doc(hidden)]
    pub fn set_unsent(&mut self, is_unsent: bool) {
        self.0.is_unsent = is_unsent;
    }

    /// Returns the hint, without telling the watchers.
    #[doc(hidden)]
    pub fn unwatched_hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }

    /// Returns the kind, without telling the watchers.
    #[doc(hidden)]
    pub fn unwatched_kind(&self) -> &DetailedKind {
        &self.0.kind
    }

    /// Says what has happened, without the operation, the node, the hints and the backtrace. It
    /// tells no watcher.
    #[doc(hidden)]
    pub fn unwatched_text(&self) -> String {
        match &self.0.kind {
            DetailedKind::Panic(panic) => panic.without_backtrace() + &self.0.description,
            DetailedKind::Raised(exception) => exception.to_string() + &self.0.description,
            _ => self.0.description.clone(),
        }
    }

    /// Like [`unwatched_text`](Self::unwatched_text), but begins with the operation.
    #[doc(hidden)]
    pub fn unwatched_summary(&self) -> String {
        match &self.0.operation {
            FailedOperation::Named(operation) => format!("{operation}: {}", self.unwatched_text()),
            FailedOperation::Start => self.unwatched_text(),
        }
    }

    /// Returns the details, and tells the watchers that the error has been read.
    fn watched_details(&self) -> &ErrorDetails {
        for watcher in &self.0.watchers {
            watcher.on_read();
        }
        &self.0
    }

    /// Returns the kind, and tells the watchers that the caller can now recognize a refusal.
    fn watched_refusal(&self) -> &DetailedKind {
        for watcher in &self.0.watchers {
            watcher.on_refusal_read();
        }
        &self.watched_details().kind
    }

    /// Adds a line below the description of the error.
    #[doc(hidden)]
    pub fn note(mut self, note: &str) -> Self {
        self.0.description.push('\n');
        self.0.description.push_str(note);
        self
    }
}

impl Error {
    /// Returns the kind of this error.
    ///
    /// ```
    /// use peer::ErrorKind;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::ct_peer!().await?;
    /// let error = node.call(|n: u32| 1 / n, (0,)).await.unwrap_err();
    /// assert_eq!(error.kind(), ErrorKind::Panic);
    /// # node.stop().await?; Ok(()) }
    /// ```
    pub fn kind(&self) -> ErrorKind {
        // The kind tells the caller of a panic, as `is_panic` does.
        for watcher in &self.0.watchers {
            watcher.on_panic_read();
        }

        match self.watched_refusal() {
            DetailedKind::Timeout => ErrorKind::Timeout,
            DetailedKind::Panic(_) => ErrorKind::Panic,
            DetailedKind::Returned => ErrorKind::Returned,
            DetailedKind::Raised(_) => ErrorKind::Exception,
            DetailedKind::Undef => ErrorKind::Undef,
            DetailedKind::BadArg => ErrorKind::BadArg,
            DetailedKind::BadOption => ErrorKind::BadOption,
            DetailedKind::NameInUse => ErrorKind::NameInUse,
            DetailedKind::NotAvailable => ErrorKind::NotAvailable,
            DetailedKind::NoConnection(_) => ErrorKind::NoConnection,
            DetailedKind::NoProcess(_) => ErrorKind::NoProc,
            DetailedKind::Released => ErrorKind::Released,
            DetailedKind::BootFailed { .. } => ErrorKind::BootFailed,
            DetailedKind::ToolFailed(_) => ErrorKind::ToolFailed,
            DetailedKind::TooLarge => ErrorKind::TooLarge,
            DetailedKind::Codec => ErrorKind::Codec,
            DetailedKind::NoScope => ErrorKind::NoScope,
            DetailedKind::Barrier(_) => ErrorKind::Barrier,
            DetailedKind::Io => ErrorKind::Other,
        }
    }

    /// Whether the operation took too long: a call, a boot, a wait for a message or at a barrier.
    /// OTP's `timeout`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # use std::time::Duration;
    /// #[remote]
    /// async fn never() {
    ///     std::future::pending().await
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// let error = peer
    ///     .call(never, ())
    ///     .timeout(Duration::from_millis(10))
    ///     .await
    ///     .unwrap_err();
    /// assert!(error.is_timeout());
    /// # peer.stop().await?; Ok(()) }
    /// ```
    #[doc(alias = "timeout")]
    pub fn is_timeout(&self) -> bool {
        match &self.watched_details().kind {
            DetailedKind::Timeout | DetailedKind::Barrier(BarrierBreakCause::TimedOut) => true,
            DetailedKind::BootFailed { reason, .. } => *reason == Some(Reason::BootTimeout),
            _ => false,
        }
    }

    /// Whether the remote function panicked; [`panic`](Self::panic) has the details. In OTP,
    /// `call/4,5` raises the exception.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn elect() {
    ///     panic!("no quorum")
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// let error = peer.call(elect, ()).await.unwrap_err();
    /// assert!(error.is_panic() && error.to_string().contains("no quorum"));
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn is_panic(&self) -> bool {
        self.panic().is_some()
    }

    /// Returns the panic of the remote function, or `None` for any other error.
    pub fn panic(&self) -> Option<&RemotePanic> {
        for watcher in &self.0.watchers {
            watcher.on_panic_read();
        }
        match &self.watched_details().kind {
            DetailedKind::Panic(panic) => Some(panic),
            _ => None,
        }
    }

    /// Whether the remote function returned the `Err` of a [`peer::Result`](crate::Result), of an
    /// `anyhow::Result`, or a boxed error. The text of this error then shows the returned error and
    /// its causes. For a `peer::Result`, it also has the source location of the `?`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn port(text: String) -> peer::Result<u16> {
    ///     Ok(text.parse()?)
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// assert_eq!(peer.call(port, ("80".to_owned(),)).await?, 80);
    /// let error = peer.call(port, ("http".to_owned(),)).await.unwrap_err();
    /// assert!(error.is_returned() && error.to_string().contains("invalid digit"));
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn is_returned(&self) -> bool {
        self.watched_details().kind == DetailedKind::Returned
    }

    /// Returns the exception that a function on an Erlang node raised, or `None` for any other
    /// error.
    ///
    /// Needs the feature `erlang`.
    #[cfg(erlang)]
    #[cfg_attr(docsrs, doc(cfg(feature = "erlang")))]
    pub fn exception(&self) -> Option<&Exception> {
        match &self.watched_details().kind {
            DetailedKind::Raised(exception) => Some(exception),
            _ => None,
        }
    }

    /// Whether an Erlang function raised an exception of the class `error` with the atom `reason`.
    fn is_erlang_error(&self, reason: &str) -> bool {
        match &self.watched_details().kind {
            DetailedKind::Raised(exception) => exception.is_error(reason),
            _ => false,
        }
    }

    /// Whether the node does not have the function. OTP's `undef`.
    #[doc(alias = "undef")]
    pub fn is_undef(&self) -> bool {
        *self.watched_refusal() == DetailedKind::Undef || self.is_erlang_error("undef")
    }

    /// Whether the arguments did not match the function's parameters. OTP's `badarg`.
    #[doc(alias = "badarg")]
    pub fn is_badarg(&self) -> bool {
        *self.watched_refusal() == DetailedKind::BadArg || self.is_erlang_error("badarg")
    }

    /// Whether a start option was invalid; the text names the option and the value. Also true if an
    /// operation needs an option that the peer was started without.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::BadOption`].
    pub fn is_bad_option(&self) -> bool {
        self.watched_details().kind == DetailedKind::BadOption
    }

    /// Whether the requested name is already in use by another node.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::NameInUse`].
    pub fn is_name_in_use(&self) -> bool {
        self.watched_details().kind == DetailedKind::NameInUse
    }

    /// Whether the OTP release that `StartOptions::release` requests is not installed. Common
    /// Test's `not_available`.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::NotAvailable`].
    #[doc(alias = "not_available")]
    pub fn is_not_available(&self) -> bool {
        matches!(self.watched_details().kind, DetailedKind::NotAvailable)
    }

    /// Whether the node was not connected, because it was booting, stopping or down. OTP's
    /// `noconnection`. Also true if a wait at a mailbox or a barrier failed because the scope
    /// ended.
    #[doc(alias = "noconnection")]
    pub fn is_noconnection(&self) -> bool {
        matches!(
            self.watched_refusal(),
            DetailedKind::NoConnection(_)
                | DetailedKind::NoProcess(_)
                | DetailedKind::Barrier(BarrierBreakCause::Ended)
        )
    }

    /// Whether the peer had already been stopped, or had ended.
    /// [`is_noconnection`](Self::is_noconnection) is then true, too. OTP's `noproc`.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::NoProc`].
    #[doc(alias = "noproc")]
    pub fn is_noproc(&self) -> bool {
        matches!(self.watched_refusal(), DetailedKind::NoProcess(_))
    }

    /// Whether this is the error of a call that was never sent, so that its function has certainly
    /// not run. If a node goes down after a call was sent, the function may or may not have begun.
    ///
    /// For the error of several calls, as in `call_all`, it is true only if none of them was sent.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::ct_peer!().await?;
    /// node.kill().await?;
    /// let error = node.call(|| 1, ()).await.unwrap_err();
    /// assert!(error.is_noconnection() && error.is_unsent());
    /// # Ok(()) }
    /// ```
    pub fn is_unsent(&self) -> bool {
        self.watched_details().is_unsent
    }

    /// Whether the peer could not boot. OTP's `boot_failed`. If the peer's process was spawned,
    /// [`down_reason`](Self::down_reason) returns the reason.
    ///
    /// ```
    /// # use peer::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// let error = ct_peer!({ exec: ("sh", ["-c", "exit 3"]) })
    ///     .await
    ///     .unwrap_err();
    /// assert!(error.is_boot_failed());
    /// assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
    /// # }
    /// ```
    #[doc(alias = "boot_failed")]
    pub fn is_boot_failed(&self) -> bool {
        matches!(self.watched_details().kind, DetailedKind::BootFailed { .. })
    }

    /// Whether a message exceeded the limit of the connection, `StartOptions::frame_limit`.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::TooLarge`].
    pub fn is_too_large(&self) -> bool {
        *self.watched_refusal() == DetailedKind::TooLarge
    }

    /// Whether a value could not be encoded or decoded: an argument, a result or a message.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::Codec`].
    pub fn is_codec(&self) -> bool {
        *self.watched_refusal() == DetailedKind::Codec
    }

    /// Whether the thread had no scope, or its scope had ended.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::NoScope`].
    pub fn is_noscope(&self) -> bool {
        self.watched_details().kind == DetailedKind::NoScope
    }

    /// Whether a barrier failed: a participant went down ([`down_reason`](Self::down_reason)), the
    /// wait timed out ([`is_timeout`](Self::is_timeout)), the scope ended, or the participants
    /// disagreed.
    ///
    /// **Superseded by [`kind`](Self::kind).** It is true exactly for [`ErrorKind::Barrier`].
    pub fn is_barrier(&self) -> bool {
        matches!(self.watched_details().kind, DetailedKind::Barrier(_))
    }

    /// If the operation failed because the node is down, returns why the node went down. For
    /// `peer::run`, that is how the tool ended.
    ///
    /// See [`is_boot_failed`](Self::is_boot_failed) for an example.
    pub fn down_reason(&self) -> Option<&Reason> {
        match &self.watched_details().kind {
            DetailedKind::NoConnection(reason)
            | DetailedKind::NoProcess(reason)
            | DetailedKind::BootFailed { reason, .. } => reason.as_ref(),
            DetailedKind::Barrier(BarrierBreakCause::Down(reason))
            | DetailedKind::ToolFailed(reason) => Some(reason),
            _ => None,
        }
    }

    /// Returns the full name, `name@host`, of the node that this error is about, if there is such a
    /// node.
    pub fn node(&self) -> Option<&str> {
        self.watched_details().node.as_deref()
    }
}

impl ErrorDetails {
    /// Writes what has failed: the context, the operation and the node.
    fn write_operation(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(context) = &self.context {
            write!(f, "{}: ", sanitize::text(context))?;
        }

        match (&self.operation, &self.node) {
            (FailedOperation::Start, Some(node)) => write!(f, "starting peer `{node}`"),
            (FailedOperation::Start, None) => f.write_str("starting a peer"),
            (FailedOperation::Named(name), Some(node)) => {
                write!(f, "{} on node `{node}`", sanitize::text(name))
            }
            (FailedOperation::Named(name), None) => f.write_str(&sanitize::text(name)),
        }
    }

    fn write_hints(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hints: Vec<&str> = [self.timeout_hint, self.hint.as_deref()]
            .into_iter()
            .flatten()
            .collect();
        if hints.is_empty() {
            return Ok(());
        }
        write!(f, "\n  help: {}", secrets::mask(&hints.join("\n")))
    }

    fn write_output(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(output) = &self.output else {
            return Ok(());
        };

        f.write_str("\n  last output of the node:")?;
        let sanitized = sanitize::text(output);
        // GitHub Actions must not take a line of the node's output for a command.
        for line in sanitize::escape_workflow_commands(&sanitized).lines() {
            write!(f, "\n    | {line}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let details = self.watched_details();
        // Unlike `unwatched_text`, this shows a panic with its backtrace, and may have to fetch it
        // from the node.
        let description = match &details.kind {
            DetailedKind::Panic(panic) => &format!("{panic}{}", details.description),
            DetailedKind::Raised(exception) => &format!("{exception}{}", details.description),
            _ => &details.description,
        };

        details.write_operation(f)?;
        let sanitized = sanitize::text(description);
        let indented = sanitize::escape_workflow_commands(&sanitized).replace('\n', "\n  ");
        write!(f, " failed: {indented}")?;

        details.write_hints(f)?;
        details.write_output(f)
    }
}

// Prints the same text as `Display`, because `unwrap` and the test harness print errors with
// `Debug`.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_start_names_its_node_as_the_peer() {
        let text = |operation: FailedOperation| {
            Error::new(DetailedKind::Io, operation, "no")
                .on("kv@host")
                .to_string()
        };
        assert_eq!(
            text(FailedOperation::Start),
            "starting peer `kv@host` failed: no"
        );
        assert_eq!(
            text("waiting for a peer".into()),
            "waiting for a peer on node `kv@host` failed: no"
        );
        assert_eq!(
            Error::bad_option("no".to_owned()).to_string(),
            "starting a peer failed: no"
        );
    }

    #[cfg(erlang)]
    #[test]
    fn an_exception_keeps_its_notes() {
        use crate::term::Term;

        let exception = Exception {
            class: Class::Exit,
            reason: Term::List(Vec::new()),
            stack: Term::List(Vec::new()),
            text: Some("exception exit: []".to_owned()),
        };
        let kind = DetailedKind::Raised(Box::new(exception));
        let error = Error::new(kind, "a call", "").note("after a kill");

        assert_eq!(error.unwatched_text(), "exception exit: []\nafter a kill");
        assert_eq!(
            error.to_string(),
            "a call failed: exception exit: []\n  after a kill"
        );
    }

    #[test]
    fn a_time_out_can_lose_its_hint() {
        let error =
            Error::timeout("a call", Duration::from_secs(5), "reply").timeout_hint("wait longer");
        assert_eq!(
            error.clone().without_timeout_hint().to_string(),
            "a call failed: no reply within 5s"
        );

        let error = error.hint("check the address");
        assert!(
            error
                .to_string()
                .ends_with("5s\n  help: wait longer\ncheck the address")
        );
        assert!(
            error
                .without_timeout_hint()
                .to_string()
                .ends_with("5s\n  help: check the address")
        );
    }
}
