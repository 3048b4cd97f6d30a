#!/bin/sh
# Runs a command with a temporary folder of its own, and removes the folder afterwards. The folder is in memory
# if there is room: the tests create and delete gigabytes of database and stream files.
set -eu

base=${TMPDIR:-/tmp}
if [ -z "${TMPDIR:-}" ] && [ -w /dev/shm ] && ! grep -qs ' /dev/shm .*noexec' /proc/mounts &&
	[ "$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')" -ge $((6 << 20)) ]; then
	base=/dev/shm
fi
prefix=$base/jetmesh-$(id -u)-

# A killed run could not remove its folder. The name holds the run's process id.
for left in "$prefix"*; do
	pid=${left#"$prefix"}
	kill -0 "${pid%.*}" 2>/dev/null || rm -rf "$left"
done

dir=$(mktemp -d "$prefix$$.XXXXXX")
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
chmod 1777 "$dir" # under root, Postgres runs as another user
TMPDIR=$dir "$@"
