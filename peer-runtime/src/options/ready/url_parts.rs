//! Splits a URL into its parts. It neither checks nor decodes them, because what is valid differs
//! between `Ready::Http` and the URL of a database.
//!
//! `peer::servers` may not use the private crates, so it has a symbolic link to this file.

/// The parts of `login@host:port/path?query`.
pub(super) struct UrlParts<'a> {
    /// `user` or `user:password`.
    pub(super) login: Option<&'a str>,
    /// An IPv6 address keeps its brackets.
    pub(super) host: &'a str,
    pub(super) port: Option<&'a str>,
    /// The path without its first slash.
    pub(super) path: &'a str,
    pub(super) query: Option<&'a str>,
}

impl<'a> UrlParts<'a> {
    /// Splits the text that follows `scheme://`. A `#` is an ordinary character, as in libpq.
    pub(super) fn split(text: &'a str) -> Self {
        let (rest, query) = match text.split_once('?') {
            Some((rest, query)) => (rest, Some(query)),
            None => (text, None),
        };
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));

        // People leave an `@` in a password unescaped, so the login ends at the last one.
        let (login, address) = match authority.rsplit_once('@') {
            Some((login, address)) => (Some(login), address),
            None => (None, authority),
        };

        // In `[::1]`, the last colon belongs to the host.
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, Some(port)),
            _ => (address, None),
        };

        Self {
            login,
            host,
            port,
            path,
            query,
        }
    }
}
