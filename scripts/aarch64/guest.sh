# An emulated aarch64 machine for a scenario. It has a JVM, Go, apt, Suture's package, and the directory `shared` as /work.
# shellcheck shell=bash
SHELL_PORT=2300
MODULES=(virtio_ring virtio virtio_mmio failover net_failover virtio_net)

# Usage: boot PORT...   These ports of the guest are also ports of this machine, from 10000 higher. The server's port leads here.
boot() {
  local root=$WORK/root module port forwards=''
  mkdir -p "$root"/{proc,sys,dev,tmp,run,root,modules,var/log,usr/local/bin}
  chmod 1777 "$root/tmp"
  cp "$AARCH64"/package/suture_*_arm64.deb "$root/tmp/suture.deb"
  cp -r "$GUEST_GO" "$root/usr/local/go"
  chmod -R u+w,a+rx "$root/usr/local/go"
  cp -r shared "$root/work"
  for module in "${MODULES[@]}"; do
    find "$AARCH64/kernel" -name "$module.ko" -exec cp {} "$root/modules" \;
  done
  install /dev/stdin "$root/init" << END
#!/bin/busybox sh
/bin/busybox --install -s /bin
# A sandbox can't be made on the kernel's first root.
[ -e /mnt/moved ] || { mkdir -p /mnt && touch /mnt/moved && mount --bind / /mnt && cd /mnt && /bin/busybox mount --move . / && exec /bin/busybox chroot . /init; }
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; ln -s /proc/self/fd /dev/fd
for module in ${MODULES[*]}; do [ ! -e /modules/\$module.ko ] || insmod /modules/\$module.ko; done
ip link set lo up; ip link set eth0 up; ip address add 10.0.2.15/24 dev eth0
hostname arm1; echo '127.0.0.1 localhost arm1' > /etc/hosts; printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/sh > /etc/passwd
touch /var/lib/dpkg/status
ln -s /usr/lib/jvm/java-17-openjdk-arm64/bin/java /usr/local/go/bin/go /usr/local/bin
export GOPROXY=file:///work/proxy GOSUMDB=off HOME=/root PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin
cd /work
nc -ll -p 7443 -e nc 10.0.2.2 7443 &
exec nc -ll -p $SHELL_PORT -e sh
END
  for directory in "$AARCH64/guest" "$root"; do
    (cd "$directory" && find . -path './usr/share/*' ! -path './usr/share/dpkg*' -prune -o -print | cpio --quiet --create --format newc)
  done > initrd
  for port in $SHELL_PORT "$@"; do forwards+=,hostfwd=tcp:127.0.0.1:$((10000 + port))-:$port; done
  "$AARCH64/bin/qemu" -M virt,gic-version=3 -cpu neoverse-n1 -smp 2 -m 4096 -nodefaults -display none -serial file:/var/log/console.log \
    -no-reboot -netdev "user,id=net$forwards" -device virtio-net-device,netdev=net -kernel "$AARCH64"/kernel/boot/vmlinuz-* \
    -initrd initrd -append 'console=ttyAMA0 quiet panic=-1 cryptomgr.notests' &
  eventually guest true
  exits 0 guest dpkg --install /tmp/suture.deb
  guest rm /tmp/suture.deb
}

# Usage: guest COMMAND...   Runs it there, and passes on its output and its exit code.
guest() {
  local line='' connection
  exec {connection}<> "/dev/tcp/127.0.0.1/$((10000 + SHELL_PORT))"
  echo "${*@Q} < /dev/null > /tmp/out.\$\$ 2> /tmp/errors.\$\$; code=\$?; sed 's/^/2 /' /tmp/errors.\$\$; sed 's/^/1 /' /tmp/out.\$\$; echo; echo exit \$code; exit" >&$connection
  while IFS= read -r -t 1800 line <&$connection; do
    case $line in
      1\ *) echo "${line:2}" ;;
      2\ *) echo "${line:2}" >&2 ;;
      exit\ *) break ;;
    esac
  done
  exec {connection}>&-
  [[ $line == exit\ * ]] && return "${line#exit }"
  return 255
}

# Usage: guest_daemon NAME COMMAND   Makes the command NAME there, which starts or restarts a daemon, and runs it. Sets $GUEST_PID.
guest_daemon() {
  guest sh -ec "printf '%s\n' '#!/bin/sh' 'cd /work' \"\$0\" \"\$1\" > /usr/local/bin/$1; chmod +x /usr/local/bin/$1; $1" \
    "[ ! -e /run/$1 ] || { kill -9 \$(cat /run/$1); while kill -0 \$(cat /run/$1); do sleep 1; done; }" \
    "setsid $2 >> /var/log/$1.log 2>&1 < /dev/null & echo \$! > /run/$1"
  # shellcheck disable=SC2034
  GUEST_PID=$(guest cat "/run/$1")
}
