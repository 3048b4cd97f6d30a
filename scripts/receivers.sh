#!/bin/sh
# Installs Java and PHP, in which a test runs the code of docs/reference/receiving-webhooks.md. Needs Debian or Ubuntu, and root
# or sudo; on other systems it says what to do.
set -eu

missing=
command -v javac >/dev/null || missing="$missing default-jdk-headless"
command -v php >/dev/null || missing="$missing php-cli"
[ -n "$missing" ] || exit 0

as_root=
[ "$(id -u)" -eq 0 ] || as_root=sudo
install() { $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $missing >&2; }
if command -v apt-get >/dev/null && { install || { $as_root apt-get update -q >&2 && install; }; }; then
	exit 0
fi
echo "Install a JDK and PHP with your system's package manager. Missing, by Debian's names:$missing" >&2
exit 1
