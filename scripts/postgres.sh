#!/bin/sh
# Installs Postgres where its programs are missing. Needs Debian or Ubuntu, and root or sudo; on other
# systems it says what to do. With -tests, a server in JETMESH_TEST_DATABASE_URL is enough.
set -eu

for dir in $(echo "$PATH" | tr : ' ') /usr/lib/postgresql/*/bin /usr/pgsql-*/bin /usr/local/pgsql/bin \
	/opt/homebrew/opt/postgresql@*/bin /usr/local/opt/postgresql@*/bin /Applications/Postgres.app/Contents/Versions/*/bin; do
	if [ -x "$dir/initdb" ] && [ -x "$dir/postgres" ]; then
		exit 0
	fi
done

if [ "${1:-}" = -tests ] && [ -n "${JETMESH_TEST_DATABASE_URL:-}" ]; then
	echo "Postgres is not installed, so the tests use the server in JETMESH_TEST_DATABASE_URL."
	echo "Tests that start a Postgres of their own are skipped, and listed at the end."
	exit 0
fi

as_root=
if [ "$(id -u)" -ne 0 ]; then
	as_root=sudo
fi
if command -v apt-get >/dev/null && command -v "${as_root:-apt-get}" >/dev/null; then
	echo "Postgres is not installed; installing Debian's package" >&2
	if $as_root apt-get update -q >&2 && $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends postgresql >&2; then
		exit 0
	fi
fi
cat >&2 <<'END'
Postgres is not installed. Install your system's package, for example: brew install postgresql@17
Without root, install conda-forge's package with micromamba or conda:

  prefix=$HOME/.local/postgres
  micromamba create -y -p "$prefix" -c conda-forge postgresql
  export PATH="$prefix/bin:$PATH"

For `make test`, you can instead set JETMESH_TEST_DATABASE_URL to a server that you have.
END
exit 1
