//! Finds out whether the top level of a Python script has caught an exception.
//!
//! The traceback of such an exception is the same, byte for byte, as that of an uncaught one. That
//! the peer lives on proves nothing, because a child may have printed it. Only the source tells
//! them apart: the line is in a `try` with a handler for the exception. In case of doubt, the
//! exception counts as uncaught.
//!
//! This is a heuristic, and it gets no further cases.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::Path;

use peer_base::diag::location::Location;

/// What a traceback calls the script of `python -c`.
const INLINE_SCRIPT_NAME: &str = "<string>";
/// The letters of the interpreter's options that can stand before the `c` in one argument.
const OPTIONS_WITHOUT_VALUE: &str = "bBdEiIOPqRsSuvx";
/// The size of the largest script that is read.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;
/// The classes of the standard library that `except Exception` does not catch.
const BASE_EXCEPTIONS: [&str; 5] = [
    "BaseException",
    "BaseExceptionGroup",
    "CancelledError",
    "GeneratorExit",
    "SystemExit",
];
/// The subclasses of `OSError` that a server commonly survives.
const OS_ERRORS: [&str; 9] = [
    "BrokenPipeError",
    "ConnectionAbortedError",
    "ConnectionError",
    "ConnectionRefusedError",
    "ConnectionResetError",
    "FileExistsError",
    "FileNotFoundError",
    "PermissionError",
    "URLError",
];

/// The scripts that the tracebacks of one process can name. By default, none can be read.
#[derive(Default)]
pub(crate) struct PythonSources {
    has_local_files: bool,
    inline_script: Option<String>,
}

impl PythonSources {
    pub(crate) fn of_local_process(command_line: &[OsString]) -> Self {
        // A wrapper such as `taskset` has a `-c` of its own.
        let interpreter = command_line.iter().position(|word| is_interpreter(word));
        // A script that passes `-c` to a child shares its name with the script of that child.
        let inline_script = command_line[interpreter.unwrap_or(0)..]
            .iter()
            .skip_while(|argument| !argument.to_str().is_some_and(is_script_option))
            .nth(1)
            .and_then(|script| script.to_str())
            .filter(|script| !words(script).any(is_script_option));

        Self {
            has_local_files: true,
            inline_script: inline_script.map(str::to_owned),
        }
    }

    /// Whether the statement at `location` has a handler for `exception`, which is the last line of
    /// a traceback.
    pub(crate) fn catches(&self, location: &Location, exception: &str) -> bool {
        let qualified_class = exception.split(':').next().unwrap_or_default();
        let class = qualified_class.rsplit('.').next().unwrap_or_default();
        self.read(&location.file)
            .is_some_and(|script| is_handled(&script, location.line, class))
    }

    fn read(&self, file: &str) -> Option<String> {
        if file == INLINE_SCRIPT_NAME {
            return self.inline_script.clone();
        }
        if !self.has_local_files || !Path::new(file).is_absolute() {
            return None;
        }

        let metadata = fs::metadata(file).ok()?;
        if !metadata.is_file() || metadata.len() > MAX_SCRIPT_BYTES {
            return None;
        }
        fs::read_to_string(file).ok()
    }
}

fn is_interpreter(program: &OsStr) -> bool {
    let name = Path::new(program).file_name().and_then(OsStr::to_str);
    name.is_some_and(|name| name.starts_with("python"))
}

/// Whether `argument` is `-c`, alone or behind other options, as in `-uc`.
fn is_script_option(argument: &str) -> bool {
    argument
        .strip_prefix('-')
        .and_then(|options| options.strip_suffix('c'))
        .is_some_and(|others| others.chars().all(|c| OPTIONS_WITHOUT_VALUE.contains(c)))
}

/// A line of a script that is neither empty nor a comment.
struct CodeLine<'a> {
    number: u32,
    indent: usize,
    code: &'a str,
}

fn code_lines(script: &str) -> Vec<CodeLine<'_>> {
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(script.lines()) {
        let code = line.trim_start();
        if !code.is_empty() && !code.starts_with('#') {
            lines.push(CodeLine {
                number,
                indent: line.len() - code.len(),
                code,
            });
        }
    }
    lines
}

/// Whether a `try` around the line with this `number` handles an exception of `class`.
fn is_handled(script: &str, number: u32, class: &str) -> bool {
    let lines = code_lines(script);
    let Some(position) = lines.iter().position(|line| line.number == number) else {
        return false;
    };

    // Going up, each line with a smaller indent begins an enclosing block.
    let mut indent = usize::MAX;
    for (index, line) in lines[..=position].iter().enumerate().rev() {
        if line.indent >= indent {
            continue;
        }
        indent = line.indent;
        if line.code.starts_with("try:") && has_handler(&lines[index + 1..], indent, class) {
            return true;
        }
    }
    false
}

/// Whether a `try` at `indent` has a handler for `class`, and neither that handler nor an earlier
/// one contains a `raise`. `following` has the lines after the `try`.
fn has_handler(following: &[CodeLine<'_>], indent: usize, class: &str) -> bool {
    let mut is_found = false;
    for line in following.iter().skip_while(|line| line.indent > indent) {
        if line.indent <= indent {
            let is_next_handler =
                line.indent == indent && words(line.code).next() == Some("except");
            if is_found || !is_next_handler {
                break;
            }
            is_found = clause_catches(line.code, class);
        }
        if words(line.code).any(|word| word == "raise") {
            return false;
        }
    }
    is_found
}

/// Whether a line such as `except (KeyError, OSError) as error:` catches `class`.
fn clause_catches(line: &str, class: &str) -> bool {
    let clause = line.split(':').next().unwrap_or_default();
    let mut names = words(clause).take_while(|word| *word != "as");
    clause == "except"
        || names.any(|name| match name {
            _ if name == class => true,
            "BaseException" => true,
            "Exception" => !BASE_EXCEPTIONS.contains(&class),
            "OSError" => OS_ERRORS.contains(&class),
            _ => false,
        })
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '-'))
        .filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the script handles an exception of `class` from its call of `vote`.
    fn handles(script: &str, class: &str) -> bool {
        let (number, _) = (1..)
            .zip(script.lines())
            .find(|(_, line)| line.contains("vote()"))
            .unwrap();
        is_handled(script, number, class)
    }

    #[test]
    fn the_inline_script_follows_the_option_of_the_interpreter() {
        let script_of = |command_line: &str| {
            let command_line: Vec<_> = command_line.split(' ').map(OsString::from).collect();
            PythonSources::of_local_process(&command_line).inline_script
        };

        for command_line in [
            "python3 -c vote()",
            "pypy3 -c vote()",
            "python3 -uc vote()",
            "python3 -Wignore::kv.Sync -Bc vote() -c kv.conf",
            "taskset -c 0 /usr/bin/python3.12 -c vote()",
        ] {
            let script = script_of(command_line);
            assert_eq!(script.as_deref(), Some("vote()"), "{command_line}");
        }
        assert_eq!(script_of("python3 kv.py"), None);
        assert_eq!(script_of("python3 -c run('python3','-uc',job)"), None);
    }

    #[test]
    fn an_enclosing_handler_for_the_class_catches() {
        for script in [
            "try: vote()\nexcept: log()",
            "try:\n  vote()\n\n# why\nexcept (db.Busy, KeyError) as error:\n  log()\nraise Done",
            "while True:\n  try:\n    if up:\n      vote()\n  except Busy: pass\n  \
             except Exception: log()\n  except BaseException: raise",
            "try:\n  try: vote()\n  finally: close()\nexcept BaseException: log()",
        ] {
            assert!(handles(script, "KeyError"), "{script}");
        }
        assert!(handles(
            "try: vote()\nexcept OSError: log()",
            "BrokenPipeError"
        ));
    }

    #[test]
    fn any_other_try_does_not_catch() {
        for script in [
            "try: open()\nexcept: log()\nvote()",
            "try: open()\nexcept:\n  vote()",
            "try: open()\nexcept: log()\nelse:\n  vote()",
            "try: vote()\nexcept KeyboardInterrupt: log(Exception)",
            "try: vote()\nexcept Busy as KeyError: log()",
            "try: vote()\nexcept Exception:\n  log()\n  if strict: raise",
            "try: vote()\nexcept LookupError: raise\nexcept Exception: log()",
            "try: vote()\nfinally: close()\ntry: open()\nexcept: log()",
        ] {
            assert!(!handles(script, "KeyError"), "{script}");
        }
        assert!(!handles(
            "try: vote()\nexcept Exception: log()",
            "CancelledError"
        ));
    }
}
