//! Orders migrations by their names. The name of a migration in a directory is `1_name/up.sql`.

/// A date with the time of day has this many digits.
const STAMP_DIGITS: usize = 14;

/// Sorts by number, and then by name. Names without a number come last.
pub(super) fn sort(names: &mut [String]) {
    // sqlx compares the time stamps of files as numbers, and accepts no hyphens in them.
    let is_hyphenated = |name: &&String| name.get(4..5) == Some("-");
    let dated = names.iter().filter(|name| stamp(name).is_some());
    let (hyphenated, compact): (Vec<_>, Vec<_>) = dated.partition(is_hyphenated);
    let has_mixed_dates = !hyphenated.is_empty() && !compact.is_empty();

    names.sort_by_cached_key(|name| {
        let date = stamp(name).filter(|_| name.contains('/') || has_mixed_dates);
        let version = date.unwrap_or_else(|| number(name));
        (version.is_empty(), version, name.clone())
    });
}

/// The parts of the number with which a name begins.
pub(super) fn number(name: &str) -> Vec<u128> {
    name.strip_prefix(['V', 'U', 'v'])
        .unwrap_or(name)
        .split(|c: char| !c.is_ascii_digit())
        .map_while(|part| part.parse().ok())
        .collect()
}

/// Like [`number`], for a name that begins with a date. Hyphens do not count, and a missing time of
/// day is midnight. That is the order of diesel, which compares versions as text.
fn stamp(name: &str) -> Option<Vec<u128>> {
    let end = name.find(|c: char| !c.is_ascii_digit() && c != '-')?;
    let (version, rest) = name.split_at(end);
    let groups: Vec<usize> = version.split('-').map(str::len).collect();
    let is_date = matches!(groups[..], [4, 2, 2, ..] | [(8..), ..]) && version.starts_with("20");
    if !is_date {
        return None;
    }

    let digits = format!("{:0<STAMP_DIGITS$}", version.replace('-', ""));
    let (time, counter) = digits.split_at(STAMP_DIGITS);
    Some(number(&format!("{time}.0{counter}{rest}")))
}

/// Describes what a migration tool would treat differently in these sorted names.
pub(super) fn doubts(names: &[String]) -> Vec<String> {
    let mut doubts = Vec::new();
    if let Some(name) = stray_file(names) {
        doubts.push(format!("`{name}` runs, although a tool may ignore it"));
    }
    if let Some([first, second]) = names
        .windows(2)
        .find(|it| have_equal_versions(&it[0], &it[1]))
    {
        doubts.push(format!(
            "`{first}` and `{second}` both run, although a tool may refuse their equal versions"
        ));
    }
    if let Some([first, second]) = names.windows(2).find(|it| is_of_later_day(&it[0], &it[1])) {
        doubts.push(format!(
            "`{first}` runs before `{second}`, because its number is smaller"
        ));
    }
    doubts
}

/// Finds a file among directories, or a file without a number among numbered ones.
fn stray_file(names: &[String]) -> Option<&String> {
    let has_directories = names.iter().any(|name| name.contains('/'));
    let has_numbers = names.iter().any(|name| !number(name).is_empty());
    // Flyway's repeatable migrations have no number.
    let lacks_number = |name: &str| number(name).is_empty() && !name.starts_with("R__");
    names
        .iter()
        .filter(|name| !name.contains('/'))
        .find(|name| has_directories || has_numbers && lacks_number(name))
}

fn have_equal_versions(first: &str, second: &str) -> bool {
    let version = |name: &str| {
        // Only Flyway and refinery allow an underscore inside a version.
        let separator = if name.starts_with(['V', 'U', 'v']) {
            "__"
        } else {
            "_"
        };
        number(name.split(separator).next().unwrap_or_default())
    };
    !version(first).is_empty() && version(first) == version(second)
}

fn is_of_later_day(first: &str, second: &str) -> bool {
    let day = |name| Some(stamp(name)?.first()? / 1_000_000);
    day(first)
        .zip(day(second))
        .is_some_and(|(first, second)| first > second)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(list: &str) -> Vec<String> {
        list.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn dated_names_keep_their_order() {
        for list in [
            "00000000000000_a/up.sql 2024-01-01-120000_a/up.sql 2024-02-01_b/up.sql",
            "20240101120000_a/up.sql 202401011300_a/up.sql 20240201_b/up.sql",
            "2024-01-01-12-30-00_b/up.sql 2024-01-01-123000-0001_a/up.sql 2024-01-02-a/up.sql",
            "2024-01-01_2_b/up.sql 2024-01-01_10_a/up.sql",
            "2024-01-01-120000_a.sql 2024-02-01_b.sql 9999_last.sql",
            "20240101120000_a.sql 2024-02-01_b.sql 20240301_c.sql",
        ] {
            let mut sorted = names(list);
            sorted.reverse();
            sort(&mut sorted);
            assert_eq!(sorted, names(list));
        }
    }

    #[test]
    fn a_difference_to_the_tools_is_named() {
        for (list, expected) in [
            ("1_a.sql seed.sql", "`seed.sql` runs"),
            ("1_a/up.sql 2_backfill.sql", "`2_backfill.sql` runs"),
            ("02_b.sql 2_2fa.sql", "equal versions"),
            ("20240201_b.sql 20240101120000_a.sql", "number is smaller"),
        ] {
            assert!(doubts(&names(list)).concat().contains(expected), "{list}");
        }
        for list in [
            "a.sql b.sql",
            "V1_1__a.sql V1_2__a.sql R__a.sql",
            "2024-01-01_a/up.sql 2024-01-02_a/up.sql",
        ] {
            assert_eq!(doubts(&names(list)), [""; 0]);
        }
    }
}
