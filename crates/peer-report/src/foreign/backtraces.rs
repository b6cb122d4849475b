//! Cuts the backtraces in a text to the frames of the user's code.

use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::user_frames::short_function_name;

/// The maximum number of frames that are kept of one backtrace.
const FRAMES: usize = 4;

/// A short backtrace leaves out fewer frames than this in a row.
const SKIPPED: u32 = 100;
const DEEPEST_INDENTATION: usize = 40;

/// Reads the lines of one process or message. Other lines may stand between the frames of a
/// backtrace.
#[derive(Default)]
pub struct Cutter {
    /// The lowest number that the next frame can have. `None` before the first heading.
    next: Option<u32>,
    /// The indentation of the heading.
    indent: usize,
    /// The function of the previous line, if that was a frame.
    function: Option<String>,
    kept: usize,
}

impl Cutter {
    /// Returns what remains of the next line.
    pub fn cut(&mut self, line: &str) -> Option<String> {
        let (text, function) = (line.trim(), self.function.take());
        let frame = text
            .split_once(": ")
            .and_then(|(number, name)| Some((number.parse::<u32>().ok()?, name)));
        if text.ends_with(':') && text.to_ascii_lowercase().contains("backtrace") {
            *self = Self {
                next: Some(0),
                indent: indentation(line),
                ..Self::default()
            };
        } else if let Some((number, name)) = frame.filter(|(number, _)| {
            self.next
                .is_some_and(|next| (next..next.saturating_add(SKIPPED)).contains(number))
        }) {
            (self.next, self.function) = (Some(number.saturating_add(1)), Some(name.to_owned()));
            return None;
        } else if let Some((function, file)) = function.zip(text.strip_prefix("at ")) {
            let frame = StackFrame::with_location(
                function,
                Location::parse(file.trim_start_matches("./"))?,
                "",
            );
            self.kept += usize::from(frame.is_user_code());
            let location = frame
                .location
                .as_ref()
                .filter(|_| frame.is_user_code() && self.kept <= FRAMES)?;
            return Some(format!(
                "{:1$}  at {location} (`{2}`)",
                "",
                self.indent,
                short_function_name(&frame.function)
            ));
        } else if text.starts_with("note: ") && text.contains("RUST_BACKTRACE=") {
            return None;
        }
        Some(line.to_owned())
    }
}

pub(crate) fn indentation(line: &str) -> usize {
    (line.len() - line.trim_start().len()).min(DEEPEST_INDENTATION)
}

pub fn cut(text: &str) -> String {
    let mut cutter = Cutter::default();
    text.lines()
        .filter_map(|line| cutter.cut(line))
        .collect::<Vec<_>>()
        .join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frames_of_the_user_remain() {
        let text = "Caused by:\n  0: no file\nStack backtrace:\n  0: anyhow::new\n    \
                    at /c/registry/src/x/anyhow-1.0.1/src/e.rs:1:2\n  1: kv::Store::open\n    \
                    at ./src/store.rs:80:5\nINFO tick\n  2: _start\n  1: no disk";
        let kept = "Caused by:\n  0: no file\nStack backtrace:\n  \
                    at src/store.rs:80:5 (`Store::open`)\nINFO tick\n  1: no disk";
        assert_eq!(cut(text), kept);
    }

    #[test]
    fn a_recursion_is_cut_short() {
        let frames: String = (0..500)
            .map(|number| format!("\n{number}: kv::walk\n at src/kv.rs:1:2"))
            .collect();
        assert_eq!(
            cut(&format!("stack backtrace:{frames}")).lines().count(),
            1 + FRAMES
        );
    }
}
