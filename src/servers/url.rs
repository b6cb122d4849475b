//! The URL of a database. Only [`Url::complete`] shows its password.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::error::{Error, Result};

const ENCODE: &str = "it is malformed; percent-encode any `/`, `?`, `@` or `%` in the password";

/// The parameters of libpq that decide how to reach a server and log in, each between spaces.
const LIBPQ: &str = " application_name channel_binding connect_timeout gssdelegation gssencmode \
                     gsslib hostaddr keepalives keepalives_count keepalives_idle \
                     keepalives_interval krbsrvname options passfile require_auth requirepeer \
                     requiressl service ssl_max_protocol_version ssl_min_protocol_version sslcert \
                     sslcertmode sslcrl sslcrldir sslkey sslmode sslnegotiation sslrootcert sslsni \
                     target_session_attrs tcp_user_timeout ";

/// All parts except `query` are decoded. A missing part is empty.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Url {
    scheme: String,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) database: String,
    pub(super) query: Vec<String>,
}

impl Url {
    pub(super) fn new(scheme: &str, address: SocketAddr) -> Self {
        Self {
            scheme: scheme.to_owned(),
            host: address.ip().to_string(),
            port: address.port(),
            ..Self::default()
        }
    }

    /// Reads the URL in a variable. An empty variable counts as unset.
    pub(super) fn of_variable(
        name: &str,
        schemes: &[&str],
        default_port: u16,
    ) -> Result<Option<Self>> {
        let text = std::env::var_os(name).unwrap_or_default();
        if text.is_empty() {
            return Ok(None);
        }
        Self::parse(text.to_string_lossy().trim(), schemes, default_port)
            .inspect(|url| {
                // The name of the user stays visible.
                if url.password != url.user {
                    crate::secrets::add_password(&url.password);
                }
            })
            .map(Some)
            .map_err(|problem| {
                let example = format!("{}://user:password@localhost:{default_port}", schemes[0]);
                Error::new(format!(
                    "cannot use `{name}`: {problem}\nhelp: write a URL such as `{example}`"
                ))
            })
    }

    /// The error quotes nothing, because any part of a malformed URL may belong to its password.
    pub(super) fn parse(
        text: &str,
        schemes: &[&str],
        default_port: u16,
    ) -> std::result::Result<Self, &'static str> {
        let (scheme, rest) = text.split_once("://").ok_or("it has no scheme")?;
        if !schemes.contains(&scheme) {
            return Err("its scheme is not supported");
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, address) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (mut user, mut password) = login.split_once(':').unwrap_or((login, ""));
        let (mut host, mut port) = address
            .rsplit_once(':')
            .filter(|_| !address.ends_with(']'))
            .unwrap_or((address, ""));
        let (mut database, mut others) = (
            Some(database)
                .filter(|name| !name.contains('@'))
                .ok_or(ENCODE)?,
            Vec::new(),
        );
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            match pair.split_once('=').ok_or(ENCODE)? {
                ("user", value) => user = value,
                ("password", value) => password = value,
                ("host", value) => host = value,
                ("port", value) => port = value,
                ("dbname" | "db", value) => database = value,
                ("sslpassword", _) => {
                    return Err("`sslpassword` would be visible in the arguments of `psql`");
                }
                _ if login.is_empty() && pair.contains('@') => return Err(ENCODE),
                _ => others.push(pair.to_owned()),
            }
        }
        if host.is_empty() && !scheme.starts_with("postgres") {
            return Err("it names no host");
        }
        if host.contains(',') || port.contains(',') {
            return Err("it names several servers");
        }
        Ok(Self {
            scheme: scheme.to_owned(),
            user: decode(user).ok_or(ENCODE)?,
            password: decode(password).ok_or(ENCODE)?,
            host: decode(host.trim_matches(['[', ']'])).ok_or(ENCODE)?,
            port: if port.is_empty() {
                default_port
            } else {
                port.parse().map_err(|_| "its port is invalid")?
            },
            database: decode(database).ok_or(ENCODE)?,
            query: others,
        })
    }

    pub(super) fn with_database(&self, database: &str) -> Self {
        Self {
            database: database.to_owned(),
            ..self.clone()
        }
    }

    /// Translates the query for `psql`, which rejects the parameters of other clients, and may run
    /// in another directory.
    pub(super) fn for_libpq(&self) -> Self {
        let mut query = Vec::new();
        for pair in &self.query {
            let (name, value) = if pair == "ssl=true" {
                ("sslmode", "require")
            } else {
                pair.split_once('=').unwrap_or_default()
            };
            // sqlx also has `ssl-mode`, `ssl-root-cert` and the like.
            let name = name.replace("ssl-ca", "sslrootcert").replace('-', "");
            let value = match name.as_str() {
                "passfile" | "sslcert" | "sslcrl" | "sslcrldir" | "sslkey" | "sslrootcert"
                    if value != "system" =>
                {
                    let path = decode(value).unwrap_or(value.to_owned());
                    encode(
                        &std::path::absolute(path)
                            .unwrap_or_default()
                            .to_string_lossy(),
                    )
                }
                _ => value.replace('=', "%3D").replace('+', "%20"),
            };
            if LIBPQ.contains(format!(" {name} ").as_str()) {
                query.push(format!("{name}={value}"));
            }
        }
        Self {
            query,
            ..self.clone()
        }
    }

    pub(super) fn complete(&self) -> String {
        self.text(&self.password)
    }

    fn text(&self, password: &str) -> String {
        let login = match (encode(&self.user).as_str(), password) {
            ("", "") => String::new(),
            (user, "") => format!("{user}@"),
            (user, password) => format!("{user}:{}@", encode(password)),
        };
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            encode(&self.host)
        };
        let query = if self.query.is_empty() {
            String::new()
        } else {
            format!("?{}", self.query.join("&"))
        };
        format!(
            "{}://{login}{host}:{}/{}{query}",
            self.scheme,
            self.port,
            encode(&self.database)
        )
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(""))
    }
}

fn encode(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| {
            if is_plain(byte) {
                char::from(byte).into()
            } else {
                format!("%{byte:02X}")
            }
        })
        .collect()
}

fn decode(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libpq_gets_only_what_it_knows() {
        let given = "postgres:///dev?schema=a&ssl-mode=require&options=-c%20a=b&sslrootcert=ca.pem";
        let file = encode(
            std::env::current_dir()
                .unwrap()
                .join("ca.pem")
                .to_str()
                .unwrap(),
        );
        let expected =
            format!("postgres://:1/dev?sslmode=require&options=-c%20a%3Db&sslrootcert={file}");
        assert_eq!(
            Url::parse(given, &["postgres"], 1)
                .unwrap()
                .for_libpq()
                .to_string(),
            expected
        );
    }

    #[test]
    fn another_database_keeps_the_rest_of_the_url() {
        for (given, expected) in [
            ("db://h", "db://h:1/new"),
            (
                "db://u:secret%2F@@h:2/old?sslmode=require&a=%20",
                "db://u:secret%2F%40@h:2/new?sslmode=require&a=%20",
            ),
            ("db://:secret@[::1]", "db://:secret@[::1]:1/new"),
            (
                "db:///?host=/run/db&dbname=old&user=u&password=secret&port=2",
                "db://u:secret@%2Frun%2Fdb:2/new",
            ),
        ] {
            let url = Url::parse(given, &["db"], 1).unwrap().with_database("new");
            assert_eq!(url.complete(), expected);
            assert!(!url.to_string().contains("secret"), "{url}");
        }
    }

    #[test]
    fn a_password_is_never_taken_for_another_part() {
        for rest in [
            "u:1/x@h",
            "u:1?x@h",
            "u:1?x=y@h",
            "u:x%@h",
            "u:x",
            "h?sslpassword=x",
            "a:1,b:2",
            "",
        ] {
            assert!(
                Url::parse(&format!("db://{rest}"), &["db"], 1).is_err(),
                "{rest}"
            );
        }
    }
}
