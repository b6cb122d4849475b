//! Finds the passwords in variables and arguments, so that they are masked also where a peer prints
//! them alone.

use std::ffi::OsStr;

use percent_encoding::percent_decode;

use super::set::Secret;
use super::urls;

pub(super) fn in_variable(name: &OsStr, value: &OsStr) -> Vec<Secret> {
    let value = value.to_string_lossy();
    if names_password(&name.to_string_lossy()) {
        vec![Secret::password(&value)]
    } else {
        in_value(&value)
    }
}

pub(super) fn in_arguments(arguments: &[impl AsRef<OsStr>]) -> Vec<Secret> {
    let is_flag = |text: &str| {
        text.starts_with('-')
            && !text.starts_with("--no-")
            && !text.contains('=')
            && names_password(text)
    };
    let mut all = Vec::new();
    let mut follows_flag = false;
    for argument in arguments {
        let argument = argument.as_ref().to_string_lossy();
        if follows_flag && !argument.starts_with("--") {
            all.push(Secret::password(&argument));
        }
        match argument.split_once('=') {
            Some((flag, value)) if is_flag(flag) => all.push(Secret::password(value)),
            _ => all.extend(in_value(&argument)),
        }
        follows_flag = is_flag(&argument);
    }
    all
}

fn names_password(name: &str) -> bool {
    let name = name.to_lowercase();
    ["password", "requirepass", "masterauth"]
        .iter()
        .any(|ending| name.ends_with(ending))
}

fn in_value(value: &str) -> Vec<Secret> {
    let bytes = value.as_bytes();
    let mut all = Vec::new();
    for login in urls::find_logins(bytes) {
        let (user, password) = (&bytes[login.user], &bytes[login.password]);
        let written = String::from_utf8_lossy(password);
        for text in [written, percent_decode(password).decode_utf8_lossy()] {
            // The name of the user stays visible.
            all.push(if user == password {
                Secret::Word(text.into_owned())
            } else {
                Secret::password(&text)
            });
        }
    }
    all.extend(assigned_passwords(value).into_iter().map(Secret::password));
    all
}

/// Finds the passwords in `PGPASSWORD=a`, `host=db password='b'` and `Password=c;Server=db`.
fn assigned_passwords(value: &str) -> Vec<&str> {
    let mut all = Vec::new();
    for (at, name) in value.to_ascii_lowercase().match_indices("password=") {
        if value[..at].ends_with(['?', '&']) {
            // That is the query of a URL, which has its own syntax.
            continue;
        }
        let rest = &value[at + name.len()..];
        if let Some(quoted) = rest.strip_prefix(['\'', '"']) {
            all.extend(quoted.split(&rest[..1]).next());
        } else if let Some(word) = rest.split(char::is_whitespace).next() {
            // A semicolon may end the password, or belong to it.
            all.push(word);
            all.extend(word.split_once(';').map(|(start, _)| start));
        }
    }
    all
}
