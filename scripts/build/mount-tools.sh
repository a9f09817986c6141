#!/usr/bin/env bash
# Installs pinned programs for the mount's tests or its benchmark into FOLDER. It skips those that
# are there.
#
#   tests   pjdfstest and fsx, compiled by Cargo. The licence of fsx (APSL-2.0) rules it out as a
#           dependency, so the tests only run it.
#   peers   MooseFS from Debian's packages, and SeaweedFS from conda-forge if micromamba is there.
#           The benchmark reports a missing peer, and also looks for it in PATH.
#   moosefs MooseFS alone, for the report's Figures 11 and 12.
#
# usage: mount-tools.sh tests|peers|moosefs FOLDER
set -euo pipefail
usage='usage: mount-tools.sh tests|peers|moosefs FOLDER'
goal=${1:?$usage} folder=${2:?$usage}
mkdir -p "$folder"
folder=$(cd "$folder" && pwd)

install_crate() {
  [ "$("$folder/bin/$1" --version 2>/dev/null)" != "$1 $2" ] || return 0
  echo "mount-tools: compiling $1 $2" >&2
  cargo install --quiet --locked --force --root "$folder" --target-dir "$folder/build" "$1@$2"
}

# Unpacking starts no service and needs no root. The folder gets its name last, so an interrupted
# download is repeated.
fetch_moosefs() {
  local partial=$folder/moosefs.partial package
  rm -rf "$partial" && mkdir "$partial" || return
  (cd "$partial" && apt-get download -qq moosefs-master moosefs-chunkserver moosefs-client libpcap0.8) || return
  for package in "$partial"/*.deb; do
    dpkg -x "$package" "$partial" && rm "$package" || return
  done
  mv "$partial" "$folder/moosefs"
}

fetch_seaweedfs() {
  micromamba create --quiet --yes --prefix "$folder/seaweedfs" --channel conda-forge seaweedfs=4.18 >&2
}

case $goal in
  tests)
    install_crate pjdfstest 0.2.2
    install_crate fsx 0.3.2
    rm -rf "$folder/build"
    ;;
  peers | moosefs)
    [ -d "$folder/moosefs" ] || fetch_moosefs || echo "mount-tools: MooseFS was not fetched" >&2
    [ "$goal" = peers ] || exit 0
    [ -x "$folder/seaweedfs/bin/weed" ] || fetch_seaweedfs || echo "mount-tools: SeaweedFS was not fetched" >&2
    ;;
  *) echo "$usage" >&2; exit 2 ;;
esac
