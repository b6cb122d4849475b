//! A short-lived scope inside a test. A test can use thousands of them without keeping their peers,
//! output and files.

use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::name::random_name;
use peer_node::diag::error::Error;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::end::conclusion::ScopeEndReason;
use super::handle::Scope;
use crate::resources;
use crate::state::handle::OwningScope;

/// The scope ends when this value is dropped, and at the latest with its parent.
pub struct NestedScope {
    scope: Scope,
    in_use: oneshot::Sender<()>,
    cleanup: JoinHandle<()>,
}

impl NestedScope {
    pub fn new(parent: &Scope) -> Result<Self, Error> {
        // An ending parent waits for this guard.
        let starting = parent.track_start();
        parent.ensure_open("starting a check")?;
        let directory = parent.make_dir(&random_name("check"))?;
        let outer = parent
            .enclosing_scopes()
            .iter()
            .chain([parent])
            .cloned()
            .collect();
        // The owner reads the crashes from the scope's incidents, so the listener has nothing to
        // do.
        let scope = Scope::for_test(parent.name().to_owned(), None, Arc::new(drop), outer);
        scope.resources().priv_dir.assign_path(&directory);
        let ((in_use, released), ending, parent_ended) =
            (oneshot::channel(), scope.clone(), parent.until_ended());
        let cleanup = io_thread::spawn(async move {
            tokio::select! {
                _ = released => {}
                () = parent_ended => {}
            }
            Scope::end(
                &[&ending],
                ScopeEndReason::DuringTest {
                    why: "its check ended",
                },
            )
            .await;
            ending.forget_peers();
            let remove = move || {
                ending
                    .run_cleanups(true)
                    .and(ending.resources().end(false))
                    .and(resources::remove(&directory))
                    .and(resources::remove_short_links(&directory))
            };
            // Whatever cannot be removed now is removed with the parent's directory.
            let _ = tokio::task::spawn_blocking(remove).await;
            drop(starting);
        });
        Ok(Self {
            scope,
            in_use,
            cleanup,
        })
    }

    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Ends the scope, and waits until its peers and files are gone.
    pub async fn end(self) {
        drop(self.in_use);
        let _ = self.cleanup.await; // If the task panicked, there is nothing left to wait for.
    }
}
