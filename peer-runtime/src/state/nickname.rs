//! What reports call a peer that has no label.

use peer_base::util::name;

use crate::options::StartOptions;

/// Returns the part of the peer's name that its user has chosen, or else the name of its program.
pub(crate) fn for_peer(name: &str, options: &StartOptions) -> String {
    name::chosen_part(name)
        .map(str::to_owned)
        .or_else(|| program_name(options))
        .unwrap_or_else(|| "node".to_owned())
}

/// Returns the file name of the peer's program. A node that runs the origin's own executable has
/// none.
pub(crate) fn program_name(options: &StartOptions) -> Option<String> {
    if options.erlang.is_some() {
        return Some("erl".to_owned());
    }
    // `exec` may be a prefix for that executable, such as `ssh`.
    let own = name::own_executable_path();
    let exec = options
        .exec
        .as_ref()
        .filter(|it| it.program != own && !it.args.iter().any(|word| *word == own));
    let file = options.program.as_ref().or(exec)?.program.file_name()?;
    Some(
        file.to_string_lossy()
            .replace(|c: char| c == '`' || c.is_control(), "?"),
    )
}

/// Returns a text that is equal for peers that run the same program. It includes the first argument
/// that is no option, which may be a script or a subcommand.
pub(crate) fn program_key(options: &StartOptions) -> String {
    let words = options
        .program
        .iter()
        .chain(&options.exec)
        .flat_map(|it| &it.args)
        .chain(&options.args);
    let mut follows_option = false;
    let first = words.filter_map(|word| word.to_str()).find(|word| {
        let is_value = std::mem::replace(
            &mut follows_option,
            word.starts_with("--") && !word.contains('='),
        );
        !is_value && !word.starts_with('-')
    });
    format!(
        "{} {}",
        program_name(options).unwrap_or_default(),
        first.unwrap_or_default().replace(char::is_numeric, "")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_name_comes_before_the_program() {
        let (derived, redis) = (
            name::from_function("api::t"),
            StartOptions::new().program("/bin/redis-server"),
        );
        let names = [&derived, "cache", &name::random_name("queue")];
        assert_eq!(
            names.map(|name| for_peer(name, &redis)),
            ["redis-server", "cache", "queue"]
        );
        assert_eq!(for_peer(&derived, &StartOptions::new()), "node");
    }

    #[test]
    fn scripts_are_different_programs_and_ports_are_not() {
        let of = |args: [&str; 2]| program_key(&StartOptions::new().program("python3").args(args));
        assert_ne!(of(["-u", "api.py"]), of(["-u", "worker.py"]));
        assert_eq!(of(["-p", "7001"]), of(["-p", "7002"]));
        assert_eq!(of(["--name", "alpha"]), of(["--name", "beta"]));
    }
}
