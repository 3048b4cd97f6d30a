#!/bin/sh
# Installs Java and PHP, in which a test runs the code of docs/reference/receiving-webhooks.md. Needs Debian or Ubuntu, and root
# or sudo; on other systems it says what to do. The argument javac or php asks for only one of them.
set -eu

missing=
[ "${1:-javac}" != javac ] || command -v javac >/dev/null || missing="$missing default-jdk-headless"
[ "${1:-php}" != php ] || command -v php >/dev/null || missing="$missing php-cli"
[ -n "$missing" ] || exit 0

as_root=
[ "$(id -u)" -eq 0 ] || as_root=sudo
install() { $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $missing >&2; }
if command -v apt-get >/dev/null && { install || { $as_root apt-get update -q >&2 && install; }; }; then
	exit 0
fi
echo "Install these packages, or what your system calls them:$missing" >&2
exit 1
