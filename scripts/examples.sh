#!/bin/sh
# Installs the Postgres drivers of the examples in Python and Node, which a test runs.
set -eu
cd "$(dirname "$0")/../examples/node"

if ! /usr/bin/python3 -c 'import psycopg' 2>/dev/null && ! python3 -c 'import psycopg' 2>/dev/null; then
	if ! command -v apt-get >/dev/null; then
		echo "psycopg is not installed: install Python 3.10 or later, then: pip install 'psycopg[binary]'" >&2
		exit 1
	fi
	as_root=
	if [ "$(id -u)" -ne 0 ]; then
		as_root=sudo
	fi
	echo "psycopg is not installed; installing Debian's package" >&2
	$as_root apt-get update -q >&2
	$as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=120 install -q -y --no-install-recommends python3-psycopg >&2
fi

if ! command -v npm >/dev/null; then
	echo "Node is not installed: install Node 20 or later with npm." >&2
	exit 1
fi
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error >&2
	cp package-lock.json node_modules/.installed
fi
