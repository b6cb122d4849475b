//! A `psql` that stays connected, and runs one script after another.

use std::process::Command;

use super::{name, psql};
use crate::servers::conversation::{CommandAnswer, InteractiveCommand};
use crate::servers::error::{Error, ErrorKind, Result};

/// A running [`PsqlLogin::command`](psql::PsqlLogin::command). Its methods block. After an error,
/// the session has ended.
pub(super) struct PsqlSession {
    psql: InteractiveCommand,
    /// `psql` prints this line after the rows of each script.
    end_mark: String,
    sent_lines: usize,
}

impl PsqlSession {
    /// A failure to connect is the error of the first script.
    pub(super) fn open(command: Command) -> Result<Self> {
        Ok(Self {
            psql: InteractiveCommand::start(command, psql::SCRIPT_TIMEOUT)
                .map_err(script_io_error)?,
            end_mark: name::random_hex(),
            sent_lines: 0,
        })
    }

    /// Returns the rows of `script`, which must not end inside a quote or a block comment.
    pub(super) fn run(&mut self, script: impl AsRef<[u8]>) -> Result<String> {
        let mut input = script.as_ref().to_vec();
        psql::refuse_nul(&input)?;
        // `\g` also sends a statement with an open parenthesis, which the server then refuses.
        input.extend(format!("\n;SELECT '{}' \\g\n", self.end_mark).bytes());

        let earlier_lines = self.sent_lines;
        self.sent_lines += String::from_utf8_lossy(&input).lines().count();
        match self
            .psql
            .ask(input, &self.end_mark)
            .map_err(script_io_error)?
        {
            CommandAnswer::Output(stdout) => Ok(psql::rows_of_output(&stdout)),
            CommandAnswer::Exited { status, stderr } => {
                Err(psql::exit_error(status, &stderr, earlier_lines))
            }
        }
    }
}

fn script_io_error(error: std::io::Error) -> Error {
    ErrorKind::Other.io_error("cannot run a script in `psql`", error)
}
