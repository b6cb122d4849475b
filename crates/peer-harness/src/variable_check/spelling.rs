//! Recognizes a misspelled variable. Servers have their own variables that begin with `PEER_`, so
//! an unknown name counts only if it resembles one of ours.

use peer_base::util::variables::KNOWN_VARIABLES;

const PREFIX: &str = "PEER_";

/// A name may have one typo for this many characters after the prefix, up to [`MAX_TYPOS`].
const CHARACTERS_PER_TYPO: usize = 4;
const MAX_TYPOS: usize = 2;

/// Likely variables of a server that resemble ours by chance.
const UNRELATED_VARIABLES: [&str; 6] = [
    "PEER_GRACE",
    "PEER_GUID",
    "PEER_HOST",
    "PEER_NET",
    "PEER_SEEDS",
    "PEER_SPEED",
];

/// Returns the variable that the unknown `name` probably stands for.
pub(super) fn suggest_correction(name: &str) -> Option<&'static str> {
    let typed = name.to_ascii_uppercase();
    if !typed.starts_with(PREFIX) || UNRELATED_VARIABLES.contains(&&*typed) {
        return None;
    }
    // A numbered name, such as `PEER_SEED1`, is more likely a server's variable than a typo.
    if name.ends_with(char::is_numeric) {
        return None;
    }
    // This compares `name` and not `typed`, so that `peer_seed` counts as misspelled.
    if KNOWN_VARIABLES.iter().any(|known| known.name == name) {
        return None;
    }

    // This synonym differs in too many letters to count as a typo.
    let typed = typed.replace("TIMEOUT_FACTOR", "TIMETRAP_FACTOR");
    KNOWN_VARIABLES
        .iter()
        .map(|known| known.name)
        .filter(|known| resembles(&typed, known))
        .min_by_key(|known| strsim::osa_distance(&typed, known))
}

/// Whether `typed` is the name `known` with a few typos, or without its last words.
fn resembles(typed: &str, known: &str) -> bool {
    let allowed_typos = MAX_TYPOS.min((known.len() - PREFIX.len()) / CHARACTERS_PER_TYPO);
    strsim::osa_distance(typed, known) <= allowed_typos || known.starts_with(&format!("{typed}_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_resembles_ours_is_a_mistake() {
        for (typed, known) in [
            ("PEER_CAMPAIN", "PEER_CAMPAIGN"),
            ("PEER_STIRCT", "PEER_STRICT"),
            ("PEER_JOB", "PEER_JOBS"),
            ("peer_seed", "PEER_SEED"),
            ("PEER_TIMETRAP", "PEER_TIMETRAP_FACTOR"),
            ("PEER_TIMEOUT_FACTOR", "PEER_TIMETRAP_FACTOR"),
            ("PEER_POSTGRESQL_URL", "PEER_POSTGRES_URL"),
        ] {
            assert_eq!(suggest_correction(typed), Some(known));
        }
        assert_eq!(
            ["PEER_STRICT_TLS", "PEER_DUMP_INTERVAL"].map(suggest_correction),
            [None; 2]
        );
        for rest in
            "ID IPS ADDR HOST PORT URL SEEDS SEED1 DATA_DIR TIMEOUT TEST_FAILS TAGS TERMINAL STRICT"
                .split(' ')
        {
            assert_eq!(suggest_correction(&format!("PEER_{rest}")), None, "{rest}");
        }
    }
}
