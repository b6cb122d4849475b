//! The origin's handle to a network and its switch.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use rustix::io::Errno;
use serde::Serialize;
use serde::de::DeserializeOwned;
use socket2::{Domain, Type};
use tokio::net::{TcpSocket, TcpStream};

use crate::os;
use crate::protocol::{self, Request, Setup};
use crate::rule::MemberSet;
use crate::subnet::{NODES, Subnet, TEST_MEMBER};

/// How long a switch may take to answer.
const ANSWER: Duration = Duration::from_secs(30);

/// The latest network of each subnet.
static NETWORKS: Mutex<BTreeMap<Subnet, Weak<Network>>> = Mutex::new(BTreeMap::new());

/// The id of the latest network in each subnet, or 0 if there was none. A signal handler may read
/// this array.
///
/// The id stays set after the network ends. A client that reconnects then gets an error, instead of
/// sending packets to the machine's real network.
static MARKS: [AtomicU32; 256] = [const { AtomicU32::new(0) }; 256];

#[derive(Debug)]
pub struct Network {
    pub setup: Setup,
    /// The pid of the switch.
    switch: u32,
    socket: Mutex<UnixStream>,
    addresses: Mutex<Addresses>,
}

#[derive(Debug, Default)]
struct Addresses {
    /// The reserved member numbers, each with the names of its peers.
    reserved: BTreeMap<u8, BTreeSet<String>>,
    latest: u8,
}

/// Calls `run` in the blocking thread pool. Use this for code that waits for the switch, which
/// would otherwise stall an async runtime. `run` finishes even if the future is dropped.
pub async fn unblocked<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    io_thread::handle()
        .spawn_blocking(run)
        .await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

impl Network {
    /// Registers a new network in a free subnet. Subnets are assigned round-robin, because a client
    /// may still have connections to the addresses of an earlier network.
    pub fn register(seed: u64, switch: u32, socket: UnixStream) -> io::Result<Arc<Self>> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(ANSWER))?;
        let mut networks = NETWORKS.lock();
        let ids = (0..=u8::MAX).map(|_| NEXT.fetch_add(1, Ordering::Relaxed));
        let is_free = |setup: &Setup| {
            networks
                .get(&setup.subnet)
                .is_none_or(|it| it.strong_count() == 0)
        };
        let setup = ids
            .map(|id| Setup {
                id,
                subnet: Subnet(id as u8),
                seed,
            })
            .find(is_free);
        let setup = setup.ok_or_else(|| {
            io::Error::other(
                "this process has 256 networks, which is the maximum: run fewer tests at once",
            )
        })?;
        let network = Arc::new(Self {
            setup,
            switch,
            socket: Mutex::new(socket),
            addresses: Mutex::default(),
        });
        networks.insert(setup.subnet, Arc::downgrade(&network));
        MARKS[usize::from(setup.subnet.0)].store(setup.id, Ordering::Release);
        Ok(network)
    }

    /// Returns the network with this id and address, or `None` if that network has ended.
    pub fn of(id: u32, ip: Ipv4Addr) -> Option<Arc<Self>> {
        let network = NETWORKS.lock().get(&Subnet::of(ip)?)?.upgrade();
        network.filter(|network| network.setup.id == id)
    }

    /// Reserves a free member number. Returns `None` if all member numbers are reserved.
    pub fn reserve(&self) -> Option<u8> {
        let mut addresses = self.addresses.lock();
        let member = (addresses.latest + 1..NODES.end)
            .chain(NODES)
            .find(|member| !addresses.reserved.contains_key(member))?;
        addresses.reserved.insert(member, BTreeSet::new());
        addresses.latest = member;
        Some(member)
    }

    pub fn give_back(&self, members: &MemberSet) {
        self.addresses
            .lock()
            .reserved
            .retain(|member, _| !members.contains(member));
    }

    /// The names of the peers on these members.
    pub fn peers(&self, members: &MemberSet) -> Vec<String> {
        let addresses = self.addresses.lock();
        members
            .iter()
            .filter_map(|member| addresses.reserved.get(member))
            .flatten()
            .cloned()
            .collect()
    }

    /// Returns the namespaces of `member`, which the peer `name` will join.
    ///
    /// This also creates the namespaces of all other reserved members. A connection to a member
    /// whose peer has not started yet is then refused immediately.
    pub fn namespaces(&self, member: u8, name: Option<String>) -> io::Result<Vec<String>> {
        let mut addresses = self.addresses.lock();
        addresses.reserved.entry(member).or_default().extend(name);
        let highest = addresses
            .reserved
            .range(NODES)
            .next_back()
            .map_or(0, |(member, _)| *member);
        drop(addresses);
        self.ask::<Result<_, String>>(&Request::Namespaces { member, highest })?
            .map_err(io::Error::other)
    }

    /// Creates a socket in the namespace of `member`. `arguments` are the arguments of `socket(2)`.
    fn socket(&self, member: u8, arguments: [i32; 3]) -> io::Result<OwnedFd> {
        self.exchange(&Request::Socket { member, arguments }, |socket| {
            Ok(match protocol::receive(socket)? {
                Ok(()) => os::receive_socket(socket)?.ok_or_else(|| Errno::MFILE.into()),
                Err(errno) => Err(io::Error::from_raw_os_error(errno)),
            })
        })?
    }

    /// Connects to `to` from `member`. Call it on the I/O thread.
    pub async fn connect(self: Arc<Self>, member: u8, to: SocketAddr) -> io::Result<TcpStream> {
        let arguments = [Domain::for_address(to).into(), Type::STREAM.into(), 0];
        let socket =
            std::net::TcpStream::from(unblocked(move || self.socket(member, arguments)).await?);
        socket.set_nonblocking(true)?;
        TcpSocket::from_std_stream(socket).connect(to).await
    }

    /// Sends a request to the switch, and blocks until the answer arrives.
    pub fn ask<A: DeserializeOwned>(&self, request: &impl Serialize) -> io::Result<A> {
        self.exchange(request, protocol::receive)
    }

    fn exchange<A>(
        &self,
        request: &impl Serialize,
        receive: fn(&UnixStream) -> io::Result<A>,
    ) -> io::Result<A> {
        let socket = self.socket.lock();
        protocol::send(&socket, request)
            .and_then(|()| receive(&socket))
            .map_err(|error| {
                // Close the socket, so that a late answer is not mistaken for the answer to the
                // next request. The shutdown fails if the switch has already exited.
                let _ = socket.shutdown(Shutdown::Both);
                let what = if error.kind() == io::ErrorKind::WouldBlock {
                    "does not answer"
                } else {
                    "has ended"
                };
                io::Error::other(format!(
                    "the switch of the network (os pid {}) {what}",
                    self.switch
                ))
            })
    }

    /// Frees the subnet. The caller kills the switch.
    pub fn end(&self) {
        NETWORKS.lock().insert(self.setup.subnet, Weak::new());
    }
}

/// Lets all threads of this process reach the networks. Fails on a platform that has no networks.
pub fn redirect_process() -> io::Result<()> {
    os::redirect_process(has_network, mark_of, client_socket)
}

fn mark_of(ip: Ipv4Addr) -> Option<u32> {
    let subnet = Subnet::of(ip)?;
    Some(MARKS[usize::from(subnet.0)].load(Ordering::Acquire)).filter(|mark| *mark != 0)
}

fn has_network() -> bool {
    MARKS.iter().any(|mark| mark.load(Ordering::Acquire) != 0)
}

fn client_socket(ip: Ipv4Addr, arguments: [i32; 3]) -> io::Result<OwnedFd> {
    let network = mark_of(ip).and_then(|id| Network::of(id, ip));
    network
        .ok_or(Errno::NETUNREACH)?
        .socket(TEST_MEMBER, arguments)
}
