#!/bin/sh
# Builds the bundles of the console and the manual, which are committed so that building jetmesh needs no Node. An import cycle is an error.
# With -check, it checks types and style, and fails if a committed bundle is out of date.
# With -packages, it only installs the npm packages, which the tests need too.
set -eu
cd "$(dirname "$0")/../internal/console"

if ! command -v npm >/dev/null; then
	echo "Node is not installed: install Node 20 or later with npm." >&2
	exit 1
fi

# All clones share the packages, and what was checked.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/jetmesh
packages=$cache/node-$(cksum <package-lock.json | tr -d ' ')
if [ ! -d "$packages" ]; then
	mkdir -p "$cache"
	tmp=$(mktemp -d "$cache/install-XXXXXX")
	trap 'rm -rf "$tmp"' EXIT
	cp package.json package-lock.json "$tmp"
	(cd "$tmp" && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error) >&2
	mv "$tmp" "$packages" 2>/dev/null || [ -d "$packages" ] # of two that install at once the first wins
fi
[ "$(readlink node_modules)" = "$packages/node_modules" ] || ln -sfn "$packages/node_modules" node_modules # other tests may be reading it
if [ "${1:-}" = -packages ]; then
	exit 0
fi

checked=$cache/checked-$(find src dist ./*.js* ../../admin/openapi.yaml ../../tools/go.mod -type f ! -name schema.d.ts -print0 | LC_ALL=C sort -z | xargs -0 cksum | cksum | tr -d ' ')
if [ "${1:-}" = -check ] && [ -e "$checked" ]; then
	exit 0
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
new=$tmp/dist
npx openapi-typescript ../../admin/openapi.yaml --default-non-nullable=false -o src/api/schema.d.ts >/dev/null 2>&1
here=$PWD
bundle() { # name, entry, format
	go -C ../../tools tool esbuild "$here/$2" --bundle --minify --format="$3" --target=es2023,chrome123,firefox121,safari17.5 \
		--jsx=automatic --jsx-import-source=preact --outfile="$new/$1.js" --metafile="$tmp/$1.json" --log-level=warning
	node cycles.js "$tmp/$1.json"
}
bundle console src/main.tsx esm
bundle manual src/manual/main.tsx iife # not a module, so that it sets the theme before the page is drawn
node licenses.js "$tmp/console.json" "$tmp/manual.json" >"$new/licenses.txt"
if [ "${1:-}" != -check ]; then
	cp "$new"/* dist
	exit 0
fi
npx tsc -p .
npx eslint .
diff -rq "$new" dist >/dev/null || { echo "internal/console/dist is not what its source makes: run make console, and commit it" >&2; exit 1; }
touch "$checked"
