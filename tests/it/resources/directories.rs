//! `priv_dir`: where it is, who can use it, and when it is removed.

use std::collections::HashSet;
use std::thread;

use super::*;

/// Creates a file in the directory of the test, and prints the path of the directory.
fn use_directory() {
    let directory = peer::priv_dir().unwrap();
    std::fs::create_dir(directory.join("logs")).unwrap();
    std::fs::write(directory.join("logs/db-1"), "a line\n").unwrap();
    println!("directory={}", directory.display());
    println!("pid={}", std::process::id());
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_passes() {
    use_directory();
}

#[peer_test]
#[ignore = "run by other tests"]
#[should_panic(expected = "on purpose")]
async fn driven_passes_by_a_panic() {
    use_directory();
    panic!("on purpose");
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_panics() {
    use_directory();
    panic!("on purpose");
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_returns_an_error() -> peer::Result {
    use_directory();
    Err(std::io::Error::other("on purpose"))?;
    Ok(())
}

#[peer_test(timetrap = "1s")]
#[ignore = "run by other tests"]
async fn driven_takes_too_long() {
    use_directory();
    std::future::pending::<()>().await;
}

#[peer_test]
#[ignore = "run by other tests"]
async fn driven_loses_a_peer() -> peer::Result {
    use_directory();
    let peer = ct_peer!({ peer_down: PeerDown::Crash }).await?;
    peer.cast(halt, ());
    std::future::pending().await
}

#[remote]
fn halt() {
    peer::node::halt(3);
}

/// This test has no directory, since neither the test nor its node asks for one.
#[peer_test(nodes = 1)]
#[ignore = "run by other tests"]
async fn driven_fails_without(_nodes: Nodes) {
    panic!("on purpose");
}

/// Only the node asks for a directory.
#[peer_test(nodes = 1)]
#[ignore = "run by other tests"]
async fn driven_passes_with_a_node(nodes: Nodes) -> peer::Result {
    println!("directory={}", nodes[0].call(priv_dir, ()).await?.display());
    Ok(())
}

#[peer_test(nodes = 1)]
#[ignore = "run by other tests"]
async fn driven_fails_with_a_node(nodes: Nodes) -> peer::Result {
    println!("directory={}", nodes[0].call(priv_dir, ()).await?.display());
    panic!("on purpose");
}

#[test]
fn it_is_removed_after_a_test_that_passes() {
    for test in ["driven_passes", "driven_passes_by_a_panic"] {
        let ran = run(&mut plainly(driven!(format!("{test}")))).passed();
        let directory = PathBuf::from(reported_once(&ran, "directory"));
        assert!(!directory.exists(), "{}", directory.display());
        assert!(!ran.text().contains("directory: "), "{}", ran.text());
        // It was in the target directory, and was named after its test.
        assert_named(&directory, test, &reported_once(&ran, "pid"));
        let tmp = Path::new(env!("CARGO_TARGET_TMPDIR"));
        assert!(
            directory.parent() == Some(tmp) || tmp.as_os_str().len() > LONG_PATH,
            "{}",
            directory.display()
        );
    }
}

#[test]
fn it_is_kept_after_a_failed_test_and_reported() {
    let runs = [
        "panics",
        "returns_an_error",
        "takes_too_long",
        "loses_a_peer",
    ]
    .map(|how| thread::spawn(move || run(&mut plainly(driven!(format!("driven_{how}")))).failed()));
    for ran in runs {
        let ran = ran.join().unwrap();
        let directory = reported_once(&ran, "directory");
        ran.says(&[&format!("directory: {directory}\n")]);
        assert_eq!(
            std::fs::read_to_string(format!("{directory}/logs/db-1")).unwrap(),
            "a line\n"
        );
        std::fs::remove_dir_all(directory).unwrap();
    }
    let ran = run(&mut plainly(driven!("driven_fails_without"))).failed();
    assert!(!ran.text().contains("directory: "), "{}", ran.text());
}

#[test]
fn it_is_kept_on_request() {
    let keeping = |value: &str| run(plainly(driven!("driven_passes")).env(KEEP, value)).passed();
    let ran = keeping("1");
    let directory = reported_once(&ran, "directory");
    says(
        &ran.stderr,
        &[&format!(
            "[peer] `resources::directories::driven_passes`: kept directory: {directory}\n"
        )],
    );
    assert_eq!(
        std::fs::read_to_string(format!("{directory}/logs/db-1")).unwrap(),
        "a line\n"
    );
    std::fs::remove_dir_all(directory).unwrap();
    for value in ["0", "", "False", "off"] {
        assert!(!Path::new(&reported_once(&keeping(value), "directory")).exists());
    }
}

#[test]
fn files_of_a_node_are_removed_or_kept_with_the_test() {
    let ran = run(&mut plainly(driven!("driven_passes_with_a_node"))).passed();
    let directory = PathBuf::from(reported_once(&ran, "directory"));
    assert!(
        !directory.parent().unwrap().exists(),
        "{}",
        directory.display()
    );
    let ran = run(&mut plainly(driven!("driven_fails_with_a_node"))).failed();
    let directory = PathBuf::from(reported_once(&ran, "directory"));
    assert!(directory.exists());
    let whole = directory.parent().unwrap();
    ran.says(&[&format!("directory: {}\n", whole.display())]);
    std::fs::remove_dir_all(whole).unwrap();
}

/// Replaces the directory with a file, which must not be removed.
#[peer_test]
#[ignore = "run by `a_directory_that_cannot_be_removed_is_reported_and_fails_no_test`"]
async fn driven_replaces_it() -> peer::Result {
    use_directory();
    let directory = peer::priv_dir()?;
    std::fs::remove_dir_all(&directory)?;
    std::fs::write(&directory, "not a directory")?;
    Ok(())
}

#[test]
fn a_directory_that_cannot_be_removed_is_reported_and_fails_no_test() {
    let ran = run(&mut plainly(driven!("driven_replaces_it"))).passed();
    let directory = reported_once(&ran, "directory");
    says(
        &ran.stderr,
        &[&format!(
            "cannot remove the directory `{directory}`: Not a directory"
        )],
    );
    std::fs::remove_file(directory).unwrap();
}

#[peer_test(flavor = "multi_thread", worker_threads = 2)]
async fn it_is_private_and_the_same_on_all_threads() -> peer::Result {
    let scope = peer::scope().unwrap();
    let tasks: Vec<_> = (0..8)
        .map(|_| tokio::spawn(async { peer::priv_dir().unwrap() }))
        .collect();
    let threads: Vec<_> = (0..4)
        .map(|_| {
            let scope = scope.clone();
            thread::spawn(move || {
                let _entered = scope.enter();
                peer::priv_dir().unwrap()
            })
        })
        .collect();
    let mut all: HashSet<PathBuf> = threads
        .into_iter()
        .map(|thread| thread.join().unwrap())
        .collect();
    for task in tasks {
        all.insert(task.await?);
    }
    let directory = peer::priv_dir()?;
    assert_eq!(all, HashSet::from([directory.clone()]));
    assert_eq!(mode(&directory), 0o700);
    Ok(())
}

#[test]
fn tests_and_runs_at_once_have_one_each() {
    let runs: Vec<_> = (0..3)
        .map(|_| {
            thread::spawn(|| {
                let mut command = command(std::env::current_exe().unwrap());
                command.args([
                    "--ignored",
                    "resources::directories::driven_passes",
                    "--nocapture",
                    "--test-threads=3",
                ]);
                run(command.env_remove(KEEP)).passed()
            })
        })
        .collect();
    let all: Vec<String> = runs
        .into_iter()
        .flat_map(|ran| reported(&ran.join().unwrap(), "directory"))
        .collect();
    assert_eq!(all.len(), 9, "{all:?}");
    assert_eq!(all.iter().collect::<HashSet<_>>().len(), 9, "{all:?}");
}

/// A test name may contain letters of any script. The node, its console and its directory keep
/// them.
#[peer_test]
async fn größe_測試() -> peer::Result {
    let node = ct_peer!({ own_dir: true, connection: Connection::Tcp(0) }).await?;
    assert!(
        node.name()
            .starts_with("it-resources-directories-größe_測試-"),
        "{}",
        node.name()
    );
    let directory = peer::priv_dir()?;
    assert_named(&directory, "größe_測試", &std::process::id().to_string());
    for _ in 0..2 {
        assert_eq!(node.call(own_name, ()).await?, node.node());
        assert!(directory.join(node.name()).is_dir());
        node.restart().await?;
    }
    // Such a name can be taken, like any other.
    let same = StartOptions::new().name(node.name());
    assert!(peer::start(same).await.unwrap_err().is_name_in_use());
    node.stop().await?;
    Ok(())
}

#[remote]
fn own_name() -> String {
    peer::node::name()
}

/// The portable back end allows for macOS, whose socket paths are four bytes shorter.
const LONG_PATH: usize = match option_env!("PEER_BUILD_PORTABLE") {
    Some(_) => 60,
    None => 64,
};

/// The name of the test may be cut only if the path is long.
fn assert_named(directory: &Path, test: &str, pid: &str) {
    let (path, _) = directory
        .to_str()
        .unwrap()
        .rsplit_once(&format!("-{pid}-"))
        .unwrap();
    let whole = format!(
        "{}/it-resources-directories-{test}",
        directory.parent().unwrap().display()
    );
    assert!(
        whole == path || whole.starts_with(path) && path.len() >= LONG_PATH,
        "{path}"
    );
}

const SOCKET: &str = "twenty-bytes-of.sock";

#[remote]
fn listen() {
    std::mem::forget(
        std::os::unix::net::UnixListener::bind(peer::priv_dir().unwrap().join(SOCKET)).unwrap(),
    );
}

#[peer_test(nodes = 2)]
async fn a_unix_socket_fits_into_the_directories_of_a_test_with_a_long_name(
    nodes: Nodes,
) -> peer::Result {
    std::os::unix::net::UnixListener::bind(peer::priv_dir()?.join(SOCKET))?;
    for node in &nodes {
        node.call(listen, ()).await?;
        std::os::unix::net::UnixStream::connect(node.priv_dir()?.join(SOCKET))?;
        assert!(peer::priv_dir()?.join(node.name()).join(SOCKET).exists());
    }
    Ok(())
}
