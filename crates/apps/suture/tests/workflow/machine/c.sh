# A daemon in C, and its Debian source package.
# shellcheck shell=bash

# Usage: c_source ANSWER   Prints a daemon that answers on port 7001, or on the port in its argument.
c_source() {
  cat << END
#include <arpa/inet.h>
#include <stdlib.h>
#include <unistd.h>

__attribute__((noinline)) void serve(int client) {
  send(client, "$1\n", sizeof "$1", MSG_NOSIGNAL);
  close(client);
}

int main(int argc, char **argv) {
  struct sockaddr_in address = {AF_INET, htons(argc > 1 ? atoi(argv[1]) : 7001), {htonl(INADDR_LOOPBACK)}};
  int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(listener, (void *)&address, sizeof address) || listen(listener, 16)) return 1;
  for (;;) serve(accept(listener, 0, 0));
}
END
}

# Usage: c_daemon FILE ANSWER
c_daemon() { c_source "$2" | cc -O2 -o "$1" -x c -; }

# Usage: [FIELD='Build-Depends: a'] [RULES=COMMAND] [LINK=OPTION] [UPSTREAM=DIRECTORY] [PATCHES=DIRECTORY] [REPOSITORY=URL] c_package VERSION ANSWER CHANGE   Builds the source and binary package `cserver` into the directory VERSION.
# The upstream source is the files in UPSTREAM, or else answers `vulnerable`. Any other answer is a patch, which is named after the CVE in the change.
# Like a build root, it uses only Debian's tools.
c_package() {
  local release=${1%%-*} patch
  local tree=$WORK/$1/cserver-$release
  mkdir -p "$tree"/debian/{patches,source}
  if [ -n "${UPSTREAM:-}" ]; then cp -r "$UPSTREAM"/* "$tree"; else c_source vulnerable > "$tree/server.c"; fi
  (cd "$tree/.." && tar --create --gzip --mtime @1 --exclude debian --file "cserver_$release.orig.tar.gz" "cserver-$release"/*)
  if [ "$2" != vulnerable ]; then
    patch=$(grep -o 'CVE-[0-9-]*' <<< "$3").patch
    c_source "$2" | diff -u --label a/server.c --label b/server.c "$tree/server.c" - > "$tree/debian/patches/$patch" || [ $? = 1 ]
    echo "$patch" > "$tree/debian/patches/series"
  fi
  [ -z "${PATCHES:-}" ] || cp "$PATCHES"/* "$tree/debian/patches"
  [ -z "${REPOSITORY:-}" ] || install -D -m 644 /dev/stdin "$tree/debian/upstream/metadata" <<< "Repository: $REPOSITORY"
  echo '3.0 (quilt)' > "$tree/debian/source/format"
  changelog cserver "$1" "$3" > "$tree/debian/changelog"
  printf '%s\n' 'Source: cserver' 'Section: net' 'Priority: optional' "Maintainer: $MAINTAINER" 'Rules-Requires-Root: no' \
    ${FIELD:+"$FIELD"} '' 'Package: cserver' 'Architecture: any' 'Description: test daemon' > "$tree/debian/control"
  install /dev/stdin "$tree/debian/rules" << 'END'
#!/usr/bin/make -f
build build-arch:
clean:
	rm -rf debian/tmp debian/files
binary binary-arch:
	mkdir -p debian/tmp/DEBIAN debian/tmp/usr/bin debian/tmp/usr/share/doc/cserver
	gcc -g -O2 -o debian/tmp/usr/bin/cserver *.c
	strip debian/tmp/usr/bin/cserver
	gzip < debian/changelog > debian/tmp/usr/share/doc/cserver/changelog.Debian.gz
	cd debian/tmp && md5sum usr/bin/cserver > DEBIAN/md5sums
	dpkg-gencontrol
	dpkg-deb --root-owner-group --build debian/tmp ..
END
  sed -i "s/gcc -g -O2/& ${LINK:-}/" "$tree/debian/rules"
  [ -z "${RULES:-}" ] || printf '\t%s\n' "$RULES" >> "$tree/debian/rules"
  (cd "$tree" && PATH=/usr/bin:/bin && dpkg-source --build . && debian/rules binary) >> /var/log/c-package.log 2>&1
  rm -r "$tree"
}

# Puts a base system for build roots into Suture's cache. A real one would need a network and a minute, so this one
# has the files of the real machine's packages.
cache_base_system() {
  local base=$WORK/base package library
  local packages=(base-files bash binutils binutils-x86-64-linux-gnu coreutils 'cpp-[0-9]*' dash diffutils dpkg dpkg-dev findutils gcc
    'gcc-[0-9]*' grep gzip libc-bin libc6 libc6-dev libdpkg-perl 'libgcc-*' 'libperl5*' linux-libc-dev make mount patch perl-base 'perl-modules-*'
    fakeroot libfakeroot sed tar util-linux xz-utils)
  mkdir -p /var/cache/suture/roots "$base"/{dev,etc,proc,var/lib/dpkg/{info,updates},var/log}
  mkdir -m 1777 "$base"/{tmp,var/tmp}
  cp -a /bin /lib /lib64 /sbin "$base"
  cp -a /etc/{dpkg,group,passwd} "$base/etc"
  mkdir -p "$base/usr/bin"
  ln -s fakeroot-sysv "$base/usr/bin/fakeroot"
  for package in build-essential dpkg fakeroot; do
    printf '%s\n' "Package: $package" 'Status: install ok installed' 'Version: 2' 'Architecture: amd64' \
      "Maintainer: $MAINTAINER" 'Description: preinstalled' ''
  done > "$base/var/lib/dpkg/status"

  for package in "${packages[@]}"; do
    find /var/lib/dpkg/info \( -name "$package.list" -o -name "$package:amd64.list" \) -exec cat {} +
  done | sed -E 's,^/(bin|lib|lib64|sbin)/,/usr&,' | grep ^/usr/ |
    grep -vE '/(doc|gconv|info|share/locale|man|auto/Encode/[A-Z]{2}|Collate)/|/lto1$|lto-dump|san\.a$' > "$base.files"
  { grep -E '/bin/|/cc1$' "$base.files" | xargs ldd 2> /dev/null || true; } | awk '$2 == "=>" { print $3 }' | sort -u |
    while read -r library; do echo "/usr${library#/usr}" && realpath "$library"; done > "$base.libraries"
  sort -u "$base".{files,libraries} | cut -c 2- | tar --create --file "/var/cache/suture/roots/base-$CODENAME.tar" \
    --directory "$base" . --directory / --ignore-failed-read --no-recursion --files-from -
}
