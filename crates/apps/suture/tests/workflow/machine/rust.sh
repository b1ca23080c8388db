# A local registry in the place of crates.io, and a daemon in Rust.
# shellcheck shell=bash
export CARGO_HOME=$WORK/cargo
mkdir "$CARGO_HOME"
cat > "$CARGO_HOME/config.toml" << END
source.crates-io.replace-with = "local"
source.local.local-registry = "$WORK/registry"
END

cargo_manifest() { printf '%s\n' '[package]' "name = \"$1\"" "version = \"$2\"" 'edition = "2021"' "${@:3}"; }

# Usage: crate NAME VERSION [BUILD_SCRIPT_FILE] < SOURCE   Publishes a library. Its name has at least four characters.
crate() {
  local tree=$WORK/crates/$1-$2 packed=$WORK/registry/$1-$2.crate index=$WORK/registry/index/${1:0:2}/${1:2:2}
  mkdir -p "$tree/src" "$index"
  cat > "$tree/src/lib.rs"
  cargo_manifest "$1" "$2" > "$tree/Cargo.toml"
  [ $# -lt 3 ] || cp "$3" "$tree/build.rs"
  tar --create --gzip --file "$packed" --directory "$WORK/crates" "$1-$2"
  jq --null-input --compact-output --arg name "$1" --arg vers "$2" --arg cksum "$(sha256sum < "$packed" | cut -c -64)" \
    '{$name, $vers, $cksum, deps: [], features: {}}' >> "$index/$1"
}

# Usage: rust_library VERSION ANSWER [BUILD_SCRIPT_FILE]   Publishes the crate `answer`.
rust_library() {
  crate answer "$1" "${@:3}" << END
#[inline(never)]
pub fn text() -> &'static str {
    std::hint::black_box(Some("$2")).unwrap()
}
END
}

# Installs `rustserver`, which serves the answer of the newest library so far, and registers its source tree.
rust_daemon() {
  local tree=$WORK/rustserver
  mkdir -p "$tree"/{.cargo,src}
  cargo_manifest rustserver 1.0.0 '[dependencies]' 'answer = "1"' '[profile.release]' 'debug = true' > "$tree/Cargo.toml"
  echo 'build.rustflags = ["-Clink-arg=-Wl,--emit-relocs"]' > "$tree/.cargo/config.toml"
  cat > "$tree/src/main.rs" << 'END'
use std::io::Write;
use std::net::{TcpListener, TcpStream};

#[inline(never)]
fn serve(mut client: TcpStream) {
    let _ = writeln!(client, "{}", answer::text());
}

fn main() {
    TcpListener::bind("127.0.0.1:7001").unwrap().incoming().flatten().for_each(serve);
}
END
  (cd "$tree" && cargo build --quiet --release)
  install "$tree/target/release/rustserver" "$WORK/bin"
  ln -sfn "$tree" /var/lib/suture/sources/rustserver.source
}
