#!/bin/sh
# Prints a checksum of the files that decide how a release is built and installed, and of the arguments.
set -eu
cd "$(dirname "$0")/.."
{
	echo "$@"
	find tools/release tools/go.mod tools/go.sum deploy go.mod nats.conf docs/operating/install.md -type f ! -name .DS_Store |
		LC_ALL=C sort | xargs cksum
} | cksum | tr -d ' '
