//! The outputs of reports: standard output or the log file, standard error, and the progress line.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::PathBuf;

use anstream::{AutoStream, ColorChoice};
use indicatif::{ProgressBar, ProgressStyle};
use peer_base::text::sanitize;
use peer_base::util::setting;
use peer_report::render::palette::Palette;

use super::settings::{ReportFormat, ReportSettings};

/// Why the reports of a run cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReporterStartError {
    #[error("cannot write {flag} {path}: {error}")]
    File {
        flag: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    #[error("cannot duplicate a standard stream: {0}")]
    Stream(io::Error),
    #[error("cannot start the reporter thread: {0}")]
    Thread(io::Error),
}

pub(super) struct Terminal {
    out: Box<dyn Write + Send>,
    /// The name of `out` in error messages.
    out_name: String,
    out_palette: Palette,
    err: Box<dyn Write + Send>,
    err_palette: Palette,
    /// The progress line. It may be hidden.
    pub(super) bar: ProgressBar,
    has_failed: bool,
}

impl Terminal {
    pub(super) fn open(settings: &ReportSettings) -> Result<Self, ReporterStartError> {
        let (out, out_name) = match &settings.logfile {
            Some(path) => {
                let name = format!("--logfile {}", path.display());
                // The file is created before the run, so that an error stops the run before any
                // test starts.
                let file = path
                    .parent()
                    .map_or(Ok(()), std::fs::create_dir_all)
                    .and_then(|()| File::create(path));
                (
                    file.map_err(|error| ReporterStartError::File {
                        flag: "--logfile",
                        path: path.clone(),
                        error,
                    })?,
                    name,
                )
            }
            None => (
                duplicate_stream(io::stdout())?,
                "standard output".to_owned(),
            ),
        };
        let err = duplicate_stream(io::stderr())?;
        let palette = |file: &File| {
            Palette::colored_if(
                settings
                    .color
                    .unwrap_or_else(|| AutoStream::choice(file) != ColorChoice::Never),
            )
        };
        let (out_palette, err_palette) = (palette(&out), palette(&err));
        let draws =
            settings.format == ReportFormat::Pretty && !settings.live && !setting::is_on("CI");
        // The spinner hides itself if standard error is not a terminal.
        let bar = if draws {
            ProgressBar::new_spinner()
        } else {
            ProgressBar::hidden()
        };
        if let Ok(style) = ProgressStyle::with_template("{spinner} {wide_msg}") {
            bar.set_style(style);
        }
        let (out, err) = (Box::new(out), Box::new(err));
        Ok(Self {
            out,
            out_name,
            out_palette,
            err,
            err_palette,
            bar,
            has_failed: false,
        })
    }

    /// Removes the progress line for the rest of the run.
    pub(super) fn hide_bar(&mut self) {
        self.bar.finish_and_clear();
        self.bar = ProgressBar::hidden();
    }

    pub(super) fn palette(&self) -> Palette {
        self.out_palette
    }

    /// Makes text safe for a terminal, and prints it on standard output or to the log file.
    pub(super) fn print(&mut self, text: &str) {
        let palette = self.out_palette;
        self.print_raw(&palette.sanitize(text));
    }

    /// Prints text that is already safe for a terminal.
    pub(super) fn print_raw(&mut self, text: &str) {
        let (out, text) = (&mut self.out, sanitize::escape_workflow_commands(text));
        if let Err(error) = self
            .bar
            .suspend(|| out.write_all(text.as_bytes()).and_then(|()| out.flush()))
        {
            let name = self.out_name.clone();
            self.report_write_error(&name, &error);
        }
    }

    /// Prints a line on standard error.
    pub(super) fn print_error(&mut self, line: &str) {
        let line = sanitize::escape_workflow_commands(&self.err_palette.sanitize(line))
            .into_owned()
            + "\n";
        let err = &mut self.err;
        // Ignore write errors, because there is nowhere else to report them.
        let _ = self.bar.suspend(|| err.write_all(line.as_bytes()));
    }

    /// Prints a message from the harness on standard error, with the prefix `[peer]`.
    pub(super) fn print_note(&mut self, text: &str) {
        self.print_error(&format!("[peer] {text}"));
    }

    /// Fails the run because `what` cannot be written. Prints only the first such error. A broken
    /// pipe is ignored.
    pub(super) fn report_write_error(&mut self, what: &str, error: &io::Error) {
        if error.kind() != ErrorKind::BrokenPipe && !std::mem::replace(&mut self.has_failed, true) {
            self.print_note(&format!("cannot write {what}: {error}; the run fails"));
        }
    }

    /// Whether a report could not be written.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }
}

/// Duplicates the stream's descriptor, to bypass the standard library's lock. A test may hold that
/// lock indefinitely.
fn duplicate_stream(stream: impl AsFd + IsTerminal) -> Result<File, ReporterStartError> {
    stream
        .as_fd()
        .try_clone_to_owned()
        .map(File::from)
        .map_err(ReporterStartError::Stream)
}
