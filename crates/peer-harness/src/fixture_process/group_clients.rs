//! The threads that serve the clients of a group's fixture process, one for each connection.
//!
//! A thread itself answers the requests that only look at the group's peers. `Open` and `Close`
//! decide how long the group lives, so they become events for the main thread, which replies.
//!
//! Errors of sends are ignored. Sending an event fails only if this process is closing, and sending
//! a reply fails only if the client has been killed.
//!
//! The clients are the processes that use the group. One of them has started this process.

use std::io;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use peer_base::util::{io_thread, threads};
use peer_runtime::facade::os::local_connection::{LocalListener, LocalStream};
use peer_runtime::facade::scope::{self, Scope};
use peer_runtime::facade::verdicts::{IncidentPolicy, VerdictContext};

use super::{evidence, live_output};
use crate::run::shared::wire::{self, CheckReply, ClientRequest, CloseRequest};

/// The scope of the group, once it is open.
pub(super) static GROUP_SCOPE: OnceLock<Scope> = OnceLock::new();

/// An event for the main thread of the fixture process.
pub(super) enum GroupProcessEvent {
    /// There is one more client. A `Close` follows each of these events.
    Connected,
    /// A client asks for the fixture. `test` is `None` for a [`ClientKind::NestedGroup`].
    Open {
        test: Option<String>,
        stream: Arc<LocalStream>,
    },
    /// A client leaves. Without a stream, it has been killed.
    Close {
        request: CloseRequest,
        client: ClientKind,
        stream: Option<Arc<LocalStream>>,
    },
    RunEnded,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientKind {
    TestProcess,
    /// The fixture process of a shared group inside this one.
    NestedGroup,
}

impl GroupProcessEvent {
    /// Returns the event for a client that is gone without having sent `Close`.
    fn client_lost(client: ClientKind) -> Self {
        let request = CloseRequest {
            tests: Vec::new(),
            has_failed: true,
            may_retry: true,
            is_last_client: false,
        };
        Self::Close {
            request,
            client,
            stream: None,
        }
    }
}

/// Starts the thread that accepts clients.
pub(super) fn spawn_listener(
    listener: LocalListener,
    events: Sender<GroupProcessEvent>,
) -> io::Result<()> {
    threads::spawn("peer-listener", move || {
        // The client that has started this process counts from the beginning. Otherwise a faster
        // client could close the group before the starter's request is read.
        let _ = events.send(GroupProcessEvent::Connected);

        for (index, stream) in listener.incoming().flatten().enumerate() {
            // The starter has connected before it spawned this process.
            let is_starter = index == 0;
            let connection = ClientConnection {
                stream: Arc::new(stream),
                is_starter,
                events: events.clone(),
            };
            let spawned = threads::spawn("peer-client", move || connection.serve());
            if spawned.is_err() && is_starter {
                let _ = events.send(GroupProcessEvent::client_lost(ClientKind::TestProcess));
            }
        }
    })
}

struct ClientConnection {
    stream: Arc<LocalStream>,
    /// Whether the client has started this process. If so, its `Connected` is already sent.
    is_starter: bool,
    events: Sender<GroupProcessEvent>,
}

impl ClientConnection {
    /// Reads the first request, which says what the connection is for, and serves the client.
    fn serve(&self) {
        let request = wire::receive(&self.stream);
        match (request, GROUP_SCOPE.get()) {
            (Ok(ClientRequest::Open { test, .. }), _) => self.serve_from_open_to_close(test),
            (Ok(ClientRequest::DrainOutput), Some(scope)) => {
                scope::sync_with_peers(scope);
                live_output::flush();
                let _ = wire::send(&self.stream, &());
            }
            (Ok(ClientRequest::FollowOutput), _) => live_output::serve_follower(&self.stream),
            // The request is unreadable or invalid. Only the starter is counted already, so only
            // its loss needs an event.
            _ if self.is_starter => {
                self.send_event(GroupProcessEvent::client_lost(ClientKind::TestProcess));
            }
            _ => {}
        }
    }

    /// Serves a client that has asked to open the group for `test`, until it leaves.
    fn serve_from_open_to_close(&self, test: Option<String>) {
        let client = match test {
            Some(_) => ClientKind::TestProcess,
            None => ClientKind::NestedGroup,
        };
        if !self.is_starter {
            self.send_event(GroupProcessEvent::Connected);
        }
        self.send_event(GroupProcessEvent::Open {
            test,
            stream: Arc::clone(&self.stream),
        });

        let last_event = match self.answer_until_close() {
            Some(request) => GroupProcessEvent::Close {
                request,
                client,
                stream: Some(Arc::clone(&self.stream)),
            },
            None => GroupProcessEvent::client_lost(client),
        };
        self.send_event(last_event);
    }

    /// Answers requests until `Close`, which it returns. Returns `None` if the client is lost, or
    /// sends a request that is not valid at this point.
    fn answer_until_close(&self) -> Option<CloseRequest> {
        let stream = &self.stream;
        let mut last_idle_wait_at = SystemTime::UNIX_EPOCH;
        loop {
            match wire::receive(stream).ok()? {
                ClientRequest::ClaimOutput { test, text } => {
                    evidence::claim_output(test, text);
                    let _ = wire::send(stream, &());
                }
                ClientRequest::Diagnose {
                    test,
                    problem,
                    began,
                    ago,
                } => {
                    let scope = GROUP_SCOPE.get()?;
                    let diagnosis = evidence::diagnose(scope, problem, began, ago);
                    let _ = wire::send(stream, &evidence::filter_for_test(&test, diagnosis));
                }
                ClientRequest::Check {
                    test,
                    began,
                    ended,
                    policy,
                } => {
                    let scope = GROUP_SCOPE.get()?;
                    // The tests of one process ask one after the other. One wait for idle peers
                    // serves all tests that had ended before it began.
                    if last_idle_wait_at <= ended {
                        last_idle_wait_at = SystemTime::now();
                        io_thread::handle().block_on(scope.wait_until_peers_idle());
                    }

                    let reply = check_for_crashes(scope, &test, began, policy);
                    live_output::flush();
                    let _ = wire::send(stream, &reply);
                }
                ClientRequest::Close(request) => return Some(request),
                _ => return None,
            }
        }
    }

    fn send_event(&self, event: GroupProcessEvent) {
        let _ = self.events.send(event);
    }
}

/// Checks the peers after a test that `began` at this time. Returns the crashes that fail the test.
fn check_for_crashes(
    scope: &Scope,
    test: &str,
    began: SystemTime,
    policy: IncidentPolicy,
) -> CheckReply {
    let since = evidence::to_instant(scope, began);
    io_thread::handle().block_on(scope.wait_for_pending_crashes());
    // Warnings are judged later, for the group as a whole. Record the test's policy for that.
    scope.add_sharing_test(test, since, policy);

    let mut crashes = scope
        .incidents()
        .judge_since(since, VerdictContext::Test, policy);
    crashes.retain(evidence::is_crash);
    evidence::build_check_reply(scope, crashes, began)
}
