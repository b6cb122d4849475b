//! Intercepts the system calls of a new process for several services, which share the one listener
//! that a process can have.
//!
//! A process can install a seccomp filter only on itself. So the new process installs the filter,
//! and sends the listener descriptor to a socket of its origin. The origin answers at once, because
//! the filter may suspend the first `execve`.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::{Arc, Weak};

use peer_base::os::SECCOMP_BYPASS_MARK;
use peer_base::util::threads;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg, sockopt,
};
use tokio::sync::oneshot;

use crate::os::{Answer, Filter, Listener, Notification, Rule};

/// Answers the system calls that match its rules.
pub trait Service: Send + Sync {
    fn rules(&self) -> &[Rule];

    /// Learns of a new listener, before its first system call.
    fn begin(&self, _: &Arc<Listener>) {}

    /// Takes a suspended system call. This must do nothing slow, because a signal can interrupt the
    /// next system call until the calling thread has received it.
    fn receive(&self, listener: &Arc<Listener>, notification: Notification);

    /// Learns that the listener has failed, so that no further system call arrives.
    fn fail(&self, error: &io::Error);
}

/// The keeper's side of the handover. `request` is that of an `Interception`. The result runs in
/// the new process, before that executes its program, and does not allocate.
pub fn prepare_interception(request: &[u8]) -> io::Result<Box<dyn Fn() -> io::Result<()>>> {
    let (name, rules): (String, Vec<Rule>) =
        postcard::from_bytes(request).map_err(io::Error::other)?;
    let origin = UnixStream::connect_addr(&SocketAddr::from_abstract_name(name)?)?;
    let filter = Filter::new(&rules).except_tagged(SECCOMP_BYPASS_MARK);
    Ok(Box::new(move || hand_over(&filter, &origin)))
}

fn hand_over(filter: &Filter, origin: &UnixStream) -> io::Result<()> {
    let listener = filter.install()?;
    let descriptors = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(
        origin,
        &[IoSlice::new(&[0])],
        &mut control,
        SendFlags::NOSIGNAL,
    )?;
    Ok(())
}

/// The origin's side of the handover: the socket on which the seccomp listener arrives.
#[derive(Debug)]
pub struct Interception {
    /// The accepting thread owns the socket. If that thread fails, the new process thus does not
    /// wait for an answer.
    socket: Weak<UnixListener>,
    outcome: oneshot::Receiver<io::Result<()>>,
    /// What the keeper needs: the name of the socket, and the rules.
    pub request: Vec<u8>,
}

impl Interception {
    /// A system call goes to the first service with a matching rule. The first service also gets
    /// the calls of programs for another architecture. The services are dropped when the last
    /// process with the filter has ended.
    pub fn open(services: Vec<Arc<dyn Service>>) -> io::Result<Self> {
        let name = format!("peer-calls-{:x}", UnwrapErr(SysRng).random::<u128>());
        let rules: Vec<&Rule> = services
            .iter()
            .flat_map(|service| service.rules())
            .collect();
        let request = postcard::to_extend(&(&name, rules), Vec::new()).map_err(io::Error::other)?;
        let owned = Arc::new(UnixListener::bind_addr(&SocketAddr::from_abstract_name(
            &name,
        )?)?);
        let (socket, (accepted, outcome)) = (Arc::downgrade(&owned), oneshot::channel());
        // The send fails if the spawn has failed.
        threads::spawn("peer-calls", move || {
            drop(accepted.send(accept(owned, &services)))
        })?;
        Ok(Self {
            socket,
            outcome,
            request,
        })
    }

    /// Checks after the spawn that the listener has arrived.
    pub async fn confirm(mut self) -> io::Result<()> {
        self.close();
        (&mut self.outcome).await.map_err(io::Error::other)?
    }

    /// Ends the accepting thread once that has taken the waiting connections.
    fn close(&self) {
        // Shutting down a Unix socket cannot fail.
        let _ = self
            .socket
            .upgrade()
            .map(|socket| rustix::net::shutdown(&*socket, rustix::net::Shutdown::Read));
    }
}

impl Drop for Interception {
    fn drop(&mut self) {
        self.close();
    }
}

/// Serves each listener that arrives. There can be several, because a failed spawn may be retried.
fn accept(socket: Arc<UnixListener>, services: &[Arc<dyn Service>]) -> io::Result<()> {
    let lost = "the peer's seccomp listener (a file descriptor) did not reach this process; raise \
                `ulimit -n`";
    let mut outcome = Err(io::Error::other(lost));
    for listener in socket.incoming().map_while(Result::ok).filter_map(receive) {
        let services = services.to_vec();
        outcome = threads::spawn("peer-calls", move || serve(&Arc::new(listener), &services));
    }
    outcome
}

fn serve(listener: &Arc<Listener>, services: &[Arc<dyn Service>]) {
    services.iter().for_each(|service| service.begin(listener));
    loop {
        let call = match listener.next() {
            Ok(Some(call)) => call,
            Ok(None) => return,
            Err(error) => return services.iter().for_each(|service| service.fail(&error)),
        };
        let is_for_first = services.len() == 1 || call.call.is_none();
        match services
            .iter()
            .find(|service| is_for_first || service.rules().iter().any(|rule| rule.matches(&call)))
        {
            Some(service) => service.receive(listener, call),
            None => _ = listener.answer(&call, Answer::Continue),
        }
    }
}

fn receive(stream: UnixStream) -> Option<Listener> {
    sockopt::socket_peercred(&stream)
        .ok()
        .filter(|sender| sender.uid == rustix::process::geteuid())?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    rustix::io::retry_on_intr(|| {
        recvmsg(
            &stream,
            &mut [IoSliceMut::new(&mut [0])],
            &mut control,
            RecvFlags::CMSG_CLOEXEC,
        )
    })
    .ok()?;
    let RecvAncillaryMessage::ScmRights(mut descriptors) = control.drain().next()? else {
        return None;
    };
    descriptors.next().map(Listener::from)
}
