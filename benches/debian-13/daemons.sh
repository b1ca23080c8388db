# The subjects of benches/debian-13/run, which were chosen among the pending security updates before any was tried.
# shellcheck shell=bash disable=SC2034,SC2154
names=(dropbear pound pgbouncer nsd openvpn nginx haproxy exim4 openssl glibc)

# The short form needs an update that is always pending, and a twin that no change of Debian's archive can break.
# So it builds its own daemon with this system's compiler, and publishes it beside a fix.
publish_sample() {
  local suite index tree=/build/reproducible-path/sample-1 list=/etc/apt/sources.list.d/sample.list
  rm -rf $list ${tree%/*} && mkdir -p $tree && cp -r "$here/sample/." $tree
  apt-get -qq update
  apt-get -qq install --no-install-recommends dpkg-dev gcc libc6-dev
  tar --create --gzip --file ${tree%/*}/sample_1.orig.tar.gz --directory $tree server.c
  for suite in trixie trixie-security; do
    cp "$here/sample/debian/changelog" $tree/debian
    if [ $suite = trixie ]; then sed -i 1,6d $tree/debian/changelog; else echo CVE-2099-0001.patch > $tree/debian/patches/series; fi
    env -C $tree dpkg-buildpackage --no-sign --no-check-builddeps
    mkdir -p pool/$suite dists/$suite/main/{binary-amd64,source}
    cp ${tree%/*}/sample_1.orig.tar.gz pool/$suite && mv ${tree%/*}/sample_1-* pool/$suite
    dpkg-scanpackages pool/$suite > dists/$suite/main/binary-amd64/Packages
    dpkg-scansources pool/$suite > dists/$suite/main/source/Sources
    {
      printf '%s\n' 'Origin: Debian' "Codename: $suite" "Date: $(date -Ru)" 'Architectures: amd64' 'Components: main' SHA256:
      for index in main/{binary-amd64/Packages,source/Sources}; do
        echo " $(sha256sum < "dists/$suite/$index" | cut -c -64) $(wc -c < "dists/$suite/$index") $index"
      done
    } > dists/$suite/Release
    echo "deb [trusted=yes arch=amd64] file:$PWD $suite main" >> $list
  done
}

# Usage: describe NAME   Writes the daemon's settings into the current directory. The name is that of the source package.
# Sets $packages, and the command $start, which stays in the foreground and listens on $port of loopback. May set $patience.
describe() {
  case $1 in
    dropbear) packages=(dropbear-bin) start=(dropbear -F -E -R -p "127.0.0.1:$port") ;;
    pound)
      packages=(pound) start=(pound -e -F -f pound.cfg -p pound.pid)
      echo admin:secret > users
      printf '%s\n' ListenHTTP 'Address 127.0.0.1' "Port $port" Service "Not BasicAuth \"$PWD/users\"" 'Error 401' End \
        Service Backend 'Address 127.0.0.1' "Port $((port + 1))" End End End > pound.cfg
      ;;
    pgbouncer)
      packages=(pgbouncer) start=(pgbouncer -u nobody pgbouncer.ini)
      echo '"admin" "secret"' > users
      printf '%s\n' '[databases]' "shop = host=127.0.0.1 port=$((port + 1))" '[pgbouncer]' listen_addr=127.0.0.1 "listen_port=$port" \
        unix_socket_dir= auth_type=scram-sha-256 auth_file=users admin_users=admin > pgbouncer.ini
      ;;
    nsd)
      packages=(nsd) start=(nsd -d -c nsd.conf)
      printf '%s\n' 'example. 60 SOA ns.example. root.example. 1 60 60 60 60' 'example. 60 NS ns.example.' 'ns.example. 60 A 127.0.0.1' > zone
      printf '%s\n' server: "ip-address: 127.0.0.1@$port" 'username: ""' "zonesdir: $PWD" {pidfile,zonelistfile,xfrdfile}': ""' \
        remote-control: 'control-enable: no' zone: 'name: example' 'zonefile: zone' 'provide-xfr: 127.0.0.2-127.0.0.4 NOKEY' > nsd.conf
      ;;
    openvpn)
      packages=(openvpn) start=(openvpn --dev null --mode server --tls-server --proto tcp-server --local 127.0.0.1 --port "$port"
        --dh none --ca cert.pem --cert cert.pem --key key.pem --dev-type tun --disable-dco)
      ;;
    nginx)
      packages=(nginx) start=(nginx -p "$PWD" -c nginx.conf)
      echo "daemon off; pid nginx.pid; error_log stderr; events {} http { access_log off; server { listen 127.0.0.1:$port; return 200; }" \
        "server { listen 127.0.0.1:$((port + 1)); http2 on; location /status { stub_status; } }" \
        "server { listen 127.0.0.1:$((port + 2)) ssl sndbuf=2k; ssl_certificate cert.pem; ssl_certificate_key key.pem;" \
        "location / { proxy_pass http://127.0.0.1:$port; } } }" > nginx.conf
      ;;
    haproxy)
      packages=(haproxy) start=(haproxy -db -f haproxy.cfg)
      printf '%s\n' 'global' 'maxconn 100' 'listen web' 'mode http' "bind 127.0.0.1:$port" 'timeout '{client,server,connect}' 1h' \
        'http-request return status 200' > haproxy.cfg
      ;;
    exim4)
      packages=(exim4-daemon-light) start=(exim4 -bdf -C "$PWD/exim.conf")
      printf '%s\n' "local_interfaces = 127.0.0.1.$port" 'primary_hostname = localhost' 'keep_environment =' 'acl_smtp_rcpt = accept' \
        'acl_smtp_data = data' queue_only 'begin acl' data: 'deny message = $h_subject:' > exim.conf
      ;;
    # It serves one connection at a time, so a probe has to wait for the idle client.
    openssl) packages=(openssl) patience=10s start=(openssl s_server -accept "127.0.0.1:$port" -cert cert.pem -key key.pem -cipher SUITEB128 -www) ;;
    glibc) packages=(memcached) start=(memcached -u nobody -l 127.0.0.1 -p "$port") ;;
    sample) packages=(sample) start=(sample "$port") && publish_sample > sample.log 2>&1 ;;
    *) echo "debian-13: $1 is none of ${names[*]}" >&2 && exit 2 ;;
  esac
}
