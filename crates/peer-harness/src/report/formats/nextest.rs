//! Prints the line that nextest shows as the reason for a failure.
//!
//! Nextest shows the end of standard error as the reason. That excerpt starts at the last panic
//! message or, if there is none, at the first line that begins with `Error: `. The `Error: ` lines
//! must therefore be printed last. Under `peer::main!()`, a panic is printed only inside a report,
//! so a panic needs an `Error: ` line too.

use crate::event::RunEvent;
use crate::report::message::ReporterMessage;
use crate::report::notes::error_line;
use crate::report::terminal::Terminal;
use crate::report::uncaptured;

#[derive(Default)]
pub(crate) struct NextestReporter {
    headlines: Vec<String>,
}

impl NextestReporter {
    pub(crate) fn receive(&mut self, message: &ReporterMessage<'_>, terminal: &mut Terminal) {
        match message {
            // Collect only failures. If a test was skipped because a hook failed, the hook's own
            // headline already gives the reason.
            ReporterMessage::Result { result, .. } if result.report.verdict.fails() => {
                self.headlines.push(result.headline.clone())
            }
            ReporterMessage::Result { result, .. } => uncaptured::print_if_skipped_or_flaky(result),
            ReporterMessage::Exit(reason) => {
                self.headlines.push((*reason).to_owned());
                self.print(terminal);
            }
            ReporterMessage::Event(RunEvent::RunFinished(_)) => self.print(terminal),
            _ => {}
        }
    }

    fn print(&mut self, terminal: &mut Terminal) {
        for headline in self.headlines.drain(..) {
            terminal.print_to_stderr(&error_line(&headline));
        }
    }
}
