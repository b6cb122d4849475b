//! Builds the stack frame of a suspended async function: its name, and the line of its current
//! `await`.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::{StackFrame, is_user_file};

use super::types::{Type, Types};
use crate::traced::tasks::source_code;

/// The index of the first `await` state of a future. The three earlier states are: not started,
/// returned, and panicked.
pub(super) const FIRST_AWAIT: usize = 3;

/// Returns the path of the async function that creates this future, or the type's path for any
/// other future.
pub(super) fn function(types: &mut Types, future: &Type) -> String {
    // The debug information names a method's type only as `{impl#3}`, so get the type from the
    // `self` argument.
    let arguments = future
        .members
        .first()
        .filter(|_| future.is_async())
        .map(|start| types.get(start.of));
    let owner = arguments
        .and_then(|it| it.member("self"))
        .map(|it| types.get(it.of).name);
    let owner = owner.and_then(type_of_method);
    let part = |part| match part {
        part if str::starts_with(part, "{impl#") => owner,
        part => Some(part).filter(|part| !part.starts_with('{')),
    };
    future
        .path
        .split("::")
        .filter_map(part)
        .collect::<Vec<_>>()
        .join("::")
}

/// Returns the name of the type that a method belongs to, without its path, given the type of its
/// `self` argument.
fn type_of_method(receiver: &str) -> Option<&str> {
    let mut names = receiver.split('<').filter_map(|part| {
        part.split([',', '>'])
            .next()?
            .rsplit([':', '&', ' '])
            .next()
    });
    names.find(|name| !["Arc", "Rc", "Box", "Pin"].contains(name))
}

/// Returns the frame of a future in the given state. If the `await` is inside a library macro, also
/// returns the macro's name.
pub(super) fn frame(
    types: &mut Types,
    future: &Type,
    state: usize,
    root: &str,
) -> Option<(StackFrame, Option<String>)> {
    let declared = |state: usize| future.members[state].declared.as_ref();
    let ((file, line), (own, start), function) =
        (declared(state)?, declared(0)?, function(types, future));
    let at = |file: &str, line: u64| {
        Some(Location {
            file: file.to_owned(),
            line: line.try_into().ok()?,
            column: None,
        })
    };
    if is_user_file(file, root) || !is_user_file(own, root) {
        return Some((
            StackFrame::with_location(function, at(file, *line)?, root),
            None,
        ));
    }
    // Tokio defines `select!` and `join!` in files with those names, so the file name gives the
    // macro's name. Search the function's source for the line that uses the macro.
    let name = format!(
        "{}!",
        Path::new(file)
            .file_stem()?
            .to_str()?
            .trim_end_matches("_mod")
    );
    let earlier = (FIRST_AWAIT..state)
        .filter_map(declared)
        .filter(|(other, _)| other == file)
        .count();
    let (source, body) = (
        fs::read_to_string(own).unwrap_or_default(),
        *start..=declared(1)?.1,
    );
    let is_use = |text: &str| {
        text.split("//")
            .next()
            .is_some_and(|code| code.contains(&name))
    };
    let found = (1..)
        .zip(source.lines())
        .filter(|(line, text)| body.contains(line) && is_use(text))
        .nth(earlier);
    let line = found.map_or(*start, |(line, _)| line);
    Some((
        StackFrame::with_location(function, at(own, line)?, root),
        found.map(|_| name),
    ))
}

/// The source code of a user function, up to its current `await`. The source shows which variables
/// were dropped or moved. The future's memory does not, because it keeps their bytes.
pub(super) struct Code {
    source: String,
    lines: RangeInclusive<u64>,
}

impl Code {
    pub(super) fn of(future: &Type, frame: &StackFrame) -> Option<Self> {
        let ((file, start), end) = (
            future.members[0].declared.as_ref()?,
            frame.location.as_ref()?,
        );
        let source = fs::read_to_string(file)
            .ok()
            .filter(|_| file.ends_with(&end.file))?;
        Some(Self {
            source,
            lines: *start..=end.line.into(),
        })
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
