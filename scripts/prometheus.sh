#!/bin/sh
# Puts prometheus and promtool, which test the alert rules, into .cache/prometheus where the system has none: out of
# Debian's packages, which are not installed, so that no service starts. Needs Debian or Ubuntu; on other systems it
# says what to do.
set -eu
cd "$(dirname "$0")/.."

target=.cache/prometheus
for dir in $(echo "$PATH" | tr : ' ') "$target/usr/bin"; do
	if [ -x "$dir/prometheus" ] && [ -x "$dir/promtool" ]; then
		exit 0
	fi
done

if ! command -v apt-get >/dev/null; then
	echo "Prometheus is not installed: install it with your system's package manager (for example: brew install prometheus)." >&2
	exit 1
fi
echo "Prometheus is not installed; unpacking Debian's package into $target" >&2
if ! apt-cache show prometheus >/dev/null 2>&1; then
	as_root=
	if [ "$(id -u)" -ne 0 ]; then
		as_root=sudo
	fi
	$as_root apt-get update -q >&2
fi

mkdir -p .cache
tmp=$(mktemp -d "$PWD/.cache/prometheus-XXXXXX")
trap 'rm -rf "$tmp"' EXIT
chmod 755 "$tmp"
mkdir "$tmp/root"
# Up to Debian 12, the package prometheus has both programs.
for program in prometheus promtool; do
	if [ ! -x "$tmp/root/usr/bin/$program" ]; then
		(cd "$tmp" && apt-get download -q "$program" >&2)
		dpkg-deb --fsys-tarfile "$tmp/$program"_*.deb | tar -x -C "$tmp/root" ./usr/bin
	fi
done
# Each program arrives whole, even if two scripts unpack at once, or an earlier run has left only one.
mkdir -p "$target/usr/bin"
mv -f "$tmp/root/usr/bin/prometheus" "$tmp/root/usr/bin/promtool" "$target/usr/bin"
