//! What errors and reports know about the function of a call.

use std::fmt;
use std::panic::Location;
use std::sync::Arc;

use peer_node::protocol::wire::closure::ObjectId;

#[derive(Clone, Debug)]
pub struct CallName {
    /// The path of the function that runs in the node, or `closure at` a source location. Reports
    /// look for the path of a `#[remote]` function in the node's stacks.
    pub function: Arc<str>,
    /// The source location of the call. For a drop, it is that of the call that made the object.
    pub(crate) location: &'static Location<'static>,
    /// The rank that the call runs, if `function` is the body of an `everywhere` test.
    rank: Option<usize>,
    /// Set for a function that the node finds by the position of its code.
    pub(crate) closure: Option<ClosureSource>,
    /// The object that the call makes, uses or releases.
    pub(crate) object: Option<ObjectId>,
    /// Whether the call shares its object with other such calls. Giving it up cancels it.
    pub(crate) is_shared: bool,
    /// Whether the call drops its object, because the last handle is gone.
    pub(crate) is_drop: bool,
}

/// Where a closure or a function without `#[remote]` is in the source code.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClosureSource {
    pub(crate) type_name: &'static str,
    /// The source location of the call. The compiler does not tell that of the closure itself.
    pub(crate) sent_at: &'static Location<'static>,
}

impl ClosureSource {
    /// Describes a function of the type `F`, which the caller sends to a node.
    #[track_caller]
    pub(crate) fn of<F>() -> Self {
        Self {
            type_name: std::any::type_name::<F>(),
            sent_at: Location::caller(),
        }
    }

    /// Whether the type has no name of its own, as in `suite::joins::{{closure}}`.
    pub(crate) fn is_anonymous(self) -> bool {
        self.type_name.ends_with('}')
    }
}

impl CallName {
    #[track_caller]
    pub fn new(function: impl Into<Arc<str>>) -> Self {
        Self {
            function: function.into(),
            location: Location::caller(),
            rank: None,
            closure: None,
            object: None,
            is_shared: false,
            is_drop: false,
        }
    }

    /// Names the call that runs the body of the test `function` as this `rank`.
    pub fn of_rank(function: impl Into<Arc<str>>, rank: usize) -> Self {
        Self {
            rank: Some(rank),
            ..Self::new(function)
        }
    }

    pub(crate) fn of_closure(source: ClosureSource) -> Self {
        let named = if source.is_anonymous() {
            Self::new(format!("closure at {}", source.sent_at))
        } else {
            Self::new(source.type_name)
        };
        Self {
            location: source.sent_at,
            closure: Some(source),
            ..named
        }
    }

    /// Names the call of a `#[remote]` function.
    pub(crate) fn of_remote(source: ClosureSource) -> Self {
        Self {
            location: source.sent_at,
            ..Self::new(source.type_name)
        }
    }

    pub(crate) fn of_drop(
        object: ObjectId,
        type_name: &str,
        held_at: &'static Location<'static>,
    ) -> Self {
        Self {
            location: held_at,
            object: Some(object),
            is_drop: true,
            ..Self::new(format!("drop of {type_name}"))
        }
    }

    /// Returns the quoted name, with the source location of the call unless the name has it.
    pub(crate) fn with_location(&self) -> String {
        let location = self.location.to_string();
        // This library makes the call of a rank.
        if self.rank.is_some() || self.function.ends_with(&location) {
            format!("`{self}`")
        } else {
            format!("`{self}` at {location}")
        }
    }

    /// Returns the name as it is displayed. This allocates only for the call of a rank.
    pub(crate) fn display_name(&self) -> Arc<str> {
        if self.rank.is_some() {
            self.to_string().into()
        } else {
            Arc::clone(&self.function)
        }
    }
}

impl fmt::Display for CallName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.function)?;
        if let Some(rank) = self.rank {
            write!(f, " (rank {rank})")?;
        }
        Ok(())
    }
}
