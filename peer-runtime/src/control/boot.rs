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
use peer_base::util::name::{self, NameReservation};
use peer_base::util::timeouts::{Deadline, SIGKILL_TIMEOUT, debugged_node};
use peer_base::util::{io_thread, variables};
use peer_node::diag::error::{Error, ErrorKind, FailedOperation};
use peer_node::protocol::wire::message::{self, BootSpec, ControlTransport, ToPeer};
use peer_node::protocol::wire::{DEFAULT_FRAME_LIMIT, PROTOCOL_VERSION};
use rand::Rng;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use tokio::sync::oneshot;

use super::peer::Peer;
use super::peer_dirs;
use super::resolve::{self, name_in_use_error};
use super::task::boot_result::BootWaiter;
use super::task::{self, ConnectionSetup, ControlTask};
use crate::faults::provider;
use crate::hosts::failure::HostFailure;
use crate::hosts::location::HostLocation;
use crate::hosts::{self, HostConnection, HostLease};
use crate::link::legacy_protocol;
use crate::link::state::ControlLink;
use crate::link::tcp::ControlListener;
use crate::options::peer_kind::PeerKind;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Connection, Exec, StartOptions, WaitBoot};
use crate::process::client::{self, SpawnRequest};
use crate::process::launch;
use crate::process::spawn_problem::SpawnProblem;
use crate::readiness::{ReadinessMonitor, port_holders};
use crate::state::boot_failure::BootFailure;
use crate::state::console::ProcessConsole;
use crate::state::handle::{LaunchSpec, OwningScope, PeerHandle, ScopeMembership};
use crate::state::identity::PeerIdentity;
use crate::state::incarnation::Incarnation;
use crate::state::lifecycle_state::LifecycleState;
use crate::state::machine::LifecycleRequest;
use crate::state::own_files;
use crate::util::cargo;
use crate::verdicts::announcements::CrashAnnouncements;
use crate::verdicts::pending_warning::WarningMessage;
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
pub(crate) struct AbandonOnDrop(pub(crate) Option<Peer>);

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        if let Some(peer) = &self.0 {
            let current = peer.current();
            // The request fails if the peer has already exited.
            let _ = current
                .lifecycle
                .request_stop(LifecycleRequest::Abandon(Reason::Stopped));
            if let Some(lease) = current.identity.host_lease() {
                io_thread::spawn(async move {
                    current.lifecycle.wait_gone().await;
                    lease.release().await;
                });
            }
        }
    }
}

pub(crate) fn start(
    given: StartOptions,
    owner: Arc<dyn OwningScope>,
    membership: ScopeMembership,
) -> Start {
    let mut options = given.clone();
    // Assign the endpoint before the future is polled, so that peers get their endpoints in the
    // order of the `start` calls.
    if let Err(error) = owner.assign_endpoint(&mut options, membership.label.as_ref()) {
        return Start::failed(error);
    }
    Start(Box::pin(async move {
        // This must not run on the I/O thread, because `post_process_args` is user code.
        let launch_spec = resolve::for_first_start(given, options, owner, membership).await?;
        let (early, spawned) = oneshot::channel();
        let starting = launch_spec.owner.track_start();
        io_thread::spawn(async move {
            let begun = match spawn_incarnation(&launch_spec, false).await {
                Ok((current, booted)) => {
                    let handle = PeerHandle::new(launch_spec, current);
                    let unfinished = AbandonOnDrop(Some(Peer::from_handle(Arc::clone(&handle))));
                    match handle.register_with_owner() {
                        Ok(()) => Ok((unfinished, booted)),
                        Err(error) => {
                            drop(unfinished);
                            handle.current().lifecycle.wait_gone().await;
                            release_host(handle.launch_spec()).await;
                            Err(error)
                        }
                    }
                }
                Err(error) => {
                    launch_spec.owner.incidents().record_failed_start(&error);
                    release_host(&launch_spec).await;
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
                FailedOperation::Start,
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
async fn release_host(launch_spec: &LaunchSpec) {
    if let Some(lease) = HostLease::from_options(&launch_spec.options) {
        lease.release().await;
    }
}

pub(crate) type BootResultReceiver = oneshot::Receiver<Result<(), Error>>;

/// Spawns the process and starts its control process. Runs on the I/O thread.
pub(crate) async fn spawn_incarnation(
    launch_spec: &LaunchSpec,
    is_restart: bool,
) -> Result<(Arc<Incarnation>, Option<BootResultReceiver>), Error> {
    let mut request = if is_restart {
        launch_spec.restart_request()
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
        && debugged_node().is_some_and(|part| name.contains(part))
    {
        variables::mark_used("PEER_DEBUG");
    }
    let node = provisional_node_name(options, name);
    let reservation =
        NameReservation::take(&launch_spec.reserved_name()).map_err(|_| name_in_use_error(name))?;
    let connected = tokio::select! {
        biased;
        connected = hosts::connect(name, options) => connected,
        // Connecting to a host can take a long time, so give up when the scope ends.
        () = launch_spec.owner.until_ended() => {
            return Err(Error::new(ErrorKind::NoScope, FailedOperation::Start, "its test or group ended").on(node));
        }
    };
    let host = connected.map_err(|failure| host_error(failure).on(&*node))?;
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
        &launch_spec.copied_files,
        host.as_ref(),
        request.current_dir.as_deref(),
    )
    .await;
    let kept = kept.map_err(|error| error.on(&*node))?;
    peer_dirs::chown_to_peer_user(launch_spec)
        .await
        .map_err(|error| error.on(&*node))?;
    let erlang = erlang::prepare(launch_spec, listener.as_ref(), &mut request)
        .await
        .map_err(|error| error.on(&*node))?;
    let spec = build_boot_spec(launch_spec, listener.as_ref(), directory);
    let spec = erlang.complete_boot_spec(spec);
    // `erlang::prepare` has added flags to the request of an Erlang node, so rebuild the command
    // line.
    let command_line = if *kind == PeerKind::Erlang {
        launch::command_line(&request).into()
    } else {
        Arc::clone(&launch_spec.command_line)
    };
    provider::enter_network(options, &mut request)
        .await
        .map_err(|error| error.on(&*node))?;
    let readiness = ReadinessMonitor::before_spawn(launch_spec, host.as_ref(), &request).await?;
    let disk = launch_spec.disk.as_deref();
    let attached = provider::intercept(disk, launch_spec.clock.as_deref(), &mut request).await?;
    let closed = peer_dirs::describe_inaccessible_ancestor(&request);
    let spawned = spawn_process(
        request,
        launch_spec,
        &node,
        host.as_ref(),
        closed.as_deref(),
    )
    .await?;
    spawned
        .process
        .transfer_segments_to(&launch_spec.owner.owned_resources().segments);
    if let Some(attached) = attached
        && let Err(error) = attached.await
    {
        spawned.process.kill();
        io_thread::within(Deadline::after(SIGKILL_TIMEOUT), spawned.process.gone()).await;
        return Err(error.on(node));
    }
    let spec = BootSpec {
        announces_crashes: spec.announces_crashes && !spawned.process.is_traced(),
        ..spec
    };
    let (since, (life, orders)) = (Instant::now(), LifecycleState::new());
    let peer = Arc::new(Incarnation {
        identity: PeerIdentity {
            name: Arc::clone(&id.name),
            label: id.label.clone(),
            kind: *kind,
            options: Arc::clone(options),
            loan: launch_spec.loan.clone(),
            command_line,
            directory: spec.directory.clone(),
            spawned_at: since,
            node: Mutex::new(node),
            os_pid: spawned.process.pid.into(),
        },
        lifecycle: life,
        link: ControlLink {
            frame_limit: spec.frame_limit as usize,
            is_legacy_protocol: options
                .exec
                .as_ref()
                .is_some_and(legacy_protocol::is_spoken_by),
            ..ControlLink::default()
        },
        process: Arc::clone(&spawned.process),
        console: ProcessConsole::new(
            Arc::clone(&id.name),
            launch_spec.owner.clone(),
            since,
            Arc::clone(&launch_spec.journal),
            CrashAnnouncements::new(
                Arc::clone(&id.name),
                spawned.process.pid,
                options.given.crashes,
            ),
        ),
        pause: Default::default(),
        is_sync_stalled: disk.as_ref().map(|disk| disk.stall_flag()),
        activities: Default::default(),
        crash_site: Default::default(),
        erlang,
        owner: launch_spec.owner.clone(),
    });
    port_holders::register(launch_spec, &peer);
    if let Some(closed) = closed.filter(|_| !is_restart) {
        peer.console.note(&format!(
            "{closed}, so the program cannot open the libraries or files beside it\n"
        ));
    }
    if let Some(own_files::SkippedFiles {
        note,
        skipped_links: left_out,
        outdated,
    }) = kept
    {
        note.inspect(|note| peer.console.note(note));
        for path in left_out {
            let doubt = WarningMessage::LinkNotCopied {
                node: id.name.to_string(),
                path,
            };
            // The report of a failed test may leave out warnings, but shows the console.
            peer.console.note(&doubt.to_string());
            peer.incidents().raise_warning(doubt);
        }
        if let Some(path) = outdated.filter(|_| is_restart) {
            peer.incidents()
                .raise_warning(WarningMessage::FileNotCopied {
                    node: id.name.to_string(),
                    path,
                });
        }
    }
    if let Some(outdated) =
        cargo::outdated_warning(&peer.identity.command_line).filter(|_| !is_restart)
    {
        peer.incidents()
            .raise_warning(WarningMessage::Outdated(outdated));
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
    let boot = if peer.link.is_legacy_protocol {
        legacy_protocol::boot_frame(&spec)
    } else {
        message::to_frame(&ToPeer::Boot(spec.clone()))
    };
    let launch_spec = launch_spec.clone();
    let control = ControlTask {
        peer: Arc::clone(&peer),
        launch_spec,
        requests: orders,
        boot_waiter: waiter,
        readiness,
        reservation,
        boot_began_at: begun,
        is_restart,
    };
    io_thread::spawn(control.run(ConnectionSetup {
        spawned,
        listener,
        spec,
        boot_frame: boot,
    }));
    Ok((peer, result))
}

fn host_error(failure: HostFailure) -> Error {
    BootFailure::Host(failure).into_error()
}

fn listen(connection: Connection, node: &str) -> Result<Option<ControlListener>, Error> {
    crate::os::open_files::raise_if_needed();
    ControlListener::bind(connection).map_err(|error| {
        if name::is_out_of_descriptors(&error) {
            let problem = SpawnProblem::Listen(error.to_string());
            return BootFailure::Spawn(problem).into_error().on(node);
        }
        Error::option("connection", format!("{connection:?}"), error)
            .hint("write `Connection::Tcp(0)` to use a free port")
    })
}

async fn spawn_process(
    request: SpawnRequest,
    launch_spec: &LaunchSpec,
    node: &str,
    host: Option<&Arc<HostConnection>>,
    closed: Option<&str>,
) -> Result<client::SpawnedProcess, Error> {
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
        (io::ErrorKind::AddrInUse, _) => name_in_use_error(name),
        (_, Some(host)) => host_error(host.spawn_failure(program, &error)).on(node),
        (kind, None) => {
            let failed = BootFailure::Spawn(SpawnProblem::from_exec_error(option, program, &error))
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
fn provisional_node_name(options: &ResolvedOptions, name: &str) -> String {
    let own = if options.given.longnames == Some(true) {
        name::full_host_name()
    } else {
        name::short_host_name()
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

fn build_boot_spec(
    launch_spec: &LaunchSpec,
    listener: Option<&ControlListener>,
    directory: Option<PathBuf>,
) -> BootSpec {
    let LaunchSpec { name, options, .. } = launch_spec;
    let connect = match listener {
        Some(listener) => ControlTransport::Tcp {
            addresses: listener.addresses.clone(),
            heartbeat: listener.needs_heartbeat,
        },
        None => ControlTransport::StandardIo,
    };
    let keeps_terminal =
        !options.given.relays_console() && options.connection != Connection::StandardIo;
    let mut token = [0; 32];
    // `fill_bytes` needs one system call, whereas `random` would make one for each byte.
    UnwrapErr(SysRng).fill_bytes(&mut token);
    BootSpec {
        protocol: PROTOCOL_VERSION,
        name: String::from(&**name),
        host: options.given.host.clone(),
        longnames: options.given.longnames == Some(true),
        origin: name::own_full_name(),
        token,
        transport: connect,
        build: os::build_id(),
        // `verify` has already checked that the limit fits into a `u32`.
        frame_limit: u32::try_from(options.given.frame_limit.unwrap_or(DEFAULT_FRAME_LIMIT))
            .unwrap_or(u32::MAX),
        terminal_pid: keeps_terminal.then(std::process::id),
        has_input: options.given.input == crate::options::Input::Fed,
        announces_crashes: peer_inspect::CAN_INSPECT
            && !keeps_terminal
            && options.on.is_none()
            && options.exec.as_ref().and_then(Exec::launcher).is_none(),
        debug: task::is_boot_debug_enabled(),
        directory: directory.map(PathBuf::into_os_string),
    }
}
