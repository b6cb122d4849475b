//! What all pages share.

use std::fmt::Write;

use peer_base::text::sanitize;

/// The file name of each page.
pub const FILE_NAME: &str = "index.html";
/// The file in the directory of a run that has a copy of [`STYLE`].
pub const STYLESHEET_FILE: &str = "peer.css";
pub const STYLE: &str = include_str!("style.css");

/// Masks the secrets in `text`, and escapes it for HTML.
pub fn escape_html(text: &str) -> String {
    sanitize::masked(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}

/// Like [`escape_html`], for a text that may have colors or control characters.
pub(super) fn escape_text(text: &str) -> String {
    escape_html(&sanitize::text(text))
}

/// Renders a link to the file with this relative `path`, in which no character has a meaning of its
/// own, except `/`.
pub(super) fn render_link(text: &str, path: &str) -> String {
    let mut url = String::new();
    for byte in sanitize::masked(path).bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._".contains(&byte) {
            url.push(char::from(byte));
        } else {
            let _ = write!(url, "%{byte:02X}");
        }
    }
    format!("<a href=\"{url}\">{}</a>", escape_text(text))
}
