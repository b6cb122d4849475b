//! Recognizes a misspelled variable. Servers have their own variables that begin with `PEER_`, so
//! an unknown name counts only if it resembles one of ours.

use peer_base::util::variables::KNOWN_VARIABLES;

const PREFIX: &str = "PEER_";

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
    let (typed, known) = (name.to_ascii_uppercase(), || {
        KNOWN_VARIABLES.iter().map(|known| known.name)
    });
    let is_foreign = !typed.starts_with(PREFIX)
        || UNRELATED_VARIABLES.contains(&&*typed)
        || name.ends_with(char::is_numeric);
    if is_foreign || known().any(|known| known == name) {
        return None;
    }
    let typed = typed.replace("TIMEOUT_FACTOR", "TIMETRAP_FACTOR");
    let distance = |known: &&str| strsim::osa_distance(&typed, known);
    let is_near = |known: &&str| distance(known) <= ((known.len() - PREFIX.len()) / 4).min(2);
    let continues = |known: &&str| known.starts_with(&format!("{typed}_"));
    known()
        .filter(|known| is_near(known) || continues(known))
        .min_by_key(distance)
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
