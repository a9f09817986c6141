#!/usr/bin/env bash
# Builds the boot image of docs/operating/boot.md: FOLDER/vmlinuz and FOLDER/initramfs.gz.
# The kernel and BusyBox are Debian packages that are unpacked, not installed. It needs no root.
#
# The image's `dbos` is dbos-server, because process 1 starts before /proc could show it a second program.
#
# usage: image.sh DBOS_SERVER FOLDER
set -euo pipefail
binary=${1:?usage: image.sh DBOS_SERVER FOLDER}
out=${2:?usage: image.sh DBOS_SERVER FOLDER}
# In the order of loading: each comes after those that it needs.
modules=(virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_console
  virtio-rng virtio_blk failover net_failover virtio_net button evdev)

fail() { echo "image: $*" >&2; exit 1; }

# Unpacks the current version of a package, unless it is there already, and prints its folder.
unpack() {
  local version folder
  version=$(apt-cache show --no-all-versions "$1" | sed -n 's/^Version: //p' | head -n 1)
  folder=$out/packages/$1_$version
  if [ ! -d "$folder" ]; then
    echo "image: fetching $1" >&2
    (cd "$work" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" "$1") ||
      fail "$1 cannot be fetched: run apt-get update, and try again"
    dpkg -x "$work/$1"_*.deb "$work/$1" && mv "$work/$1" "$folder" || fail "$1 cannot be unpacked"
  fi
  echo "$folder"
}

[ -x "$binary" ] || fail "$binary is not a program"
[ "$(dpkg --print-architecture 2>/dev/null)" = amd64 ] || fail "this needs Debian on amd64"
umask 022
mkdir -p "$out/packages"
out=$(cd "$out" && pwd)
work=$(mktemp -d "$out/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

package=$(apt-cache depends linux-image-cloud-amd64 2>/dev/null | sed -n 's/.*Depends: \(linux-image-.*\)/\1/p') || true
[ -n "$package" ] || fail "apt does not know Debian's linux-image-cloud-amd64: run apt-get update, and try again"
kernel=$(unpack "$package")
busybox=$(unpack busybox-static)

root=$work/root
mkdir -p "$root"/{bin,etc/dbos-image,lib/modules,root,usr}
strip -o "$root/bin/dbos" "$binary"
chmod 755 "$root/bin/dbos"
ln -s bin/dbos "$root/init"
ln -s ../bin "$root/usr/bin"
# The guest has no ld.so.cache, so each library goes into /lib, wherever the host keeps it.
ldd "$binary" >"$work/libraries"
while read -r name _ path; do
  [ "$path" != 'not found' ] || fail "$binary needs $name, which is not installed"
  case $name in
    /*) install -D "$name" "$root$name" ;;
    lib*) install "${path% (0x*}" "$root/lib/$name" ;;
  esac
done <"$work/libraries"

for module in "${modules[@]}"; do
  file=$(find "$kernel" -name "$module.ko" -o -name "$module.ko.xz")
  case $file in
    *.xz) xz -dc "$file" >"$root/lib/modules/$module.ko" ;;
    *.ko) cp "$file" "$root/lib/modules/" ;;
    *) grep -qr --include modules.builtin "/$module.ko" "$kernel" && continue
      fail "$package has no module $module" ;;
  esac
  echo "/lib/modules/$module.ko"
done >"$root/etc/dbos-image/modules"

# Only jobs use BusyBox.
install "$(find "$busybox" -path '*/bin/busybox' -type f)" "$root/bin/busybox"
for program in $("$root/bin/busybox" --list | grep -vxE 'busybox|init|linuxrc'); do
  ln -s busybox "$root/bin/$program"
done
printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/tmp:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: nogroup:x:65534: >"$root/etc/group"
echo '127.0.0.1 localhost' >"$root/etc/hosts"
chmod 700 "$root/root"

(cd "$root" && find . | LC_ALL=C sort | cpio --quiet -o -H newc -R 0:0) | gzip -1 >"$work/initramfs.gz"
cp "$(find "$kernel" -name 'vmlinuz*' -type f)" "$work/vmlinuz"
mv "$work/vmlinuz" "$work/initramfs.gz" "$out"
echo "image: $out/vmlinuz ($package) and $out/initramfs.gz"
