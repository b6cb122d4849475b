//! The protocol between an origin and its peers. This code does no I/O, and no input can make it
//! panic.
//!
//! Both directions carry frames. A frame is a four-byte big-endian length, followed by a message. A
//! message starts with a postcard-encoded header (see [`message`]). The rest of the frame is the
//! payload, which has its own encoding.
//!
//! A peer's standard output also carries console text: all bytes before [`MAGIC`], and all bytes
//! after a [`message::ToOrigin::Bye`].
//!
//! Origin to peer: `Boot` (always the first frame, on standard input), `Call`, `Cast`, `Message`,
//! `Halt`, `Shutdown`, `Input`, `EndOfInput`, `Ping`, `Barrier`, `Backtrace`, `AwaitLocations`,
//! `IsCaught`, `Stacks`, `CrashSeen`, `Apply`, `Closure`, `DropObject`, `NotifyBegin`, `Cancel`,
//! `CancelledLocations`.
//!
//! Peer to origin: `Hello` (always the first frame), `Started`, `Reply`, `Panic`, `Refused`,
//! `Message`, `Note`, `Pong`, `Bye`, `Arrive`, `Withdraw`, `Lost`, `Begun`, `Cancelled`.
//!
//! `Apply` and `Lost` go only to a build that [knows them](peer_base::os::knows_value_encoding).
//! The messages from `Closure` on, and those from `Begun` on, pass only between processes of one build.

pub mod change_report;
pub mod closure;
pub mod dialect;
pub mod frame;
pub(super) mod item;
pub mod message;
pub(super) mod refusal;

/// The argument that makes a process run as a node instead of running its `main`.
pub const NODE_ONLY_ARG: &str = "--peer-node=1:self";
/// The argument that makes a process run as a node in addition to running its `main`.
pub const NODE_WITH_MAIN_ARG: &str = "--peer-node=1:main";

/// The bytes that a peer sends before its first frame.
pub const MAGIC: &[u8; 12] = b"\0\xffpeer-1\xfe\r\n\0";
/// The version of the protocol. Increase it when the other side would misunderstand a change.
pub const PROTOCOL_VERSION: u32 = 1;
/// The default maximum frame size, in bytes. The `frame_limit` option overrides it.
pub const DEFAULT_FRAME_LIMIT: usize = 64 << 20;

#[cfg(test)]
mod tests;
