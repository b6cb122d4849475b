//! Applies SQL files to a database.

use std::path::PathBuf;

use super::psql::{self, LIMIT, Psql};
use super::{layout, script};
use crate::servers::error::{Error, Result};

/// The SQLSTATEs of a statement that refuses a transaction, of a `COMMIT` in a procedure, and of a new value of an enum.
const NEEDS_COMMITS: [&str; 3] = [":  25001: ", ":  2D000: ", ":  55P04: "];

pub(super) async fn apply(database: &Psql, paths: &[PathBuf]) -> Result {
    let mut scripts = Vec::new();
    for path in paths {
        for file in layout::files(path)? {
            let text = script::up_section(&std::fs::read(&file).map_err(|error| Error::file("read", &file, &error))?);
            match script::check(&String::from_utf8_lossy(&text), database.is_existing) {
                Ok(in_transaction) => scripts.push((file, text, in_transaction)),
                Err(why) => return Err(layout::refusal(&file, &why)),
            }
        }
    }
    for (file, text, in_transaction) in &mut scripts {
        loop {
            let mut command = database.command();
            // `\ir` finds its files from there.
            command.current_dir(file.with_file_name(""));
            command.arg("--set=VERBOSITY=verbose").args(in_transaction.then_some("--single-transaction"));
            let Err(error) = psql::run(command, text.clone(), LIMIT).await else { break };
            if !*in_transaction || !NEEDS_COMMITS.iter().any(|code| error.to_string().contains(code)) {
                return Err(error.below(format!("the migration `{}` failed", file.display())));
            }
            *in_transaction = false;
        }
    }
    Ok(())
}
