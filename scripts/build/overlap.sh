#!/usr/bin/env bash
# Runs tests, and meanwhile lets a build use the processor time that they leave idle.
# The exit code is that of the tests. A later step must repeat the build, and so reports its errors.
#
# usage: overlap.sh 'BUILD' TESTS...
set -euo pipefail
build=${1:?usage: overlap.sh BUILD TESTS...}
shift

# Linux may divide the processors among sessions before it looks at niceness. Each node of a test has
# a session of its own, so the build needs one too, with the lowest share.
setsid sh -c 'echo 19 >/proc/self/autogroup; exec nice -n 19 sh -c "$1"' sh "$build" >/dev/null 2>&1 &
builder=$!
trap 'kill -- "-$builder" 2>/dev/null || true' EXIT

"$@"
echo "overlap: waiting for the build of the remaining tests" >&2
wait "$builder" || true
trap - EXIT
