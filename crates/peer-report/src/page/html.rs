//! What all pages share.

use peer_base::text::sanitize;

/// The file name of each page.
pub const FILE_NAME: &str = "index.html";
pub(super) const STYLE: &str = include_str!("style.css");

/// Masks the secrets in `text`, and escapes it for HTML.
pub fn escape_html(text: &str) -> String {
    sanitize::masked(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}
