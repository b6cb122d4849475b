//! Copies what a test prints to its lane. Stable Rust cannot read what libtest captures, so the copy is made before that.

use std::fmt;
use std::io;

use super::current;

/// Returns a writer that prints as `print!` does, and adds the text to the timeline of the current test.
///
/// Give it to a logger, or use it in a helper function. The body of a `#[peer_test]` needs it for neither `println!` nor
/// `eprintln!`. With `tracing`, write `tracing_subscriber::fmt().with_writer(peer::test_writer)`. With `env_logger`,
/// write `.target(Target::Pipe(Box::new(peer::test_writer())))`.
///
/// The text belongs to the test of the thread that writes it, so one global logger serves all tests. On a thread without
/// a [scope](crate::Scope), the writer only prints.
///
/// ```
/// use std::io::Write;
/// fn log_request(key: &str) {
///     writeln!(peer::test_writer(), "get {key}").unwrap();
/// }
/// # log_request("k");
/// ```
pub fn test_writer() -> TestWriter {
    TestWriter(())
}

/// The writer that [`test_writer`] returns.
///
/// ```
/// let writer: peer::TestWriter = peer::test_writer();
/// ```
#[derive(Clone, Copy, Debug)]
pub struct TestWriter(());

impl io::Write for TestWriter {
    #[expect(clippy::print_stdout, reason = "libtest captures this macro, but not direct writes to standard output")]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        record(bytes);
        print!("{}", String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    /// Writes the text at once, so that no other thread writes between its pieces.
    fn write_fmt(&mut self, arguments: fmt::Arguments<'_>) -> io::Result<()> {
        self.write_all(arguments.to_string().as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}

/// The arguments of a `println!` or the like in the body of a test, and the end that the macro adds to them. Formatting it
/// also records the text. Generated code creates it.
#[derive(Debug)]
pub struct Printed<'a>(pub fmt::Arguments<'a>, pub &'static str);

impl fmt::Display for Printed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        // Once, since formatting runs code of the user.
        let formatted = fmt::write(&mut text, self.0);
        f.write_str(&text)?;
        record((text + self.1).as_bytes());
        formatted
    }
}

fn record(bytes: &[u8]) {
    if let Some(test) = current::test() {
        test.lane().printed(bytes);
    }
}
