//! Parses the URL of `Ready::Http`, accepting the informal forms that people type.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peer_base::text::secrets;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::url_parts::UrlParts;

/// The ASCII characters that a request line cannot contain.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');

const DEFAULT_PORT: u16 = 80;

const URL_FORMAT_HINT: &str = "write a URL such as \"http://127.0.0.1:8080/health\"";

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ReadyUrl {
    /// The URL as the user typed it, but with the user name and the password hidden.
    masked: String,
    /// The parsed request, or a description of what is wrong with the URL.
    pub(crate) request: Result<HttpRequest, &'static str>,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct HttpRequest {
    pub(crate) host: UrlHost,
    pub(crate) port: u16,
    /// The complete text of the HTTP request. It may contain a password.
    pub(crate) text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UrlHost {
    /// 127.0.0.1 or `::1`.
    Localhost,
    Ip(IpAddr),
    Name(String),
}

impl UrlHost {
    /// Whether this host part of a URL means the peer's own address, even if the peer runs on
    /// another machine.
    pub(crate) fn means_peer_address(&self) -> bool {
        *self == Self::Localhost || *self == Self::Ip(Ipv4Addr::LOCALHOST.into())
    }
}

impl ReadyUrl {
    /// Parses `text`. An invalid URL is kept with its problem, which the validation of the options
    /// reports later.
    pub(crate) fn new(text: &str) -> Self {
        let text = text.trim();
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) if is_scheme(scheme) => (scheme, rest),
            _ => ("http", text),
        };
        let without_fragment = rest.split('#').next().unwrap_or_default();
        let parts = UrlParts::split(without_fragment);

        let request = match &*scheme.to_ascii_lowercase() {
            "http" => build_request(&parts),
            "https" => Err(
                "`peer` does not speak TLS; use `Ready::Tcp`, or `Ready::Check` with an HTTPS \
                 client",
            ),
            _ => Err("the scheme must be `http`"),
        };

        let login_end = if request.is_err() {
            // A `/` in the password makes the URL invalid, but the password must still be hidden.
            rest.rfind('@')
        } else {
            parts.login.map(str::len)
        };
        let masked = match login_end {
            Some(end) => format!("{scheme}://***{}", &rest[end..]),
            None => text.to_owned(),
        };
        Self { masked, request }
    }
}

fn is_scheme(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'+')
}

fn build_request(url: &UrlParts<'_>) -> Result<HttpRequest, &'static str> {
    // The host may be left out only before a port, as in `:8080/health`.
    if url.host.is_empty() && url.port.is_none() {
        return Err(URL_FORMAT_HINT);
    }
    let host = parse_host(url.host).ok_or(URL_FORMAT_HINT)?;
    let port = match url.port.map(str::parse) {
        None => DEFAULT_PORT,
        Some(Ok(0) | Err(_)) => return Err("the port must be a number from 1 to 65535"),
        Some(Ok(port)) => port,
    };

    let host_name = if url.host.is_empty() {
        "localhost"
    } else {
        url.host
    };
    let address = match url.port {
        Some(_) => format!("{host_name}:{port}"),
        None => host_name.to_owned(),
    };
    let target = match url.query {
        Some(query) => format!("/{}?{query}", url.path),
        None => format!("/{}", url.path),
    };
    let target = utf8_percent_encode(&target, ESCAPED);
    let authorization = url.login.map(authorization_header).unwrap_or_default();

    let text = format!(
        "GET {target} HTTP/1.1\r\nHost: {address}\r\nUser-Agent: peer\r\nAccept: */*\r\n\
         {authorization}Connection: close\r\n\r\n"
    );
    Ok(HttpRequest { host, port, text })
}

/// Returns `None` if `host` is neither an IP address nor a name.
///
/// The unspecified address counts as loopback, because a server that listens on all addresses often
/// prints `0.0.0.0` or `[::]` in its URL.
fn parse_host(host: &str) -> Option<UrlHost> {
    if host.is_empty() || host.eq_ignore_ascii_case("localhost") {
        return Some(UrlHost::Localhost);
    }

    if let Some(inner) = host.strip_prefix('[') {
        let ip: Ipv6Addr = inner.strip_suffix(']')?.parse().ok()?;
        if ip.is_unspecified() {
            return Some(UrlHost::Localhost);
        }
        return Some(UrlHost::Ip(ip.into()));
    }

    let is_numeric = host
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    if is_numeric {
        let mut ip: Ipv4Addr = host.parse().ok()?;
        if ip.is_unspecified() {
            ip = Ipv4Addr::LOCALHOST;
        }
        return Some(UrlHost::Ip(ip.into()));
    }

    let is_name = host
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    is_name.then(|| UrlHost::Name(host.to_owned()))
}

/// Builds the HTTP Basic `Authorization` header from `user` or `user:password`. Its secrets are
/// masked from now on, because the server may log the request.
fn authorization_header(login: &str) -> String {
    let mut user_and_password: Vec<u8> = percent_decode_str(login).collect();
    match login.split_once(':') {
        Some((_, password)) => {
            secrets::add_password(&percent_decode_str(password).decode_utf8_lossy())
        }
        // The header needs the colon even without a password.
        None => user_and_password.push(b':'),
    }

    let credentials = STANDARD.encode(user_and_password);
    secrets::add_password(&credentials);
    format!("Authorization: Basic {credentials}\r\n")
}

impl fmt::Debug for ReadyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.masked.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_read_as_people_type_it() {
        let v4 = UrlHost::Ip(Ipv4Addr::LOCALHOST.into());
        let v6 = UrlHost::Ip(Ipv6Addr::LOCALHOST.into());

        for (url, server, port, path, host) in [
            (
                "http://127.0.0.1:81/health",
                &v4,
                81,
                "/health",
                "127.0.0.1:81",
            ),
            (
                " HTTP://LocalHost:81\n",
                &UrlHost::Localhost,
                81,
                "/",
                "LocalHost:81",
            ),
            (
                "localhost:81/a?next=http://b#top",
                &UrlHost::Localhost,
                81,
                "/a?next=http://b",
                "localhost:81",
            ),
            (
                ":81/a b/ö%20\r\nX",
                &UrlHost::Localhost,
                81,
                "/a%20b/%C3%B6%20%0D%0AX",
                "localhost:81",
            ),
            ("0.0.0.0:81?full", &v4, 81, "/?full", "0.0.0.0:81"),
            ("http://[::1]:81/", &v6, 81, "/", "[::1]:81"),
            ("[::1]", &v6, 80, "/", "[::1]"),
            (
                "http://db_1.test/@me",
                &UrlHost::Name("db_1.test".to_owned()),
                80,
                "/@me",
                "db_1.test",
            ),
        ] {
            let request = ReadyUrl::new(url).request.unwrap();
            assert_eq!((&request.host, request.port), (server, port), "{url}");
            assert!(
                request
                    .text
                    .starts_with(&format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n")),
                "{}",
                request.text
            );
        }
    }

    #[test]
    fn an_invalid_url_is_refused() {
        for (url, problem) in [
            ("HTTPS://localhost", "TLS"),
            ("ws://localhost", "scheme"),
            ("", URL_FORMAT_HINT),
            ("/health", URL_FORMAT_HINT),
            ("8080", URL_FORMAT_HINT),
            ("http://::1:80", URL_FORMAT_HINT),
            ("http://a b/", URL_FORMAT_HINT),
            ("http://localhost:{port}/", "port"),
            ("http://localhost:0", "port"),
            ("http://localhost:65536", "port"),
            ("http:/localhost", "port"),
        ] {
            assert!(
                ReadyUrl::new(url).request.err().unwrap().contains(problem),
                "{url}"
            );
        }
    }

    #[test]
    fn a_password_is_sent_and_never_shown() {
        let url = ReadyUrl::new("http://me:p%40ss@localhost:81/a");
        assert_eq!(format!("{url:?}"), r#""http://***@localhost:81/a""#);
        assert!(
            url.request
                .unwrap()
                .text
                .contains("Authorization: Basic bWU6cEBzcw==\r\n")
        );
        assert_eq!(
            format!("{:?}", ReadyUrl::new("http://me:p/ss@localhost")),
            r#""http://***@localhost""#
        );
    }
}
