//! Prints the line from which nextest takes the reason of a failure.
//!
//! Nextest takes the end of standard error: from the last panic message on, or else from the first line that begins
//! with `Error: `. So these lines come last. Under `peer::main!()` panics are part of reports, so they need such a
//! line, too.

use super::message::Message;
use super::render::notes::error_line;
use super::terminal::Terminal;
use super::uncaptured;
use crate::harness::event::Event;

#[derive(Default)]
pub(super) struct Nextest {
    headlines: Vec<String>,
}

impl Nextest {
    pub(super) fn receive(&mut self, message: &Message<'_>, terminal: &mut Terminal) {
        match message {
            // A test that a failed hook skipped adds nothing to the headline of the hook.
            Message::Result(result) if result.finished.verdict.fails() => self.headlines.push(result.headline.clone()),
            Message::Result(result) => uncaptured::announce(result),
            Message::Exit(why) => {
                self.headlines.push((*why).to_owned());
                self.print(terminal);
            }
            Message::Event(Event::RunFinished(_)) => self.print(terminal),
            _ => {}
        }
    }

    fn print(&mut self, terminal: &mut Terminal) {
        self.headlines.drain(..).for_each(|headline| terminal.print_error(&error_line(&headline)));
    }
}
