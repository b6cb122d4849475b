//! Prints the steps of the example with their times, and which members each node sees.

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use peer::prelude::*;

/// The width of the description of a step.
const DESCRIPTION_WIDTH: usize = 58;

// The parameters of the terminal's escape codes.
const BOLD: &str = "1";
const BOLD_CYAN: &str = "1;36";
const DIM: &str = "2";
const GREEN: &str = "32";
const RED: &str = "31";

/// What one member sees of the cluster.
pub(crate) struct View {
    /// The names of the members that it believes to be alive.
    pub(crate) live_members: Vec<String>,
    /// How long the member took to reach this view.
    pub(crate) reached_after: Duration,
}

/// The terminal, and the members of the cluster that it shows.
pub(crate) struct Screen {
    step_started: Instant,
    has_colours: bool,
    members: Vec<MemberRow>,
}

/// What the table shows of a member, even after it was killed.
struct MemberRow {
    name: String,
    pid: String,
    address: SocketAddr,
}

impl MemberRow {
    fn new(node: &Peer) -> Self {
        let pid = match node.os_pid() {
            Some(pid) => pid.to_string(),
            // A node on another host has no process on this machine.
            None => "-".to_owned(),
        };
        Self {
            name: node.node(),
            pid,
            address: node.addr(node.port("gossip")),
        }
    }
}

impl Screen {
    /// Prints the title, and starts the clock of the first step.
    pub(crate) fn new(title: &str) -> Self {
        let has_colours = std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        let screen = Self {
            step_started: Instant::now(),
            has_colours,
            members: Vec::new(),
        };
        println!("\n{}\n", screen.paint(BOLD, title));
        screen
    }

    /// Prints a finished step, with the time since the step before.
    pub(crate) fn print_step(&mut self, name: &str, description: &str) {
        let took = format_milliseconds(self.step_started.elapsed());
        let name = self.paint(BOLD_CYAN, &format!("  {name:<7}"));
        println!("{name}  {description:<DESCRIPTION_WIDTH$} {took}");
        self.step_started = Instant::now();
    }

    pub(crate) fn set_members(&mut self, nodes: &[Peer]) {
        self.members = nodes.iter().map(MemberRow::new).collect();
    }

    /// Prints one line for each member: which members it sees, and after how long it saw them.
    ///
    /// `views` has an entry for each of the `live_nodes`. Any other member is shown as killed.
    pub(crate) fn print_views(&mut self, live_nodes: &[Peer], views: &[View]) {
        let name_lengths = self.members.iter().map(|member| member.name.len());
        let name_width = name_lengths.max().unwrap_or(0);
        self.print_table_heading(name_width);

        for (number, member) in (1..).zip(&self.members) {
            let MemberRow { name, pid, address } = member;
            let row = format!("{number} {name:<name_width$}  {pid:>7}  {address:<20}");
            match live_nodes.iter().position(|node| node.node() == *name) {
                Some(index) => println!("    {row}      {}", self.format_view(&views[index])),
                None => println!("    {}", self.paint(DIM, &format!("{row}      killed"))),
            }
        }
        println!();
        self.step_started = Instant::now();
    }

    fn print_table_heading(&self, name_width: usize) {
        let numbers: Vec<String> = (1..=self.members.len())
            .map(|number| number.to_string())
            .collect();
        let heading = format!(
            "{:<name_width$}  {:>7}  {:<20} sees {}",
            "node",
            "os pid",
            "gossips on",
            numbers.join(" ")
        );
        println!("\n      {}", self.paint(DIM, &heading));
    }

    /// Returns a dot for each member, which is filled if the view has it, and then the time.
    fn format_view(&self, view: &View) -> String {
        let mut dots = Vec::new();
        for member in &self.members {
            if view.live_members.contains(&member.name) {
                dots.push(self.paint(GREEN, "●"));
            } else {
                dots.push(self.paint(RED, "○"));
            }
        }
        let time = format_milliseconds(view.reached_after);
        format!("{}  {time}", dots.join(" "))
    }

    fn paint(&self, style: &str, text: &str) -> String {
        if self.has_colours {
            format!("\x1b[{style}m{text}\x1b[0m")
        } else {
            text.to_owned()
        }
    }
}

fn format_milliseconds(time: Duration) -> String {
    format!("{:>8.1} ms", time.as_secs_f64() * 1e3)
}
