#!/usr/bin/env bash
# Runs a cluster of three QEMU guests from the image of image.sh. docs/operating/boot.md describes it.
#
# usage: boot.sh up FOLDER IMAGE [PORT]   start the guests that do not run, and wait for the cluster
#        boot.sh down FOLDER [GUEST]      press the power button of all guests, or of one
#        boot.sh kill FOLDER [GUEST]      cut their power
#
# FOLDER holds the disks and the secrets, and only its owner can enter it. Guest N serves SQL on
# 127.0.0.1, port PORT+N-1. The guests' Ethernet is UDP on 127.0.0.1, to and from a fourth QEMU that
# has no machine and acts as a hub. The network therefore outlives any guest.
set -euo pipefail
guests=(1 2 3)
accelerator=${DBOS_BOOT_ACCELERATOR:-}
READY_TIMEOUT_S=1200
STOP_TIMEOUT_S=150

fail() { echo "boot: $*" >&2; exit 1; }
usage() { sed -n '4,6s/^# //p' "$0" >&2; exit 2; }

# Prints the process id of a guest or of the hub. Fails if it does not run.
pid_of() {
  local pid
  pid=$(cat "$1/pid" 2>/dev/null) && grep -qszxF "$PWD/$1/pid" "/proc/$pid/cmdline" && echo "$pid"
}
runs() { pid_of "$1" >/dev/null; }

qemu() {
  qemu-system-x86_64 -nodefaults -no-user-config -display none -daemonize -pidfile "$PWD/$1/pid" "${@:2}" 9<&-
}

# Creates all disks or none.
create() {
  local new n
  mkdir -p "$(dirname "$folder")"
  new=$(mktemp -d "$folder.XXXXXX")
  mkdir "$new/hub"
  for n in "${guests[@]}"; do
    mkdir "$new/$n"
    truncate -s 8G "$new/$n/disk"
    PATH=$PATH:/usr/sbin:/sbin mke2fs -q -t ext4 "$new/$n/disk"
  done
  echo "${port:-6440}" >"$new/port"
  sync -f "$new"
  mv -T "$new" "$folder" || { rm -r "$new"; fail "$folder holds other files: choose a new folder"; }
}

start_hub() {
  local n links=()
  for n in "${guests[@]}"; do
    links+=(-netdev "socket,id=link$n,localaddr=127.0.0.1:$((port + 10 + n)),udp=127.0.0.1:$((port + 20 + n))"
      -netdev "hubport,id=port$n,hubid=0,netdev=link$n")
  done
  # QEMU warns that the hub has no network card.
  qemu hub -machine none "${links[@]}" 2>hub/log || fail "the hub does not start: $(cat hub/log)"
}

# Inside some virtual machines /dev/kvm opens, but is far slower than emulation. KVM is usable if
# the kernel soon gets as far as to miss its root file system, which ends QEMU.
choose_accelerator() {
  if [ -w /dev/kvm ] && timeout 5 qemu-system-x86_64 -nodefaults -no-user-config -display none -machine q35 \
    -accel kvm -cpu max -m 512M -no-reboot -kernel "$image/vmlinuz" -append panic=-1 &>/dev/null; then
    echo kvm
  else
    echo "boot: KVM is not usable, so the guests are emulated and slow" >&2
    echo tcg
  fi
}

start_guest() {
  local n=$1 parameters="console=ttyS0 quiet panic=-1 hostname=dbos-$1"
  parameters+=" dbos.address=10.0.1.$n/24,10.0.2.15/24"
  if [ "$n" = 1 ]; then parameters+=" dbos.init"; else parameters+=" dbos.join=10.0.1.1"; fi
  accelerator=${accelerator:-$(choose_accelerator)}
  # An emulated guest would miss the usual election timeout.
  [ "$accelerator" = kvm ] || parameters+=" dbos.tick_ms=200"
  rm -f "$n"/{host,monitor}.{in,out}
  mkfifo "$n"/{host,monitor}.in
  touch "$n"/{host,monitor}.out
  # A guest's hardware clock lags by the fraction of a second at which its QEMU started.
  sleep "0.$(date +%N | tr 0-9 9876543210)"
  qemu "$n" -machine q35 -accel "$accelerator" -cpu max -m 2G -no-reboot \
    -kernel "$image/vmlinuz" -initrd "$image/initramfs.gz" -append "$parameters" \
    -drive "file=$n/disk,format=raw,if=virtio" -device virtio-rng-pci \
    -netdev "socket,id=cluster,localaddr=127.0.0.1:$((port + 20 + n)),udp=127.0.0.1:$((port + 10 + n))" \
    -device "virtio-net-pci,netdev=cluster,mac=52:54:00:00:01:0$n,romfile=" \
    -netdev "user,id=sql,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:$((port + n - 1))-10.0.1.$n:5440" \
    -device virtio-net-pci,netdev=sql,romfile= \
    -chardev "file,id=console,path=$n/console.log,append=on" -serial chardev:console \
    -chardev "pipe,id=monitor,path=$n/monitor" -mon monitor \
    -chardev "pipe,id=host,path=$n/host" -device virtio-serial-pci -device virtserialport,chardev=host,name=dbos.host ||
    fail "guest $n does not start. $stop_hint"
}

# The value that guest 1 has last sent under a name. It goes through pipes, never into arguments.
reported() { sed -n "s/^$1 //p" 1/host.out | tail -n 1; }

wait_ready() {
  local n deadline=$((SECONDS + READY_TIMEOUT_S))
  echo "boot: waiting for guest $1, whose console is $PWD/$1/console.log" >&2
  until grep -qx ready "$1/host.out"; do
    for n in "${guests[@]}"; do
      runs "$n" || { tail "$n/console.log" >&2; fail "guest $n has stopped. $stop_hint"; }
    done
    [ $SECONDS -lt $deadline ] || { tail "$1/console.log" >&2; fail "guest $1 is not ready after $READY_TIMEOUT_S s. $stop_hint"; }
    sleep 1
  done
}

print_connection() {
  local files hosts="127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))"
  files=$(printf %s "$PWD" | od -An -v -tx1 | tr -d '\n' | tr ' ' %)
  [[ $PWD == *[^A-Za-z0-9/._-]* ]] || files=$PWD
  echo "postgres://dbos@$hosts/dbos?sslmode=verify-ca&sslrootcert=$files/ca.crt&sslcert=$files/dbos.pem&sslkey=$files/dbos.pem" >url
  cat <<END
Three guests are running, with SQL on $hosts.

Connect:
  url=\$(cat ${PWD@Q}/url)
  psql "\$url"
  dbos sql --target "\$url" -c 'SELECT node_id, sql_address, alive FROM dbos.nodes'
  dbos run --target "\$url" --no-env --cwd /tmp -- uname -a

$stop_hint
END
}

up() {
  local n file
  [ -z "$port" ] || [ "$port" = "$(cat port)" ] || fail "these guests use port $(cat port): change $PWD/port while they are down"
  port=$(cat port)
  for n in "${guests[@]}"; do
    [ -f "$n/disk" ] || fail "$PWD/$n/disk is missing: remove $PWD to start anew"
  done
  runs hub || start_hub
  for n in "${guests[@]}"; do
    runs "$n" || start_guest "$n"
  done
  wait_ready 1
  # One guest joins at a time. A guest that is a member does not read the token.
  for n in "${guests[@]:1}"; do
    grep -qx ready "$n/host.out" || reported token 1<>"$n/host.in"
    wait_ready "$n"
  done
  for file in ca.crt dbos.pem; do
    reported $file | base64 -d >$file.new
    mv $file.new $file
  done
  print_connection
}

# Waits until a guest or the hub has ended. Takes its process id, because a process loses its
# command line before it releases its disk and ports.
wait_ended() {
  while grep -qsE '^(State:\s+[^Z[:space:]]|Threads:\s+([2-9]|1[0-9]))' "/proc/$1/status"; do
    [ $SECONDS -lt "$2" ] || return 1
    sleep 0.2
  done
}

cut_power() {
  local pid
  pid=$(pid_of "$1") || return 0
  kill -KILL "$pid"
  wait_ended "$pid" $((SECONDS + STOP_TIMEOUT_S)) || fail "process $pid does not end"
}

# Presses the button every few seconds, because a guest that is still booting misses it.
shut_down() {
  local pid deadline=$((SECONDS + STOP_TIMEOUT_S))
  pid=$(pid_of "$1") || return 0
  while [ $SECONDS -lt $deadline ]; do
    echo system_powerdown 1<>"$1/monitor.in"
    ! wait_ended "$pid" $((SECONDS + 5)) || return 0
  done
  echo "boot: guest $1 has not shut down within $STOP_TIMEOUT_S s, so its power is cut" >&2
  cut_power "$1"
}

stop() {
  local n
  for n in ${guest:-${guests[@]}}; do "$1" "$n" & done
  wait
  for n in ${guest:-${guests[@]}}; do
    ! runs "$n" || fail "guest $n is still running"
  done
  [ -n "$guest" ] || cut_power hub
  echo "boot: stopped; the disks stay in $PWD" >&2
}

[ $# -ge 2 ] || usage
verb=$1
folder=$(realpath -m "$2")
stop_hint="To stop the guests and keep their disks: ${0@Q} down ${folder@Q}"
umask 077
case $verb/$# in
  up/[34])
    image=$(realpath -m "$3") port=${4:-}
    [[ -z $port ]] || [[ $port =~ ^[1-9][0-9]{3,4}$ && $port -ge 1024 && $port -le 65000 ]] ||
      fail "the port must be from 1024 to 65000"
    [[ $accelerator == ?(kvm|tcg) ]] || fail "DBOS_BOOT_ACCELERATOR must be kvm or tcg"
    [ -f "$image/vmlinuz" ] && [ -f "$image/initramfs.gz" ] || fail "$image holds no image: run make image"
    command -v qemu-system-x86_64 >/dev/null || fail "qemu-system-x86_64 is not installed"
    [ -f "$folder/port" ] || create ;;
  down/[23] | kill/[23])
    guest=${3:-}
    [[ $guest == ?([123]) ]] || fail "the guests are 1, 2 and 3"
    [ -f "$folder/port" ] || fail "$folder holds no guests" ;;
  *) usage ;;
esac
cd "$folder"
case $verb in
  up)
    exec 9<port
    flock -n 9 || fail "another command is starting these guests"
    up ;;
  down) stop shut_down ;;
  kill) stop cut_power ;;
esac
