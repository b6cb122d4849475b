//! The frame of an async function that waits: its name, and the line of its `await`.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use super::types::{Type, Types};
use crate::diag::foreign::source_code;
use crate::diag::location::Location;
use crate::diag::stack_frame::{StackFrame, is_users_file};

/// The states before those of the `await`s: not started, returned, panicked.
pub(super) const FIRST_AWAIT: usize = 3;

/// The path of the async function that returns this future, or else that of the type.
pub(super) fn function(types: &mut Types, future: &Type) -> String {
    // The debug information has `{impl#3}` in place of the type, which `self` has.
    let arguments = future.members.first().filter(|_| future.is_async()).map(|start| types.get(start.of));
    let owner = arguments.and_then(|it| it.member("self")).map(|it| types.get(it.of).name);
    let owner = owner.and_then(type_of_method);
    let part = |part| match part {
        part if str::starts_with(part, "{impl#") => owner,
        part => Some(part).filter(|part| !part.starts_with('{')),
    };
    future.path.split("::").filter_map(part).collect::<Vec<_>>().join("::")
}

/// The type that a method belongs to, without its path, from the type of its `self`.
fn type_of_method(receiver: &str) -> Option<&str> {
    let mut names =
        receiver.split('<').filter_map(|part| part.split([',', '>']).next()?.rsplit([':', '&', ' ']).next());
    names.find(|name| !["Arc", "Rc", "Box", "Pin"].contains(name))
}

/// The frame of a future in one of its states. If the `await` is in a library's macro, also the name of that macro.
pub(super) fn frame(
    types: &mut Types,
    future: &Type,
    state: usize,
    root: &str,
) -> Option<(StackFrame, Option<String>)> {
    let declared = |state: usize| future.members[state].declared.as_ref();
    let ((file, line), (own, start), function) = (declared(state)?, declared(0)?, function(types, future));
    if is_users_file(file, root) || !is_users_file(own, root) {
        return Some((StackFrame::at(function, &format!("{file}:{line}"), root), None));
    }
    // `select!` and `join!` are in files with their names. The source shows where the function uses them.
    let name = format!("{}!", Path::new(file).file_stem()?.to_str()?.trim_end_matches("_mod"));
    let earlier = (FIRST_AWAIT..state).filter_map(declared).filter(|(other, _)| other == file).count();
    let (source, body) = (fs::read_to_string(own).unwrap_or_default(), *start..=declared(1)?.1);
    let is_use = |text: &str| text.split("//").next().is_some_and(|code| code.contains(&name));
    let found = (1..).zip(source.lines()).filter(|(line, text)| body.contains(line) && is_use(text)).nth(earlier);
    let line = found.map_or(*start, |(line, _)| line);
    Some((StackFrame::at(function, &format!("{own}:{line}"), root), found.map(|_| name)))
}

/// The source code of a function of the user, up to where it waits. A future keeps the bytes of variables that are gone.
pub(super) struct Code {
    source: String,
    lines: RangeInclusive<u64>,
}

impl Code {
    pub(super) fn of(future: &Type, frame: &StackFrame) -> Option<Self> {
        let ((file, start), end) = (future.members[0].declared.as_ref()?, Location::parse(frame.location.as_ref()?)?);
        let source = fs::read_to_string(file).ok().filter(|_| file.ends_with(&end.file))?;
        Some(Self { source, lines: *start..=end.line.into() })
    }

    pub(super) fn drops(&self, variable: &str) -> bool {
        source_code::is_dropped(&self.source, variable, self.lines.clone())
    }

    pub(super) fn moves(&self, variable: &str) -> bool {
        source_code::is_moved(&self.source, variable, self.lines.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_method_belongs_to_the_type_behind_its_pointer() {
        for receiver in [
            "Pool",
            "&mut depot::Pool<depot::Row>",
            "&alloc::sync::Arc<depot::Pool, alloc::alloc::Global>",
            "Pin<alloc::boxed::Box<depot::Pool<u8>, alloc::alloc::Global>>",
            "Pin<&mut depot::Pool>",
        ] {
            assert_eq!(type_of_method(receiver), Some("Pool"), "{receiver}");
        }
    }
}
