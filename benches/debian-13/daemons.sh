# The subjects of benches/debian-13/run, which were chosen among the pending security updates before any was tried.
# shellcheck shell=bash disable=SC2034,SC2154
names=(dropbear pound pgbouncer nsd openvpn nginx haproxy exim4 openssl glibc)

# Usage: describe NAME   Writes the daemon's settings into the current directory. The name is that of the source package.
# Sets $packages, and the command $start, which stays in the foreground and listens on $port of loopback.
describe() {
  case $1 in
    dropbear) packages=(dropbear-bin) start=(dropbear -F -E -R -p "127.0.0.1:$port") ;;
    pound)
      packages=(pound) start=(pound -e -F -f pound.cfg -p pound.pid)
      printf '%s\n' ListenHTTP 'Address 127.0.0.1' "Port $port" Service Backend 'Address 127.0.0.1' "Port $((port + 1))" End End End > pound.cfg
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
        "server { listen 127.0.0.1:$((port + 1)); http2 on; location /status { stub_status; } } }" > nginx.conf
      ;;
    haproxy)
      packages=(haproxy) start=(haproxy -db -f haproxy.cfg)
      printf '%s\n' 'global' 'maxconn 100' 'listen web' 'mode http' "bind 127.0.0.1:$port" 'timeout '{client,server,connect}' 1h' \
        'http-request return status 200' > haproxy.cfg
      ;;
    exim4)
      packages=(exim4-daemon-light) start=(exim4 -bdf -C "$PWD/exim.conf")
      printf '%s\n' "local_interfaces = 127.0.0.1.$port" 'primary_hostname = localhost' 'keep_environment =' 'acl_smtp_rcpt = accept' queue_only > exim.conf
      ;;
    openssl) packages=(openssl) start=(openssl s_server -accept "127.0.0.1:$port" -cert cert.pem -key key.pem -www) ;;
    glibc) packages=(memcached) start=(memcached -u nobody -l 127.0.0.1 -p "$port") ;;
    *) echo "debian-13: $1 is none of ${names[*]}" >&2 && exit 2 ;;
  esac
}
