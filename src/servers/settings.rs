//! The settings of a server.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::error::{ErrorKind, Result};

#[derive(Clone, Default, Hash, Serialize, Deserialize)]
pub(super) struct ServerSettings(Vec<(String, String)>);

impl ServerSettings {
    /// Sorts by name, so that the order of the calls does not decide which tests share a server.
    pub(super) fn set(&mut self, name: &str, value: String) {
        let name = name.to_ascii_lowercase();
        self.take(&name);
        self.0.push((name, value));
        self.0.sort();
    }

    /// Keeps the order of the calls, and the earlier values of this name.
    pub(super) fn push(&mut self, name: &str, value: String) {
        let name = name.to_ascii_lowercase();
        for password in redis_passwords(&name, &value) {
            crate::secrets::add_password(password);
        }
        self.0.push((name, value));
    }

    /// Removes all values of this name, and returns the last one.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let removed = self.0.extract_if(.., |(other, _)| other == name);
        removed.last().map(|(_, value)| value)
    }

    pub(super) fn all(&self) -> &[(String, String)] {
        &self.0
    }

    /// Removes the setting `port`, and returns its value. Without it, leases a port.
    pub(super) fn take_port(&mut self) -> Result<u16> {
        let Some(text) = self.take("port") else {
            return Ok(crate::free_port()?);
        };
        let port = text.parse().ok().filter(|port| *port != 0);
        port.ok_or_else(|| {
            ErrorKind::InvalidInput.error(format!(
                "the setting `port` must be from 1 to 65535, but is `{text}`"
            ))
        })
    }

    /// Fails if `reason_to_refuse` returns a reason for a name and its value.
    pub(super) fn check(&self, reason_to_refuse: fn(&str, &str) -> Option<&'static str>) -> Result {
        for (name, value) in &self.0 {
            if let Some(reason) = reason_to_refuse(name, &value.to_ascii_lowercase()) {
                return Err(ErrorKind::InvalidInput
                    .error(format!("the setting `{name}` is refused: {reason}")));
            }
        }
        Ok(())
    }
}

/// Returns the passwords in a line of `redis.conf`.
fn redis_passwords<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    let unquoted = |text: &'a str| text.trim_matches(['"', '\'']);
    match name {
        "requirepass" => vec![value],
        "masterauth" | "primaryauth" | "tls-key-file-pass" | "tls-client-key-file-pass" => {
            vec![unquoted(value)]
        }
        "user" => value
            .split(' ')
            .filter_map(|rule| unquoted(rule).strip_prefix('>'))
            .collect(),
        _ => Vec::new(),
    }
}

/// Shows only the names, since a value may be a secret.
impl fmt::Debug for ServerSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.0.iter().map(|(name, _)| name))
            .finish()
    }
}

/// Fails if one of these options is set, because they cannot apply to the existing server of
/// `variable`.
pub(super) fn refuse_for_existing(variable: &str, options: &[(&str, bool)]) -> Result {
    let Some((name, _)) = options.iter().find(|(_, is_set)| *is_set) else {
        return Ok(());
    };
    Err(ErrorKind::InvalidInput.error(format!(
        "`{name}` cannot apply to the existing server of `{variable}`\n\
         help: unset that variable, or call `start()` instead of `database()`"
    )))
}
