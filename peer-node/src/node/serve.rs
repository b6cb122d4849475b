//! Serves the control connection with a pool of threads, in the leader/followers pattern.
//!
//! The leader is the thread that holds the [`Lead`], the right to read the connection. When it
//! reads a call, it releases the lead, runs the function and sends the reply. Then it takes the
//! lead back, unless another thread has taken it. So a short call needs no second thread, and a
//! long call does not block other calls. `Halt` is read even while functions are running.
//!
//! The replies to a burst of calls are batched. If they are still queued when the leader changes,
//! the next leader sends them.

use std::{io, thread};

use peer_base::os::{self, node_streams};
use peer_base::util::buffers;
use peer_base::util::{shortage, threads};

use super::boot::{self, PreparedNode};
use super::closure::{ClosureCall, ReplyTarget};
use super::lead::{Lead, LeadGuard};
use super::reply::Caller;
use super::runtime::{self, NodeRuntime};
use super::{barrier, begin_notice, call, cancellation, erlang, halt, objects, reply, route};
use crate::api::codec::Encoding;
use crate::api::mailbox::MailboxMessage;
use crate::diag::panic::{self, PanicOutput};
use crate::protocol::link::blocking::{ControlReader, QueueLevel};
use crate::protocol::wire::closure::ClosureCode;
use crate::protocol::wire::frame::StreamItem;
use crate::protocol::wire::message::{self, ControlTransport, NO_PAYLOAD, ToOrigin, ToPeer};

/// A node starts with one thread to read and one to run calls. It then works even if it cannot
/// start more threads later.
const INITIAL_THREADS: usize = 2;

/// Runs a node that does not run its own main. Starts the node's threads, reports the node as
/// started, and never returns.
pub(crate) fn serve_here(prepared: PreparedNode) -> ! {
    // The standard library sets up these two only when it calls `main`, which never happens here.
    os::ignore_sigpipe();
    os::report_stack_overflow();
    if let Ok(name) = std::ffi::CString::new(prepared.name()) {
        // Set the process name, because `ps` would otherwise show "exe".
        os::set_process_name(&name);
    }

    let node = serve_in_background(prepared);
    node.report_started();
    loop {
        thread::park();
    }
}

/// Starts serving the control connection on new threads, and returns to the caller.
pub(super) fn serve_in_background(prepared: PreparedNode) -> &'static NodeRuntime {
    // A server may have closed all descriptors before it calls `enter`, as some daemons do.
    if node_streams::are_copies_closed() {
        halt::connection_lost();
    }

    panic::record_panics(PanicOutput::Print);
    os::at_exit(panic::finish_printing);

    let (node, incoming) = prepared
        .connect()
        .unwrap_or_else(|error| boot::fail(&shortage::explain(error).to_string()));
    let node = runtime::install(node);

    if node.spec.announces_crashes
        && let Some(console) = node_streams::console()
    {
        // The crash handlers must be installed after the standard library's handlers. If this node
        // runs its own main, those are already installed at this point.
        os::announce_crashes(console);
    }
    erlang::relay_console(node);

    let lead = Lead::new(incoming).unwrap_or_else(|error| {
        let error = shortage::explain(error);
        boot::fail(&format!("cannot watch the control connection: {error}"))
    });
    // The threads share the lead until the process ends.
    let lead = Box::leak(Box::new(lead));
    for _ in 0..INITIAL_THREADS {
        if let Err(error) = spawn_follower(node, lead) {
            boot::fail(&format!("cannot start a thread for calls: {error}"));
        }
    }
    node
}

/// Starts a thread that takes the lead when it is free, unless there are enough followers.
fn spawn_follower(node: &'static NodeRuntime, lead: &'static Lead) -> io::Result<()> {
    // Count the follower before starting its thread. Otherwise another thread could see no
    // follower, and start a second one.
    if !lead.try_add_follower() {
        return Ok(());
    }

    let spawned = threads::spawn_for_calls("peer-call", move || {
        os::install_signal_stack();
        loop {
            serve(node, lead);
            // This thread has lost the lead. It follows again, unless enough others do.
            if !lead.try_add_follower() {
                break;
            }
        }
    });
    if spawned.is_err() {
        lead.remove_follower();
    }
    spawned
}

/// Makes sure that another thread can take over the lead. Starts that thread if necessary.
fn ensure_follower(node: &'static NodeRuntime, lead: &'static Lead) -> io::Result<()> {
    if lead.has_follower() {
        return Ok(());
    }

    let spawned = spawn_follower(node, lead);
    // No new thread is needed after all if another one is just returning from its call.
    if spawned.is_err() && lead.has_follower_soon() {
        return Ok(());
    }
    spawned
}

/// Waits for the lead. Then reads messages and runs calls, until another thread has taken the lead.
fn serve(node: &'static NodeRuntime, lead: &'static Lead) {
    let mut incoming = lead.wait();
    loop {
        let frame = next_frame(node, &mut incoming);
        let Ok((message, payload)) = message::decode::<ToPeer<'_>>(&frame) else {
            exit_on_invalid_message(node)
        };
        // An Erlang origin delays its next message until TCP has acknowledged this one. The reply
        // to a call carries that acknowledgement, so only other messages need one of their own.
        let gets_reply = matches!(
            message,
            ToPeer::Call { .. } | ToPeer::Apply { .. } | ToPeer::Closure { .. }
        );
        if !gets_reply {
            incoming.acknowledge();
        }

        // The reply repeats `seq`, the number of the call. A cast has no reply. A message that runs
        // no code of the user on this thread is handled without giving up the lead.
        let seq = match message {
            ToPeer::Call { seq, .. } | ToPeer::Apply { seq, .. } => Some(seq),
            ToPeer::Cast { .. } | ToPeer::LocatedCast { .. } => None,
            ToPeer::Closure {
                seq,
                ref cast_at,
                code: ClosureCode::Sync(_),
                ..
            } => cast_at.is_none().then_some(seq),
            other => {
                handle_message(node, other, payload);
                buffers::recycle(frame);
                continue;
            }
        };

        if let Err(error) = ensure_follower(node, lead) {
            // There is no follower, so refuse the call and keep reading. If this thread ran the
            // call, no thread would notice a halt request or a closed connection.
            let reason = format!("the node cannot start a thread for the call: {error}");
            reply::refuse(node, seq, &reason);
            continue;
        }
        give_up_lead(node, lead, incoming);

        let queue_level = run_call(node, message, payload);
        if queue_level == QueueLevel::Full {
            node.out.flush();
        }
        buffers::recycle(frame);

        // Try to take the lead back. If that succeeds, the queued reply needs no flush here,
        // because `next_frame` flushes it before it waits for input.
        let Some(lead_guard) = lead.try_take() else {
            node.out.flush();
            return;
        };
        incoming = lead_guard;
    }
}

/// Runs or starts the function that a call or a cast names.
fn run_call(node: &'static NodeRuntime, message: ToPeer<'_>, arguments: &[u8]) -> QueueLevel {
    let (caller, encoding, function) = match message {
        ToPeer::Call { seq, function } => (Caller::Call(seq), function.encoding(), function),
        ToPeer::Apply { seq, function } => (Caller::Call(seq), Encoding::Value, function),
        ToPeer::Cast { function } => (Caller::Cast(None), function.encoding(), function),
        ToPeer::LocatedCast { function, cast_at } => {
            (Caller::Cast(Some(cast_at)), function.encoding(), function)
        }
        ToPeer::Closure {
            seq,
            cast_at,
            name,
            code,
        } => {
            let caller = match cast_at {
                Some(_) => Caller::Cast(cast_at),
                None => Caller::Call(seq),
            };
            let call = ClosureCall {
                reply_to: ReplyTarget { node, seq, caller },
                name,
                arguments,
            };
            return call.run(code);
        }
        _ => return QueueLevel::HasRoom,
    };
    call::run(node, &caller, &function, encoding, arguments)
}

/// Gives up the lead before this thread runs a function.
fn give_up_lead(node: &NodeRuntime, lead: &Lead, incoming: LeadGuard<'_>) {
    // If the origin sends heartbeats, some thread must always be reading. Only a reading thread
    // notices when the heartbeats stop.
    let has_heartbeats = matches!(
        node.spec.transport,
        ControlTransport::Tcp {
            heartbeat: true,
            ..
        }
    );

    // Wake a follower at once if some thread must keep reading, or if there is buffered input or
    // queued output. That work must not wait until the called function returns. Otherwise only
    // release the lead, so that a follower wakes when more input arrives.
    if has_heartbeats || !incoming.stream.is_empty() || !node.out.is_empty() {
        lead.pass_to_follower(incoming);
    } else {
        lead.release(incoming);
    }
}

/// Reads the next frame. The frame is copied, so that the next leader can reuse the read buffer.
fn next_frame(node: &'static NodeRuntime, incoming: &mut ControlReader) -> Vec<u8> {
    loop {
        match incoming.stream.next() {
            Ok(Some(StreamItem::Frame(frame))) => return buffers::copy(frame),
            Ok(None) => {}
            Ok(Some(StreamItem::Console(_))) | Err(_) => exit_on_invalid_message(node),
        }

        // No complete frame is left, so the burst is over. Send its replies before the read blocks.
        node.out.flush_before_read();
        let bytes_read = incoming.fill();
        if bytes_read == 0 {
            halt::connection_lost();
        }
    }
}

/// Handles a message on the leader's thread, and so in the order of arrival.
fn handle_message(node: &'static NodeRuntime, message: ToPeer<'_>, payload: &[u8]) {
    let is_handled = erlang::intercept(node, &message, payload);
    if is_handled {
        return;
    }

    match message {
        ToPeer::Message {
            to,
            type_name,
            encoding,
        } => {
            let message = MailboxMessage {
                to,
                type_name: type_name.to_owned(),
                encoding,
                payload: payload.to_vec(),
                sent_at: None,
            };
            let delivery = route::deliver(route::root_mailboxes(), message);
            route::report_if_undelivered(delivery, None);
        }
        ToPeer::LocatedMessage(header) => {
            let sent_at = header.sent_at;
            let delivery = route::deliver(route::root_mailboxes(), header.with_payload(payload));
            route::report_if_undelivered(delivery, Some(sent_at));
        }
        ToPeer::Halt => {
            // Ignore the halt request if the node has crashed and is waiting for the origin to
            // acknowledge the crash. The crash ends the node as soon as this thread reads the
            // acknowledgement.
            //
            // If the node has not crashed, this check also turns off later announcements of
            // crashes.
            let is_crashing = os::awaits_inspection_or_disarm();
            if !is_crashing {
                halt::halt(0);
            }
        }
        ToPeer::Shutdown => {
            // Run the stop hooks on another thread. A hook may be slow, or may wait for a message
            // that the leader has to read.
            let spawned = threads::spawn("peer-stop", || halt::shut_down(node, 0));
            if spawned.is_err() {
                halt::halt(0);
            }
        }
        ToPeer::Input => {
            if let Err(error) = node.input.feed(payload) {
                node.print_note(&format!(
                    "the node closed its standard input because it cannot start the thread that \
                     feeds that input: {error}"
                ));
            }
        }
        ToPeer::EndOfInput => node.input.close(),
        ToPeer::Barrier { id, verdict } => barrier::deliver_outcome(id, verdict),
        ToPeer::Backtrace { seq, panic } => {
            call::answer_query(node, seq, move || panic::backtrace(panic).into())
        }
        ToPeer::AwaitLocations { seq } => {
            call::answer_query(node, seq, call::encode_await_locations)
        }
        ToPeer::IsCaught { seq, location } => {
            let location = location.to_owned();
            call::answer_query(node, seq, move || call::encode_is_caught(&location));
        }
        ToPeer::Stacks { seq } => call::answer_query(node, seq, call::encode_stacks),
        ToPeer::Closure { .. } => {
            // The closure is async, so this only passes it to its thread. `next_frame` flushes a
            // refusal.
            run_call(node, message, payload);
        }
        ToPeer::DropObject { seq, id } => {
            objects::drop_after_calls(id, move || node.send(&ToOrigin::Reply { seq }, NO_PAYLOAD));
        }
        ToPeer::NotifyBegin { seq } => begin_notice::request(seq),
        ToPeer::Cancel { seq, id } => cancellation::request(id, seq),
        ToPeer::CancelledLocations { seq } => {
            call::answer_query(node, seq, call::encode_cancelled_locations)
        }
        ToPeer::CrashSeen => os::mark_crash_inspected(),
        ToPeer::Ping => node.send(&ToOrigin::Pong, NO_PAYLOAD),
        // Ignore a second boot specification, and an I/O reply that was not requested. Calls and
        // casts never get here, because `serve` handles them.
        ToPeer::Boot(_)
        | ToPeer::IoReply
        | ToPeer::Call { .. }
        | ToPeer::Apply { .. }
        | ToPeer::Cast { .. }
        | ToPeer::LocatedCast { .. } => {}
    }
}

/// Ends the node: the origin sent bytes that are not a message, so nothing after them can be
/// trusted.
fn exit_on_invalid_message(node: &NodeRuntime) -> ! {
    node.print_note(
        "the process that started this node sent an invalid message, so the node exits",
    );
    halt::connection_lost()
}
