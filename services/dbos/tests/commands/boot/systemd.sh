#!/usr/bin/env bash
# Adds systemd and the unit to the boot image, runs guest.sh in it, and prints the console.
#
# usage: systemd.sh IMAGE
set -euo pipefail
image=${1:?usage: systemd.sh IMAGE}
here=$(cd "$(dirname "$0")" && pwd)
root=$(mktemp -d)
trap 'rm -rf "$root" "$root.img"' EXIT
umask 022
chmod 755 "$root"
cd "$root"

for program in /lib/systemd/systemd /usr/lib/systemd/systemd-executor /bin/systemctl; do
  [ -e "$program" ] || continue
  for file in "$program" $(ldd "$program" | grep -o '/[^ ]*'); do
    install -D "$file" ".$file"
  done
done
units=etc/systemd/system
# The libraries of a test build may be below /root, which the image closes.
mkdir -p "$units" root tmp var/lib/dbos
chmod 1777 tmp
ln -s dbos bin/dbosctl
install "$here/guest.sh" bin/guest
sed 's/@PREFIX@//' "$here/../../../../../scripts/package/systemd/dbos.service" >"$units/dbos.service"
printf '%s\n' '[Unit]' >"$units/sysinit.target"
printf '%s\n' '[Service]' ExecStart=/bin/guest OOMScoreAdjust=-1000 >"$units/guest.service"
printf '%s\n' '[Manager]' DefaultStandardOutput=tty ShowStatus=no >etc/systemd/system.conf
printf '%s\n' root:x:0:0::/root:/bin/sh dbos:x:900:900::/var/lib/dbos:/bin/sh >etc/passwd
printf '%s\n' root:x:0: dbos:x:900: >etc/group
touch etc/machine-id etc/os-release
{ cat "$image/initramfs.gz"; find . | cpio --quiet -o -H newc -R 0:0 | gzip -1; } >"$root.img"

# The guest's clock counts its instructions, so a busy host makes no lease run out.
timeout 1800 qemu-system-x86_64 -nodefaults -no-user-config -display none -serial stdio -no-reboot \
  -machine q35 -accel tcg -icount shift=1,sleep=off -cpu max -m 1200M \
  -kernel "$image/vmlinuz" -initrd "$root.img" \
  -append 'console=ttyS0 quiet panic=-1 rdinit=/lib/systemd/systemd systemd.unit=guest.service' </dev/null
