#!/bin/sh
# Runs each target of the Makefile that the arguments name, even after a failure. Ends with their results and times, and
# with the commands that repeat what failed. It repeats nothing itself: a test that fails by chance has found a fault.
set -eu

logs=.cache/check
rm -rf "$logs"
mkdir -p "$logs"
trap 'exit 130' INT TERM

result() { # name, result, start
	took=$(($(date +%s) - $3))
	printf '%-16s %-6s %3dm%02ds\n' "$1" "$2" $((took / 60)) $((took % 60)) >>"$logs/results"
}

whole=passed
first=$(date +%s)
for stage; do
	printf '\n== make %s\n' "$stage"
	began=$(date +%s)
	{ "${MAKE:-make}" --no-print-directory --keep-going "$stage" PKG= RUN= 2>&1 && touch "$logs/$stage.passed"; } | tee "$logs/$stage.log"
	if [ -e "$logs/$stage.passed" ]; then
		result "$stage" passed "$began"
		continue
	fi
	whole=FAILED
	result "$stage" FAILED "$began"
	{ sed -n 's/^To repeat: /  /p' "$logs/$stage.log" | grep . || echo "  make $stage"; } >>"$logs/repeat"
done
result "all stages" $whole "$first"

echo
cat "$logs/results"
if [ $whole = FAILED ]; then
	printf '\nEach stage has its output in %s. To repeat only what failed:\n' "$logs"
	cat "$logs/repeat"
	exit 1
fi
