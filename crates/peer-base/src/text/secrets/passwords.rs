//! Finds the passwords in variables and arguments, so that they are masked also where a peer prints
//! them alone.

use std::ffi::OsStr;

use percent_encoding::percent_decode;

use super::set::Secret;
use super::urls;

/// Returns the whole value if the variable's name announces a password, and otherwise the passwords
/// within the value.
pub(super) fn in_variable(name: &OsStr, value: &OsStr) -> Vec<Secret> {
    let value = value.to_string_lossy();
    if names_password(&name.to_string_lossy()) {
        vec![Secret::password(&value)]
    } else {
        in_value(&value)
    }
}

/// Finds the passwords in `--password a` and `--password=a`, and within any other argument.
pub(super) fn in_arguments(arguments: &[impl AsRef<OsStr>]) -> Vec<Secret> {
    let mut secrets = Vec::new();
    let mut follows_password_flag = false;
    for argument in arguments {
        let argument = argument.as_ref().to_string_lossy();
        if follows_password_flag && !argument.starts_with("--") {
            secrets.push(Secret::password(&argument));
        }

        match argument.split_once('=') {
            Some((flag, value)) if is_password_flag(flag) => secrets.push(Secret::password(value)),
            _ => secrets.extend(in_value(&argument)),
        }
        follows_password_flag = is_password_flag(&argument);
    }
    secrets
}

/// Whether `text` is a flag such as `--db-password`, without its value.
fn is_password_flag(text: &str) -> bool {
    let is_bare_flag = text.starts_with('-') && !text.contains('=');
    // A switch such as `--no-password` takes no value.
    let is_negated_switch = text.starts_with("--no-");
    is_bare_flag && !is_negated_switch && names_password(text)
}

/// Whether a variable or a flag with this name holds a password. `requirepass` and `masterauth` are
/// the names that Redis uses.
fn names_password(name: &str) -> bool {
    let name = name.to_lowercase();
    ["password", "requirepass", "masterauth"]
        .iter()
        .any(|ending| name.ends_with(ending))
}

/// Finds the passwords in the URLs and the assignments of a value.
fn in_value(value: &str) -> Vec<Secret> {
    let bytes = value.as_bytes();
    let mut secrets = Vec::new();
    for login in urls::find_logins(bytes) {
        let user = &bytes[login.user];
        let password = &bytes[login.password];
        let written = String::from_utf8_lossy(password);
        let decoded = percent_decode(password).decode_utf8_lossy();

        for text in [written, decoded] {
            if user == password {
                // Masking this password everywhere would also hide the name of the user.
                secrets.push(Secret::Word(text.into_owned()));
            } else {
                secrets.push(Secret::password(&text));
            }
        }
    }

    secrets.extend(assigned_passwords(value).into_iter().map(Secret::password));
    secrets
}

/// Finds the passwords in `PGPASSWORD=a`, `host=db password='b'` and `Password=c;Server=db`.
fn assigned_passwords(value: &str) -> Vec<&str> {
    let mut passwords = Vec::new();
    for (offset, name) in value.to_ascii_lowercase().match_indices("password=") {
        if value[..offset].ends_with(['?', '&']) {
            // That is the query of a URL, which has its own syntax.
            continue;
        }

        let rest = &value[offset + name.len()..];
        if let Some(quoted) = rest.strip_prefix(['\'', '"']) {
            let quote = &rest[..1];
            let end = quoted.find(quote).unwrap_or(quoted.len());
            passwords.push(&quoted[..end]);
        } else if let Some(word) = rest.split(char::is_whitespace).next() {
            // A semicolon may end the password, or belong to it.
            passwords.push(word);
            if let Some((before_semicolon, _)) = word.split_once(';') {
                passwords.push(before_semicolon);
            }
        }
    }
    passwords
}
