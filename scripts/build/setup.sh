#!/usr/bin/env bash
# Installs the system packages that a build, or the tests, lack.
# On Debian and Ubuntu by apt (with sudo when not root); on another system it names what is missing and stops.
#
# usage: setup.sh build|check|test|long|applications|spark|dist|budgets|bench-mount|image|boot
set -euo pipefail
goal=${1:?usage: setup.sh build|check|test|long|applications|spark|dist|budgets|bench-mount|image|boot}

# What bindgen loads: libclang.so or libclang-14.so, with or without a version behind. libclang-cpp is another library, which
# other packages bring alone, as they do the library without its headers.
has_libclang() {
  [ -z "${LIBCLANG_PATH:-}" ] || return 0
  local dir library='' headers=''
  for dir in /usr/lib/llvm-*/lib /usr/lib/*-linux-gnu /usr/lib64 /usr/lib /usr/local/lib; do
    ! compgen -G "$dir/libclang.so*" >/dev/null || library=$dir
    ! compgen -G "$dir/libclang-[0-9]*.so*" >/dev/null || library=$dir
    ! compgen -G "$dir/clang/*/include/stddef.h" >/dev/null || headers=$dir
  done
  [ -n "$library" ] && [ -n "$headers" ]
}

# The tests compare with PostgreSQL 15 or newer.
has_postgres() {
  local server version
  for server in /usr/lib/postgresql/*/bin/postgres "$(command -v postgres || true)"; do
    [ -x "$server" ] || continue
    version=$("$server" --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
    [ "$version" -lt 15 ] || return 0
  done
  return 1
}

# Debian's packages of these languages are too old, so they are only checked. venv.sh checks Python.
needs=$(dirname "$0")/needs.sh
# The checks run ESLint and tsc, and a test of the dashboard runs Node.js.
[[ $goal != @(check|test|long|applications) ]] || "$needs" node npm
[[ $goal != @(long|applications) ]] || "$needs" javac
[ "$goal" != spark ] || "$needs" java mvn

missing=()
[ -n "${CXX:-}" ] || command -v g++ >/dev/null || missing+=(g++)
command -v ar >/dev/null || missing+=(binutils)
has_libclang || missing+=(libclang-dev)
[[ $goal != @(test|long|applications|budgets) ]] || has_postgres || missing+=(postgresql)
[[ $goal != @(long|budgets) ]] || command -v valgrind >/dev/null || missing+=(valgrind)
# ActiveRecord needs Ruby, and Gitea needs git.
for program in ruby git; do
  [ "$goal" != applications ] || command -v $program >/dev/null || missing+=("$program")
done
[ "$goal" != check ] || command -v shellcheck >/dev/null || missing+=(shellcheck)
# .ci/run copies the clone with rsync.
[[ $goal != @(check|long) ]] || command -v rsync >/dev/null || missing+=(rsync)
if [ "$goal" = long ]; then
  # MPI programs, and what Debian's Slurm needs as an oracle.
  for pair in mpichversion:mpich mpirun.openmpi:openmpi-bin mariadbd:mariadb-server-core mariadb:mariadb-client-core ip:iproute2 mkfs.ext4:e2fsprogs; do
    PATH=$PATH:/usr/sbin command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
  done
  compgen -G '/usr/include/*/mpich/mpi.h' >/dev/null || missing+=(libmpich-dev)
  compgen -G '/usr/lib/*/openmpi/include/mpi.h' >/dev/null || missing+=(libopenmpi-dev)
  # The mount's long tests run these programs, and pjdfstest links libacl.
  for program in git sqlite3; do
    command -v $program >/dev/null || missing+=("$program")
  done
  # The dashboard's tests run a browser. DBOS_CHROMIUM names one that is installed elsewhere.
  command -v "${DBOS_CHROMIUM:-chromium}" >/dev/null || missing+=(chromium)
  [ -e /usr/include/sys/acl.h ] || missing+=(libacl1-dev)
  [ -n "${CLASSPATH:-}" ] || [ -e /usr/share/java/postgresql.jar ] || missing+=(libpostgresql-jdbc-java)
fi
# Spark's test runs in a network namespace.
[ "$goal" != spark ] || PATH=$PATH:/usr/sbin command -v ip >/dev/null || missing+=(iproute2)
[[ $goal != @(test|long) ]] || command -v lsof >/dev/null || missing+=(lsof)
[[ $goal != @(test|long) ]] || command -v top >/dev/null || missing+=(procps)
[[ $goal != @(test|long|spark|bench-mount) ]] || command -v fusermount3 >/dev/null || missing+=(fuse3)
[[ $goal != @(test|long) ]] || command -v faketime >/dev/null || missing+=(faketime)
[ "$goal" != bench-mount ] || command -v ss >/dev/null || missing+=(iproute2)
# dist.sh, which the tests run too, derives the dependencies of the .deb with dpkg-shlibdeps.
[[ $goal == @(build|check|applications|spark|budgets|bench-mount|image|boot) ]] || ! command -v dpkg-deb >/dev/null || command -v dpkg-shlibdeps >/dev/null || missing+=(dpkg-dev)
if [[ $goal == @(image|boot|long) ]]; then
  command -v cpio >/dev/null || missing+=(cpio)
  PATH=$PATH:/usr/sbin:/sbin command -v mke2fs >/dev/null || missing+=(e2fsprogs)
fi
[[ $goal != @(boot|long) ]] || command -v qemu-system-x86_64 >/dev/null || missing+=(qemu-system-x86)
[ "$goal" != long ] || [ -x /lib/systemd/systemd ] || missing+=(systemd)
[ ${#missing[@]} -gt 0 ] || exit 0

if ! command -v apt-get >/dev/null; then
  echo "setup: missing: ${missing[*]} (Debian's names; postgresql: 15 or newer). Install them with this system's package manager and run again." >&2
  exit 1
fi
sudo=
[ "$(id -u)" = 0 ] || sudo=sudo
echo "setup: installing ${missing[*]}" >&2
install() { $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "$@" >&2; }
# QEMU's packages must have one version. If qemu-utils is a backport, apt would remove it to install
# the release's emulator. The emulator then comes from the backports, and /etc/apt does not change.
utils=$(dpkg-query -W -f '${Version}' qemu-utils 2>/dev/null || true)
if [[ " ${missing[*]} " == *" qemu-system-x86 "* && $utils == *~bpo* ]]; then
  backports=$(. /etc/os-release && echo "$VERSION_CODENAME-backports")
  sources=$(mktemp --suffix .list)
  trap 'rm -f "$sources"' EXIT
  cat /etc/apt/sources.list >"$sources" 2>/dev/null || true
  grep -qrs "^[^#]*$backports" /etc/apt/sources.list /etc/apt/sources.list.d ||
    echo "deb http://deb.debian.org/debian $backports main" >>"$sources"
  $sudo apt-get update -q -o "Dir::Etc::SourceList=$sources" >&2
  install -o "Dir::Etc::SourceList=$sources" -t "$backports" qemu-system-x86
fi
# An unreachable source is no reason to stop: apt may have the packages from another one.
$sudo apt-get update -q >&2 || true
if ! install "${missing[@]}"; then
  echo "setup: missing: ${missing[*]}. apt-get could not install them: it needs root or sudo, and the network." >&2
  exit 1
fi
if [[ $goal == @(test|long) ]] && ! has_postgres; then
  echo "setup: the tests need PostgreSQL 15 or newer, and this system's package is older: apt.postgresql.org has newer ones" >&2
  exit 1
fi
