//! Access to the directory of a peer while it is down, for faults that damage files.

use std::path::Path;
use std::sync::Arc;

use peer_base::util::io_thread;

use crate::state::handle::{Handle, Restarting};

impl Handle {
    /// Returns the working directory that the options give the peer on this machine.
    pub fn working_dir(&self) -> Option<&Path> {
        let options = &self.launch_spec().options;
        options.current_dir.as_deref().filter(|_| options.on.is_none())
    }

    /// Returns the directory of the option `own_dir`, if it is on this machine.
    pub fn own_dir(&self) -> Option<&Path> {
        self.working_dir().filter(|_| self.launch_spec().options.own_dir)
    }

    /// Calls `edit` with the peer's own directory, on a thread that may block. No restart can begin meanwhile. Returns
    /// `None` without a call if the peer is running or restarting, or if its scope has ended.
    pub async fn edit_while_down<T: Send + 'static>(
        self: &Arc<Self>,
        edit: impl FnOnce(&Path) -> T + Send + 'static,
    ) -> Option<T> {
        // An ending scope waits for the second guard to be dropped before it removes the directory.
        let guards = (Restarting::new(self)?, self.launch_spec().owner.starting());
        self.adopt().ok()?;
        let (directory, current) = (self.own_dir()?.to_owned(), self.current());
        current.life.is_down().then(|| current.life.wait_gone())?.await;
        io_thread::handle().spawn_blocking(move || (edit(&directory), drop(guards)).0).await.ok()
    }
}
