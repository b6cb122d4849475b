//! Fuzzes the masking of secrets in the output and the files of other programs.

use peer_base::text::secrets::{Secret, Secrets};

/// The first line is a password, and the rest is output. Checks that the password does not remain,
/// and that binary data keeps its length.
///
/// Returns whether anything was masked.
pub fn secrets(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let (password, output) = text.split_once('\n').unwrap_or(("", &text));
    let secret = Secret::password(password);
    // An ordinary word is masked only in some places, and a mask could recreate a password with
    // stars.
    let must_vanish = matches!(secret, Secret::Anywhere(_)) && !password.contains('*');
    let secrets = Secrets::from_iter([secret]);

    // The NUL makes the data binary. Leaving out the first byte tests a cut, and restores the
    // length.
    let binary = [input, b"\0"].concat();
    assert_eq!(
        secrets.mask_file(&binary, 1..binary.len()).len(),
        input.len()
    );

    let masked = secrets.mask(output);
    assert!(!(must_vanish && masked.contains(password)));
    masked != output
}

#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "s3/cret\"é\nERROR s3%2Fcret\\\"\\u00e9 s3/cret\"é",
        "postgres\nuser=postgres \u{1b}[3mpassword\u{1b}[0m=postgres",
        "\ndb://u:a/b@c@h:1/x?password=y&z db:\\/\\/:x@[::1]",
    ];
    seeds.map(Vec::from).into()
}
