#!/bin/sh
# Installs the Postgres drivers of the examples in Python and Node, and curl for the tutorial. Tests run them.
# The argument python, curl or node asks for only one of them.
set -eu
cd "$(dirname "$0")/../examples/node"

# need installs the Debian package $2 for the missing program $1. Without apt it prints the advice $3.
need() {
	if ! command -v apt-get >/dev/null; then
		echo "$1 is not installed: $3" >&2
		exit 1
	fi
	as_root=
	if [ "$(id -u)" -ne 0 ]; then
		as_root=sudo
	fi
	echo "$1 is not installed; installing Debian's package" >&2
	$as_root apt-get update -q >&2
	$as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=120 install -q -y --no-install-recommends "$2" >&2
}

if [ "${1:-python}" = python ] && ! /usr/bin/python3 -c 'import psycopg' 2>/dev/null && ! python3 -c 'import psycopg' 2>/dev/null; then
	need psycopg python3-psycopg "install Python 3.10 or later, then: pip install 'psycopg[binary]'"
fi
if [ "${1:-curl}" = curl ] && ! command -v curl >/dev/null; then
	need curl curl "install it with your package manager"
fi

if [ "${1:-node}" != node ]; then
	exit 0
fi
if ! command -v npm >/dev/null; then
	echo "Node is not installed: install Node 20 or later with npm." >&2
	exit 1
fi
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error >&2
	cp package-lock.json node_modules/.installed
fi
