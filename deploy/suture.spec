# The program is built already, by cargo. scripts/package makes an RPM of it with this file.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global units /usr/lib/systemd/system
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global _buildhost suture.invalid

Name: suture
Version: %{suture_version}
Release: 1
Summary: Patches running programs without a restart
License: MIT OR Apache-2.0
AutoReqProv: no
Recommends: bubblewrap, patch

%description
Suture puts a source fix into the processes that run, and takes it out again.
Connections and memory stay as they are.

This package has the command line and the agent. The agent keeps the patches
of a machine in place, and reverts a patch whose health check fails.

%install
cd %{_sourcedir}
install -D suture %{buildroot}/usr/bin/suture
install -D -m 644 agent.toml %{buildroot}/etc/suture/agent.toml
install -d %{buildroot}/etc/suture/bundles
install -D -m 644 -t %{buildroot}%{units} suture-agent.service suture-server.service suture-builder.service
install -D -m 644 -t %{buildroot}/usr/share/man/man1 man/*
install -D -m 644 -t %{buildroot}/usr/share/bash-completion/completions completions/suture
install -D -m 644 -t %{buildroot}/usr/share/zsh/site-functions completions/_suture
install -D -m 644 -t %{buildroot}/usr/share/fish/vendor_completions.d completions/suture.fish
install -D -m 644 -t %{buildroot}/usr/share/doc/suture CHANGELOG.md commands.md
install -D -m 644 -t %{buildroot}/usr/share/licenses/suture LICENSE-APACHE LICENSE-MIT
install -d %{buildroot}/usr/share/suture
cp -r --no-preserve=mode policy %{buildroot}/usr/share/suture

# As is usual for an RPM, the installation starts no service. An upgrade restarts those that run.
%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl disable --now suture-agent suture-server suture-builder || :
fi

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  [ "$1" = 0 ] || systemctl try-restart suture-agent suture-server suture-builder || :
fi

%files
/usr/bin/suture
%dir /etc/suture
%dir /etc/suture/bundles
%config(noreplace) /etc/suture/agent.toml
%{units}/suture-*.service
/usr/share/suture
/usr/share/bash-completion/completions/suture
/usr/share/zsh/site-functions/_suture
/usr/share/fish/vendor_completions.d/suture.fish
%doc /usr/share/doc/suture
%doc /usr/share/man/man1/*
%license /usr/share/licenses/suture
