// Command benchmarks measures all figures of docs/reference/benchmarks.md, and writes its tables and its chart. It also
// writes the figures of README.md, docs/operating/sizing.md and docs/guide/choosing.md. Run it on an idle machine.
//
//	make benchmarks                    # all parts; it first prints how long each takes
//	make benchmarks PARTS=quiet,disk   # these parts again
//	make benchmarks PARTS=none         # only writes the pages and the chart
//	make benchmarks FLAGS=-brief       # tries the command with single runs of a second
//
// Each part runs the program of `make life`, `make peers`, `make flood` or `make order`. As soon as a part ends, its results
// go into .cache/benchmarks.json, with its commit and machine. A block of a page is written if that file has its parts, and
// names their commits.
//
// In a page, it replaces the text between <!-- measured: NAME --> and <!-- /measured -->.
package main
