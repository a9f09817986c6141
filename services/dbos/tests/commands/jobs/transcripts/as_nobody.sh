# Starts a cluster with the flags $1 as the user nobody, and runs the script $2 as that user.
# Run it as root, in a mount namespace of its own.
set -e
top=$(dirname "$PWD")
mkdir "$top/programs" "$top/devices"
server=$(which dbos-server)
cp "$(which dbos)" "$server" $(ldd "$server" | grep -o '/[^ ]*' | grep -v '^/lib') "$top/programs"
cp "$HERE/../../../../../../docs/guides/projects.md" "$top"
chown -R nobody "$top"
# Most distributions open this device to all users, but a container may not.
mount -t tmpfs devices "$top/devices"
mknod -m 666 "$top/devices/fuse" c 10 229
mount --bind "$top/devices/fuse" /dev/fuse
export HOME=$top USER=nobody PATH=$top/programs:$PATH LD_LIBRARY_PATH=$top/programs
exec setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups bash -c \
    'dbos up --no-dashboard $1 > ../up.log 2>&1 || cat ../up.log; bash "$2"; dbos down >/dev/null 2>&1' - "$@"
