# shellcheck shell=sh
# Writes the workspace of rebuilds.rs into the working directory.
#
# The servers `shop`, `kv` and `solo` print the edition of `common`. The dev-dependency `probe` enables a
# feature of `common`, so a build without dev-dependencies prints something else, except for
# `solo`, which enables the feature itself. The packages in `foreign` are not members.
find . -mindepth 1 -maxdepth 1 ! -name target -exec rm -rf {} +
cp "$SOURCE/../Cargo.lock" .
mkdir -p .cargo shop/.cargo shop/examples solo/examples tools
cat > Cargo.toml <<END
workspace = { members = ["common", "e2e", "kv", "probe", "shop", "solo"], exclude = ["foreign"], resolver = "3" }
profile.dev = { debug = false, incremental = false }
END
cat > .cargo/config.toml <<END
build.rustc-wrapper = "tools/count"
env.OF_CONFIG = "root"
alias.it = ["test", "--config", "target.'cfg(unix)'.runner='nice -n5'", "--config=env.OF_FLAG = 'a b'"]
END
echo 'env.OF_CONFIG = "shop"' > shop/.cargo/config.toml
echo 'env.OF_FLAG = "file"' > flag.toml

cat > tools/count <<END
#!/bin/sh
case "\$*" in
*--print*) ;;
*--test*) echo "\$CARGO_PKG_NAME test \$3 \$5" >> "$PWD/compiled" ;;
*--crate-name*) echo "\$CARGO_PKG_NAME \$3 \$5" >> "$PWD/compiled" ;;
esac
exec "\$@"
END
printf '#!/bin/sh\nOF_RUNNER=1 "$@"\nexit $?\n' > tools/runner
# The test becomes an orphan before it starts, so that cargo is not among its ancestors.
cat > tools/detach <<'END'
#!/bin/sh
rm -f go status
mkfifo go status
( (read _ < go; "$@"; echo $? > status) & )
echo > go
exit "$(cat status)"
END
chmod +x tools/*
cp "$REAL_CARGO" tools/.cargo-wrapped
ln tools/.cargo-wrapped tools/cargo-1
ln -s "$(command -v cargo-nextest)" tools/.cargo-nextest-wrapped

package() {
    mkdir -p "$1/src" "$1/tests"
    { echo "package = { name = '${1##*/}', edition = '2024' }"; cat; } > "$1/Cargo.toml"
}

package common <<END
features = { testing = [], mock = [] }
END
cat > common/src/lib.rs <<'END'
#[allow(unexpected_cfgs)]
pub const EDITION: &str = if cfg!(any(mock, feature = "mock")) {
    "mock"
} else if cfg!(feature = "testing") {
    include_str!("../../edition")
} else {
    "without dev-dependencies"
};
END
cat > common/build.rs <<'END'
fn main() {
    let watched = "GIT_SHA OF_CONFIG OF_FLAG OF_TEST OF_RUNNER OF_USER OUT_DIR CARGO_PKG_NAME \
                   CARGO_MANIFEST_DIR LD_LIBRARY_PATH NEXTEST_RUN_ID NEVER_FRESH";
    for name in watched.split(' ') {
        println!("cargo:rerun-if-env-changed={name}");
    }
    if std::env::var_os("NEVER_FRESH").is_some() {
        println!("cargo:rerun-if-changed=missing");
    }
}
END

package probe <<END
dependencies.common = { path = "../common", features = ["testing"] }
dependencies.peer = { path = "$SOURCE/../../..", default-features = false, features = ["test"] }
END
cat > probe/src/lib.rs <<'END'
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

pub fn check() {
    unsafe {
        std::env::set_var("OF_TEST", "1");
        std::env::remove_var("OF_USER");
    }
    if let Ok(script) = std::env::var("MEANWHILE") {
        assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
    }
    let args = std::env::var("ARGS").unwrap_or_default();
    let args = Vec::from_iter(args.split_whitespace());
    let server = peer::cargo_bin((std::env::var("SERVER").unwrap(), args)).unwrap();
    assert_eq!(Command::new(&server).output().unwrap().stdout, common::EDITION.as_bytes());
    if std::env::var_os("PEER_BUILD_PORTABLE").is_some() {
        assert_eq!(server.metadata().unwrap().nlink(), 1);
    }
}

pub fn share() {
    peer::block_on(shared()).unwrap();
}

#[peer::shared]
async fn shared() -> peer::Result<()> {
    let mut calls = std::fs::File::options().append(true).open("../calls")?;
    Ok(writeln!(calls, "call")?)
}
END

package shop <<END
features = { admin = [], mock = ["common/mock"] }
bin = [{ name = "admin", path = "src/admin.rs", required-features = ["admin"] }]
dependencies.common.path = "../common"
dev-dependencies.probe.path = "../probe"
END
cat > shop/build.rs <<'END'
fn main() {
    println!("cargo:rerun-if-env-changed=GIT_SHA");
    println!("cargo:rustc-env=GIT_SHA=abc");
}
END
echo 'fn main() {}' > shop/examples/demo.rs
# shellcheck disable=SC2016 # The backticks are Markdown.
printf '//! ```\n//! probe::check();\n//! ```\n' > shop/src/lib.rs

package solo <<END
dependencies.common = { path = "../common", features = ["testing"] }
dev-dependencies.probe.path = "../probe"
END
echo 'fn main() {}' > solo/examples/alone.rs

for name in clock store; do
    echo 'features.mock = []' | package foreign/$name
    echo 'pub const IS_MOCK: bool = cfg!(feature = "mock");' > foreign/$name/src/lib.rs
done
package kv <<END
dependencies.common.path = "../common"
dependencies.clock.path = "../foreign/clock"
dependencies.store.path = "../foreign/store"
END
cat > kv/src/main.rs <<'END'
fn main() {
    assert!(!store::IS_MOCK);
    assert!(clock::IS_MOCK || std::env::var_os("ANY_CLOCK").is_some());
    assert_eq!(env!("OF_USER"), std::env::var("EXPECTED").as_deref().unwrap_or("1"));
    print!("{}", common::EDITION)
}
END
package e2e <<END
dev-dependencies.clock = { path = "../foreign/clock", features = ["mock"] }
dev-dependencies.probe.path = "../probe"
END

for file in shop/src/main.rs shop/src/admin.rs solo/src/main.rs; do
    echo 'fn main() { print!("{}", common::EDITION) }' > $file
done
for file in shop/src/lib.rs solo/src/lib.rs shop/tests/own.rs e2e/tests/other.rs; do
    echo '#[test] fn check() { probe::check() }' >> $file
done
for file in e2e/tests/one.rs e2e/tests/two.rs; do
    echo '#[test] fn share() { probe::share() }' > $file
done
touch edition
cargo build -p probe
