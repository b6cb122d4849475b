//! The URL of a database. Only [`DatabaseUrl::to_string_with_password`] shows its password.

use std::fmt;
use std::net::SocketAddr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::error::{ErrorKind, Result};
use super::url_parts::UrlParts;

const MALFORMED_URL: &str =
    "it is malformed; percent-encode any `/`, `?`, `@` or `%` in the password";

const PERCENT_ENCODED_CHARACTERS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The parameters of libpq that decide how to reach a server and log in.
const LIBPQ_PARAMETERS: &[&str] = &[
    "application_name",
    "channel_binding",
    "connect_timeout",
    "fallback_application_name",
    "gssdelegation",
    "gssencmode",
    "gsslib",
    "hostaddr",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "krbsrvname",
    "load_balance_hosts",
    "max_protocol_version",
    "min_protocol_version",
    "options",
    "passfile",
    "require_auth",
    "requirepeer",
    "requiressl",
    "service",
    "ssl_max_protocol_version",
    "ssl_min_protocol_version",
    "sslcert",
    "sslcertmode",
    "sslcompression",
    "sslcrl",
    "sslcrldir",
    "sslkey",
    "sslmode",
    "sslnegotiation",
    "sslrootcert",
    "sslsni",
    "target_session_attrs",
    "tcp_user_timeout",
];

/// Those of them whose value is a path.
const LIBPQ_PATH_PARAMETERS: &[&str] = &[
    "passfile",
    "sslcert",
    "sslcrl",
    "sslcrldir",
    "sslkey",
    "sslrootcert",
];

/// Says what is wrong with a URL. It quotes nothing, because any part of a malformed URL may belong
/// to its password.
type UrlProblem = &'static str;

/// All parts except `query` are decoded. A missing part is empty.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct DatabaseUrl {
    scheme: String,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) host: String,
    pub(super) port: Option<u16>,
    pub(super) database: String,
    pub(super) query: Vec<String>,
}

impl DatabaseUrl {
    pub(super) fn new(scheme: &str, address: SocketAddr) -> Self {
        Self {
            scheme: scheme.to_owned(),
            host: address.ip().to_string(),
            port: Some(address.port()),
            ..Self::default()
        }
    }

    /// Reads the URL in a variable. An empty variable counts as unset.
    pub(super) fn of_variable(name: &str, schemes: &[&str]) -> Result<Option<Self>> {
        let text = std::env::var_os(name).unwrap_or_default();
        if text.is_empty() {
            return Ok(None);
        }

        let url = Self::parse(text.to_string_lossy().trim(), schemes).map_err(|problem| {
            let scheme = schemes[0];
            let example = format!(
                "{scheme}://user:password@localhost:{}",
                default_port(scheme)
            );
            ErrorKind::InvalidInput
                .error(format!("cannot use `{name}`: {problem}"))
                .with_help(&format!("write a URL such as `{example}`"))
        })?;
        // The name of the user stays visible.
        if url.password != url.user {
            crate::secrets::add_password(&url.password);
        }
        Ok(Some(url))
    }

    pub(super) fn parse(text: &str, schemes: &[&str]) -> Result<Self, UrlProblem> {
        let (scheme, rest) = text.split_once("://").ok_or("it has no scheme")?;
        if !schemes.contains(&scheme) {
            return Err("its scheme is not supported");
        }
        let parts = UrlParts::split(rest);
        if parts.path.contains('@') {
            return Err(MALFORMED_URL);
        }

        let login = parts.login.unwrap_or_default();
        let (mut user, mut password) = login.split_once(':').unwrap_or((login, ""));
        let mut host = parts.host;
        let mut port = parts.port.unwrap_or_default();
        let mut database = parts.path;

        let query = parts.query.unwrap_or_default();
        let mut others = Vec::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            match pair.split_once('=').ok_or(MALFORMED_URL)? {
                ("user", value) => user = value,
                ("password", value) => password = value,
                ("host", value) => host = value,
                ("port", value) => port = value,
                ("dbname" | "db", value) => database = value,
                ("sslpassword", _) => {
                    return Err("`sslpassword` would be visible in the arguments of `psql`");
                }
                _ if login.is_empty() && pair.contains('@') => return Err(MALFORMED_URL),
                _ => others.push(pair.to_owned()),
            }
        }

        if host.is_empty() && !is_postgres(scheme) {
            return Err("it names no host");
        }
        if host.contains(',') || port.contains(',') {
            return Err("it names several servers");
        }
        let port = match port {
            // libpq may find the port in a variable or in a service file.
            "" if is_postgres(scheme) => None,
            "" => Some(default_port(scheme)),
            _ => Some(port.parse().map_err(|_| "its port is invalid")?),
        };
        Ok(Self {
            scheme: scheme.to_owned(),
            user: percent_decode(user)?,
            password: percent_decode(password)?,
            host: percent_decode(host.trim_matches(['[', ']']))?,
            port,
            database: percent_decode(database)?,
            query: others,
        })
    }

    pub(super) fn port(&self) -> u16 {
        self.port.unwrap_or_else(|| default_port(&self.scheme))
    }

    pub(super) fn with_database(&self, database: &str) -> Self {
        Self {
            database: database.to_owned(),
            ..self.clone()
        }
    }

    /// Adds a setting, such as `work_mem=7MB`, to the parameter `options`. That parameter replaces
    /// `PGOPTIONS`, so the value of that variable is passed as `default_options`.
    pub(super) fn with_setting(&self, setting: &str, default_options: &str) -> Self {
        let mut url = self.clone();
        let own_options = url
            .query
            .extract_if(.., |pair| pair.starts_with("options="))
            .last();
        let options =
            own_options.unwrap_or_else(|| format!("options={}", percent_encode(default_options)));
        url.query
            .push(options + &percent_encode(&format!(" -c {setting}")));
        url
    }

    /// Translates the query for `psql`, which rejects the parameters of other clients.
    pub(super) fn for_libpq(&self) -> Self {
        Self {
            query: self
                .query
                .iter()
                .filter_map(|pair| libpq_parameter(pair))
                .collect(),
            ..self.clone()
        }
    }

    /// Returns the query as variables of libpq, such as `PGSSLMODE`.
    pub(super) fn libpq_variables(&self) -> Vec<(String, String)> {
        let as_variable = |pair: &String| {
            let (parameter, value) = pair.split_once('=')?;
            let name = match parameter {
                "application_name" => "APPNAME".to_owned(),
                "connect_timeout" => "CONNECT_TIMEOUT".to_owned(),
                _ => parameter.replace('_', "").to_ascii_uppercase(),
            };
            Some((format!("PG{name}"), percent_decode(value).ok()?))
        };
        self.for_libpq()
            .query
            .iter()
            .filter_map(as_variable)
            .collect()
    }

    pub(super) fn to_string_with_password(&self) -> String {
        self.format_with_password(&self.password)
    }

    fn format_with_password(&self, password: &str) -> String {
        let login = match (percent_encode(&self.user).as_str(), password) {
            ("", "") => String::new(),
            (user, "") => format!("{user}@"),
            (user, password) => format!("{user}:{}@", percent_encode(password)),
        };
        let mut address = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            percent_encode(&self.host)
        };
        if let Some(port) = self.port {
            address += &format!(":{port}");
        }

        let database = percent_encode(&self.database);
        let mut text = format!("{}://{login}{address}/{database}", self.scheme);
        if !self.query.is_empty() {
            text += &format!("?{}", self.query.join("&"));
        }
        text
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format_with_password(""))
    }
}

fn is_postgres(scheme: &str) -> bool {
    scheme.starts_with("postgres")
}

fn default_port(scheme: &str) -> u16 {
    if is_postgres(scheme) { 5432 } else { 6379 }
}

/// Returns `name=value` as libpq spells it, or `None` if libpq has no such parameter.
fn libpq_parameter(pair: &str) -> Option<String> {
    if pair == "ssl=true" {
        return Some("sslmode=require".to_owned());
    }
    let (name, value) = pair.split_once('=')?;
    // sqlx also has `ssl-mode`, `ssl-root-cert` and the like.
    let name = name.replace("ssl-ca", "sslrootcert").replace('-', "");
    if !LIBPQ_PARAMETERS.contains(&name.as_str()) {
        return None;
    }

    let value = if LIBPQ_PATH_PARAMETERS.contains(&name.as_str()) && value != "system" {
        // The sessions of the run may have another working directory.
        let path = percent_decode(value).unwrap_or_else(|_| value.to_owned());
        let path = std::path::absolute(path).unwrap_or_default();
        percent_encode(&path.to_string_lossy())
    } else {
        value.replace('=', "%3D").replace('+', "%20")
    };
    Some(format!("{name}={value}"))
}

fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, PERCENT_ENCODED_CHARACTERS).to_string()
}

fn percent_decode(text: &str) -> Result<String, UrlProblem> {
    let decoded = percent_decode_str(text)
        .decode_utf8()
        .map_err(|_| MALFORMED_URL)?;
    // Each valid escape makes the text two bytes shorter.
    if decoded.len() + 2 * text.matches('%').count() != text.len() {
        return Err(MALFORMED_URL);
    }
    Ok(decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libpq_gets_only_what_it_knows() {
        let given = "postgres:///dev?schema=a&ssl-mode=require&options=-c%20a=b&sslrootcert=ca.pem";
        let file = percent_encode(
            std::env::current_dir()
                .unwrap()
                .join("ca.pem")
                .to_str()
                .unwrap(),
        );
        let expected =
            format!("postgres:///dev?sslmode=require&options=-c%20a%3Db&sslrootcert={file}");
        assert_eq!(
            DatabaseUrl::parse(given, &["postgres"])
                .unwrap()
                .for_libpq()
                .to_string(),
            expected
        );
    }

    #[test]
    fn a_setting_keeps_the_other_options() {
        let query_with_setting = |url: &str| {
            let url = DatabaseUrl::parse(url, &["postgres"]).unwrap();
            url.with_setting("b=2", "-c default=0").query.join("&")
        };
        assert_eq!(
            query_with_setting("postgres://db?options=-c%20a=1&sslmode=require"),
            "sslmode=require&options=-c%20a=1%20-c%20b%3D2"
        );
        assert_eq!(
            query_with_setting("postgres://db"),
            "options=-c%20default%3D0%20-c%20b%3D2"
        );
    }

    #[test]
    fn another_database_keeps_the_rest_of_the_url() {
        for (given, expected) in [
            ("db://h", "db://h:6379/new"),
            (
                "db://u:secret%2F@@h:2/old?sslmode=require&a=%20",
                "db://u:secret%2F%40@h:2/new?sslmode=require&a=%20",
            ),
            ("db://:secret@[::1]", "db://:secret@[::1]:6379/new"),
            (
                "db:///?host=/run/db&dbname=old&user=u&password=secret&port=2",
                "db://u:secret@%2Frun%2Fdb:2/new",
            ),
        ] {
            let url = DatabaseUrl::parse(given, &["db"])
                .unwrap()
                .with_database("new");
            assert_eq!(url.to_string_with_password(), expected);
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
                DatabaseUrl::parse(&format!("db://{rest}"), &["db"]).is_err(),
                "{rest}"
            );
        }
    }
}
