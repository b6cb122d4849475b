//! Shows the progress of a long operation while its test is still running.

use std::io::Write;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use peer_base::text::secrets;
use peer_base::util::mutex::Mutex;
use peer_node::node::extension::CONSOLE_PREFIX;

/// The time between two printed lines.
const PRINT_INTERVAL: Duration = Duration::from_secs(10);

pub type ProgressPrinter = dyn Fn(String) + Send + Sync;

#[derive(Default)]
pub struct OperationProgress {
    /// The harness's way to print a line. A plain test has none.
    printer: OnceLock<Weak<ProgressPrinter>>,
    current: Mutex<Option<CurrentProgress>>,
}

struct CurrentProgress {
    text: String,
    next_print_at: Instant,
}

impl OperationProgress {
    /// Prints the lines with `printer`, for as long as the caller keeps it alive.
    pub fn set_printer(&self, printer: &Arc<ProgressPrinter>) {
        self.printer.get_or_init(|| Arc::downgrade(printer));
    }

    /// Returns the text for the progress line of a terminal.
    pub fn text(&self) -> Option<String> {
        Some(self.current.lock().as_ref()?.text.clone())
    }

    /// Replaces the text, and prints it if a line is due.
    pub fn update(&self, text: String) {
        let now = Instant::now();
        let mut current = self.current.lock();

        let next_print_at = match &*current {
            None => now + PRINT_INTERVAL,
            Some(progress) if now < progress.next_print_at => progress.next_print_at,
            Some(_) => {
                self.print_line(text.clone());
                now + PRINT_INTERVAL
            }
        };
        *current = Some(CurrentProgress {
            text,
            next_print_at,
        });
    }

    /// Removes the text, and returns it.
    pub fn finish(&self) -> Option<String> {
        let progress = self.current.lock().take()?;
        Some(progress.text)
    }

    /// Prints a line at once, even if the output of the test is captured.
    pub fn print_line(&self, text: String) {
        let text = secrets::mask(&text).into_owned();
        match self.printer.get().and_then(Weak::upgrade) {
            Some(print) => print(text),
            None => {
                let line = format!("{CONSOLE_PREFIX}{text}\n");
                // If standard error is closed, there is nowhere to show the line.
                let _ = std::io::stderr().write_all(line.as_bytes());
            }
        }
    }
}
