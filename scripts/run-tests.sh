#!/bin/sh
# Runs a part of a test binary, for the flag -exec of go test: run-tests.sh PART BINARY [FLAGS]
#
#   all    every test
#   race   the tests that are marked with //test:race
#   slow   the tests that are marked with //test:slow
#   rest   the tests that are not slow, not of the soak tier, and not in the files that .cache/quick-files lists
#
# It chooses them in the package's folder, because tests of two packages may have the same name.
set -eu
part=$1
binary=$2
shift 2

JETMESH_TEST_SCRIPTS=$(dirname "$0") # with these, a test installs the programs that it needs
export JETMESH_TEST_SCRIPTS
unset GOWORK # some tests run the go command in other modules

marked() { sed -n "\|^//test:$1\$|,/^func /p" ./*_test.go; }
quick() {
	for file in *_test.go; do
		if grep -Fqx "$PWD/$file" "$JETMESH_TEST_SCRIPTS/../.cache/quick-files"; then
			cat "$file"
		fi
	done
}
names() { sed -En 's/^func ((Test|Example|Fuzz)[^(]*)\(.*/\1/p' | paste -s -d '|' -; }

case $part in
race | slow) set -- "-test.run=^($(marked "$part" | names))\$" "$@" ;;
rest) set -- "-test.skip=^(TestSoak.*|$({ marked slow && quick; } | names))\$" "$@" ;;
esac
exec "$binary" "$@"
