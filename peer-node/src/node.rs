//! The node runtime. It boots the node, serves the calls from the origin, and shuts the node down.
//!
//! A node passes through these modules in order:
//!
//! 1. `hook` runs before `main`, and recognises from the arguments that the process is a node.
//! 2. `boot` reads the boot specification and connects to the origin. In a server that runs its own
//!    `main`, the connection waits until the server calls [`enter`].
//! 3. `serve` reads the origin's messages, and `call` runs the functions that they name.
//! 4. `halt` ends the process.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::panic::Location;
use std::path::Path;

use peer_base::text::own_name;
use serde::Serialize;

use crate::api::codec::Encoding;
use crate::api::mailbox::{Destination, MailboxMessage, MessageTarget, Recipient, lone_server};

mod async_call;
mod async_runtime;
pub mod await_location;
mod barrier;
mod begin_notice;
mod boot;
mod call;
mod cancellation;
pub mod changed_values;
mod closure;
#[cfg_attr(not(erlang), path = "node/erlang/none.rs")]
pub mod erlang;
#[cfg_attr(not(erlang), path = "node/erlang_origin/none.rs")]
mod erlang_origin;
pub mod extension;
mod halt;
mod hook;
mod input;
mod lead;
mod local_executor;
mod local_threads;
mod objects;
mod reply;
pub mod route;
mod runtime;
mod serve;
#[cfg_attr(not(erlang), path = "node/tunnel/none.rs")]
mod tunnel;

pub use async_call::{RANK_BODY, RankBodyLocator};
pub use barrier::barrier;
pub use halt::{halt, on_stop, stopping};
use runtime::Backpressure;

/// Whether this process was started as a node, but has not called `enter` yet.
pub fn has_not_entered() -> bool {
    boot::PREPARED_NODE.lock().is_some()
}

/// Sends one of this library's own values, encoded with postcard, to a mailbox of a Rust origin. An
/// origin of an older release ignores an unknown mailbox, but could not decode a new kind of
/// protocol message.
pub fn send_internal_to_origin(mailbox: &str, payload: Vec<u8>) {
    let Some(node) = runtime::get() else { return };
    if node.has_erlang_origin() {
        return;
    }

    let message = MailboxMessage {
        to: MessageTarget::Name(mailbox.to_owned()),
        type_name: String::new(),
        encoding: Encoding::Postcard,
        payload,
        sent_at: None,
    };
    node.send_mailbox_message(&message, Backpressure::Ignore);
}

/// Tells the origin, if there is one, of an error that no code in this process receives.
pub fn report_lost(text: &str) {
    if let Some(node) = runtime::get() {
        node.report_lost(text);
    }
}

/// If an origin started this process as a node, activates the node and reports it as started.
/// Otherwise does nothing.
///
/// Call this function in the first line of main, in an executable that is started with the option
/// `exec`. Main continues to run concurrently with the node. When main returns, the process ends.
/// Dropping the result does nothing.
///
/// The node counts as started before the server listens. So either use [`enter_booting`], or give
/// the server the start option `ready`, such as `Ready::Tcp(port)`.
///
/// ```
/// let _node = peer::node::enter(); // this process is not a node: nothing happens
/// assert!(!peer::node::is_node());
/// ```
pub fn enter() -> Node {
    let node = enter_booting();
    node.started();
    node
}

/// Makes this process a node as [`enter`] does, but does not report it as started. Call
/// [`Node::started`] once the server is listening. Until then, calls to the node fail.
///
/// ```no_run
/// # struct Arguments { port: u16 }
/// # impl Arguments { fn parse() -> Self { Self { port: 0 } } }
/// # async fn serve(listener: tokio::net::TcpListener) -> std::io::Result<()> { std::future::pending().await }
/// #[tokio::main]
/// async fn main() -> std::io::Result<()> {
///     let node = peer::node::enter_booting();
///     // with clap, for example: it sees only the server's own arguments
///     let arguments = Arguments::parse();
///     let listener = tokio::net::TcpListener::bind(("127.0.0.1", arguments.port)).await?;
///     let stopping = peer::node::stopping(); // or a handler of SIGTERM, as in production
///     node.started();
///     tokio::select! {
///         served = serve(listener) => served,
///         () = stopping => Ok(()),
///     }
/// }
/// ```
pub fn enter_booting() -> Node {
    lone_server::record_server();

    // The hook before `main` has stored a value only if an origin started this process.
    let prepared = boot::PREPARED_NODE.lock().take();
    if let Some(prepared) = prepared {
        halt::record_has_main();
        serve::serve_in_background(prepared);
    }
    Node { _private: () }
}

/// The value that [`enter`] returns, whether or not this process is a node. Dropping it does
/// nothing.
///
/// ```
/// let node: peer::node::Node = peer::node::enter_booting();
/// node.started();
/// drop(node); // changes nothing
/// ```
#[derive(Debug)]
pub struct Node {
    _private: (),
}

impl Node {
    /// Reports to the origin that this node has started. Only the first call has an effect. In a
    /// process that is not a node, this method does nothing.
    ///
    /// A test may stop the node right after this call. So set up the shutdown first: register stop
    /// hooks, call [`stopping`] or install a SIGTERM handler.
    ///
    /// `main` may also set up the shutdown after this call, if it does so within 500 ms.
    /// `Shutdown::Graceful` waits for the setup until 500 ms after the main thread first blocks,
    /// which can happen at any time after this call.
    pub fn started(&self) {
        if let Some(node) = runtime::get() {
            node.report_started();
            halt::record_main_started();
        }
    }
}

/// Whether this process is a node.
///
/// ```
/// assert!(!peer::node::is_node());
/// ```
pub fn is_node() -> bool {
    runtime::get().is_some()
}

/// The full name of this process, `name@host`. This works both in a node and in an origin.
///
/// It corresponds to OTP's `node()`. An origin's name ends with its process id. In a container, a
/// random number precedes that id, as in a `random_name`.
///
/// ```
/// assert!(peer::node::name().contains('@'));
/// ```
pub fn name() -> String {
    own_name::own_full_name()
}

/// The IP address at which the test and other nodes reach this process. In the origin, `Peer::ip`
/// returns the same address.
///
/// The address is the value of `PEER_IP`, or 127.0.0.1 by default. The origin sets that variable
/// for peers on other hosts.
///
/// ```
/// assert!(peer::node::ip().is_loopback());
/// ```
pub fn ip() -> IpAddr {
    crate::api::ip::own()
}

/// The socket address of `port` at the [`ip`] of this process.
///
/// ```
/// let listener = std::net::TcpListener::bind(peer::node::addr(0))?;
/// # std::io::Result::Ok(())
/// ```
pub fn addr(port: u16) -> SocketAddr {
    SocketAddr::new(ip(), port)
}

/// Returns exactly the arguments that the origin passed in the start option `args`. Returns an
/// empty list in a process that is not a node.
///
/// ```
/// use peer::prelude::*;
/// use std::ffi::OsString;
/// #[remote]
/// fn arguments() -> Vec<OsString> {
///     peer::node::args()
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!({ args: ["", "a b", "\"\n"] }).await?;
/// assert_eq!(peer.call(arguments, ()).await?, ["", "a b", "\"\n"]);
/// # peer.stop().await?; Ok(()) }
/// ```
pub fn args() -> Vec<OsString> {
    runtime::get()
        .map(|node| node.args.clone())
        .unwrap_or_default()
}

/// The directory that the origin has assigned to this node, if any. It may not exist yet.
pub fn directory() -> Option<&'static Path> {
    runtime::get()?.spec.directory.as_deref().map(Path::new)
}

/// The origin of this node; `None` in a process that is not a node.
///
/// ```
/// assert!(peer::node::origin().is_none());
/// ```
pub fn origin() -> Option<Origin> {
    runtime::get().map(|_| Origin { _private: () })
}

/// A handle to the origin of this node.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn report(progress: u32) {
///     if let Some(origin) = peer::node::origin() {
///         origin.send("progress", progress);
///     }
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!().await?;
/// peer.cast(report, (40,));
/// assert_eq!(mailbox::<u32>("progress").recv().await?, 40);
/// # peer.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Origin {
    _private: (),
}

impl Origin {
    /// The full name of the origin.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// fn whose() -> Option<String> {
    ///     Some(peer::node::origin()?.name())
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// assert_eq!(peer.call(whose, ()).await?, Some(peer::node::name()));
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn name(&self) -> String {
        runtime::get()
            .map(|node| node.spec.origin.clone())
            .unwrap_or_default()
    }

    /// Sends `message` to a mailbox in the origin. The mailbox belongs to the scope that owns this
    /// node. If the message is lost, the test gets a warning of the kind `lost`.
    #[track_caller]
    pub fn send<M: Serialize>(&self, to: impl Into<Recipient>, message: M) {
        let Some(node) = runtime::get() else { return };

        let Recipient(Destination { target, build }) = to.into();
        let encoding = if node.has_erlang_origin() {
            Encoding::Term
        } else {
            // The origin reads a message to a name itself. An address has the build id of its own
            // process, to which the origin passes the message on.
            let origin_build = node.spec.build;
            let reader_build = build.unwrap_or(origin_build);
            Encoding::for_message(reader_build, origin_build)
        };

        let sent_at = Location::caller().to_string();
        match route::encode(target, encoding, &message, &sent_at) {
            Ok(message) => node.send_mailbox_message(&message, Backpressure::Wait),
            Err(problem) => route::report_if_undelivered(Err(problem), Some(&sent_at)),
        }
    }
}
