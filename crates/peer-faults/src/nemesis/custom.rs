//! The faults that a test defines itself.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;

use peer_node::diag::failure::Result;
use peer_runtime::control::peer::Peer;

use super::bad_fault::BadFault;

/// A function of the test. `AssertUnwindSafe` keeps a `Fault` unwind safe; the nemesis catches no
/// panic.
#[derive(Clone)]
pub(super) struct Callback(Arc<AssertUnwindSafe<Box<Function>>>);

type Function = dyn Fn(Peer) -> Pin<Box<dyn Future<Output = Result>>> + Send + Sync;

impl Callback {
    fn new(function: impl AsyncFn(Peer) -> Result + Send + Sync + 'static) -> Self {
        let function = Arc::new(function);
        Self(Arc::new(AssertUnwindSafe(Box::new(move |node| {
            let function = Arc::clone(&function);
            Box::pin(async move { function(node).await })
        }))))
    }

    pub(super) async fn call(&self, node: &Peer) -> Result {
        (self.0.0)(node.clone()).await
    }
}

#[derive(Clone)]
pub(super) struct Custom {
    pub(super) begin: Callback,
    pub(super) end: Callback,
    pub(super) stops_node: bool,
}

impl Custom {
    pub(super) fn new(
        begin: impl AsyncFn(Peer) -> Result + Send + Sync + 'static,
        end: impl AsyncFn(Peer) -> Result + Send + Sync + 'static,
    ) -> Self {
        Self {
            begin: Callback::new(begin),
            end: Callback::new(end),
            stops_node: false,
        }
    }

    fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.begin.0, &other.begin.0) && self.stops_node == other.stops_node
    }
}

impl fmt::Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Custom").finish_non_exhaustive()
    }
}

/// The custom faults of a nemesis, by name. The case of a name does not matter.
#[derive(Default)]
pub(super) struct Customs(Vec<(String, Custom)>);

impl Customs {
    /// Fails if a schedule file could not tell which fault a name means.
    pub(super) fn of<'a>(
        definitions: impl Iterator<Item = (&'a str, Custom)>,
    ) -> Result<Self, BadFault> {
        let mut all = Self::default();
        for (name, custom) in definitions {
            if name.trim().is_empty() || name.contains(char::is_control) {
                return Err(BadFault::CustomName(name.to_owned()));
            }
            match all.named(name) {
                Ok(known) if known.is(&custom) => {}
                Ok(_) => return Err(BadFault::AmbiguousCustom(name.to_owned())),
                Err(_) => all.0.push((name.to_owned(), custom)),
            }
        }
        Ok(all)
    }

    pub(super) fn named(&self, name: &str) -> Result<&Custom, BadFault> {
        let found = self
            .0
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, custom)| custom);
        let known = || self.0.iter().map(|(known, _)| known.clone()).collect();
        found.ok_or_else(|| BadFault::UnknownCustom {
            name: name.to_owned(),
            known: known(),
        })
    }
}
