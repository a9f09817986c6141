#!/usr/bin/env bash
# Packs a dbos binary that was built on this machine, and the dbos-server beside it, into a tarball
# and a .deb. Both hold the tree that install.sh installs. A system without dpkg gets only the tarball.
#
# usage: dist.sh BINARY OUT_DIR
#   DEB_MAINTAINER  the Maintainer field of the .deb, as "Name <address>"
#   HISTORY_BINARY  a built dbos-history, to pack too
#   DIST_FAST=1     compress as little as possible, for tests
set -euo pipefail
umask 022

fail() {
  echo "dist: $1" >&2
  exit "${2:-1}"
}

if [ $# != 2 ] || [ -z "$1" ] || [ -z "$2" ]; then fail "usage: dist.sh BINARY OUT_DIR" 2; fi
if command -v dpkg-deb >/dev/null && ! command -v dpkg-shlibdeps >/dev/null; then
  fail "dpkg-shlibdeps is missing: install the package dpkg-dev"
fi
out=$(realpath -m -- "$2")
mkdir -p "$out"
# Inside OUT_DIR, so that a finished package appears there by an atomic rename.
work=$(mktemp -d "$out/.dist.XXXXXX")
trap 'rm -rf "$work"' EXIT
# dpkg-deb refuses a setgid bit inherited from OUT_DIR.
chmod g-s "$work"

gzip_level=-9 deb_compression=xz
[ -z "${DIST_FAST:-}" ] || gzip_level=-1 deb_compression=none

package=$work/debian/dbos
usr=$package/usr
DESTDIR=$package "$(dirname "$0")/install.sh" "$1" /usr >/dev/null
rm "$usr/share/doc/dbos/installed-files"
version=$("$usr/bin/dbos" --version | cut -d' ' -f2)

name=dbos-$version-linux-$(uname -m)
echo "dist: packing $name.tar.gz" >&2
tar -C "$package" --owner=root:0 --group=root:0 --sort=name --transform "s|^usr|$name|" -cf - usr |
  gzip -n "$gzip_level" >"$work/tarball"
mv "$work/tarball" "$out/$name.tar.gz"
echo "$out/$name.tar.gz"

if ! command -v dpkg-deb >/dev/null; then
  echo "dist: no .deb was made, because this system has no dpkg-deb" >&2
  exit 0
fi

# Debian's conventions differ from those of a local installation in three places.
mv "$usr/share/zsh/site-functions" "$usr/share/zsh/vendor-completions"
gzip -n9 "$usr"/share/man/man1/*.1
cat "$usr/share/doc/dbos"/{LICENSE,docs/third-party-notices.txt} >"$usr/share/doc/dbos/copyright"

architecture=$(dpkg --print-architecture)
# A pre-release such as 1.0.0-rc1 must sort before 1.0.0.
deb=dbos_${version//-/\~}_$architecture.deb
echo "dist: packing $deb" >&2
mkdir "$package/DEBIAN"
install -m 755 "$(dirname "$0")"/debian/{postinst,prerm} "$package/DEBIAN"
# dpkg-shlibdeps expects a source package around it.
printf 'Source: dbos\n\nPackage: dbos\nArchitecture: any\n' >"$work/debian/control"
# The system's libraries come first, because those of a separately installed compiler have no package.
multiarch=$(dpkg-architecture -qDEB_BUILD_MULTIARCH)
depends=$(cd "$work" && dpkg-shlibdeps "-l/lib/$multiarch" "-l/usr/lib/$multiarch" -O debian/dbos/usr/bin/*)
cat >"$package/DEBIAN/control" <<EOF
Package: dbos
Version: ${version//-/\~}
Architecture: $architecture
Maintainer: ${DEB_MAINTAINER:-The DBOS in Rust project}
Installed-Size: $(du -sk --apparent-size "$usr" | cut -f1)
Depends: ${depends#shlibs:Depends=}
Recommends: fuse3
Suggests: postgresql-client
Section: database
Priority: optional
Description: cluster operating system built on a replicated SQL database
 DBOS keeps tasks, files and messages as rows in one replicated, transactional
 database that speaks the PostgreSQL protocol. This package holds the dbos
 command, also named dbosctl, which runs nodes, workers and local clusters.
EOF
(cd "$package" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
dpkg-deb --root-owner-group "-Z$deb_compression" --build "$package" "$work/deb" >/dev/null
mv "$work/deb" "$out/$deb"
echo "$out/$deb"
