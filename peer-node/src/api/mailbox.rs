//! Mailboxes: named receivers of typed messages, and the addresses they can be reached by.
//!
//! A message waits until its mailbox is opened, because tests often send before the receiver has
//! opened the mailbox.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;

use crate::api::codec::{CodecError, Encoding};
use crate::diag::error::{Error, ErrorKind};

mod address;
#[cfg(feature = "erlang")]
mod pid;

pub use address::MessageTarget;
pub(crate) use address::ROOT_TABLE_ID;
pub use address::{Address, Destination, Recipient};

/// The maximum number of messages queued in one mailbox. In a full mailbox, each new message
/// replaces the oldest one, which is a warning.
const MAX_QUEUED_MESSAGES: usize = 65_536;
/// The maximum total payload size of the messages queued in one mailbox, in bytes.
const MAX_QUEUED_BYTES: usize = 256 << 20;

#[derive(Clone, Debug)]
pub struct MailboxMessage {
    pub to: MessageTarget,
    pub type_name: String,
    pub encoding: Encoding,
    pub payload: Vec<u8>,
}

impl MailboxMessage {
    /// Encodes `message` for the target `to`. The error says why the message cannot be encoded.
    pub fn new<M: Serialize + ?Sized>(
        to: MessageTarget,
        encoding: Encoding,
        message: &M,
    ) -> Result<Self, CodecError> {
        let mut payload = Vec::new();
        encoding.append(message, &mut payload)?;
        let type_name = owned_type_name(std::any::type_name::<M>());
        Ok(Self {
            to,
            type_name,
            encoding,
            payload,
        })
    }

    /// The error says why the message is no `T`.
    fn decode<T: DeserializeOwned>(&self) -> Result<T, String> {
        let sent = &self.type_name;
        let wanted = std::any::type_name::<T>();
        let mismatch =
            |problem: &str| format!("the message is a `{sent}`, not a `{wanted}` ({problem})");
        if matches!(self.encoding, Encoding::Postcard | Encoding::TypedValue) && sent != wanted {
            return Err(mismatch("it was sent as another type"));
        }

        match self.encoding.decode(&self.payload) {
            Ok(message) => Ok(message),
            Err(problem) if sent == wanted => Err(format!(
                "cannot decode the message as `{wanted}`: {problem}"
            )),
            Err(problem) => Err(mismatch(&problem.to_string())),
        }
    }
}

/// Why a message was dropped, or may never be received. The console shows the text as a note.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryProblem {
    #[error("dropped a message without an address")]
    NoAddress,
    #[error("dropped a message for mailbox `{0}`: unknown address")]
    UnknownAddress(String),
    #[error(
        "dropped a message for mailbox `{0}`: its scope has ended (the test or group that owned \
         the mailbox is over)"
    )]
    ScopeEnded(String),
    #[error("dropped a message for mailbox `{name}`: {why}")]
    Closed { name: String, why: String },
    #[error(
        "mailbox `{name}` is full: {waits} messages wait in it; from now on, each new message \
         replaces the oldest"
    )]
    Full { name: String, waits: usize },
    #[error("a message waits in mailbox `{0}`, which is not open yet")]
    NotOpen(String),
    #[error("dropped a message for mailbox `{0}`: its node has ended")]
    NodeEnded(String),
    #[error("dropped a message for mailbox `{name}`: cannot encode it: {problem}")]
    Codec { name: String, problem: CodecError },
}

impl DeliveryProblem {
    /// Whether a message is lost, and the end of its node does not explain that.
    pub fn is_loss(&self) -> bool {
        !matches!(self, Self::NotOpen(_) | Self::NodeEnded(_))
    }

    /// Whether the test or the group that owned the mailbox is over.
    pub fn is_after_scope(&self) -> bool {
        matches!(self, Self::ScopeEnded(_) | Self::Closed { .. })
    }
}

/// Maps the name of a sent type to the name of the type that the receiver gets. References, strings
/// and slices arrive as owned types.
fn owned_type_name(name: &str) -> String {
    let name = name.trim_start_matches('&');
    match name
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(item) if !item.contains(';') => format!("alloc::vec::Vec<{item}>"),
        None if name == "str" => "alloc::string::String".to_owned(),
        _ => name.to_owned(),
    }
}

/// The random id that identifies this process in mailbox addresses.
pub(crate) fn own_home_id() -> u128 {
    static HOME: OnceLock<u128> = OnceLock::new();
    *HOME.get_or_init(|| UnwrapErr(SysRng).random::<u128>())
}

/// The mailboxes of one scope or node, by name.
#[derive(Debug)]
pub struct Mailboxes {
    id: u64,
    /// The build id of this executable.
    build: u128,
    table: Mutex<QueueTable>,
}

#[derive(Debug, Default)]
struct QueueTable {
    queues: HashMap<String, Arc<MailboxQueue>>,
    /// The reason why all mailboxes were closed, if they were. Mailboxes that are opened later are
    /// closed, too.
    closed: Option<String>,
}

#[derive(Debug, Default)]
struct MailboxQueue {
    waiting: Mutex<WaitingMessages>,
    arrived: Notify,
}

#[derive(Debug, Default)]
struct WaitingMessages {
    messages: VecDeque<MailboxMessage>,
    /// Whether the mailbox was ever opened.
    opened: bool,
    bytes: usize,
    dropped: u64,
    closed: Option<String>,
}

impl MailboxQueue {
    /// Waits for the next message. Returns `Err` with the reason if the mailbox is closed and
    /// empty, and `None` after `timeout`.
    async fn next(&self, timeout: Duration) -> Option<Result<MailboxMessage, String>> {
        io_thread::within(Deadline::after_unless_debugging(timeout), async {
            loop {
                let arrived = self.arrived.notified();
                {
                    let mut waiting = self.waiting.lock();
                    if let Some(message) = waiting.messages.pop_front() {
                        waiting.bytes -= message.payload.len();
                        if !waiting.messages.is_empty() {
                            self.arrived.notify_one();
                        }
                        return Ok(message);
                    }
                    if let Some(why) = &waiting.closed {
                        return Err(why.clone());
                    }
                }
                arrived.await;
            }
        })
        .await
    }
}

impl Mailboxes {
    pub fn new(build: u128) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(ROOT_TABLE_ID + 1);
        Self {
            id: NEXT.fetch_add(1, Ordering::Relaxed),
            build,
            table: Mutex::default(),
        }
    }

    pub fn id(&self) -> u64 {
        self.id
    }

    fn queue(&self, name: &str) -> Arc<MailboxQueue> {
        let mut table = self.table.lock();
        let QueueTable { queues, closed } = &mut *table;
        let queue = queues.entry(name.to_owned()).or_default();
        queue.waiting.lock().closed.clone_from(closed);
        Arc::clone(queue)
    }

    /// Opens the mailbox `name`, with the messages that have already arrived.
    pub fn open<T>(&self, name: &str) -> Mailbox<T> {
        let queue = self.queue(name);
        queue.waiting.lock().opened = true;
        Mailbox {
            address: Address {
                home: own_home_id(),
                build: self.build,
                table: self.id,
                name: name.to_owned(),
                of: PhantomData,
            },
            queue,
        }
    }

    /// Puts `message` into its mailbox. Returns `Err` with a note for the console if a message was
    /// dropped, or if the mailbox is not open yet.
    pub(crate) fn put(&self, message: MailboxMessage) -> Result<(), DeliveryProblem> {
        let name = message.to.name().to_owned();
        // The nodes that run the same test body (the ranks) may send to each other before all of
        // them have opened their mailboxes. So an early message to a mailbox of the root scope
        // causes no console note.
        let may_be_early = matches!(
            message.to,
            MessageTarget::Address {
                table: ROOT_TABLE_ID,
                ..
            }
        );
        let queue = self.queue(&name);
        let mut waiting = queue.waiting.lock();
        if let Some(why) = &waiting.closed {
            return Err(DeliveryProblem::Closed {
                name,
                why: why.clone(),
            });
        }
        waiting.bytes += message.payload.len();
        let before = waiting.dropped;
        while (waiting.messages.len() >= MAX_QUEUED_MESSAGES || waiting.bytes > MAX_QUEUED_BYTES)
            && let Some(oldest) = waiting.messages.pop_front()
        {
            waiting.bytes -= oldest.payload.len();
            waiting.dropped += 1;
        }
        let first_dropped = before == 0 && waiting.dropped > 0;
        waiting.messages.push_back(message);
        let first_unclaimed = !may_be_early && !waiting.opened && waiting.messages.len() == 1;
        let waits = waiting.messages.len();
        drop(waiting);
        queue.arrived.notify_one();
        if first_dropped {
            Err(DeliveryProblem::Full { name, waits })
        } else if first_unclaimed {
            Err(DeliveryProblem::NotOpen(name))
        } else {
            Ok(())
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.table.lock().closed.is_some()
    }

    pub fn close(&self, why: &str) {
        let mut table = self.table.lock();
        table.closed = Some(why.to_owned());
        for queue in table.queues.values() {
            queue.waiting.lock().closed = Some(why.to_owned());
            queue.arrived.notify_waiters();
            queue.arrived.notify_one();
        }
    }
}

/// A named receiver of messages of type `T`.
///
/// All `Mailbox` values with the same name in the same scope receive from the same queue. A message
/// stays in the queue until it is received, even if it arrives before the mailbox is opened.
///
/// A queue holds at most 65,536 messages and 256 MiB. In a full queue, each new message replaces
/// the oldest one, and the test gets a warning of the kind `lost`.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn greet(to: peer::Address<String>) {
///     to.send(&"hello".to_owned());
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let replies = mailbox::<String>("replies");
/// let peer = ct_peer!().await?;
/// peer.call(greet, (replies.address(),)).await?;
/// assert_eq!(replies.recv().await?, "hello");
/// # peer.stop().await?; Ok(()) }
/// ```
pub struct Mailbox<T> {
    queue: Arc<MailboxQueue>,
    address: Address<T>,
}

impl<T> Mailbox<T> {
    /// Returns the name of the mailbox.
    pub fn name(&self) -> &str {
        &self.address.name
    }

    /// Returns the address of this mailbox. Pass the address to any node in a call or a message,
    /// and that node can send to the mailbox.
    pub fn address(&self) -> Address<T> {
        self.address.clone()
    }
}

impl<T: DeserializeOwned> Mailbox<T> {
    /// Waits for the next message, at most 5 s. A call has the same limit, so give the call of a
    /// remote function that waits for messages a longer one.
    ///
    /// # Errors
    /// - `is_timeout`: no message arrived in time.
    /// - `is_noconnection`: the scope of the mailbox has ended.
    /// - `is_codec`: the message is not a `T`, or `T` refuses it. Only that message is lost.
    pub async fn recv(&self) -> Result<T, Error> {
        self.recv_within(CALL_TIMEOUT).await
    }

    /// Waits for the next message, at most `timeout`, which can be [`UNLIMITED`](crate::UNLIMITED).
    ///
    /// # Errors
    /// The same as [`recv`](Self::recv).
    pub async fn recv_within(&self, timeout: Duration) -> Result<T, Error> {
        let operation = format!("receiving from mailbox `{}`", self.name());
        match self.queue.next(timeout).await {
            None => Err(Error::timeout(operation, timeout, "message")),
            Some(Err(why)) => Err(Error::new(ErrorKind::NoConnection(None), operation, why)),
            Some(Ok(message)) => message
                .decode()
                .map_err(|what| Error::new(ErrorKind::Codec, operation, what)),
        }
    }
}

impl<T> fmt::Debug for Mailbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox")
            .field("name", &self.address.name)
            .finish_non_exhaustive()
    }
}
