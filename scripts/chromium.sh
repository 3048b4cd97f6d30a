#!/bin/sh
# Installs chromium, in which the console is tested, where the system has none. Needs Debian or Ubuntu, and root or
# sudo; on other systems it says what to do.
set -eu

for name in "${JETMESH_TEST_CHROMIUM:-chromium}" chromium chromium-browser google-chrome; do
	if command -v "$name" >/dev/null; then
		exit 0
	fi
done

if ! command -v apt-get >/dev/null; then
	echo "Chromium is not installed: install it, or name another Chrome in JETMESH_TEST_CHROMIUM." >&2
	exit 1
fi
as_root=
if [ "$(id -u)" -ne 0 ]; then
	as_root=sudo
fi
echo "Chromium is not installed; installing Debian's package" >&2
$as_root apt-get update -q >&2
packages=chromium
if apt-cache show chromium-headless-shell >/dev/null 2>&1; then # the tests prefer it: it needs less processor time
	packages="$packages chromium-headless-shell"
fi
$as_root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends $packages >&2
