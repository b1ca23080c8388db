# Other distributions, RPM packages, and a local repository for dnf.
# shellcheck shell=bash
REPOSITORY=$WORK/rpms

# Usage: [ROOT=DIRECTORY] os_release ID VERSION_ID [CODENAME]
os_release() {
  mkdir -p "${ROOT:-}/etc"
  rm -f "${ROOT:-}/etc/os-release"
  printf '%s\n' "ID=$1" "VERSION_ID=\"$2\"" ${3:+"VERSION_CODENAME=$3"} > "${ROOT:-}/etc/os-release"
}

# Usage: rpm_machine ID VERSION_ID   Replaces apt and dpkg by rpm and dnf.
rpm_machine() {
  os_release "$@"
  rm -r /usr/bin/{apt,dpkg}* /var/lib/dpkg/status
  mkdir -p /etc/{rpm,yum.repos.d} /var/{cache,lib}/dnf /var/lib/rpm "$REPOSITORY"
  for directory in /etc/yum.repos.d /var/{cache,lib}/dnf /var/lib/rpm; do mount -t tmpfs -o mode=755 tmpfs "$directory"; done
  # Debian's rpm keeps its database in the home directory.
  echo '%_dbpath /var/lib/rpm' > /etc/rpm/macros.suture
  printf '%s\n' '[baseos]' name=baseos "baseurl=file://$REPOSITORY" gpgcheck=0 > /etc/yum.repos.d/baseos.repo
}

# Usage: static_daemon FILE ANSWER
static_daemon() { c_source "$2" | cc -O2 -static -s -o "$1" -x c -; }

# Usage: [VENDOR=NAME] [TAGS='Requires: a'] [CHANGE=TEXT] rpm_package NAME VERSION-RELEASE FILE:INSTALLED_PATH
# Makes NAME-VERSION-RELEASE.x86_64.rpm with the epoch 1, and NAME-data, which it requires exactly.
rpm_package() {
  cat > "$WORK/package.spec" << END
Name: $1
Epoch: 1
Version: ${2%-*}
Release: ${2#*-}
Summary: test package
License: MIT
Vendor: ${VENDOR:-AlmaLinux}
AutoReqProv: no
Requires: $1-data = 1:$2
${TAGS:-}
%description
%package data
Summary: test package
%description data
%install
install -D $WORK/${3%%:*} %{buildroot}${3#*:}
%files
${3#*:}
%files data
%changelog
* Mon Jan 05 2026 $MAINTAINER
- ${CHANGE:-A release.}
END
  rpmbuild -bb -D "_topdir $WORK/tmp/rpmbuild" -D "_rpmdir $WORK" -D '_rpmfilename %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' \
    -D '__os_install_post %{nil}' -D '_build_id_links none' -D '_binary_payload w1.gzdio' -D '_buildhost test' \
    "$WORK/package.spec" >> /var/log/rpmbuild.log 2>&1
}

# Usage: erratum ID NAME VERSION-RELEASE [CVE]   Prints a security update for `rpm_publish`.
erratum() {
  echo "<update type='security'><id>$1</id><title>$2</title><severity>Important</severity><issued date='2026-01-05 00:00:00'/>
    <references>${4:+<reference type='cve' id='$4' href='https://example.org'/>}</references><pkglist><collection>
    <package name='$2' epoch='1' version='${3%-*}' release='${3#*-}' arch='x86_64'><filename>$2.rpm</filename></package>
    </collection></pkglist></update>"
}

# Usage: [ERRATA=XML] rpm_publish FILE...   Adds packages to the repository, and replaces its errata.
rpm_publish() {
  cp "$@" "$REPOSITORY"
  rm -rf "$REPOSITORY/repodata"
  createrepo_c --quiet --no-database "$REPOSITORY"
  [ -n "${ERRATA:-}" ] || return 0
  echo "<updates>$ERRATA</updates>" > "$WORK/updateinfo.xml"
  modifyrepo_c "$WORK/updateinfo.xml" "$REPOSITORY/repodata"
}
