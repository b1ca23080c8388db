# Debian's packages for building and emulating aarch64. They are unpacked below target/aarch64, and nothing is installed.
# shellcheck shell=bash
aarch64=$(realpath -m "${CARGO_TARGET_DIR:-target}/aarch64")

# Usage: own_apt ARCHITECTURE get|cache ARGUMENT...   Has lists of its own. For arm64, no package counts as installed.
own_apt() {
  local state=$aarch64/apt-$1
  local options=(-qq -c "$state/apt.conf")
  mkdir -p "$state"/{lists,archives}/partial
  : > "$state/status"
  cat > "$state/apt.conf" << END
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Architectures;
APT { Architecture "$1"; Architectures { "$1"; }; Sandbox::User "root"; Install-Recommends "false"; };
Debug::NoLocking "true";
Dir::State::lists "$state/lists";
Dir::Cache "$state";
END
  [ "$1" = amd64 ] || echo "Dir::State::status \"$state/status\";" >> "$state/apt.conf"
  [ -n "$(find "$state" -maxdepth 1 -name updated -mtime -1)" ] || { apt-get "${options[@]}" update >&2 && touch "$state/updated"; }
  env -C "$state/archives" "apt-$2" "${options[@]}" "${@:3}"
}

# Usage: unpack ARCHITECTURE DIRECTORY install|download PACKAGE...   `install` also takes what the packages need.
unpack() {
  local marker=$aarch64/unpacked/$2-$4 file how=(download)
  [ ! -e "$marker" ] || return 0
  [ "$3" = download ] || how=(install --yes --reinstall --download-only)
  own_apt "$1" get "${how[@]}" "${@:4}" >&2
  mkdir -p "$aarch64"/{unpacked,"$2"}
  for file in "$aarch64/apt-$1"/archives/*.deb; do
    dpkg-deb --extract "$file" "$aarch64/$2"
    rm "$file"
  done
  touch "$marker"
}

# Usage: wrap NAME PROGRAM [ARGUMENT...]   Lets an unpacked program of this machine's architecture find its libraries.
wrap() {
  local host=$aarch64/host
  mkdir -p "$aarch64/bin"
  install /dev/stdin "$aarch64/bin/$1" << END
#!/bin/bash
PATH=${host@Q}/usr/bin:\$PATH LD_LIBRARY_PATH=${host@Q}/usr/lib/x86_64-linux-gnu:${host@Q}/lib/x86_64-linux-gnu:${host@Q}/usr/lib \\
  exec $(printf '%q ' "$host/usr/bin/$2" "${@:3}") "\$@"
END
}
