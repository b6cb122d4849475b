//! One scope's use of a network: its endpoints, faults and forwarded ports. All of these are
//! released when the scope ends.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, setting};
use peer_node::diag::error::{DetailedKind, Error};
use peer_runtime::Endpoint;
use peer_runtime::facade::faults::{
    FaultBand, FaultFuture, NetworkDetail, NetworkReport, ScopeNetworkSession,
};
use peer_runtime::facade::helper_processes::SupervisedProcess;
use peer_runtime::facade::verdicts::WarningMessage;
use peer_switch::forward;
use peer_switch::network::{Network, run_blocking};
use peer_switch::protocol::{Hits, Request, Traffic};
use peer_switch::rule::{MemberSet, Rule};
use peer_switch::subnet::{NODE_MEMBERS, TEST_MEMBER, member_name};
use peer_switch::traffic::{self, NetworkOwner};
use tokio::task::AbortHandle;

use super::proxy;

/// The environment variable that can turn the seccomp filter off.
const FILTER_VARIABLE: &str = "PEER_NET_FILTER";

#[derive(Debug)]
pub(crate) struct NetworkSession {
    network: Arc<Network>,
    /// The switch, if this scope owns the network. Otherwise an enclosing group owns it.
    switch: Option<Arc<SupervisedProcess>>,
    state: Mutex<SessionState>,
    /// The labels of this scope's nodes, keyed by member number.
    labels: Mutex<BTreeMap<u8, Arc<str>>>,
}

#[derive(Debug, Default)]
struct SessionState {
    /// The addresses that this scope has reserved.
    members: MemberSet,
    /// The description and the band of each active fault, keyed by rule number.
    faults: BTreeMap<u64, (String, FaultBand)>,
    /// The descriptions of the faults that ended without matching any frame.
    idle: Vec<String>,
    /// The tasks that serve the forwarded ports.
    forwards: Vec<AbortHandle>,
    /// Set when the scope begins to end.
    is_closed: bool,
}

impl NetworkSession {
    pub(super) fn new(network: Arc<Network>, switch: Option<Arc<SupervisedProcess>>) -> Arc<Self> {
        Arc::new(Self {
            network,
            switch,
            state: Mutex::default(),
            labels: Mutex::default(),
        })
    }

    fn endpoint(&self, member: u8) -> Endpoint {
        Endpoint {
            network: self.network.setup.id,
            ip: self.network.setup.subnet.ip(member),
        }
    }

    pub(crate) fn client(&self) -> Endpoint {
        self.endpoint(TEST_MEMBER)
    }

    /// Returns the name of a member in reports: its node's label, or its host name if there is no
    /// label.
    pub(crate) fn display_name(&self, member: u8) -> String {
        self.labels
            .lock()
            .get(&member)
            .map_or_else(|| member_name(member), ToString::to_string)
    }

    /// Runs `change` with the state locked, so that the switch and the state are updated together.
    /// Fails if the scope has ended.
    async fn update<T: Send + 'static>(
        self: &Arc<Self>,
        operation: &'static str,
        change: impl FnOnce(&Network, &mut SessionState) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let session = Arc::clone(self);
        let run = move || {
            let mut state = session.state.lock();
            if state.is_closed {
                return Err(Error::new(
                    DetailedKind::NoScope,
                    operation,
                    "the test or group of this network has ended",
                ));
            }
            change(&session.network, &mut state)
                .map_err(|error| Error::new(DetailedKind::Io, operation, error.to_string()))
        };
        run_blocking(run).await
    }

    /// Activates a rule, and returns its number. `on_begin` receives the `FaultBand`, the time span
    /// that represents the fault on the report's timeline. That time span is labelled `text`, and
    /// covers the peers on `members`.
    pub(crate) async fn inject(
        self: &Arc<Self>,
        operation: &'static str,
        rule: Rule,
        text: String,
        members: MemberSet,
        on_begin: impl FnOnce(&FaultBand) + Send + 'static,
    ) -> Result<u64, Error> {
        let inject = move |network: &Network, state: &mut SessionState| {
            let number = network.ask(&Request::Inject(rule))?;
            let band = FaultBand::begin(&text, network.peer_names(&members));
            on_begin(&band);
            state.faults.insert(number, (text, band));
            Ok(number)
        };
        self.update(operation, inject).await
    }

    /// Heals the fault with this rule number, or all of this scope's faults if `number` is `None`.
    pub(crate) async fn heal(self: &Arc<Self>, number: Option<u64>) -> Result<(), Error> {
        self.update("heal", move |network, state| state.heal(network, number))
            .await
    }

    /// Heals one fault, and returns whether it has matched a frame. Raises no warning if it has
    /// not.
    pub(crate) async fn heal_without_warning(self: &Arc<Self>, number: u64) -> Result<bool, Error> {
        let heal = move |network: &Network, state: &mut SessionState| {
            let idle_before = state.idle.len();
            state.heal(network, Some(number))?;

            // If `heal` has listed the fault as idle, take that back.
            let has_matched = state.idle.len() == idle_before;
            state.idle.truncate(idle_before);
            Ok(has_matched)
        };
        self.update("heal", heal).await
    }

    /// Resets the connections that match `rule`. Returns how many were reset, and the band that
    /// represents the reset on the report's timeline. The band has already ended.
    pub(crate) async fn reset(
        self: &Arc<Self>,
        rule: Rule,
        text: String,
    ) -> Result<(usize, FaultBand), Error> {
        let reset = move |network: &Network, state: &mut SessionState| {
            let members: MemberSet = rule.sides.iter().flatten().copied().collect();
            let band = FaultBand::begin(&text, network.peer_names(&members));
            let connections = network.ask(&Request::Reset(rule))?;
            band.end();

            if connections == 0 {
                state.idle.push(text);
            }
            Ok((connections, band))
        };
        self.update("reset", reset).await
    }

    /// Forwards a loopback port to `to`, and returns the loopback address.
    pub(crate) async fn forward(self: &Arc<Self>, to: SocketAddr) -> Result<SocketAddr, Error> {
        let network = Arc::clone(&self.network);
        let forward = move |_: &Network, state: &mut SessionState| {
            let (address, task) = forward::start(network, to)?;
            state.forwards.push(task);
            Ok(address)
        };
        self.update("forward", forward).await
    }

    /// Adds the summary of the traffic, its full table and the captured packets to a report.
    fn add_details(&self, report: &mut NetworkReport, traffic: &Traffic) -> io::Result<()> {
        let owner = if self.switch.is_some() {
            NetworkOwner::ThisScope
        } else {
            NetworkOwner::EnclosingGroup
        };
        let display_name = |member| self.display_name(member);
        let setup = self.network.setup;
        let mut summary = traffic::format_summary(traffic, setup, owner, &display_name);
        if let Some(line) = proxy::describe_proxy(setup.subnet, |name| std::env::var(name).ok()) {
            summary = format!("{line}\n{summary}");
        }
        report.traffic = Some(summary);

        let table = traffic::format_table(traffic, usize::MAX, &member_name);
        report
            .files
            .push((traffic::TRAFFIC_FILE, table.into_bytes()));

        let capture = self.network.ask(&Request::Capture)?;
        report.files.push(("network.pcapng", capture));
        Ok(())
    }
}

impl ScopeNetworkSession for NetworkSession {
    fn nested_session(&self) -> Arc<dyn ScopeNetworkSession> {
        Self::new(Arc::clone(&self.network), None)
    }

    fn redirect_thread(&self) -> Result<(), Error> {
        if setting::read_text(FILTER_VARIABLE).is_some_and(|value| setting::is_off(&value)) {
            return Ok(());
        }
        peer_switch::redirect_thread().map_err(|error| {
            let what = error.to_string();
            Error::new(DetailedKind::NotAvailable, "joining a network", what)
        })
    }

    fn reserve_endpoint(&self) -> Result<Endpoint, Error> {
        let Some(member) = self.network.reserve_member() else {
            let what = format!("a network has at most {} addresses", NODE_MEMBERS.len());
            let hint = "let several peers share one address: pass the same endpoint to their \
                        option `network`";
            let error = Error::new(DetailedKind::BadOption, "reserving an address", what);
            return Err(error.hint(hint));
        };

        self.state.lock().members.insert(member);
        Ok(self.endpoint(member))
    }

    fn label_endpoint(&self, endpoint: Endpoint, label: &Arc<str>) {
        if endpoint.network == self.client().network {
            self.labels
                .lock()
                .entry(endpoint.host())
                .or_insert_with(|| Arc::clone(label));
        }
    }

    fn seed(&self) -> u64 {
        self.network.setup.seed
    }

    fn report(&self, detail: NetworkDetail) -> io::Result<NetworkReport> {
        let state = self.state.lock();
        let traffic: Traffic = self.network.ask(&Request::Traffic)?;

        let mut report = NetworkReport {
            warnings: network_warnings(&traffic, &state.idle_faults(&traffic)),
            ..NetworkReport::default()
        };
        if detail == NetworkDetail::Full {
            self.add_details(&mut report, &traffic)?;
        }
        Ok(report)
    }

    fn heal_and_close(self: Arc<Self>) -> FaultFuture<'static, ()> {
        let close = |network: &Network, state: &mut SessionState| {
            state.is_closed = true;
            state.heal(network, None)
        };
        Box::pin(async move {
            // Ignore the error, because a lost switch is reported separately.
            let _ = self.update("heal", close).await;
        })
    }

    fn end(&self) {
        let mut state = self.state.lock();
        for task in state.forwards.drain(..) {
            io_thread::abort(&task);
        }
        self.network
            .release_members(&std::mem::take(&mut state.members));

        if let Some(switch) = &self.switch {
            self.network.end();
            // The keeper reaps the switch.
            switch.kill();
        }
    }
}

impl SessionState {
    /// Heals the fault with the rule number `only`, or else all faults.
    fn heal(&mut self, network: &Network, only: Option<u64>) -> io::Result<()> {
        let numbers = match only {
            Some(number) => vec![number],
            None => self.faults.keys().copied().collect(),
        };
        let hits: Hits = network.ask(&Request::Heal(numbers))?;

        for (number, frames) in hits {
            let Some((text, band)) = self.faults.remove(&number) else {
                continue;
            };
            band.end();
            if frames == 0 {
                self.idle.push(text);
            }
        }
        Ok(())
    }

    /// Returns the descriptions of the faults that have matched no frame: first those that have
    /// ended, and then the active ones.
    fn idle_faults(&self, traffic: &Traffic) -> Vec<&str> {
        let mut idle: Vec<&str> = self.idle.iter().map(String::as_str).collect();
        for (number, (text, _)) in &self.faults {
            if traffic.hits.get(number) == Some(&0) {
                idle.push(text);
            }
        }
        idle
    }
}

/// Returns warnings about faults without effect, and about frames lost to overload.
fn network_warnings(traffic: &Traffic, idle_faults: &[&str]) -> Vec<WarningMessage> {
    let mut warnings = Vec::new();

    let mut seen = HashSet::new();
    for &fault in idle_faults {
        let is_new = seen.insert(fault);
        if is_new {
            warnings.push(WarningMessage::NoTraffic(fault.to_owned()));
        }
    }

    let overloaded = traffic.pairs.values().map(|counts| &counts.overload);
    let lost_frames = overloaded.chain(traffic.unread.values()).sum();
    if lost_frames > 0 {
        warnings.push(WarningMessage::Overload {
            frames: lost_frames,
            are_buffers_full: !traffic.unread.is_empty(),
        });
    }
    warnings
}
