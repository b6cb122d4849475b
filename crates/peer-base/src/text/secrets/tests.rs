use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::*;
use crate::text::{sanitize, truncate};

/// In each text, exactly the parts between `«` and `»` must be masked.
#[track_caller]
fn check(secrets: impl IntoIterator<Item = Secret>, texts: &[&str]) {
    let secrets = Secrets::from_iter(secrets);
    for text in texts {
        let visible_parts: Vec<_> = text.split(['«', '»']).step_by(2).collect();
        let expected = visible_parts.join("***");
        assert_eq!(secrets.mask(&text.replace(['«', '»'], "")), expected);
        assert!(matches!(secrets.mask(&expected), Cow::Borrowed(_)));
    }
}

#[test]
fn the_password_of_any_url_is_masked() {
    check(
        [],
        &[
            "--url=postgres://postgres:«postgres»@localhost:5432/postgres",
            "redis://:«1234»@[::1],amqp://me@corp:«a:b»@mq/x@y",
            "invalid URL `mysql://u:«a/b#c?d'e\"f@gé»@db/shop`",
            "mysql://u:«/ab»@db",
            r#"{"url":"db:\/\/u:«x»@h","mail":"a@b"}"#,
            "jdbc:postgresql://h:1/db?user=u&password=«x%2F»&sslPassword=«y» failed",
        ],
    );
}

#[test]
fn a_url_without_a_password_is_unchanged() {
    check(
        [],
        &[
            "http://h:80/users/a@b http://[::1]:80/@a ssh://git@h:22/repo db://u:@h",
            r#"{"url":"http://h:80","mail":"a@b"}"#,
            r#"{"url":"http://h:${PORT}","mail":"a@b"}"#,
            "--peers=1@http://a:9093,2@http://b:9093",
            "http://h:80 is n1@host, file:///a:b@c ://",
        ],
    );
}

#[test]
fn a_secret_is_found_through_two_layers_of_escapes() {
    type Encoder = fn(&str) -> String;
    let plain: Encoder = str::to_owned;
    let debug: Encoder = |text| text.replace('\\', r"\\").replace('"', "\\\"");
    let percent: Encoder = |text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let encoders = [
        plain,
        percent,
        |text| text.escape_debug().to_string(),
        |text| text.escape_default().to_string(),
        |text| text.as_bytes().escape_ascii().to_string(),
        |text| text.replace(' ', "+").replace('/', "%2f"),
        |text| text.replace('\'', r"'\''"),
        |text| text.replace('&', "&amp;").replace('<', "&lt;"),
        |text| text.replace('é', r"\u00e9").replace('/', r"\/"),
    ];

    for secret in [r#"a/b "long1" <&é'%25\\z"#, "пароль", "%!@#$^&"] {
        let mut texts = vec![percent(&percent(secret))];
        for encode in encoders {
            texts.extend([encode(secret), debug(&encode(secret))]);
        }
        for text in texts {
            check([Secret::password(secret)], &[&format!("x«{text}»y long1")]);
        }
    }
}

#[test]
fn an_ordinary_word_is_masked_only_as_a_password() {
    check(
        [Secret::password("postgres")],
        &[
            "postgres: password authentication failed for user \"postgres\"",
            "auth::postgres in src/auth/postgres.rs needs a password\npostgres",
            "PGUSER=postgres PGPASSWORD=«postgres» password=postgresql",
            r#"["--password", "«postgres»"] password: Some(\"«postgres»\")"#,
            "requirepass \"«postgres»\" postgres:«postgres»@tcp(db)",
            "\u{1b}[3mpassword\u{1b}[0m\u{1b}[2m=\u{1b}[0m«postgres»",
        ],
    );
}

#[test]
fn named_secrets_may_be_short_overlap_or_have_several_lines() {
    let named = ["", " ", "abcd\n", "cdef", "{\nline-one\nline-two\n}"];
    check(
        named.map(|text| Secret::Anywhere(text.to_owned())),
        &["x«abcdef»x «abcd»", "n | {\nn | «line-one»\nn | «line-two»"],
    );
}

#[test]
fn passwords_are_taken_from_arguments_and_variables() {
    let mut secrets = passwords::in_arguments(&[
        "--url=db://u:%66irst%2F1@h",
        "db://shop_test:shop_test@h",
        "--db-password",
        "second-2",
        "--password=third 3",
        "host=h password='fourth 4' user=u",
        "POSTGRES_PASSWORD=sixth;6",
        "Password=seventh-7;Server=h",
        "MYSQL_ALLOW_EMPTY_PASSWORD=1",
        "--no-password",
        "public-1",
    ]);
    for (name, value) in [("PGPASSWORD", "fifth-5"), ("PASSWORD_FILE", "public-2")] {
        secrets.extend(passwords::in_variable(name.as_ref(), value.as_ref()));
    }
    check(
        secrets,
        &[
            "«first/1» «%66irst%2F1» «second-2» «third 3» «fourth 4» «fifth-5»",
            "«sixth;6» «seventh-7» pass 1",
            "public-1 public-2 user=shop_test password=«shop_test»",
        ],
    );
}

#[test]
fn a_secret_that_a_program_has_shortened_is_masked() {
    check(
        [Secret::password("token/0123456789")],
        &[
            "LINE 1: ...«3456789»', '«token/01»...",
            "token/01 token...",
            "«token/0123456789» «token%2F0123456789» x/0123456789",
        ],
    );
}

#[test]
fn only_a_binary_file_keeps_its_length() {
    let secrets = Secrets::from_iter([Secret::password("hunter2")]);
    assert_eq!(&*secrets.mask_file(b"a hunter2\n", 0..10), b"a ***\n");
    assert_eq!(
        &*secrets.mask_file(b"\xa7hunter2\x01", 0..9),
        b"\xa7*******\x01"
    );
}

#[test]
fn no_cut_leaves_a_part_of_a_secret() {
    add_password("ZZZ-ZZZ");
    let text = "a ZZZ-ZZZ db://u:ZéZ@h b";
    for length in 0..=text.len() {
        assert!(!mask(truncate::prefix(text, length)).contains('Z'));

        let padding = " ".repeat(truncate::LIMIT / 2 - length);
        let long = format!("{padding}{text}{padding}{text}{padding}");
        assert!(!mask(&truncate::omit_middle(&long)).contains('Z'));
    }
}

#[test]
fn colors_within_a_secret_do_not_hide_it() {
    let text = "db://u:a\u{1b}[31mb\u{1b}[0m@h";
    assert_eq!(sanitize::text(text), "db://u:***@h");
    assert_eq!(sanitize::colored(text), "db://u:***@h");
}
