//! What all pages share.

/// The file name of each page.
pub const FILE: &str = "index.html";
pub(super) const STYLE: &str = include_str!("style.css");

pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}
