#!/usr/bin/env bash
# A crate's build script runs in the sandbox, the fix shows that script, and `reproduce` checks what the fix shows.
stored=$(realpath "$(dirname "$0")/../../../../../../fixtures/released/team/crate.bundle")
. "$(dirname "$0")/../machine.sh"

rust_library 1.0.0 vulnerable
rust_daemon
echo 'registry.token = "secret"' | tee "$CARGO_HOME/credentials.toml" "$HOME/key" >> "$CARGO_HOME/config.toml"
cat > build.rs << END
fn main() {
    for file in ["$CARGO_HOME/credentials.toml", "$CARGO_HOME/config.toml", "$HOME/key", "/proc/self/environ"] {
        assert!(!std::fs::read_to_string(file).unwrap_or_default().contains("secret"), "{file}");
    }
    std::fs::write("left-behind", "").unwrap();
}
END
rust_library 1.0.1 fixed build.rs
export CARGO_REGISTRY_TOKEN=secret
# Another user's settings above the tree count neither for the download nor for the build.
chmod 1777 "$WORK"
install -d -o 1500 .cargo
echo junk | tee .cargo/config.toml > rust-toolchain.toml
chown 1500 .cargo/config.toml rust-toolchain.toml

build=(suture build --json --source rustserver --running bin/rustserver --run 'cargo build --release --locked'
  --artifact target/release/rustserver --module answer@1.0.1 -o fix.delta)
exits 0 "${build[@]}"
echo "$OUT" > built.json
[ -z "$(find "$CARGO_HOME" -name left-behind)" ]
exits 0 cat fix.delta.patch
prints '+++ b/answer-1.0.1/build.rs'
prints '- std::hint::black_box(Some("vulnerable"))'
# `reproduce` compares the bytes of this section, so an earlier release's must come out the same.
review() { sed -n '/^# The new Cargo.lock/,$p' | awk '/^--- / { is_added = $2 == "/dev/null" } !is_added'; }
diff <(tar --extract --to-stdout --file "$stored" documents/change.patch | review) <(review < fix.delta.patch)

reproduces() {
  suture bundle create fix.delta --dossier dossier.toml --document fix.delta.patch -o fix.bundle
  exits "$1" suture reproduce fix.bundle --source rustserver
}
suture dossier new fix.delta --provenance built.json
sed -Ei 's/^(mixed_versions|forensics) = .*/\1 = "yes"/; s/^consensus_class = .*/consensus_class = "local"/
  s|^builder = .*|builder = "https://ci.example.org"|; s/ = "\?\?.*/ = "answered"/; s/ = \["\?\?.*/ = ["answered"]/' dossier.toml
reproduces 0

sed -i /left-behind/d fix.delta.patch
sed -i "s/^patch_sha256 = .*/patch_sha256 = \"$(sha256sum < fix.delta.patch | cut -c -64)\"/" dossier.toml
reproduces 2
prints 'shows another source change'

exits 1 env PATH="$WORK/bin" "${build[@]}"
json '.error | .code == "no-sandbox" and (.help | contains("bubblewrap"))'
