//! Decides from its wording whether a message without a log level reports an error.

/// The first line of a Python traceback.
pub(super) const TRACEBACK: &str = "Traceback (most recent call last)";

/// The operating system's error messages for an exhausted resource, in lower case.
const SHORTAGES: [&str; 5] = [
    "too many open files",
    "no space left on device",
    "cannot allocate memory",
    "out of memory",
    "quota exceeded",
];

/// Other operating system errors, as `perror` and Go print them after a colon.
const SYSTEM_ERRORS: [&str; 10] = [
    "connection refused",
    "connection reset by peer",
    "connection timed out",
    "broken pipe",
    "address already in use",
    "permission denied",
    "no such file or directory",
    "input/output error",
    "read-only file system",
    "no route to host",
];

/// Phrases that mark a message as an error if it begins with them.
const ERROR_BEGINNINGS: [&str; 11] = [
    "** (",
    "exception in thread ",
    "fatal error",
    "error while ",
    "error in ",
    "error[",
    "could not ",
    "cannot ",
    "can't ",
    "unable to ",
    "segmentation fault",
];

/// Phrases that mark a message as an error wherever they occur.
const ERROR_PHRASES: [&str; 6] = [
    "(os error ",
    "os { code: ",
    "[errno ",
    "failed to ",
    " failed with ",
    " panicked at ",
];

/// Phrases that mark a message as an error, unless one of the [`EMPTY_VALUES`] follows them, as in
/// ` failed: 0`.
const ERROR_LABELS: [&str; 2] = [" failed: ", " error: "];
const EMPTY_VALUES: [&str; 7] = ["", "0", "none", "nil", "<nil>", "null", "false"];

/// How PostgreSQL, Redis and nginx say that one of their processes has died.
const PROCESS_DEATHS: [&str; 2] = [" terminated by signal ", " exited on signal "];

/// Whether a warning is about an exhausted resource or a dead process, and so counts as an error.
pub(super) fn is_grave(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    SHORTAGES
        .iter()
        .chain(&PROCESS_DEATHS)
        .any(|phrase| message.contains(phrase))
}

/// The beginnings of the messages that Redis marks with `#` at each start.
const REDIS_GREETINGS: [&str; 5] = [
    "oO0OoO0OoO0Oo Redis is starting",
    "Redis version=",
    "Configuration loaded",
    "Server initialized",
    "WARNING",
];

/// Whether Redis logs this message at each start. Redis begins to listen before it has logged the
/// last of them, so they could otherwise seem to be warnings from after the set-up of a test.
pub(super) fn is_redis_greeting(message: &str) -> bool {
    REDIS_GREETINGS
        .iter()
        .any(|phrase| message.starts_with(phrase))
}

/// Whether `message` is worded as an error.
pub(super) fn is_error(message: &str) -> bool {
    if message.starts_with(TRACEBACK) || is_exception(message) {
        return true;
    }

    let message = message.to_ascii_lowercase();
    ERROR_BEGINNINGS
        .iter()
        .any(|phrase| message.starts_with(phrase))
        || begins_with_failed_activity(&message)
        || ERROR_PHRASES.iter().any(|phrase| message.contains(phrase))
        || ERROR_LABELS.iter().any(|label| has_value(&message, label))
        || message.split(": ").skip(1).any(begins_with_system_error)
}

/// Whether `message` begins like `error reading ..` or `failed listening ..`.
fn begins_with_failed_activity(message: &str) -> bool {
    message
        .strip_prefix("error ")
        .or_else(|| message.strip_prefix("failed "))
        .and_then(|rest| rest.split(' ').next())
        .is_some_and(|word| word.ends_with("ing"))
}

/// Whether `message` contains `label`, followed by something other than the [`EMPTY_VALUES`].
fn has_value(message: &str, label: &str) -> bool {
    let Some((_, rest)) = message.split_once(label) else {
        return false;
    };
    let value = rest.trim_start().split([' ', ',', ';', ')']).next();
    value.is_some_and(|value| !EMPTY_VALUES.contains(&value))
}

fn begins_with_system_error(text: &str) -> bool {
    SHORTAGES
        .iter()
        .chain(&SYSTEM_ERRORS)
        .any(|error| text.starts_with(error))
}

/// Whether `message` names an exception class as runtimes do: `KeyError: 7`,
/// `java.io.EOFException`, Node's `TypeError [ERR_X]: ..` or Ruby's `kv.rb:3:in .. (KeyError)`.
fn is_exception(message: &str) -> bool {
    // Ruby names the class last.
    if let Some(inside) = message.strip_suffix(')')
        && let Some((before, class)) = inside.rsplit_once(" (")
        && before.contains(":in ")
    {
        return is_exception_class(class);
    }

    let message = message.strip_prefix("Caused by: ").unwrap_or(message);
    let first_word_length = message.find([':', ' ']).unwrap_or(message.len());
    let (first_word, rest) = message.split_at(first_word_length);
    let is_set_apart = rest.is_empty() || rest.starts_with(": ") || rest.starts_with(" [ERR_");
    is_set_apart && is_exception_class(first_word)
}

fn is_exception_class(name: &str) -> bool {
    (name.ends_with("Error") || name.ends_with("Exception"))
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._$:".contains(c))
}
