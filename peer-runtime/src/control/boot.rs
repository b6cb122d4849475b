//! Starts a peer: reserves its name and its port, then spawns its OS process and its control
//! process.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use std::{fmt, io};

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_base::util::name::{self, Reservation};
use peer_base::util::timeouts::{Deadline, KILLED, debugged};
use peer_base::util::{io_thread, variables};
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_node::protocol::wire::message::{self, BootSpec, Connect, ToPeer};
use peer_node::protocol::wire::{FRAME_LIMIT, PROTOCOL};
use rand::Rng;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use tokio::sync::oneshot;

use super::peer::Peer;
use super::resolve::{self, name_in_use};
use super::surroundings;
use super::task::boot_result::BootWaiter;
use super::task::{self, Control, Wiring};
use crate::faults::table;
use crate::hosts::failure::HostFailure;
use crate::hosts::location::HostLocation;
use crate::hosts::{self, HostConnection, HostLease};
use crate::link::first_edition;
use crate::link::state::Link;
use crate::link::tcp::Listener;
use crate::options::kind::PeerKind;
use crate::options::resolved::Resolved;
use crate::options::{Connection, Exec, StartOptions, WaitBoot};
use crate::process::client::{self, SpawnRequest};
use crate::process::launch;
use crate::process::spawn_problem::SpawnProblem;
use crate::readiness::{Readiness, port_holders};
use crate::state::boot_failure::BootFailure;
use crate::state::console::Console;
use crate::state::handle::{Adopter, Handle, LaunchSpec, Membership};
use crate::state::identity::Identity;
use crate::state::incarnation::Incarnation;
use crate::state::life::Life;
use crate::state::machine::Request;
use crate::state::own_files;
use crate::util::cargo;
use crate::verdicts::announcements::Announcements;
use crate::verdicts::caveat::Doubt;
use crate::{erlang, os};

/// A `'static` future that starts a peer when it is first polled. If the future is dropped before
/// it completes, the peer is killed.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let start: peer::Start = peer::ct_peer!();
/// let peer = start.await?;
/// # peer.stop().await?; Ok(()) }
/// ```
#[must_use = "a peer does not start until this is awaited"]
pub struct Start(Pin<Box<dyn Future<Output = Result<Peer, Error>> + Send>>);

impl Start {
    #[doc(hidden)]
    pub fn new(start: impl Future<Output = Result<Peer, Error>> + Send + 'static) -> Self {
        Self(Box::pin(start))
    }

    #[doc(hidden)]
    pub fn failed(error: Error) -> Self {
        Self::new(std::future::ready(Err(error)))
    }
}

impl Future for Start {
    type Output = Result<Peer, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(cx)
    }
}

impl fmt::Debug for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start").finish_non_exhaustive()
    }
}

/// A guard that kills the peer if the future that holds it is dropped before it completes.
pub(crate) struct Unfinished(pub(crate) Option<Peer>);

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(peer) = &self.0 {
            let current = peer.current();
            // The request fails if the peer has already exited.
            let _ = current.life.request_stop(Request::Abandon(Reason::Stopped));
            if let Some(lease) = current.identity.host_lease() {
                io_thread::spawn(async move {
                    current.life.wait_gone().await;
                    lease.leave().await;
                });
            }
        }
    }
}

pub(crate) fn start(given: StartOptions, owner: Arc<dyn Adopter>, membership: Membership) -> Start {
    let mut options = given.clone();
    // Assign the endpoint before the future is polled, so that peers get their endpoints in the
    // order of the `start` calls.
    if let Err(error) = owner.place(&mut options, membership.label.as_ref()) {
        return Start::failed(error);
    }
    Start(Box::pin(async move {
        // This must not run on the I/O thread, because `post_process_args` is user code.
        let launch_spec = resolve::first(given, options, owner, membership).await?;
        let (early, spawned) = oneshot::channel();
        let starting = launch_spec.owner.starting();
        io_thread::spawn(async move {
            let begun = match begin(&launch_spec, false).await {
                Ok((current, booted)) => {
                    let handle = Handle::new(launch_spec, current);
                    let unfinished = Unfinished(Some(Peer::from_handle(Arc::clone(&handle))));
                    match handle.adopt() {
                        Ok(()) => Ok((unfinished, booted)),
                        Err(error) => {
                            drop(unfinished);
                            handle.current().life.wait_gone().await;
                            leave_host(handle.launch_spec()).await;
                            Err(error)
                        }
                    }
                }
                Err(error) => {
                    launch_spec.owner.incidents().start_failed(&error);
                    leave_host(&launch_spec).await;
                    Err(error)
                }
            };
            // The send fails if the `Start` future was dropped. `begun` is then dropped too, which
            // kills the peer.
            let _ = early.send(begun);
            drop(starting);
        });
        let ended = || {
            Error::new(
                ErrorKind::Io,
                Operation::Start,
                "the I/O thread has finished",
            )
        };
        let (mut unfinished, booted) = spawned.await.map_err(|_| ended())??;
        if let Some(booted) = booted {
            booted.await.map_err(|_| ended())??;
        }
        unfinished.0.take().ok_or_else(ended)
    }))
}

/// Releases the host that was created for a peer that failed to start.
async fn leave_host(launch_spec: &LaunchSpec) {
    if let Some(lease) = HostLease::of(&launch_spec.options) {
        lease.leave().await;
    }
}

pub(crate) type BootResult = oneshot::Receiver<Result<(), Error>>;

/// Spawns the process and starts its control process. Runs on the I/O thread.
pub(crate) async fn begin(
    launch_spec: &LaunchSpec,
    is_restart: bool,
) -> Result<(Arc<Incarnation>, Option<BootResult>), Error> {
    let mut request = if is_restart {
        launch_spec.request_again()
    } else {
        SpawnRequest::clone(&launch_spec.request)
    };
    let begun = Instant::now();
    let LaunchSpec {
        name,
        id,
        options,
        kind,
        ..
    } = launch_spec;
    if matches!(kind, PeerKind::Node | PeerKind::Server)
        && debugged().is_some_and(|part| name.contains(part))
    {
        variables::mark_used("PEER_DEBUG");
    }
    let node = first_name(options, name);
    let reservation =
        Reservation::take(&launch_spec.reserved_name()).map_err(|_| name_in_use(name))?;
    let connected = tokio::select! {
        biased;
        connected = hosts::connect(name, options) => connected,
        // Connecting to a host can take a long time, so give up when the scope ends.
        () = launch_spec.owner.until_ended() => {
            return Err(Error::new(ErrorKind::NoScope, Operation::Start, "its test or group ended").on(node));
        }
    };
    let host = connected.map_err(|failure| host_failed(failure).on(&*node))?;
    let node = match host
        .as_ref()
        .filter(|_| options.given.host.is_none())
        .map(|host| host.host_name())
    {
        Some(full) if options.given.longnames == Some(true) => format!("{name}@{full}"),
        Some(full) => format!("{name}@{}", full.split('.').next().unwrap_or(full)),
        None => node,
    };
    let listener = listen(options.connection, &node)?;
    let mut directory = launch_spec.owner.planned_dir(&id.name);
    if let Some(host) = &host {
        directory = directory.map(|here| host.directory_for(&here));
        if options.own_dir {
            request.current_dir.clone_from(&directory);
        }
    }
    // Copy the files only after the name is reserved. Until then, another peer may be running in
    // this directory.
    let kept = own_files::copy(
        options,
        &launch_spec.copied,
        host.as_ref(),
        request.current_dir.as_deref(),
    )
    .await;
    let kept = kept.map_err(|error| error.on(&*node))?;
    surroundings::hand_over(launch_spec)
        .await
        .map_err(|error| error.on(&*node))?;
    let erlang = erlang::prepare(launch_spec, listener.as_ref(), &mut request)
        .await
        .map_err(|error| error.on(&*node))?;
    let spec = specification(launch_spec, listener.as_ref(), directory);
    let spec = erlang.complete(spec);
    // `erlang::prepare` has added flags to the request of an Erlang node, so rebuild the command
    // line.
    let command_line = if *kind == PeerKind::Erlang {
        launch::command_line(&request).into()
    } else {
        Arc::clone(&launch_spec.command_line)
    };
    table::enter(options, &mut request)
        .await
        .map_err(|error| error.on(&*node))?;
    let readiness = Readiness::before(launch_spec, host.as_ref(), &request).await?;
    let disk = launch_spec.disk.as_deref();
    let attached = table::intercept(disk, launch_spec.clock.as_deref(), &mut request).await?;
    let closed = surroundings::closed_above_program(&request);
    let spawned = spawn(
        request,
        launch_spec,
        &node,
        host.as_ref(),
        closed.as_deref(),
    )
    .await?;
    spawned
        .process
        .leave_segments_to(&launch_spec.owner.owned().segments);
    if let Some(attached) = attached
        && let Err(error) = attached.await
    {
        spawned.process.kill();
        io_thread::within(Deadline::after(KILLED), spawned.process.gone()).await;
        return Err(error.on(node));
    }
    let spec = BootSpec {
        is_watched: spec.is_watched && !spawned.process.is_traced(),
        ..spec
    };
    let (since, (life, orders)) = (Instant::now(), Life::new());
    let peer = Arc::new(Incarnation {
        identity: Identity {
            name: Arc::clone(&id.name),
            label: id.label.clone(),
            kind: *kind,
            options: Arc::clone(options),
            loan: launch_spec.loan.clone(),
            command_line,
            directory: spec.directory.clone(),
            since,
            node: Mutex::new(node),
            os_pid: spawned.process.pid.into(),
        },
        life,
        link: Link {
            frame_limit: spec.frame_limit as usize,
            is_first_edition: options
                .exec
                .as_ref()
                .is_some_and(first_edition::is_spoken_by),
            ..Link::default()
        },
        process: Arc::clone(&spawned.process),
        console: Console::new(
            Arc::clone(&id.name),
            launch_spec.owner.clone(),
            since,
            Arc::clone(&launch_spec.journal),
            Announcements::new(
                Arc::clone(&id.name),
                spawned.process.pid,
                options.given.crashes,
            ),
        ),
        pause: Default::default(),
        is_sync_stalled: disk.as_ref().map(|disk| disk.stall_flag()),
        history: Default::default(),
        crash_site: Default::default(),
        erlang,
        owner: launch_spec.owner.clone(),
    });
    port_holders::add(launch_spec, &peer);
    if let Some(closed) = closed.filter(|_| !is_restart) {
        peer.console.note(&format!(
            "{closed}, so the program cannot open the libraries or files beside it\n"
        ));
    }
    if let Some(own_files::KeptFiles {
        note,
        left_out,
        outdated,
    }) = kept
    {
        note.inspect(|note| peer.console.note(note));
        for path in left_out {
            let doubt = Doubt::LinkNotCopied {
                node: id.name.to_string(),
                path,
            };
            // The report of a failed test may leave out warnings, but shows the console.
            peer.console.note(&doubt.to_string());
            peer.incidents().raise(doubt);
        }
        if let Some(path) = outdated.filter(|_| is_restart) {
            peer.incidents().raise(Doubt::FileNotCopied {
                node: id.name.to_string(),
                path,
            });
        }
    }
    if let Some(outdated) = cargo::outdated(&peer.identity.command_line).filter(|_| !is_restart) {
        peer.incidents().raise(Doubt::Outdated(outdated));
    }
    let (waiter, result) = match &options.given.wait_boot {
        WaitBoot::For(timeout) => {
            let (sender, receiver) = oneshot::channel();
            (
                Some(BootWaiter::Start {
                    sender,
                    timeout: *timeout,
                }),
                Some(receiver),
            )
        }
        WaitBoot::Notify(notify) => (Some(BootWaiter::Notify(notify.clone())), None),
        WaitBoot::No => (None, None),
    };
    let boot = if peer.link.is_first_edition {
        first_edition::boot_frame(&spec)
    } else {
        message::small(&ToPeer::Boot(spec.clone()))
    };
    let launch_spec = launch_spec.clone();
    let control = Control {
        peer: Arc::clone(&peer),
        launch_spec,
        orders,
        waiter,
        readiness,
        reservation,
        begun,
        is_restart,
    };
    io_thread::spawn(control.run(Wiring {
        spawned,
        listener,
        spec,
        boot,
    }));
    Ok((peer, result))
}

fn host_failed(failure: HostFailure) -> Error {
    BootFailure::Host(failure).into_error()
}

fn listen(connection: Connection, node: &str) -> Result<Option<Listener>, Error> {
    crate::os::open_files::make_room();
    Listener::bind(connection).map_err(|error| {
        if name::is_short(&error) {
            let problem = SpawnProblem::Listen(error.to_string());
            return BootFailure::Spawn(problem).into_error().on(node);
        }
        Error::option("connection", format!("{connection:?}"), error)
            .hint("write `Connection::Tcp(0)` to use a free port")
    })
}

async fn spawn(
    request: SpawnRequest,
    launch_spec: &LaunchSpec,
    node: &str,
    host: Option<&Arc<HostConnection>>,
    closed: Option<&str>,
) -> Result<client::Spawned, Error> {
    let (
        LaunchSpec {
            name,
            options,
            kind,
            location,
            ..
        },
        reserved,
    ) = (launch_spec, launch_spec.reserved_name());
    let program = request.program.display().to_string();
    let option = match kind {
        PeerKind::Node | PeerKind::Server => "exec",
        PeerKind::Erlang => "erlang",
        PeerKind::Program | PeerKind::Tool => "program",
    };
    let spawned = match host {
        Some(host) => {
            // Two different launcher commands may lead to the same machine. So unless the host has
            // a known name, pass the plain peer name, without the location that `reserved`
            // includes. The keeper on that machine can then detect that two peers have the same
            // name.
            let is_named = location.as_ref().is_some_and(HostLocation::is_named);
            host.spawn(
                request,
                Some(if is_named { &reserved } else { name }),
                options.own_dir,
            )
            .await
        }
        None => client::spawn(request, Some(&reserved)).await,
    };
    spawned.map_err(|error| match (error.kind(), host) {
        (io::ErrorKind::AddrInUse, _) => name_in_use(name),
        (_, Some(host)) => host_failed(host.failure(program, &error)).on(node),
        (kind, None) => {
            let failed = BootFailure::Spawn(SpawnProblem::execute(option, program, &error))
                .into_error()
                .on(node);
            match closed.filter(|_| kind == io::ErrorKind::PermissionDenied) {
                Some(closed) => {
                    failed.hint(format!("{closed}: move the program out of that directory"))
                }
                None => failed,
            }
        }
    })
}

/// Returns the provisional full name of a peer, which is used until the peer reports its actual
/// name.
fn first_name(options: &Resolved, name: &str) -> String {
    let own = if options.given.longnames == Some(true) {
        name::full_host()
    } else {
        name::short_host()
    };
    let own = options
        .endpoint()
        .map_or(own, |endpoint| endpoint.host_name());
    let host = match (&options.given.host, &options.exec) {
        (Some(host), _) => host.clone(),
        // A peer that is started through a command prefix may run on any host.
        (None, _) if options.on.is_some() => "nohost".to_owned(),
        (None, Some(exec)) if !exec.args.is_empty() => "nohost".to_owned(),
        (None, _) => own,
    };
    format!("{name}@{host}")
}

fn specification(
    launch_spec: &LaunchSpec,
    listener: Option<&Listener>,
    directory: Option<PathBuf>,
) -> BootSpec {
    let LaunchSpec { name, options, .. } = launch_spec;
    let connect = match listener {
        Some(listener) => Connect::Tcp {
            addresses: listener.addresses.clone(),
            heartbeat: listener.heartbeat,
        },
        None => Connect::StandardIo,
    };
    let keeps_terminal =
        !options.given.relays_console() && options.connection != Connection::StandardIo;
    let mut token = [0; 32];
    // `fill_bytes` needs one system call, whereas `random` would make one for each byte.
    UnwrapErr(SysRng).fill_bytes(&mut token);
    BootSpec {
        protocol: PROTOCOL,
        name: String::from(&**name),
        host: options.given.host.clone(),
        longnames: options.given.longnames == Some(true),
        origin: name::own(),
        token,
        connect,
        build: os::build_id(),
        // `verify` has already checked that the limit fits into a `u32`.
        frame_limit: u32::try_from(options.given.frame_limit.unwrap_or(FRAME_LIMIT))
            .unwrap_or(u32::MAX),
        terminal: keeps_terminal.then(std::process::id),
        input: options.given.input == crate::options::Input::Fed,
        is_watched: peer_inspect::CAN_INSPECT
            && !keeps_terminal
            && options.on.is_none()
            && options.exec.as_ref().and_then(Exec::launcher).is_none(),
        debug: task::debugging(),
        directory: directory.map(PathBuf::into_os_string),
    }
}
