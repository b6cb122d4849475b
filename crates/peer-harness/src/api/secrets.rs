//! Keeps passwords and tokens out of errors, reports and bundles.
//!
//! Needs the feature `test`.
//!
//! This library writes `***` in place of these secrets, without being told:
//!
//! - the password of any URL, as in `scheme://user:password@host` or `?password=`
//! - the passwords of `peer::servers` and of `Ready::Http`, and the cookies of Erlang clusters
//! - the passwords in the variables of the test, and in the variables and arguments of its peers:
//!   in a URL, after `password=`, or as the value of a variable or flag whose name ends in
//!   `password`, `requirepass` or `masterauth`
//!
//! Name any other secret with [`add`], before a peer can print it:
//!
//! ```
//! let token = "tok-4711/x";
//! peer::secrets::add(token);
//! assert_eq!(peer::secrets::mask("GET /?key=tok-4711%2Fx"), "GET /?key=***");
//! ```
//!
//! A secret is also found if it is percent-encoded, or escaped for Rust, JSON, HTML, SQL or a
//! shell. It is not found in another encoding, such as Base64 or a list of numbers, or in
//! compressed data.
//!
//! The values that a test reads are unchanged: URLs, the output of peers, the results of calls, the
//! message of a `RemotePanic`, and files. The text of a `peer::Error` is masked. What the test
//! prints itself is masked only if it goes through `peer::test_writer` in one write, or is the
//! message of a panic after the test has used this library.

use peer_base::text::secrets::{self, Secret};
use peer_node::diag::panic;

use crate::everywhere;

/// Masks `secret` from now on, wherever it appears and however short it is.
///
/// It applies to all tests of this process, and to their shared servers. A shared function, a hook
/// and a test that runs `everywhere` can call it, too. In a `#[remote]` function, it has no effect
/// on the test's report.
///
/// White space around the secret does not count, and an empty secret is ignored. If it has several
/// lines, each line also counts as a [password](add_password).
///
/// ```
/// peer::secrets::add(std::env::var("API_TOKEN").unwrap_or_default());
/// ```
#[doc(alias("redact", "add-mask"))]
pub fn add(secret: impl AsRef<str>) {
    register(Secret::Anywhere(secret.as_ref().to_owned()));
}

/// Like [`add`], but for a password that may be an ordinary word, such as `postgres`.
///
/// A password counts as a word if it has fewer than 6 bytes, or is up to 10 letters of which only
/// the first may be a capital. Such a word is masked only in `user:word@host`, and after a label
/// such as `password` or `requirepass`. This rule also applies to the passwords that this library
/// finds itself, and to the password of a URL that equals its user.
///
/// ```
/// peer::secrets::add_password("admin");
/// assert_eq!(
///     peer::secrets::mask("user=admin password=admin"),
///     "user=admin password=***"
/// );
/// ```
pub fn add_password(password: impl AsRef<str>) {
    register(Secret::password(password.as_ref()));
}

/// Returns `text` with `***` in place of each secret, for output that the test prints itself.
///
/// ```
/// let url = "amqp://shop:tiger@localhost";
/// assert_eq!(peer::secrets::mask(url), "amqp://shop:***@localhost");
/// ```
pub fn mask(text: impl AsRef<str>) -> String {
    secrets::mask(text.as_ref()).into_owned()
}

/// Masks `secret` in this process, including its panic messages. A rank of an `everywhere` test
/// also tells its origin, which writes the report.
fn register(secret: Secret) {
    panic::start_masking();
    everywhere::forward_secret(&secret);
    secrets::add([secret]);
}
