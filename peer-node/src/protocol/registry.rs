//! The remote functions of this executable, from a link-time table.

use std::sync::OnceLock;

use peer_base::util::sort;

use crate::protocol::wire::message::{CallRefusal, FunctionRef};

mod remote;

pub(crate) use remote::{AsyncCallResult, CallResult, EncodedCall};
pub use remote::{RemoteFn, answer, answer_async, assert_returnable, assert_sendable};

/// Every `#[remote]` function that is linked into this executable.
#[linkme::distributed_slice]
pub static REMOTE_FUNCTIONS: [RemoteFunction];

/// The remote functions that this library itself defines, in `peer-runtime`. They are kept here
/// because the link-time table holds only entries that macros generate.
static LIBRARY_FUNCTIONS: OnceLock<&'static [RemoteFunction]> = OnceLock::new();

/// Registers the remote functions that this library itself defines. Call it before `main`.
pub fn register_library_functions(own: &'static [RemoteFunction]) {
    // Ignore a second call, which would register the same functions.
    let _ = LIBRARY_FUNCTIONS.set(own);
}

/// A location in a source file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceLocation {
    /// The path, as `file!` returns it.
    pub file: &'static str,
    /// The line number, starting at 1.
    pub line: u32,
    /// The column number, starting at 1.
    pub column: u32,
    /// If a macro generated the item, the line and column inside the macro's definition. All items
    /// from one macro call have the same `line` and `column`, so this field orders them.
    pub written: (u32, u32),
}

impl SourceLocation {
    /// A placeholder for a table entry whose location is not set yet.
    pub const NONE: Self = Self {
        file: "",
        line: 0,
        column: 0,
        written: (0, 0),
    };
}

impl std::fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

/// A function that can be called on any node that runs this code.
#[derive(Debug)]
pub struct RemoteFunction {
    /// Returns the function's type name, by which `call` looks it up.
    pub type_name: fn() -> &'static str,
    /// The module path. `apply` looks a function up by module and name.
    pub module: &'static str,
    /// The name of the function, without its module.
    pub name: &'static str,
    /// The signature, for error messages.
    pub signature: &'static str,
    /// The number of arguments.
    pub arity: usize,
    /// An alternative module name for calls from Erlang, or an empty string if there is none.
    pub erlang: &'static str,
    /// The source location of the function's definition.
    pub place: SourceLocation,
    /// The handler with which a node runs the function.
    pub handler: Handler,
}

/// How a node runs a function.
#[derive(Debug)]
pub enum Handler {
    /// A synchronous function, which runs on the thread that read the call.
    Sync(fn(EncodedCall<'_>) -> CallResult),
    /// An async function, which runs on the node's runtime.
    Async(fn(EncodedCall<'_>) -> AsyncCallResult),
}

/// Returns the remote functions of this executable, sorted by type name. Typed calls look functions
/// up by that name.
fn sorted_functions() -> &'static [(&'static RemoteFunction, &'static str)] {
    static SORTED: OnceLock<Vec<(&'static RemoteFunction, &'static str)>> = OnceLock::new();
    SORTED.get_or_init(|| {
        let all = REMOTE_FUNCTIONS
            .iter()
            .chain(LIBRARY_FUNCTIONS.get().copied().unwrap_or_default());
        let mut all: Vec<_> = all
            .map(|function| (function, (function.type_name)()))
            .collect();
        sort::by_key(&mut all, |(function, type_name)| {
            (*type_name, function.module, function.name, function.place)
        });
        all
    })
}

pub fn find(wanted: &FunctionRef<'_>) -> Result<&'static RemoteFunction, (CallRefusal, String)> {
    let all = sorted_functions();
    // This lookup runs for every call, so it avoids allocating a `Vec`.
    let found = match wanted {
        FunctionRef::Typed(key) => {
            let start = all.partition_point(|(_, type_name)| type_name < key);
            first_two(
                all[start..]
                    .iter()
                    .take_while(|(_, type_name)| type_name == key),
            )
        }
        FunctionRef::Named { module, name, .. } => {
            let is_in = |function: &RemoteFunction| {
                function.module == *module
                    || (!function.erlang.is_empty()
                        && [*module, module.trim_start_matches("Elixir.")]
                            .contains(&function.erlang))
            };
            first_two(
                all.iter()
                    .filter(|(function, _)| function.name == *name && is_in(function)),
            )
        }
    };
    match found {
        (Some((one, _)), None) => Ok(one),
        (None, _) => Err((
            CallRefusal::Undef,
            format!(
                "there is no `#[remote]` function named `{wanted}`{}",
                similar_functions_hint(wanted)
            ),
        )),
        (Some((one, _)), Some((other, _))) => Err((
            CallRefusal::Undef,
            format!(
                "two functions are named `{wanted}`, at {} and at {}: rename one of them",
                one.place, other.place
            ),
        )),
    }
}

/// The paths of the user's functions in this executable.
pub fn user_function_paths() -> Vec<String> {
    REMOTE_FUNCTIONS
        .iter()
        .map(|function| (function.type_name)().to_owned())
        .collect()
}

fn first_two<T>(mut items: impl Iterator<Item = T>) -> (Option<T>, Option<T>) {
    (items.next(), items.next())
}

/// Formats the end of the error message for an unknown function: a list of the functions that have
/// the same name in other modules.
fn similar_functions_hint(wanted: &FunctionRef<'_>) -> String {
    let FunctionRef::Named { name, .. } = wanted else {
        return String::new();
    };
    let others: Vec<_> = sorted_functions()
        .iter()
        .filter(|(f, _)| f.name == *name)
        .map(|(f, _)| format!("`{}::{}`", f.module, f.name))
        .collect();
    if others.is_empty() {
        String::new()
    } else {
        format!("; similar: {}", others.join(", "))
    }
}
