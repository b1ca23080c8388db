# Debian packages, and a local archive with the suites `release` and `security`.
# At first, the archive offers exactly the installed versions, so the machine is up to date.
# shellcheck shell=bash
CODENAME=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
ARCHIVE=$WORK/archive
MAINTAINER='Maintainer <maintainer@example.org>'

# Usage: changelog NAME VERSION CHANGE   Adds an entry to the package's changelog, and prints all entries.
changelog() {
  local file=$WORK/$1.changelog older=''
  [ ! -e "$file" ] || older=$(< "$file")
  printf '%s (%s) %s; urgency=high\n\n  * %s\n\n -- %s  %s\n\n%s\n' \
    "$1" "$2" "$CODENAME" "$3" "$MAINTAINER" "$(date -R)" "$older" | tee "$file"
}

# Usage: [FIELD='Depends: a'] [CPU=arm64] deb NAME VERSION CHANGE FILE:INSTALLED_PATH...   Makes NAME_VERSION_amd64.deb.
deb() {
  local tree pair
  tree=$(mktemp -d)
  chmod 755 "$tree"
  mkdir -p "$tree/DEBIAN" "$tree/usr/share/doc/$1"
  for pair in "${@:4}"; do install -D "${pair%%:*}" "$tree${pair#*:}"; done
  changelog "$1" "$2" "$3" | gzip > "$tree/usr/share/doc/$1/changelog.Debian.gz"
  printf '%s\n' "Package: $1" "Version: $2" "Architecture: ${CPU:-amd64}" "Maintainer: $MAINTAINER" 'Description: test package' \
    ${FIELD:+"$FIELD"} > "$tree/DEBIAN/control"
  (cd "$tree" && find . -type f ! -path './DEBIAN/*' -printf '%P\0' | xargs -0 md5sum > DEBIAN/md5sums)
  dpkg-deb -Znone --build "$tree" "$WORK" > /dev/null
}

# Usage: publish release|security [FILE...]   Adds binary packages, or the files of source packages, to a suite.
publish() {
  local suffix='' label=Debian suite index
  [ "$1" = release ] || suffix=-$1 label=Debian-${1^}
  suite=$ARCHIVE/dists/$CODENAME$suffix
  mkdir -p "$suite"/main/{binary-amd64,source} "$ARCHIVE/pool/$1"
  touch "$suite"/main/{binary-amd64/Packages,source/Sources}
  if [ $# -gt 1 ]; then
    cp "${@:2}" "$ARCHIVE/pool/$1"
    env -C "$ARCHIVE" dpkg-scanpackages --multiversion "pool/$1" > "$suite/main/binary-amd64/Packages"
    env -C "$ARCHIVE" dpkg-scansources "pool/$1" > "$suite/main/source/Sources"
  fi
  [ "$1" != release ] || cat "$WORK/.preinstalled" >> "$suite/main/binary-amd64/Packages"
  {
    printf '%s\n' 'Origin: Debian' "Label: $label" "Suite: stable$suffix" "Codename: $CODENAME$suffix" "Date: $(date -Ru)" \
      'Architectures: amd64' 'Components: main' 'SHA256:'
    for index in main/{binary-amd64/Packages,source/Sources}; do
      echo " $(sha256sum < "$suite/$index" | cut -c -64) $(wc -c < "$suite/$index") $index"
    done
  } > "$suite/Release"
  echo "deb [trusted=yes arch=amd64] file:$ARCHIVE $CODENAME$suffix main" > "/etc/apt/sources.list.d/$1.list"
  # apt would miss a second change within one second.
  rm -rf /var/lib/apt/lists
}

# Prints dpkg's records of the installed packages, without their relations. Options of dpkg-query select some.
package_records() {
  local format='Package: ${Package}\nStatus: ${Status}\nVersion: ${Version}\nArchitecture: ${Architecture}\n'
  format+='Multi-Arch: ${Multi-Arch}\nSource: ${Source}\nMaintainer: ${Maintainer}\nDescription: preinstalled\n\n'
  dpkg-query --show --showformat "$format" "$@" | grep -v ': $' | awk -v RS= -v ORS='\n\n' '/ ok installed\n/'
}

mkdir /etc/apt/{apt.conf.d,preferences.d,sources.list.d}
# Each scan reads the file lists of all packages, so dpkg forgets those that no scenario runs.
package_records 'lib*' 'openjdk-*' 'zlib*' bash coreutils dash util-linux |
  awk -v RS= -v ORS='\n\n' '$2 !~ /-(dev|doc|java|perl)$/' > "$WORK/.status"
mv "$WORK/.status" /var/lib/dpkg/status
sed 's/^Status: .*/Filename: unavailable\nSize: 1/' /var/lib/dpkg/status > "$WORK/.preinstalled"
# Without this file, dpkg would run the triggers of the real machine's packages.
touch /var/lib/dpkg/triggers/Unincorp
publish release
publish security
